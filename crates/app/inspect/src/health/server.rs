//! The servers with a REST API, and why a check can lack a result.
use super::{Part, Problem};
use crate::{acls::is_denial, doctor::Severity};
use serde_json::{Value, json};
use std::{fmt, pin::Pin, sync::Arc, time::Duration};
use terminal::with_causes;
use transport::http::{self, Method, Request, Response, StatusCode};

/// Longer than a SQL server waits for Kafka in its own health check.
const TIMEOUT: Duration = Duration::from_secs(8);

/// Why a check has no result.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The server does not respond.
    #[error("does not respond: {0}")]
    Unreachable(String),
    /// The user lacks a login or a right.
    #[error("cannot be checked with this login: {0}")]
    Denied(String),
    /// The address that the server names in its group does not work from this machine.
    #[error("cannot be checked from here: {0}")]
    UnusableAddress(String),
    /// Anything else.
    #[error("cannot be checked: {0}")]
    Failed(String),
}

impl CheckError {
    /// Returns the finding. An unreachable server is broken; all else leaves the part unknown.
    pub(super) fn problem(&self, part: Part, subject: &str) -> Problem {
        let problem = |severity, next_step| {
            Problem::new(part, severity, subject, &self.to_string(), next_step)
        };
        match self {
            Self::Unreachable(_) => problem(
                Severity::Broken,
                "start it, or check its address and the network",
            ),
            Self::Denied(_) => problem(
                Severity::Note,
                "name the server, and log in as a user who may describe it",
            )
            .unknown(),
            Self::UnusableAddress(_) => problem(
                Severity::Note,
                "start it if it is down; otherwise name its address with `--connect` or \
                 `--registry`, and its issuer with `--ca-file`",
            )
            .unknown(),
            Self::Failed(_) => problem(
                Severity::Warning,
                "solve the other findings first; then check the address, and see the server's log",
            )
            .unknown(),
        }
    }
}

impl From<client::Error> for CheckError {
    fn from(error: client::Error) -> Self {
        if is_denial(&error) {
            Self::Denied(with_causes(&error))
        } else {
            Self::Failed(with_causes(&error))
        }
    }
}

impl From<http::Error> for CheckError {
    fn from(error: http::Error) -> Self {
        use http::ErrorKind::{Connect, NoResponse, Timeout};
        match error.kind() {
            Connect | NoResponse | Timeout => Self::Unreachable(error.to_string()),
            _ => Self::Failed(error.to_string()),
        }
    }
}

/// The result of [`Endpoint::request`].
pub type RequestFuture<'a> = Pin<Box<dyn Future<Output = Result<Request, CheckError>> + Send + 'a>>;

/// The address of a server, with the user's login.
pub trait Endpoint: Send + Sync {
    /// Prepares a request. No request of a check changes anything.
    fn request<'a>(&'a self, method: Method, path: &'a str) -> RequestFuture<'a>;
}

impl fmt::Debug for dyn Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Endpoint")
    }
}

/// Where the address of a server comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    /// The user has named it.
    Setting,
    /// The server names it in its group. It may not be meant for this machine.
    Group,
    /// `mainstem dev`, whose servers start their work with their first use.
    Dev,
}

/// A Connect worker, a SQL server or a schema registry.
#[derive(Clone, Debug)]
pub struct Server {
    pub(super) part: Part,
    pub(super) name: String,
    pub(super) origin: Origin,
    pub(super) endpoint: Arc<dyn Endpoint>,
}

impl Server {
    /// Returns a server of this part. Findings have its name, so that must be free of credentials.
    pub fn new(part: Part, name: String, origin: Origin, endpoint: Arc<dyn Endpoint>) -> Self {
        Self {
            part,
            name,
            origin,
            endpoint,
        }
    }

    pub(super) fn subject(&self) -> String {
        let kind = match self.part {
            Part::Connectors => "Connect",
            Part::Queries => "SQL server",
            _ => "registry",
        };
        format!("{kind} `{}`", self.name)
    }

    pub(super) async fn get(&self, path: &str) -> Result<Response, CheckError> {
        Box::pin(self.send(path, None)).await
    }

    pub(super) async fn post(&self, path: &str, body: Value) -> Result<Value, CheckError> {
        json_of(&Box::pin(self.send(path, Some(body))).await?)
    }

    /// Returns the queries of a SQL server.
    pub(super) async fn queries(&self) -> Result<Vec<Value>, CheckError> {
        let statement = json!({ "ksql": "SHOW QUERIES;" });
        let response = Box::pin(self.send("/ksql", Some(statement))).await?;

        let queries = json_of(&response)?[0]["queries"].as_array().cloned();
        queries.ok_or_else(|| CheckError::Failed("its response has no list of queries".to_owned()))
    }

    /// Sends a POST if there is a body, and a GET otherwise.
    async fn send(&self, path: &str, body: Option<Value>) -> Result<Response, CheckError> {
        let exchange = async {
            let request = match body {
                Some(body) => self
                    .endpoint
                    .request(Method::POST, path)
                    .await?
                    .json(body.to_string()),
                None => self.endpoint.request(Method::GET, path).await?,
            };
            Ok(request.send().await?)
        };

        let result = tokio::time::timeout(TIMEOUT, exchange)
            .await
            .unwrap_or_else(|_| {
                let reason = format!("a request has timed out after {} s", TIMEOUT.as_secs());
                Err(CheckError::Unreachable(reason))
            });

        // An address from a group may only work inside the servers' network, so a failure does not
        // prove that the server is down.
        match result {
            Err(CheckError::Unreachable(reason) | CheckError::Failed(reason))
                if self.origin == Origin::Group =>
            {
                Err(CheckError::UnusableAddress(reason))
            }
            result => result,
        }
    }
}

/// Returns the body of a response that reports success.
pub(super) fn json_of(response: &Response) -> Result<Value, CheckError> {
    if response.status != StatusCode::OK {
        return Err(error_of(response));
    }
    serde_json::from_slice(&response.body)
        .map_err(|_| CheckError::Failed("its response is not JSON".to_owned()))
}

/// Returns the error for a response that does not report success.
pub(super) fn error_of(response: &Response) -> CheckError {
    let message = message_of(response);
    match response.status {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => CheckError::Denied(message),
        _ => CheckError::Failed(message),
    }
}

/// Returns the reason that a response gives for an error.
pub(super) fn message_of(response: &Response) -> String {
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    body["message"]
        .as_str()
        .map_or_else(|| format!("HTTP status {}", response.status), str::to_owned)
}
