//! Calls of functions, and their lambdas.
use super::{Program, Result, Row, Scope, compile, literal, standard, user};
use crate::{
    eval::{RowError, Scratch},
    functions::{Argument, Function, Functions, Site},
    text::{Call, Error, Expression, SqlType, TimeUnit, split_pinned},
};
use schema::data::Value;
use std::{fmt, sync::Arc};

/// A compiled lambda: pushes its parameters, runs, and takes them off.
#[derive(Clone)]
pub(crate) struct Lambda {
    place: usize,
    run: Arc<Row>,
}

impl fmt::Debug for Lambda {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lambda")
            .field("place", &self.place)
            .finish_non_exhaustive()
    }
}

impl Lambda {
    /// The result stays held until the function ends.
    pub(crate) fn run(
        &self,
        row: &[Value],
        scratch: &mut Scratch,
        arguments: impl IntoIterator<Item = Value>,
    ) -> std::result::Result<Value, RowError> {
        scratch.budget.count_lambda()?;
        // An error may have left parameters of inner lambdas.
        scratch.parameters.truncate(self.place);
        scratch.parameters.extend(arguments);
        let result = (self.run)(row, scratch);
        scratch.parameters.truncate(self.place);
        let value = result?;
        scratch.budget.hold(&value)?;
        Ok(value)
    }
}

pub(super) fn call(call: &Call, scope: &Scope<'_>) -> Result<Program> {
    if let Some((name, definitions)) = split_pinned(&call.name) {
        let functions = Functions::pinned(definitions)?;
        return user::call(call, functions.scalar(name)?, &functions, scope);
    }
    let function = scope
        .functions
        .scalar(&call.name)
        .map_err(|error| error.at(call.at))?;
    if function.definitions().next().is_some() {
        return user::call(call, function, scope.functions, scope);
    }
    standard::call(call, function, scope).unwrap_or_else(|| in_rust(call, function, scope))
}

fn in_rust(call: &Call, function: &Function, scope: &Scope<'_>) -> Result<Program> {
    let mut programs: Vec<Option<Program>> = Vec::with_capacity(call.arguments.len());
    let mut arguments = Vec::with_capacity(call.arguments.len());
    for expression in &call.arguments {
        let (program, argument) = match expression {
            Expression::Lambda { parameters, .. } => (None, Argument::Lambda(parameters.len())),
            _ => match unit(expression, scope) {
                Some(unit) => (
                    Some(literal(None, Value::Int64(unit.milliseconds()))),
                    Argument::Unit,
                ),
                None => {
                    let program = compile(expression, scope)?;
                    let argument = program.kind.clone().map_or(Argument::Null, Argument::Value);
                    (Some(program), argument)
                }
            },
        };
        programs.push(program);
        arguments.push(argument);
    }

    let found = function
        .overload(&arguments)
        .map_err(|message| Error::new(message).at(call.at))?;
    let mut types = found.types;
    let mut runs = Vec::new();
    let mut lambdas = Vec::new();

    for (place, (program, expression)) in programs.into_iter().zip(&call.arguments).enumerate() {
        let Some(program) = program else {
            let Expression::Lambda { parameters, body } = expression else {
                continue;
            };
            let kinds = types
                .parameters_of(found.form.parameter(place))
                .map_err(|message| Error::new(message).at(call.at))?;
            let mut inner = scope.clone();
            inner
                .parameters
                .extend(parameters.iter().cloned().zip(kinds));

            let body = compile(body, &inner)?;
            types
                .bind_result_of(found.form.parameter(place), body.kind.as_ref())
                .map_err(|()| Error::new(function.rejects(&arguments)).at(call.at))?;
            lambdas.push(Lambda {
                place: scope.parameters.len(),
                run: body.run.into(),
            });
            continue;
        };

        let wanted = types.wanted(found.form.parameter(place), program.kind.as_ref());
        runs.push(match wanted {
            Some(kind) if program.kind.is_some() => program.cast_to(&kind)?.run,
            _ => program.run,
        });
    }

    let kinds: Vec<Option<SqlType>> = arguments.into_iter().map(Argument::kind).collect();
    let result = found
        .form
        .returns(&types, &kinds)
        .map_err(|message| Error::new(message).at(call.at))?;
    let site = Site {
        kinds,
        result: result.clone(),
        lambdas,
    };
    let body = found.form.body();
    let lenient = found.form.is_lenient();
    let what = format!("Error in {}", function.name);
    let run = move |row: &[Value], scratch: &mut Scratch| {
        scratch.budget.check_turnover()?;
        let mark = scratch.budget.mark();
        let mut values = Vec::with_capacity(runs.len());
        for run in &runs {
            let value = run(row, scratch)?;
            if value.is_null() && !lenient {
                scratch.budget.release(mark);
                return Ok(Value::Null);
            }
            scratch.budget.hold(&value)?;
            values.push(value);
        }

        // What fails in a function is NULL there, so that IFNULL around it can tell.
        let result = body(&mut crate::functions::Call {
            values: &values,
            site: &site,
            row,
            scratch,
        });
        scratch.budget.release(mark);
        result.or_else(|error| scratch.recover(&what, error))
    };
    Ok(Program {
        kind: Some(result),
        constant: false,
        run: Box::new(run),
    })
}

/// A unit of time. `DAY` and its like are names, too, so a column goes first.
fn unit(expression: &Expression, scope: &Scope<'_>) -> Option<TimeUnit> {
    match expression {
        Expression::Unit(unit) => Some(*unit),
        Expression::Column {
            source: None, name, ..
        } if scope.columns.iter().all(|column| column.name != *name) => TimeUnit::named(name),
        _ => None,
    }
}
