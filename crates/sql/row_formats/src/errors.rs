//! The errors that are no fault of a row.
use query::{Error, SqlState};

/// PostgreSQL's `object_not_in_prerequisite_state`.
pub(crate) const NOT_READY: SqlState = SqlState("55000");
const SYSTEM_ERROR: SqlState = SqlState("58000");

/// Returns the error for a failure of the cluster or the disk.
pub fn system_error(error: impl Into<streams::BoxError>) -> Error {
    let error: streams::BoxError = error.into();
    Error::new(SYSTEM_ERROR, explain(&*error))
}

/// Returns the text of an error with all its causes.
pub fn explain(error: &(dyn std::error::Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}
