//! Calls the REST API of a SQL server.
use crate::{
    cluster::{ProfileArgument, Service},
    commands::rest,
    failure::{Exit, Failure},
};
use serde_json::Value;
use web::{Method, StreamingResponse};

/// The REST API of one server.
#[derive(Debug)]
pub(super) struct Api(rest::Server);

/// A response whose body is read while the server sends it.
#[derive(Debug)]
pub(super) struct Response {
    body: StreamingResponse,
    /// Whether the server has promised a line that marks the end, and has not sent it yet.
    awaits_end: bool,
}

impl Api {
    pub(super) fn new(
        url: Option<String>,
        profile: ProfileArgument,
        login: rest::LoginArguments,
    ) -> Result<Self, Failure> {
        let lookup = rest::Lookup {
            service: Service::SQL,
            url,
            login,
            cluster: &profile.into(),
        };
        let mut server = lookup.find()?;
        // A statement can take any time, and Ctrl-C ends it.
        server.client.timeout = None;
        Ok(Self(server))
    }

    /// Sends a request, and returns when the headers of the response are there.
    pub(super) async fn post(&self, path: &str, body: &Value) -> Result<Response, Failure> {
        let request = self
            .0
            .request(Method::POST, path)
            .header("Accept", "*/*")
            .json(body.to_string());
        Box::pin(request.stream())
            .await
            .map(|body| Response {
                body,
                awaits_end: false,
            })
            .map_err(|error| {
                let step = "start one with `mainstem sql server`, or choose another with --url";
                rest::failure(&error, "an SQL server", self.0.advice_or(step))
            })
    }
}

impl Response {
    pub(super) fn is_success(&self) -> bool {
        self.body.status().is_success()
    }

    /// Returns the next line of the body, and prints the warnings before it. It is cancel safe.
    pub(super) async fn line(&mut self) -> Result<Option<String>, Failure> {
        loop {
            match self.body.line().await.map_err(|error| broken(&error))? {
                Some(line) if line == r#"{"@type":"begin"}"# => self.awaits_end = true,
                Some(line) if line == r#"{"@type":"end"}"# => self.awaits_end = false,
                None if self.awaits_end => return Err(broken(&"the result is incomplete")),
                Some(line) if line.starts_with(r#"{"@type":"warning""#) => {
                    let warning: Value = serde_json::from_str(&line).unwrap_or_default();
                    note!(
                        "warning: {}",
                        terminal::visible_lines(warning["message"].as_str().unwrap_or(&line))
                    );
                }
                line => return Ok(line),
            }
        }
    }

    /// Returns the whole body as JSON.
    pub(super) async fn json(self) -> Result<Value, Failure> {
        let text = self.body.text().await.map_err(|error| broken(&error))?;
        rest::check_scheme(text.as_bytes(), Exit::Other)?;
        serde_json::from_str(&text).map_err(|_| {
            Failure::new(
                Exit::Other,
                "the SQL server sent a response that is not JSON",
            )
        })
    }
}

fn broken(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(
        Exit::Connection,
        format!("the connection to the SQL server broke: {error}"),
    )
}
