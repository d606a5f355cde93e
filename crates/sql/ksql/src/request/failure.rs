//! The failure of a request with several statements.
use super::reply::StatementResponse;
use crate::state::StatementError;
use ksql_plan::text::Error;
use sql_runtime::{
    cluster::interface::ClusterError,
    request::failure::{Failure, FailureKind},
};

/// A request that failed at one of its statements.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", failure.message)]
pub struct ExecutionError {
    /// The kind of failure, its message and its statement.
    pub failure: Failure,
    /// Why the engine has rejected the statement; `None` if something else has failed.
    pub rejection: Option<Box<StatementError>>,
    /// The responses to the statements that ran before.
    pub responses: Vec<StatementResponse>,
}

impl ExecutionError {
    pub fn rejected(statement: &str, error: StatementError) -> Self {
        let mut failure = Failure::statement(statement, &Error::from(error.clone()));
        if error == StatementError::NeedsQueryEndpoint {
            failure.kind = FailureKind::NeedsQueryEndpoint;
        }
        Self {
            failure,
            rejection: Some(Box::new(error)),
            responses: Vec::new(),
        }
    }
}

impl From<Failure> for ExecutionError {
    fn from(failure: Failure) -> Self {
        Self {
            failure,
            rejection: None,
            responses: Vec::new(),
        }
    }
}

impl From<ClusterError> for ExecutionError {
    fn from(error: ClusterError) -> Self {
        Failure::from(error).into()
    }
}

impl From<ExecutionError> for Failure {
    fn from(error: ExecutionError) -> Self {
        error.failure
    }
}
