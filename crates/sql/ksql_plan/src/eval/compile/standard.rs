//! The parts of standard SQL that are no plain calls: intervals, TRY, and functions that stand for
//! an expression.
use super::{Program, Result, Scope, compile, folded};
use crate::{
    eval::{RowError, Scratch},
    functions::{Function, Origin, calendar},
    text::{Arithmetic, Call, Error, Expression, Interval, SqlType, parse_expression},
};
use schema::data::Value;

/// Compiles a call if its function has no body of its own.
pub(super) fn call(call: &Call, function: &Function, scope: &Scope<'_>) -> Option<Result<Program>> {
    let form = function
        .forms
        .iter()
        .find(|form| form.signature.parameters.len() == call.arguments.len())?;
    match form.origin {
        Origin::Template(text) => Some(parse_expression(text).and_then(|template| {
            let expanded = template.rewrite(&mut |part| {
                let Expression::Column { name, .. } = part else {
                    return None;
                };
                let index = form
                    .signature
                    .parameters
                    .iter()
                    .position(|it| it.name.eq_ignore_ascii_case(name))?;
                Some(call.arguments[index].clone())
            });
            compile(&expanded, scope).map_err(|error| Error {
                at: call.at.0,
                ..error
            })
        })),
        Origin::Try => Some(compile(&call.arguments[0], scope).map(tried)),
        _ => calendar::check_unit(call)
            .err()
            .map(|error| Err(Error::new(error.0).at(call.at))),
    }
}

fn tried(
    Program {
        kind,
        constant,
        run,
    }: Program,
) -> Program {
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let mark = scratch.budget.mark();
        let was_strict = std::mem::replace(&mut scratch.is_strict, true);
        let result = run(row, scratch);
        scratch.is_strict = was_strict;
        scratch.budget.release(mark);
        result.or_else(|error| {
            if error.is_limit() {
                Err(error)
            } else {
                Ok(Value::Null)
            }
        })
    };
    Program {
        kind,
        constant,
        run: Box::new(run),
    }
}

/// Returns the interval of `INTERVAL ...` or `count * INTERVAL ...`, and the count.
fn scaled(expression: &Expression) -> Option<(Interval, Expression)> {
    let Expression::Arithmetic {
        operator: Arithmetic::Multiply,
        left,
        right,
        ..
    } = expression
    else {
        return Some((expression.interval()?, Expression::Integer(1)));
    };
    let (interval, count) = if left.interval().is_some() {
        (left, right)
    } else {
        (right, left)
    };
    Some((interval.interval()?, Expression::clone(count)))
}

/// Compiles an operation if it adds an interval to a time, or subtracts one.
pub(super) fn shift(
    operator: Arithmetic,
    left: &Expression,
    right: &Expression,
    scope: &Scope<'_>,
) -> Option<Result<Program>> {
    let (time, (interval, count), sign) = match operator {
        Arithmetic::Add => scaled(right)
            .map(|it| (left, it, 1))
            .or_else(|| Some((right, scaled(left)?, 1)))?,
        Arithmetic::Subtract => (left, scaled(right)?, -1),
        _ => return None,
    };
    Some(shifted(time, interval.times(sign)?, &count, scope))
}

fn shifted(
    time: &Expression,
    interval: Interval,
    count: &Expression,
    scope: &Scope<'_>,
) -> Result<Program> {
    let program = compile(time, scope)?;
    let factor = compile(count, scope)?;
    if !matches!(factor.kind, Some(SqlType::Integer | SqlType::Bigint)) {
        return Err(Error::new(format!(
            "An interval can only be multiplied by an integer, and not by {count}."
        )));
    }

    let kind = match (&program.kind, interval) {
        (Some(SqlType::Date), Interval::Milliseconds(length)) if length % calendar::DAY_MS != 0 => {
            SqlType::Timestamp
        }
        (Some(kind @ (SqlType::Timestamp | SqlType::Date | SqlType::Bigint)), _)
        | (Some(kind @ SqlType::Time), Interval::Milliseconds(_)) => kind.clone(),
        _ => {
            let error = Error::new(format!("This interval cannot be added to {time}."));
            return Err(
                error.advise("Add it to a TIMESTAMP, a DATE, a TIME, or a BIGINT of milliseconds.")
            );
        }
    };

    let program = program.cast_to(&kind)?;
    let constant = program.constant && factor.constant;
    let time = program.run;
    let factor = factor.run;
    let run = move |row: &[Value], scratch: &mut Scratch| match (
        time(row, scratch)?,
        factor(row, scratch)?.as_i64(),
    ) {
        (Value::Null, _) | (_, None) => Ok(Value::Null),
        (time, Some(count)) => calendar::add(
            &time,
            interval
                .times(count)
                .ok_or(RowError::from(calendar::OUT_OF_RANGE))?,
        ),
    };
    folded(Some(kind), constant, Box::new(run))
}
