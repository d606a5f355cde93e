//! Carries a request from one Java worker to another.
//!
//! Each advertises the address of its parent. The request goes to the sender's parent through a
//! pipe, and from there to that address, with the TLS and the signature of our own group.

use crate::{
    Error, Result,
    distributed::{forward, link::GroupLink},
    runtime::java_worker::JavaWorker,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};
use web::{Method, StatusCode};

pub(crate) const RELAY_PATH: &str = "/java-worker/requests";

/// What the launcher asks its parent to send.
#[derive(Deserialize)]
pub(super) struct Relay {
    id: u64,
    /// The host and the port of the receiver's parent.
    worker: String,
    request: RelayedRequest,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct RelayedRequest {
    method: String,
    path: String,
    headers: BTreeMap<String, String>,
    /// It stays text, because Java has signed it.
    body: String,
}

impl Relay {
    /// Returns the response for the launcher.
    pub(super) async fn send(self, group: Option<Arc<GroupLink>>) -> Value {
        let (status, body) = match self.exchange(group.as_deref()).await {
            Ok(response) => (
                response.status,
                serde_json::from_slice(&response.body).unwrap_or_default(),
            ),
            Err(error) => (
                StatusCode::SERVICE_UNAVAILABLE,
                json!({ "message": error.to_string() }),
            ),
        };
        json!({ "id": self.id, "status": status.as_u16(), "body": body })
    }

    async fn exchange(&self, group: Option<&GroupLink>) -> Result<web::Response> {
        let worker = &self.worker;
        let group = group.ok_or_else(|| {
            Error::new(format!(
                "the Java worker at {worker} is in the group of this standalone worker; give each \
                 worker its own `mainstem.java.dir`"
            ))
        })?;
        let view = group.group_view.borrow().clone();
        let scheme = group.config.url.split(':').next().unwrap_or_default();

        let body = json!(self.request).to_string();
        let mut headers = forward::signed(view.key.as_ref(), body.as_bytes());
        headers.push(("Content-Type", "application/json".to_owned()));
        let url = format!("{scheme}://{worker}/");
        forward::send(
            (&url, view.tls),
            Method::POST,
            RELAY_PATH,
            headers,
            body.into(),
        )
        .await
    }
}

impl RelayedRequest {
    /// Hands the request to this worker's child.
    pub(crate) async fn deliver(self, java: &JavaWorker) -> Result<(StatusCode, Value)> {
        let method = self
            .method
            .parse()
            .map_err(|_| Error::new(format!("{:?} is no method of HTTP", self.method)))?;
        let mut request = java.request(method, &self.path)?.json(self.body);
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        java.exchange(request).await
    }
}
