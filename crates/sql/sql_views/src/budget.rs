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
use std::{fmt, ops::Range};

/// Decides whether the state and the results of a view may grow.
pub trait Allowance: Send + Sync {
    /// Returns why a worker cannot grow from the first to the second number of bytes.
    /// It may block for a few seconds.
    fn shortage(&self, worker: u32, growth: Range<i64>) -> Option<Shortage>;
}

/// Why a view cannot grow.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    /// The views of its owner have used their budget.
    #[error(
        "the views of {owner} need more than their budget of {bytes} bytes; {remedy}, \
         or ask the operator to raise `mainstem.sql.team.budgets`"
    )]
    Budget {
        /// The principal.
        owner: String,
        /// The budget.
        bytes: i64,
        /// What would make room.
        remedy: Remedy,
    },
    /// The disk of the state has only so many free bytes.
    #[error(
        "the disk of `state.dir` has only {0} bytes left, and must keep \
         `mainstem.sql.state.min.free.bytes`; free some space"
    )]
    Disk(i64),
}

/// How an owner can make room in a budget.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Remedy {
    /// Only state and results of running views take room.
    #[default]
    Narrow,
    /// This dropped view still has so many bytes.
    Purge(String, i64),
    /// The same, but another relation has its name now, which a `DROP` would hit.
    RenameAndPurge(String, i64),
    /// The late rows of this view have so many bytes.
    LateRows(String, i64),
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Narrow => f.write_str("narrow one, drop one with DELETE TOPIC"),
            Self::Purge(view, bytes) => write!(
                f,
                "free the {bytes} bytes of a dropped view with \
                 `DROP MATERIALIZED VIEW {view} DELETE TOPIC`"
            ),
            Self::RenameAndPurge(view, bytes) => write!(
                f,
                "free the {bytes} bytes of a dropped view by first renaming the present {view}, \
                 and then dropping that name with DELETE TOPIC"
            ),
            Self::LateRows(view, bytes) => write!(
                f,
                "free the {bytes} bytes of late rows by dropping {view} with DELETE TOPIC"
            ),
        }
    }
}

pub(crate) fn size_of_row(row: Option<&[Value]>) -> i64 {
    row.map_or(0, |row| row_bytes(row) as i64)
}

/// A view that does not grow always goes on, because that is how it gets smaller.
pub(crate) fn check_growth(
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
        .flat_map(|stage| stage.subtask.output_rows())
        .filter_map(|(step, rows)| Some((rows, job.plan.explain_growing(step)?)))
        .max();
    let operator = match busiest {
        Some((_, line)) => format!("the operator `{line}` in its EXPLAIN"),
        None => "its sources".to_owned(),
    };
    Err(Error::NoRoom { shortage, operator })
}
