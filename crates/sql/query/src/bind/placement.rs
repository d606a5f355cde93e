//! Rejects aggregates, window functions and set-returning functions where SQL does not allow them.
use crate::{Result, error::fail, plan::Expr};

pub(super) fn forbid_aggregates(expr: &Expr, place: &str) -> Result<()> {
    let Some(found) = expr.find(&Expr::is_aggregate) else {
        return Ok(());
    };
    fail!(GROUPING_ERROR @ found.at, "aggregate functions are not allowed in {place}")
}

pub(super) fn forbid_windows(expr: &Expr, place: &str) -> Result<()> {
    let Some(found) = expr.find(&Expr::is_window) else {
        return Ok(());
    };
    fail!(WINDOWING_ERROR @ found.at, "window functions are not allowed in {place}")
}

pub(super) fn forbid_rows(expr: &Expr, place: &str) -> Result<()> {
    let Some(found) = expr.find(&Expr::returns_rows) else {
        return Ok(());
    };
    fail!(FEATURE_NOT_SUPPORTED @ found.at, "set-returning functions are not allowed in {place}")
}

/// Checks a call in `FROM`. It may return rows itself, but its arguments may not.
pub(super) fn check_in_from(call: &Expr) -> Result<()> {
    forbid_aggregates(call, "functions in FROM")?;
    forbid_windows(call, "functions in FROM")?;
    call.operands
        .iter()
        .try_for_each(|argument| forbid_rows(argument, "the arguments of functions in FROM"))
}
