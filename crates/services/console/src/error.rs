//! The response to a request that fails: a status, and `{"message": ...}`.
use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use client::{ErrorCode, admin::UnknownWord};
use inspect::{acls::is_denial, dead_letters, offset_reset};
use serde_json::json;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Clone, Debug)]
pub(crate) struct Error {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
    /// Set for an error to which a page reacts, so that the page need not read the message.
    kind: Option<&'static str>,
}

impl Error {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self {
            status,
            message: message.into(),
            kind: None,
        }
    }

    fn conflict(kind: &'static str, message: String) -> Self {
        Self {
            status: StatusCode::CONFLICT,
            message,
            kind: Some(kind),
        }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let mut body = json!({ "message": self.message });
        if let Some(kind) = self.kind {
            body["kind"] = kind.into();
        }
        (self.status, Json(body)).into_response()
    }
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Self {
        let is_missing = matches!(error, client::Error::UnknownTopic(_))
            || matches!(
                error.code(),
                Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::GROUP_ID_NOT_FOUND)
            );
        let status = if is_denial(&error) || error.is_authentication() {
            StatusCode::FORBIDDEN
        } else if is_missing {
            StatusCode::NOT_FOUND
        } else if error.is_connection() || error.is_timeout() || error.is_retriable() {
            StatusCode::SERVICE_UNAVAILABLE
        } else {
            StatusCode::BAD_REQUEST
        };
        Self::new(status, terminal::with_causes(&error))
    }
}

impl From<load::Error> for Error {
    fn from(error: load::Error) -> Self {
        match error {
            load::Error::Client(error) => error.into(),
            load::Error::Refused { status, message } if status == StatusCode::FORBIDDEN => {
                Self::new(status, message)
            }
            load::Error::Io(error) => {
                Self::unavailable(format!("the console cannot keep the file: {error}"))
            }
            other => Self::bad_request(other.to_string()),
        }
    }
}

impl From<web::Denial> for Error {
    fn from(denial: web::Denial) -> Self {
        Self::new(denial.status(), denial.to_string())
    }
}

impl From<UnknownWord> for Error {
    fn from(error: UnknownWord) -> Self {
        Self::bad_request(error.to_string())
    }
}

impl From<schema::Error> for Error {
    fn from(error: schema::Error) -> Self {
        let status = if error.is_retriable() {
            StatusCode::SERVICE_UNAVAILABLE
        } else {
            StatusCode::BAD_REQUEST
        };
        Self::new(status, error.to_string())
    }
}

impl From<offset_reset::Error> for Error {
    fn from(error: offset_reset::Error) -> Self {
        match error {
            offset_reset::Error::Client(error) => error.into(),
            offset_reset::Error::GroupInUse { .. } => {
                Self::conflict("group_in_use", error.to_string())
            }
            other => Self::new(StatusCode::CONFLICT, other.to_string()),
        }
    }
}

impl From<dead_letters::Error> for Error {
    fn from(error: dead_letters::Error) -> Self {
        match error {
            dead_letters::Error::Client(error) => error.into(),
            dead_letters::Error::Interrupted { .. } => {
                Self::conflict("replay_interrupted", error.to_string())
            }
            other => Self::new(StatusCode::CONFLICT, other.to_string()),
        }
    }
}

impl From<dead_letters::RecordError> for Error {
    fn from(error: dead_letters::RecordError) -> Self {
        match error {
            dead_letters::RecordError::Replay(error) => error.into(),
            other => Self::new(StatusCode::CONFLICT, other.to_string()),
        }
    }
}

impl From<tokio::task::JoinError> for Error {
    fn from(error: tokio::task::JoinError) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
    }
}
