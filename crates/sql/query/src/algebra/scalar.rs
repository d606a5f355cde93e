//! Builds the expressions that the planner adds, and refuses those that cannot be maintained.
use super::{Purpose, clock::is_clock};
use crate::{
    Error, Result, Type, Value,
    error::error,
    functions::{Body, Function},
    plan::{Comparison, Expr, Op, Slot},
};
use std::collections::BTreeSet;

/// Returns the error for what a materialized view cannot do.
pub(super) fn refusal(action: &str, hint: &str) -> Error {
    error!(FEATURE_NOT_SUPPORTED, "a materialized view cannot {action}").with_hint(hint)
}

/// Rejects an operation whose result depends on more than its operands and the time. Adds the
/// users' functions that it calls to `user_functions`.
///
/// For events, it lets the calls pass whose place [`super::translate_events`] checks.
pub(super) fn check_repeatable(
    expr: &Expr,
    purpose: Purpose,
    user_functions: &mut BTreeSet<String>,
) -> Result<()> {
    const HINT: &str = "Do that in a query or a plain view that reads the materialized view.";
    let action = match &expr.op {
        _ if expr.kind.element().unwrap_or(expr.kind).is_object() => {
            format!("use the type {}, which depends on the catalog", expr.kind)
        }
        Op::Parameter(_) => "have parameters".to_owned(),
        Op::Call(function)
            if let Body::Guest(guest) = &function.body
                && let Some(user) = &guest.user =>
        {
            let reason = if purpose == Purpose::Table && user.reads_clock {
                "it reads the clock or a random value"
            } else if purpose == Purpose::Table && user.is_volatile {
                "a WebAssembly module can give another result for the same row"
            } else {
                user_functions.extend(user.definitions.iter().cloned());
                return Ok(());
            };
            format!("call {}, because {reason}", function.name)
        }
        Op::Call(function) => {
            // Those of ksqlDB's functions that have no arguments read the clock.
            let is_guest = matches!(function.body, Body::Guest(_));
            let changes = function.is_volatile() || (is_guest && expr.operands.is_empty());
            let reason = if changes && (purpose == Purpose::Table || function.name == "pg_sleep") {
                "its result changes from call to call"
            } else if matches!(function.body, Body::External) {
                "its result depends on the session or the catalog"
            } else {
                return Ok(());
            };
            format!("call {}, because {reason}", function.name)
        }
        _ => return Ok(()),
    };
    Err(refusal(&action, HINT).at(expr.at))
}

/// Rejects keys whose padding can differ, because operations compare strings with their padding.
pub(super) fn check_padding(keys: &[Expr]) -> Result<()> {
    match keys
        .iter()
        .find(|key| key.kind == Type::Bpchar && key.modifier < 0)
    {
        Some(key) => Err(refusal(
            "group values of the type character without a length",
            "Cast them to text.",
        )
        .at(key.at)),
        None => Ok(()),
    }
}

/// Whether an expression needs more than its row: a subquery or the time.
pub(super) fn needs_operation(expr: &Expr) -> bool {
    expr.has_subquery() || expr.find(&is_clock).is_some()
}

/// Returns a column for operations that do not look at types.
pub(super) fn column(slot: Slot) -> Expr {
    Expr::column(slot, Type::Unknown)
}

pub(super) fn columns(slots: &[Slot]) -> Vec<Expr> {
    slots.iter().copied().map(column).collect()
}

pub(super) fn null() -> Expr {
    Expr::constant(Value::Null, Type::Unknown)
}

pub(super) fn truth(truth: bool) -> Expr {
    Expr::constant(Value::Bool(truth), Type::Bool)
}

pub(super) fn integer(number: i64) -> Expr {
    Expr::constant(Value::Int(number), Type::Int8)
}

pub(super) fn boolean(op: Op, operands: Vec<Expr>) -> Expr {
    Expr::new(op, operands, Type::Bool)
}

pub(super) fn not(operand: Expr) -> Expr {
    boolean(Op::Not, vec![operand])
}

/// Returns `IS TRUE`, `IS FALSE`, or a test for NULL that does not look into records.
pub(super) fn is(operand: Expr, truth: Option<bool>) -> Expr {
    boolean(Op::Is(truth), vec![operand])
}

pub(super) fn compare(left: Expr, comparison: Comparison, right: Expr) -> Expr {
    boolean(Op::Compare(comparison), vec![left, right])
}

/// Returns an expression that is NULL, and is not evaluated, unless all guards are true.
pub(super) fn guarded(expr: Expr, guards: &[Expr]) -> Expr {
    if guards.iter().all(|guard| *guard == truth(true)) {
        return expr;
    }
    let case = expr.stand_in(Op::Case);
    Expr {
        operands: vec![boolean(Op::And, guards.to_vec()), expr, null()],
        ..case
    }
}

pub(super) fn call(signature: &str, operands: Vec<Expr>, kind: Type) -> Expr {
    let function = Function::with_signature(signature, &operands)
        .expect("the planner calls only built-in functions");
    Expr::new(Op::Call(function), operands, kind)
}

/// Gives each column of an expression another number.
pub(super) fn renumber(expr: &mut Expr, number: &dyn Fn(usize) -> usize) {
    if let Op::Column(column) = &mut expr.op {
        *column = number(*column);
    }
    for operand in &mut expr.operands {
        renumber(operand, number);
    }
}
