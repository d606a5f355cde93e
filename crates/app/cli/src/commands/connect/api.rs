//! Calls the REST API of a worker.
use super::WorkerArguments;
use crate::{
    cluster::Service,
    commands::rest,
    failure::{Exit, Failure},
    output,
};
use serde_json::Value;
use std::time::Duration;
use web::Method;

/// A worker gives up its own requests after 90 seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(100);

/// The REST API of one worker.
pub(super) struct Api(rest::Server);

/// Returns the path of a connector.
pub(super) fn connector_path(name: &str) -> String {
    format!("/connectors/{}", web::percent_encode(name))
}

impl Api {
    pub(super) fn new(worker: WorkerArguments) -> Result<Self, Failure> {
        let lookup = rest::Lookup {
            service: Service::CONNECT,
            url: worker.url,
            login: worker.login,
            cluster: &worker.profile.into(),
        };
        let mut server = lookup.find()?;
        server.client.timeout = Some(REQUEST_TIMEOUT);
        Ok(Self(server))
    }

    /// Returns the owner of a connector, if it has one and the user may see it.
    pub(super) fn owner_of(&self, name: &str) -> Option<String> {
        let path = format!("{}/status", connector_path(name));
        let status = self.send(Method::GET, &path, None).ok()?;
        status["owner"].as_str().map(str::to_owned)
    }

    /// Accepts the losses of a connector, and prints them.
    pub(super) fn accept_loss(&self, name: &str) -> Result<(), Failure> {
        let path = format!("{}/accept-loss", connector_path(name));
        let response = self.send(Method::POST, &path, None)?;
        let losses = response["accepted"].as_array().into_iter().flatten();
        for loss in losses.filter_map(Value::as_str) {
            output::say(&format!("accepted for {name}: {loss}"))?;
        }
        Ok(())
    }

    /// Sends a request, and returns the JSON of the response.
    pub(super) fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, Failure> {
        let request = self.request(method, path);
        self.exchange(match body {
            Some(body) => request.json(body.to_string()),
            None => request,
        })
    }

    pub(super) fn request(&self, method: Method, path: &str) -> web::Request {
        self.0
            .request(method, path)
            .header("Accept", "application/json")
    }

    /// Like [`Api::send`], for a request with other headers or another body.
    pub(super) fn exchange(&self, request: web::Request) -> Result<Value, Failure> {
        let response = request.send_blocking().map_err(|error| {
            let step =
                "start one with `mainstem connect run` or `mainstem dev`, or choose another with \
                 --url";
            rest::failure(&error, "a Connect worker", self.0.advice_or(step))
        })?;
        let body = response.body.trim_ascii();
        rest::check_scheme(body, Exit::Usage)?;
        let json = if body.is_empty() {
            Ok(Value::Null)
        } else {
            serde_json::from_slice(body)
        };

        if response.status.is_success() {
            return json.map_err(|_| {
                Failure::new(
                    Exit::Other,
                    format!("{} did not respond as a Connect worker does", self.0.url),
                )
                .next_step("choose another address with --url")
            });
        }

        let status = response.status.as_u16();
        let exit = match status {
            400 | 415 => Exit::Usage,
            404 => Exit::NotFound,
            409 => Exit::Exists,
            _ => Exit::Other,
        };
        let message = json
            .ok()
            .and_then(|json: Value| json["message"].as_str().map(str::to_owned));
        let message =
            message.unwrap_or_else(|| format!("the worker responded with status {status}"));
        Err(if matches!(status, 401 | 403) {
            rest::refusal(status.into(), &message)
        } else {
            Failure::new(exit, message)
        })
    }
}
