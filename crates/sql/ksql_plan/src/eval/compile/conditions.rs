//! Comparisons, AND, OR, IN, LIKE and CASE.
use super::{Program, Result, Scope, alike, compile, folded, literal, run_beside, runs};
use crate::{
    eval::{RowError, Scratch, operators, widened},
    shared::like::{DANGLING_ESCAPE, has_dangling_escape, matches},
    text::{Comparison, Error, Expression, Location, SqlType},
};
use schema::data::Value;

/// A part of AND, OR, NOT or CASE: a boolean.
pub(super) fn condition(expression: &Expression, scope: &Scope<'_>) -> Result<Program> {
    let program = compile(expression, scope)?;
    match &program.kind {
        None | Some(SqlType::Boolean) => Ok(program),
        Some(kind) => Err(Error::new(format!(
            "Expected a BOOLEAN, but {expression} is of type {kind}."
        ))),
    }
}

pub(super) fn logical(
    or: bool,
    left: &Expression,
    right: &Expression,
    scope: &Scope<'_>,
) -> Result<Program> {
    let left = condition(left, scope)?;
    let right = condition(right, scope)?;
    let constant = left.constant && right.constant;
    both(left, right, or, constant)
}

/// AND and OR. The right side is only looked at if the left does not decide.
pub(super) fn both(left: Program, right: Program, or: bool, constant: bool) -> Result<Program> {
    let left = left.run;
    let right = right.run;
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let first = left(row, scratch)?;
        if first == Value::Boolean(or) {
            return Ok(first);
        }
        let second = right(row, scratch)?;
        Ok(if first.is_null() && second != Value::Boolean(or) {
            Value::Null
        } else {
            second
        })
    };
    folded(Some(SqlType::Boolean), constant, Box::new(run))
}

pub(super) fn comparison(
    operator: Comparison,
    left: &Expression,
    right: &Expression,
    at: Location,
    scope: &Scope<'_>,
) -> Result<Program> {
    let mut left_program = compile(left, scope)?;
    let mut right_program = compile(right, scope)?;
    let (Some(left_kind), Some(right_kind)) =
        (left_program.kind.clone(), right_program.kind.clone())
    else {
        if operator == Comparison::DistinctFrom {
            return compared(operator, left_program, right_program);
        }
        let name =
            |kind: &Option<SqlType>| kind.as_ref().map_or("NULL".to_owned(), SqlType::to_string);
        let left = name(&left_program.kind);
        let right = name(&right_program.kind);
        let message = format!(
            "Comparison with NULL not supported: {left} {} {right}\nUse 'IS NULL' or 'IS NOT NULL' instead.",
            operator.symbol()
        );
        return Err(Error::new(message).at(at));
    };

    if !operators::comparable(operator, &left_kind, &right_kind) {
        let name = operators::name(operator);
        let message =
            format!("Cannot compare {left} ({left_kind}) to {right} ({right_kind}) with {name}.");
        return Err(Error::new(message).at(at));
    }

    // Text and dates are compared as moments.
    match (&left_kind, &right_kind) {
        (SqlType::String, kind) if kind.is_time() => left_program = left_program.cast_to(kind)?,
        (kind, SqlType::String) if kind.is_time() => right_program = right_program.cast_to(kind)?,
        (SqlType::Date, SqlType::Timestamp) => {
            left_program = left_program.cast_to(&SqlType::Timestamp)?;
        }
        (SqlType::Timestamp, SqlType::Date) => {
            right_program = right_program.cast_to(&SqlType::Timestamp)?;
        }
        _ => {}
    }
    compared(operator, left_program, right_program)
}

fn compared(operator: Comparison, left: Program, right: Program) -> Result<Program> {
    let constant = left.constant && right.constant;
    let left = left.run;
    let right = right.run;
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let left = left(row, scratch)?;
        Ok(Value::Boolean(operators::compare(
            operator,
            &left,
            &run_beside(&left, &*right, row, scratch)?,
        )))
    };
    folded(Some(SqlType::Boolean), constant, Box::new(run))
}

pub(super) fn is_in(value: &Expression, list: &[Expression], scope: &Scope<'_>) -> Result<Program> {
    let all = std::iter::once(value).chain(list);
    let programs = alike(all, scope).map_err(|error| {
        let message = format!("Invalid Predicate: {}", error.message);
        Error { message, ..error }
    })?;
    let Some((_, mut programs)) = programs else {
        return Ok(literal(Some(SqlType::Boolean), Value::Boolean(false)));
    };

    let value = programs.remove(0);
    let (constant_list, list) = runs(programs);
    let constant = value.constant;
    let value = value.run;
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let value = value(row, scratch)?;
        for item in &list {
            if operators::compare(
                Comparison::Equal,
                &value,
                &run_beside(&value, &**item, row, scratch)?,
            ) {
                return Ok(Value::Boolean(true));
            }
        }
        Ok(Value::Boolean(false))
    };
    folded(
        Some(SqlType::Boolean),
        constant && constant_list,
        Box::new(run),
    )
}

pub(super) fn like(
    value: &Expression,
    pattern: &Expression,
    escape: Option<char>,
    scope: &Scope<'_>,
) -> Result<Program> {
    let value = compile(value, scope)?;
    let pattern = compile(pattern, scope)?;
    let text = |program: &Program| matches!(program.kind, None | Some(SqlType::String));
    if !text(&value) || !text(&pattern) {
        return Err(Error::new("Like condition must be between strings"));
    }

    let constant = value.constant && pattern.constant;
    let value = value.run;
    let pattern = pattern.run;
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let value = value(row, scratch)?;
        let pattern = run_beside(&value, &*pattern, row, scratch)?;
        match (value.as_str(), pattern.as_str()) {
            (Some(value), Some(pattern)) => Ok(Value::Boolean(matches_like(
                value,
                (pattern, escape),
                scratch,
            )?)),
            _ => Ok(Value::Boolean(false)),
        }
    };
    folded(Some(SqlType::Boolean), constant, Box::new(run))
}

/// Whether text fits a pattern of LIKE, in time that is at most the product of their lengths.
fn matches_like(
    text: &str,
    (pattern, escape): (&str, Option<char>),
    scratch: &mut Scratch,
) -> std::result::Result<bool, RowError> {
    scratch
        .budget
        .check(text.len() + 2 * pattern.len(), size_of::<char>())?;

    if has_dangling_escape(pattern, escape) {
        return Err(DANGLING_ESCAPE.into());
    }

    let count_work = |read: &str| {
        scratch
            .budget
            .count_work(read.chars().count() * size_of::<char>())
    };
    Ok(matches(text, pattern, escape, count_work)? == Some(true))
}

pub(super) fn case(
    operand: Option<&Expression>,
    branches: &[crate::text::Branch],
    otherwise: Option<&Expression>,
    scope: &Scope<'_>,
) -> Result<Program> {
    let mut kind: Option<SqlType> = None;
    let mut compiled = Vec::with_capacity(branches.len());
    for branch in branches {
        let condition = match operand {
            Some(operand) => comparison(
                Comparison::Equal,
                operand,
                &branch.condition,
                Location::default(),
                scope,
            )?,
            None => {
                let program = compile(&branch.condition, scope)?;
                if let Some(kind) = program
                    .kind
                    .as_ref()
                    .filter(|kind| **kind != SqlType::Boolean)
                {
                    let message = format!(
                        "WHEN operand type should be boolean.\nType for '{}' is {kind}",
                        branch.condition
                    );
                    return Err(Error::new(message));
                }
                program
            }
        };

        let result = compile(&branch.result, scope)?;
        match (&kind, &result.kind) {
            (Some(known), Some(other)) if let Some(wider) = widened(known, other) => {
                kind = Some(wider);
            }
            (Some(known), Some(other)) if known != other => {
                let message = format!(
                    "Invalid Case expression. Type for all 'THEN' clauses should be the same.\nTHEN expression '{}' has \
                     type: {other}.\nPrevious THEN expression(s) type: {known}.",
                    branch.result
                );
                return Err(Error::new(message));
            }
            (None, Some(other)) => kind = Some(other.clone()),
            _ => {}
        }
        compiled.push((condition.run, result));
    }

    let otherwise = otherwise
        .map(|otherwise| compile(otherwise, scope))
        .transpose()?;
    if let Some(other) = otherwise.as_ref().and_then(|program| program.kind.as_ref()) {
        let wider = kind.as_ref().and_then(|known| widened(known, other));
        if let Some(known) = kind
            .as_ref()
            .filter(|known| *known != other && wider.is_none())
        {
            let message = format!(
                "Invalid Case expression. Type for the default clause should be the same as for 'THEN' clauses.\nTHEN \
                 type: {known}.\nDEFAULT type: {other}."
            );
            return Err(Error::new(message));
        }
        kind = wider.or_else(|| Some(other.clone()));
    }

    let Some(widest) = &kind else {
        return Err(Error::new(
            "Invalid Case expression. All case branches have NULL type",
        ));
    };

    let widen = |result: Program| result.cast_to(widest).map(|result| result.run);
    let branches = compiled
        .into_iter()
        .map(|(condition, result)| Ok((condition, widen(result)?)));
    let compiled = branches.collect::<Result<Vec<_>>>()?;
    let otherwise = otherwise.map(widen).transpose()?;
    let run = move |row: &[Value], scratch: &mut Scratch| {
        for (condition, result) in &compiled {
            if condition(row, scratch)? == Value::Boolean(true) {
                return result(row, scratch);
            }
        }
        otherwise
            .as_ref()
            .map_or(Ok(Value::Null), |otherwise| otherwise(row, scratch))
    };
    Ok(Program {
        kind,
        constant: false,
        run: Box::new(run),
    })
}
