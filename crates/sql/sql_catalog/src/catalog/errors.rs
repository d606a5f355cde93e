//! Turns failures of the cluster or the disk into the errors of statements.
use postgres_wire::codes;
use query::Error;

/// Returns the error for a failure of the cluster or the disk.
pub fn system_error(error: impl Into<streams::BoxError>) -> Error {
    let error: streams::BoxError = error.into();
    Error::new(codes::SYSTEM_ERROR, explain(&*error))
}

/// Returns the text of an error with all its causes.
pub fn explain(error: &(dyn std::error::Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}
