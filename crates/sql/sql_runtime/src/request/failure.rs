//! Why a request failed, in the terms of ksqlDB's REST API.
use crate::cluster::interface::ClusterError;
use axum::{
    Json,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use std::fmt::Display;
use web::Denial;

/// A request that failed. What was done before it has its responses in `entities`.
#[derive(Clone, Debug, PartialEq)]
pub struct Failure {
    /// Decides the error code and the HTTP status.
    pub kind: FailureKind,
    /// The message for the user.
    pub message: String,
    /// The statement that failed, if the failure is about one.
    pub statement: Option<String>,
    /// The responses to the earlier statements of the request, as ksqlDB's JSON.
    pub entities: Vec<Value>,
}

/// The kinds of error that ksqlDB's REST API distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The request or one of its settings is invalid.
    BadRequest,
    /// A statement cannot be parsed, planned or run.
    BadStatement,
    /// SELECT and PRINT have an endpoint of their own.
    NeedsQueryEndpoint,
    /// `ksql.max.push.queries` is reached.
    TooManyPushQueries,
    /// The path, command or connector does not exist.
    NotFound,
    /// An ASSERT statement did not hold before its timeout.
    AssertionFailed,
    /// The statement needs a schema registry, and none is configured.
    NoSchemaRegistry,
    /// `ksql.query.pull.max.concurrent.requests` is reached.
    TooManyRequests,
    /// The cluster, the schema registry or Connect has failed.
    ServerError,
    /// Somebody has ended the service.
    Terminated,
    /// The server has not read the command that the request builds on.
    CommandsBehind,
    /// The server is still replaying the command topic.
    NotReady,
}

impl FailureKind {
    /// ksqlDB's code: the HTTP status, and two more digits.
    pub fn code(self) -> u32 {
        match self {
            Self::BadRequest => 40_000,
            Self::BadStatement => 40_001,
            Self::NeedsQueryEndpoint => 40_002,
            Self::TooManyPushQueries => 40_003,
            Self::NotFound => 40_400,
            Self::AssertionFailed => 41_700,
            Self::NoSchemaRegistry => 42_801,
            Self::TooManyRequests => 42_900,
            Self::ServerError => 50_000,
            Self::Terminated => 50_300,
            Self::CommandsBehind => 50_301,
            Self::NotReady => 50_302,
        }
    }

    /// Returns the HTTP status code.
    pub fn http_status(self) -> u16 {
        match self {
            // 428 is what ksqlDB says where a registry is missing.
            Self::NoSchemaRegistry => 428,
            other => u16::try_from(other.code() / 100).unwrap_or(500),
        }
    }
}

impl Failure {
    /// Returns a failure that is about no particular statement.
    pub fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            statement: None,
            entities: Vec::new(),
        }
    }

    pub fn bad_request(message: impl Display) -> Self {
        Self::new(FailureKind::BadRequest, message.to_string())
    }

    /// A failure of the server, or of a service that it uses.
    pub fn internal(message: impl Display) -> Self {
        Self::new(FailureKind::ServerError, message.to_string())
    }

    /// Names the statement that has failed.
    pub fn in_statement(self, text: &str) -> Self {
        Self {
            statement: Some(text.to_owned()),
            ..self
        }
    }

    /// A statement that cannot be read or means nothing.
    pub fn statement(text: &str, error: &impl Display) -> Self {
        Self::new(FailureKind::BadStatement, error.to_string()).in_statement(text)
    }

    /// Returns the body of ksqlDB's error response.
    pub fn to_json(&self) -> Value {
        let code = self.kind.code();
        match &self.statement {
            Some(statement) => json!({
                "@type": "statement_error",
                "error_code": code,
                "message": self.message,
                "statementText": statement,
                "entities": self.entities,
            }),
            None => {
                json!({ "@type": "generic_error", "error_code": code, "message": self.message })
            }
        }
    }
}

impl From<ClusterError> for Failure {
    fn from(problem: ClusterError) -> Self {
        Self::new(FailureKind::ServerError, problem.0)
    }
}

/// `web` responds with the status of the denial, which no [`FailureKind`] has.
impl From<Denial> for Failure {
    fn from(denial: Denial) -> Self {
        let kind = if denial.status().is_server_error() {
            FailureKind::ServerError
        } else {
            FailureKind::BadRequest
        };
        Self::new(kind, denial.to_string())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.kind.http_status())
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let json = Json(self.to_json());
        if self.kind == FailureKind::NotReady {
            return (status, [(header::RETRY_AFTER, "10")], json).into_response();
        }
        (status, json).into_response()
    }
}
