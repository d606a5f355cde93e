//! Creates and drops the functions of PostgreSQL's dialect.
use super::{Editor, denied, unsupported};
use crate::statements::scope::Scope;
use postgres_wire::{codes, without_offset};
use query::{
    Catalog, Error, Result, SqlState,
    definition::{CreateFunction, DropFunction, SqlFunction},
    is_built_in_function, quote_identifier,
};
use sql_catalog::{
    catalog::{
        definition::Definition,
        functions::{StoredFunction, signature},
        relation::Relation,
    },
    engine::object_changes::missing_schema,
};
use sql_runtime::request::dialect::words_of;
use std::sync::Arc;
use web::Operation;

const DUPLICATE_FUNCTION: SqlState = SqlState("42723");
const INVALID_FUNCTION_DEFINITION: SqlState = SqlState("42P13");

/// The same as in ksqlDB's dialect.
const MAX_OVERLOADS: usize = 2000;

impl Editor<'_> {
    pub(super) fn create_function(&mut self, create: &CreateFunction) -> Result<String> {
        let function = &create.function;
        let name = &function.name;
        let signature = signature(function);
        self.require_function_right(name)?;
        self.check_function(function)?;
        self.check_replacement(create)?;

        let stored = StoredFunction {
            function: function.clone(),
            in_ksql: None,
        };
        let replaced = self
            .objects
            .functions
            .insert(signature.clone(), Arc::new(stored));
        try_call(&self.scope.with(&self.objects)?, function)?;

        if replaced.is_none_or(|old| old.function != *function) {
            self.follow_function(name)?;
        }
        Ok(format!("Created the function {signature}."))
    }

    /// The plans of materialized views and sinks have a copy of a function, so COMMIT makes new ones.
    fn follow_function(&mut self, name: &str) -> Result<()> {
        let name_in_plans = name.to_ascii_uppercase();
        let calls = |it: &Definition| it.plan.declared().calls(&name_in_plans);

        // A sink that waits for its input is planned again when that returns.
        let callers: Vec<Relation> = self
            .objects
            .running_views()
            .filter(|it| it.awaited_input().is_none() && it.definitions().any(calls))
            .map(|it| Relation::clone(it))
            .collect();

        for caller in callers {
            if !self.is_left_to_file(&caller) {
                self.bind_again(caller)?;
            }
        }
        Ok(())
    }

    pub(super) fn drop_function(&mut self, drop: &DropFunction) -> Result<String> {
        let name = &drop.name;
        self.require_function_right(name)?;
        self.check_not_in_ksql(name)?;

        let is_named = |it: &SqlFunction| {
            it.name == *name
                && drop
                    .parameters
                    .as_ref()
                    .is_none_or(|types| *types == it.parameter_types())
        };
        let count = self.objects.functions.len();
        self.objects
            .functions
            .retain(|_, it| !is_named(&it.function));
        if self.objects.functions.len() < count {
            self.check_no_caller(name)?;
            return Ok(format!("Dropped the function {name}."));
        }

        if drop.if_exists {
            return Ok("There is no such function.".to_owned());
        }
        Err(Error::new(
            SqlState::UNDEFINED_FUNCTION,
            format!("function {name} does not exist for these types"),
        ))
    }

    pub(super) fn drop_functions_in(&mut self, schema: &str, cascades: bool) -> Result<()> {
        let prefix = format!("{schema}.");
        let is_inside = |signature: &String, it: &mut Arc<StoredFunction>| {
            it.in_ksql.is_none() && signature.starts_with(&prefix)
        };

        for (signature, _) in self.objects.functions.extract_if(.., is_inside) {
            if !cascades {
                return Err(Error::new(
                    codes::DEPENDENT_OBJECTS_STILL_EXIST,
                    format!("cannot drop {schema} because it has the function {signature}"),
                )
                .with_hint("Add CASCADE to drop the dependent objects too."));
            }
            self.warnings
                .push(format!("drop cascades to function {signature}"));
        }
        Ok(())
    }

    /// As in ksqlDB's dialect, the right on a schema takes the place of that on the cluster.
    fn require_function_right(&self, name: &str) -> Result<()> {
        match name.split_once('.') {
            None => self
                .scope
                .execution
                .require(vec![Operation::Alter.on_cluster()]),
            Some((schema, _)) if !self.objects.schemas.contains_key(schema) => {
                Err(missing_schema(schema))
            }
            Some((schema, _)) if self.roles.may_create_in(&self.objects, schema) => Ok(()),
            Some((schema, _)) => Err(denied(format!("permission denied for schema {schema}"))),
        }
    }

    fn check_function(&self, function: &SqlFunction) -> Result<()> {
        let name = &function.name;
        if is_built_in_function(name) || !self.scope.context.functions(name).is_empty() {
            return Err(
                Error::new(DUPLICATE_FUNCTION, format!("{name} is a built-in function"))
                    .with_hint("Choose another name, or a schema."),
            );
        }
        if self.objects.functions.len() >= MAX_OVERLOADS {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!("there are {MAX_OVERLOADS} functions already"),
            ));
        }

        // These are the categories of pseudo-types and of `unknown`.
        let mut types = function
            .parameter_types()
            .into_iter()
            .chain([function.returns]);
        match types.find(|it| matches!(it.element().unwrap_or(*it).category(), 'P' | 'X')) {
            Some(kind) => Err(unsupported(format!(
                "a function cannot have the type {kind}"
            ))),
            None => Ok(()),
        }
    }

    fn check_replacement(&self, create: &CreateFunction) -> Result<()> {
        self.check_not_in_ksql(&create.function.name)?;

        let signature = signature(&create.function);
        match self.objects.functions.get(&signature) {
            Some(_) if !create.replaces => Err(Error::new(
                DUPLICATE_FUNCTION,
                format!("function {signature} already exists"),
            )
            .with_hint("Use CREATE OR REPLACE.")),
            Some(old) if old.function.returns != create.function.returns => Err(Error::new(
                INVALID_FUNCTION_DEFINITION,
                "cannot change return type of existing function",
            )
            .with_hint("Drop it first.")),
            _ => Ok(()),
        }
    }

    fn check_not_in_ksql(&self, name: &str) -> Result<()> {
        if !self.scope.engine().guest().has_function(name) {
            return Ok(());
        }
        Err(Error::new(
            DUPLICATE_FUNCTION,
            format!("ksqlDB's dialect has a function {name}"),
        )
        .with_hint(format!(
            "Unless it is built in, DROP FUNCTION {name} removes it."
        )))
    }

    /// Fails if something that has worked needs a function which is dropped now.
    fn check_no_caller(&self, name: &str) -> Result<()> {
        let used_by = |user: &dyn std::fmt::Display| {
            Error::new(
                codes::DEPENDENT_OBJECTS_STILL_EXIST,
                format!("cannot drop the function {name}, because it is used by {user}"),
            )
        };
        if let Some(views) = self.views_calling(name) {
            return Err(used_by(&views));
        }

        let after = self.scope.with(&self.objects)?;
        let breaks = |attempt: &dyn Fn(&Scope<'_>) -> Result<()>| {
            attempt(&after).is_err() && attempt(self.scope).is_ok()
        };
        let word = words_of(name).pop().unwrap_or_default();
        let mentions = |text: &str| text.to_lowercase().contains(&word);

        for (signature, stored) in &self.objects.functions {
            if mentions(&stored.function.body) && breaks(&|scope| try_call(scope, &stored.function))
            {
                return Err(used_by(signature));
            }
        }

        for view in self.objects.relations.values() {
            let attempt = |scope: &Scope<'_>| match view.stored() {
                Some(table) => query::write::validate_rules(
                    &table.versions.current().rules(),
                    &view.table(),
                    &*scope.context,
                    &scope.context.options(),
                ),
                None if view.is_inlined() && mentions(&view.query.text) => scope
                    .context
                    .prepare(&format!("TABLE {}", view.catalog_name()), &[])
                    .map(drop),
                None => Ok(()),
            };
            if breaks(&attempt) {
                return Err(used_by(&view.full_name()));
            }
        }
        Ok(())
    }

    fn views_calling(&self, name: &str) -> Option<String> {
        self.scope
            .engine()
            .materialized_views_calling(&name.to_ascii_uppercase())
    }
}

/// Plans a call, which finds the mistakes in a body.
fn try_call(scope: &Scope<'_>, function: &SqlFunction) -> Result<()> {
    let path = Vec::from_iter(function.name.split('.').map(quote_identifier));
    let arguments =
        Vec::from_iter((1..=function.parameters.len()).map(|number| format!("${number}")));
    let call = format!("SELECT {}({})", path.join("."), arguments.join(", "));

    let planned = scope.context.prepare(&call, &function.parameter_types());
    planned.map(drop).map_err(|error| without_offset(&error))
}
