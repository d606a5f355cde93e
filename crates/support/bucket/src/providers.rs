//! Runs AWS's credential providers of the library `reqsign`.
//!
//! A provider gets our HTTP client, but no variables and no commands. So it uses only the addresses
//! and files that it was given, which [`Usage`](crate::Usage) has declared.

mod responses;

use crate::{
    Error, ErrorKind, Result,
    login::{body_of, exchange, read_file, request},
};
use bytes::Bytes;
use http::StatusCode;
use reqsign_core::{Context, FileRead, HttpSend, ProvideCredential};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use transport::http::Client;

/// What a provider can use during one login.
#[derive(Clone, Debug)]
pub(crate) struct ProviderHost {
    client: Client,
    /// Why the last request or read has failed. The library's errors leave out the service's
    /// reason, and not all of them tell an outage from a refusal.
    failure: Arc<Mutex<Option<Error>>>,
}

impl ProviderHost {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client,
            failure: Arc::default(),
        }
    }

    pub(crate) async fn run<P: ProvideCredential>(self, provider: P) -> Result<P::Credential> {
        let context = Context::new()
            .with_http_send(self.clone())
            .with_file_read(self.clone());

        let reason = match Box::pin(provider.provide_credential(&context)).await {
            Ok(Some(credential)) => return Ok(credential),
            Ok(None) => "the service has returned no credentials".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(self
            .failure()
            .take()
            .unwrap_or_else(|| Error::refused(reason)))
    }

    fn failure(&self) -> MutexGuard<'_, Option<Error>> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_failure(&self, error: Error) -> reqsign_core::Error {
        reqsign_core::Error::unexpected(self.failure().insert(error).to_string())
    }

    async fn relay(&self, original: http::Request<Bytes>) -> Result<http::Response<Bytes>> {
        let (head, body) = original.into_parts();
        let mut outgoing = request(&self.client, head.method, &head.uri.to_string())?;
        for (name, value) in &head.headers {
            outgoing = outgoing.header(name.as_str(), value.to_str().unwrap_or_default());
        }

        let response = exchange(outgoing.body(body)).await?;
        let outcome = body_of(&response);
        let path = head.uri.path();
        let (status, body) = match &outcome {
            Ok(body) => (StatusCode::OK, responses::in_usual_form(path, body)),
            // With this status, the library tries version 1 of AWS's metadata service.
            Err(error)
                if error.kind == ErrorKind::Refused && path.ends_with("/latest/api/token") =>
            {
                (StatusCode::NOT_FOUND, String::new())
            }
            Err(_) => (response.status, response.text()),
        };
        *self.failure() = outcome.err();

        let mut relayed = http::Response::new(Bytes::from(body));
        *relayed.status_mut() = status;
        Ok(relayed)
    }
}

impl HttpSend for ProviderHost {
    async fn http_send(
        &self,
        request: http::Request<Bytes>,
    ) -> reqsign_core::Result<http::Response<Bytes>> {
        self.relay(request)
            .await
            .map_err(|error| self.note_failure(error))
    }
}

impl FileRead for ProviderHost {
    async fn file_read(&self, path: &str) -> reqsign_core::Result<Vec<u8>> {
        read_file(path)
            .map(String::into_bytes)
            .map_err(|error| self.note_failure(error))
    }
}
