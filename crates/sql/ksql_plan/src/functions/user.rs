//! Adds, replaces and removes the functions of users.
use super::{
    Body, Form, Function, Functions, Origin, Parameter, ParameterType, Signature, aggregate,
};
use crate::{
    eval::{Scope, compile_definition},
    text::{Definition, Error, Expression, FunctionStatement, SqlType, pinned_name, split_pinned},
};
use std::{collections::BTreeMap, sync::Arc};

/// Names that are syntax when a bracket follows.
const SYNTAX: &str =
    "CAST EXTRACT FIRST_VALUE LAG LAST_VALUE LEAD MAP POSITION PROCTIME ROW_NUMBER STRUCT TRY_CAST";
/// Each change checks the functions that depend on it.
const MAX_OVERLOADS: usize = 2000;

impl Function {
    /// Returns the overloads that statements have created.
    pub fn definitions(&self) -> impl Iterator<Item = &Arc<Definition>> {
        self.forms.iter().filter_map(Form::definition)
    }

    fn calls(&self) -> Vec<&str> {
        let bodies = self
            .definitions()
            .flat_map(|definition| definition.bodies());
        bodies
            .flat_map(Expression::calls)
            .map(|call| call.name.as_str())
            .collect()
    }
}

impl Form {
    pub(crate) fn definition(&self) -> Option<&Arc<Definition>> {
        if let Origin::User(definition) = &self.origin {
            Some(definition)
        } else {
            None
        }
    }

    fn of_user(definition: Definition) -> Self {
        let parameters = definition.parameters.iter();
        let parameters = parameters
            .map(|it| Parameter {
                name: it.name.clone(),
                kind: pattern(&it.kind),
            })
            .collect();
        let signature = Signature {
            parameters,
            repeated: None,
            returns: pattern(&definition.returns),
        };
        let body = if definition.is_aggregate() {
            Body::Aggregate(|_, _| Err(super::NEEDS_COMPILING.to_owned()))
        } else {
            Body::Scalar(|_| Err(super::NEEDS_COMPILING.into()))
        };
        Self {
            signature,
            body,
            lenient: true,
            rule: None,
            origin: Origin::User(Arc::new(definition)),
        }
    }

    fn takes(&self, kinds: &[ParameterType]) -> bool {
        self.signature
            .parameters
            .iter()
            .map(|it| &it.kind)
            .eq(kinds)
    }
}

/// Calls cannot tell decimals apart, so all have one pattern.
fn pattern(kind: &SqlType) -> ParameterType {
    match kind {
        SqlType::Array(item) => ParameterType::Array(Box::new(pattern(item))),
        SqlType::Map(key, value) => {
            ParameterType::Map(Box::new(pattern(key)), Box::new(pattern(value)))
        }
        SqlType::Struct(fields) => ParameterType::Struct(
            fields
                .iter()
                .map(|it| (it.name.clone(), pattern(&it.kind)))
                .collect(),
        ),
        SqlType::Decimal { .. } => ParameterType::Exactly(SqlType::Decimal {
            precision: 38,
            scale: 10,
        }),
        plain => ParameterType::Exactly(plain.clone()),
    }
}

impl Functions {
    /// Returns a table with the built-in functions, which is cheap to copy. A function that is
    /// added hides a built-in one.
    pub fn over_built_in() -> Self {
        Self {
            own: BTreeMap::new(),
            base: Some(Self::built_in()),
        }
    }

    /// Returns the table for the definitions that a call in a plan carries.
    pub(crate) fn pinned(definitions: &str) -> Result<Self, Error> {
        let mut functions = Self::over_built_in();
        for statement in FunctionStatement::parse_stored(definitions)? {
            functions.apply(statement)?;
        }
        Ok(functions)
    }

    /// Returns the name of a user's function with all definitions that it needs, for a stored plan.
    pub fn pin(&self, name: &str) -> Option<String> {
        let definitions: String = self
            .needed_by(name)
            .iter()
            .map(ToString::to_string)
            .collect();
        (!definitions.is_empty()).then(|| pinned_name(name, &definitions))
    }

    /// Returns the name and the table that a result of [`Self::pin`] stands for.
    pub fn unpin(pinned: &str) -> Option<(&str, Self)> {
        let (name, definitions) = split_pinned(pinned)?;
        Some((name, Self::pinned(definitions).ok()?))
    }

    /// Returns the table after a new statement, or `None` if IF EXISTS or IF NOT EXISTS makes it do
    /// nothing.
    ///
    /// Fails unless the function and all that call it still compile.
    pub fn changed_by(&self, statement: &FunctionStatement) -> Result<Option<Self>, Error> {
        let name = statement.name();
        if !self.own.contains_key(name)
            && (self.get(name).is_some() || SYNTAX.split(' ').any(|it| it == name))
        {
            return Err(Error::new(format!("{name} is a built-in function."))
                .advise("Choose another name."));
        }

        let mut changed = self.clone();
        if !changed.apply(statement.clone())? {
            return Ok(None);
        }

        if changed.own.values().map(|it| it.forms.len()).sum::<usize>() > MAX_OVERLOADS {
            return Err(
                Error::new(format!("There are {MAX_OVERLOADS} functions already."))
                    .advise("Drop one."),
            );
        }

        for caller in changed.callers_of(name) {
            for definition in changed
                .own
                .get(caller)
                .into_iter()
                .flat_map(|it| it.definitions())
            {
                changed
                    .check(definition)
                    .map_err(|error| match caller == name {
                        true => error,
                        false => Error::new(format!(
                            "The function {caller} needs {name} as it is: {}",
                            error.message
                        )),
                    })?;
            }
        }
        Ok(Some(changed))
    }

    fn check(&self, definition: &Arc<Definition>) -> Result<(), Error> {
        let scope = Scope::new(&[], self);
        if !definition.is_aggregate() {
            return compile_definition(definition, &scope).map(drop);
        }

        if self
            .needed_by(&definition.name)
            .iter()
            .flat_map(|it| it.bodies())
            .any(Expression::is_volatile)
        {
            let message = format!(
                "The aggregate {} cannot use the clock or random values.",
                definition.name
            );
            return Err(Error::new(message).advise("Pass them as an argument."));
        }
        aggregate::of_user(definition, &[], &scope).map(drop)
    }

    /// Applies a statement that was checked before. Returns whether it has changed something.
    pub fn apply(&mut self, statement: FunctionStatement) -> Result<bool, Error> {
        let name = statement.name().to_owned();
        let mut forms = self
            .own
            .get(&name)
            .map(|it| it.forms.clone())
            .unwrap_or_default();
        let before = forms.len();

        match statement {
            FunctionStatement::Create {
                or_replace,
                if_not_exists,
                definition,
            } => {
                let kinds: Vec<_> = definition
                    .parameters
                    .iter()
                    .map(|it| pattern(&it.kind))
                    .collect();
                forms.retain(|form| !form.takes(&kinds));

                if forms.len() < before && !or_replace {
                    let exists = Error::new(format!(
                        "The function {name} already exists for these types."
                    ));
                    return if if_not_exists {
                        Ok(false)
                    } else {
                        Err(exists.advise("Use CREATE OR REPLACE."))
                    };
                }

                if before > 0 && self.is_aggregate(&name) != definition.is_aggregate() {
                    return Err(Error::new(format!(
                        "{name} cannot be both a function and an aggregate."
                    )));
                }
                forms.push(Form::of_user(*definition));
            }
            FunctionStatement::Drop {
                if_exists,
                parameters,
                ..
            } => {
                let kinds: Option<Vec<_>> =
                    parameters.map(|kinds| kinds.iter().map(pattern).collect());
                forms.retain(|form| kinds.as_ref().is_some_and(|kinds| !form.takes(kinds)));
                if forms.len() == before {
                    let types = if before > 0 { " for these types" } else { "" };
                    let missing = Error::new(format!("The function {name} does not exist{types}."));
                    return if if_exists { Ok(false) } else { Err(missing) };
                }
            }
        }

        self.own.remove(&name);
        if !forms.is_empty() {
            let described = |it: &Arc<Definition>| match &it.owner {
                Some(owner) => format!("{it} -- owner: {owner}"),
                None => it.to_string(),
            };
            let about: Vec<String> = forms
                .iter()
                .filter_map(Form::definition)
                .map(described)
                .collect();
            self.add(Function::new(name, about.join("\n"), forms));
        }
        Ok(true)
    }

    /// Returns a name, and those of all functions that call it, directly or not.
    fn callers_of<'a>(&'a self, name: &'a str) -> Vec<&'a str> {
        let mut others: Vec<_> = self
            .own
            .iter()
            .filter(|it| it.0 != name)
            .map(|(name, it)| (name, it.calls()))
            .collect();
        let mut names = vec![name];
        let mut next = 0;

        while let Some(called) = names.get(next).copied() {
            let callers = others.extract_if(.., |(_, calls)| {
                calls.iter().any(|it| it.eq_ignore_ascii_case(called))
            });
            names.extend(callers.map(|(name, _)| name.as_str()));
            next += 1;
        }
        names
    }

    /// Returns the definitions of a user's function, and then those of all that it calls.
    pub(crate) fn needed_by(&self, name: &str) -> Vec<&Arc<Definition>> {
        let mut functions = Vec::from_iter(self.get(name));
        let mut next = 0;
        while let Some(function) = functions.get(next).copied() {
            for called in function
                .calls()
                .into_iter()
                .filter_map(|name| self.get(name))
            {
                if !functions.iter().any(|known| std::ptr::eq(*known, called)) {
                    functions.push(called);
                }
            }
            next += 1;
        }

        functions
            .into_iter()
            .flat_map(Function::definitions)
            .collect()
    }
}
