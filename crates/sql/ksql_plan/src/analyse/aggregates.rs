//! Takes aggregate functions out of expressions, and checks what stands beside them.
use super::names::{Names, SelectedColumn};
use crate::{
    catalogue::WINDOW_BOUNDS,
    eval::{Scope, Scratch, compile},
    functions::{Aggregation, Argument, Body, Functions, of_user},
    text::{Call, Error, Expression, FILTERED, Field, SqlType, Window, WindowShape, split_pinned},
};
use schema::data::Value;

type Result<T> = std::result::Result<T, Error>;

/// The calls of aggregate functions in a query, each once.
#[derive(Debug)]
pub(crate) struct Aggregates {
    /// What `COUNT(*)` counts: something that is never NULL.
    pub star: Expression,
    /// With the names that columns have inside the query.
    pub calls: Vec<Call>,
    pub kinds: Vec<Aggregation>,
}

pub(crate) fn is_aggregate(expression: &Expression, functions: &Functions) -> bool {
    matches!(expression, Expression::Call(call) if functions.is_aggregate(&call.name))
}

impl Aggregates {
    /// Puts columns `KSQL_AGG_VARIABLE_n` in the place of aggregate functions.
    pub(crate) fn take_from(
        &mut self,
        expression: &Expression,
        names: &Names,
        columns: &[Field],
        functions: &Functions,
    ) -> Result<Expression> {
        expression.try_rewrite(&mut |part| match part {
            Expression::Call(call) if functions.is_aggregate(&call.name) => {
                let index = self.add(call, names, columns, functions)?;
                Ok(Some(Expression::column(format!(
                    "KSQL_AGG_VARIABLE_{index}"
                ))))
            }
            _ => Ok(None),
        })
    }

    /// Checks that states can be merged, if the window needs that.
    pub(crate) fn check_window(&self, window: Option<&Window>) -> Result<()> {
        let is_session = window.is_some_and(|it| matches!(it.shape, WindowShape::Session { .. }));
        match self
            .calls
            .iter()
            .zip(&self.kinds)
            .find(|(_, kind)| is_session && !kind.can_merge())
        {
            Some((call, _)) => Err(Error::new(format!(
                "The aggregate {} has no MERGE, which a session window needs.",
                call.name
            ))),
            None => Ok(()),
        }
    }

    fn add(
        &mut self,
        call: &Call,
        names: &Names,
        columns: &[Field],
        functions: &Functions,
    ) -> Result<usize> {
        let mut call = call.clone();
        if call.arguments.is_empty() {
            call.arguments.push(self.star.clone());
        }

        let nested = call
            .arguments
            .iter()
            .flat_map(Expression::calls)
            .find(|it| functions.is_aggregate(&it.name));
        if let Some(Call { name: inner, .. }) = nested {
            return Err(Error::new(format!(
                "Aggregate functions can not be nested: {}({inner}())",
                call.name
            ))
            .advise("Put the inner aggregate into a subquery."));
        }

        call.arguments = call
            .arguments
            .iter()
            .map(|argument| names.internal(argument))
            .collect();
        if let Some(index) = self.calls.iter().position(|known| *known == call) {
            return Ok(index);
        }

        self.kinds.push(aggregation(&call, columns, functions)?.0);
        self.calls.push(call);
        Ok(self.calls.len() - 1)
    }
}

/// Finds the overload of an aggregate function, and reads its literal arguments. Also tells how
/// many arguments are before those.
pub fn aggregation(
    call: &Call,
    columns: &[Field],
    functions: &Functions,
) -> Result<(Aggregation, usize)> {
    let scope = Scope::new(columns, functions);
    let (name, pinned) = match split_pinned(&call.name) {
        Some((name, definitions)) => (name, Some(Functions::pinned(definitions)?)),
        None => (call.name.as_str(), None),
    };
    let functions = pinned.as_ref().unwrap_or(functions);
    let plain = |name: &str, arguments: &[Expression]| {
        unfiltered(
            &Call {
                name: name.to_owned(),
                arguments: arguments.to_vec(),
                at: call.at,
            },
            functions,
            &scope,
        )
    };

    let (Some(name), [condition, arguments @ ..]) =
        (name.strip_suffix(FILTERED), &call.arguments[..])
    else {
        return plain(name, &call.arguments);
    };

    if scope.kind_of(condition)? != Some(SqlType::Boolean) {
        return Err(Error::new(format!(
            "The condition of FILTER must be a BOOLEAN: {condition}"
        ))
        .at(call.at));
    }
    plain(name, arguments).map(|(aggregation, varying)| (aggregation.filtered(), varying + 1))
}

/// The aggregate is one of `functions`, and its arguments use those of `scope`.
fn unfiltered(
    call: &Call,
    functions: &Functions,
    scope: &Scope<'_>,
) -> Result<(Aggregation, usize)> {
    let function = functions.find(&call.name)?;
    let mut arguments = Vec::new();
    let mut values = Vec::new();
    for argument in &call.arguments {
        let program = compile(argument, scope)?;
        arguments.push(program.kind.clone().map_or(Argument::Null, Argument::Value));
        let literal = !argument.has_column();
        values.push(if literal {
            program.run(&[], &mut Scratch::new(0, 0)).ok()
        } else {
            None
        });
    }

    let found = function
        .overload(&arguments)
        .map_err(|message| Error::new(message).at(call.at))?;
    if let Some(definition) = found.form.form().definition() {
        let kinds: Vec<_> = arguments.into_iter().map(Argument::kind).collect();
        return Ok((
            of_user(definition, &kinds, &Scope::new(&[], functions))?,
            kinds.len(),
        ));
    }

    let signature = &found.form.form().signature;
    // The first argument changes from row to row, and so do others of free type. The rest must be
    // literals.
    let fixed = signature
        .parameters
        .iter()
        .filter(|parameter| is_constant(&parameter.name))
        .count();
    let fixed_from = arguments.len().saturating_sub(fixed);
    let mut constants: Vec<Value> = Vec::new();

    for (index, value) in values.into_iter().enumerate().skip(fixed_from) {
        match value {
            Some(value) => constants.push(value),
            None => {
                return Err(Error::new(format!(
                    "Parameter {} passed to function {} must be a literal constant, but was \
                     expression: '{}'",
                    index + 1,
                    call.name,
                    call.arguments[index]
                )));
            }
        }
    }

    let kind = |argument: Argument| argument.kind().unwrap_or(SqlType::String);
    let kinds: Vec<SqlType> = arguments.into_iter().take(fixed_from).map(kind).collect();
    match found.form.form().body {
        Body::Aggregate(make) => {
            let aggregation = make(&kinds, &constants).map_err(Error::new)?;
            Ok((aggregation, fixed_from))
        }
        _ => Err(Error::new(format!(
            "{} is not an aggregate function",
            call.name
        ))),
    }
}

/// Parameters of aggregate functions that are the same for all rows, by name.
fn is_constant(name: &str) -> bool {
    matches!(name, "k" | "count" | "ignore_nulls")
}

/// Checks that all columns outside aggregate functions are grouped by. Returns the parts that are
/// not.
pub(crate) fn check_grouping(
    expression: &Expression,
    group_by: &[Expression],
    functions: &Functions,
) -> Vec<Expression> {
    if group_by.contains(expression) || is_aggregate(expression, functions) {
        return Vec::new();
    }
    if let Expression::Column { name, .. } = expression {
        let bounds = WINDOW_BOUNDS.iter().any(|(bound, _)| bound == name);
        return if bounds {
            Vec::new()
        } else {
            vec![expression.clone()]
        };
    }
    let mut missing = Vec::new();
    expression.children(&mut |part| missing.extend(check_grouping(part, group_by, functions)));
    missing
}

/// Replaces the aliases in HAVING by what they stand for. A column that is grouped by or aggregated
/// hides an alias.
pub(crate) fn with_aliases(
    having: &Expression,
    selected: &[SelectedColumn],
    group_by: &[Expression],
    names: &Names,
    functions: &Functions,
) -> Expression {
    having.rewrite(&mut |part| {
        let is_grouped = || {
            names
                .qualified(part, "HAVING", &[])
                .is_ok_and(|it| group_by.contains(&it))
        };
        if is_aggregate(part, functions) || is_grouped() {
            return Some(part.clone());
        }

        let Expression::Column {
            source: None, name, ..
        } = part
        else {
            return None;
        };

        selected
            .iter()
            .find(|column| column.named && column.name == *name)
            .map(|column| column.expression.clone())
    })
}
