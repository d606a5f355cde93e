//! Stops a view that outgrows its owner's budget or the disk.
//!
//! A worker asks before it commits. So the growth that does not fit is rolled back, and a view
//! that starts again and again takes no more room with each attempt.
use super::{
    error::{Error, Result},
    job::ViewJob,
    stages::Stage,
};
use query::{Value, algebra::row_bytes};
use std::ops::Range;

/// Decides whether the state and the results of a view may grow.
pub trait Allowance: Send + Sync {
    /// Returns why a worker cannot grow from the first to the second number of bytes.
    fn shortage(&self, worker: u32, growth: Range<i64>) -> Option<Shortage>;
}

/// Why a view cannot grow.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    /// The views of its owner have used their budget.
    #[error(
        "the views of {owner} need more than their budget of {bytes} bytes; drop or narrow one, \
         or ask the operator to raise `mainstem.sql.team.budgets`"
    )]
    Budget {
        /// The principal.
        owner: String,
        /// The budget.
        bytes: i64,
    },
    /// The disk of the state has only so many free bytes.
    #[error(
        "the disk of `state.dir` has only {0} bytes left, and must keep \
         `mainstem.sql.state.min.free.bytes`; free some space"
    )]
    Disk(i64),
}

pub(super) fn size_of_row(row: Option<&[Value]>) -> i64 {
    row.map_or(0, |row| row_bytes(row) as i64)
}

/// A view that does not grow always goes on, because that is how it gets smaller.
pub(super) fn check_growth(
    job: &ViewJob,
    worker: u32,
    growth: Range<i64>,
    stages: &[Stage],
) -> Result<()> {
    if growth.is_empty() {
        return Ok(());
    }
    let Some(shortage) = job.allowance.shortage(worker, growth) else {
        return Ok(());
    };

    let busiest = stages
        .iter()
        .flat_map(|stage| stage.task.output_rows())
        .filter_map(|(step, rows)| Some((rows, job.plan.explain_growing(step)?)))
        .max();
    let operator = match busiest {
        Some((_, line)) => format!("the operator `{line}` in its EXPLAIN"),
        None => "its sources".to_owned(),
    };
    Err(Error::NoRoom { shortage, operator })
}
