//! Runs the credential providers of the library `reqsign`.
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
use reqsign_core::{Context, FileRead, HttpSend, ProvideCredential, crypto::CryptoProvider};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use transport::{
    http::{Client, Method},
    jwt::SigningKey,
    oauth::now_ms,
};

/// What a provider can use during one login.
#[derive(Clone, Debug)]
pub(crate) struct ProviderHost {
    /// For the exchange of a token, which is always a POST.
    remote: Client,
    /// For all other requests, which go to services of this machine.
    local: Client,
    /// Why the last request or read has failed. The library's errors leave out the service's
    /// reason, and not all of them tell an outage from a refusal.
    failure: Arc<Mutex<Option<Error>>>,
}

impl ProviderHost {
    pub(crate) fn new(remote: &Client, local: Client) -> Self {
        Self {
            remote: remote.clone(),
            local,
            failure: Arc::default(),
        }
    }

    pub(crate) async fn run<P: ProvideCredential>(self, provider: P) -> Result<P::Credential> {
        let context = Context::new()
            .with_http_send(self.clone())
            .with_file_read(self.clone())
            .with_crypto(RsaSignatures);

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
        let client = if head.method == Method::POST {
            &self.remote
        } else {
            &self.local
        };
        let mut outgoing = request(client, head.method, &head.uri.to_string())?;
        for (name, value) in &head.headers {
            outgoing = outgoing.header(name.as_str(), value.to_str().unwrap_or_default());
        }

        let response = exchange(outgoing.body(body)).await?;
        let outcome = body_of(&response);
        let path = head.uri.path();
        let (status, body) = match &outcome {
            Ok(body) => (
                StatusCode::OK,
                responses::in_usual_form(path, body, now_ms()),
            ),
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

/// The only cryptography that these providers need.
#[derive(Debug)]
struct RsaSignatures;

impl CryptoProvider for RsaSignatures {
    fn rsa_pkcs1v15_sha256_sign(
        &self,
        pem: &[u8],
        message: &[u8],
    ) -> reqsign_core::Result<Vec<u8>> {
        SigningKey::parse(&String::from_utf8_lossy(pem), None)
            .and_then(|key| key.sign_bytes(message))
            .map_err(|error| reqsign_core::Error::config_invalid(format!("the key {error}")))
    }

    fn sha1(&self, _: &[u8]) -> reqsign_core::Result<[u8; 20]> {
        unsupported("SHA-1")
    }

    fn sha256(&self, _: &[u8]) -> reqsign_core::Result<[u8; 32]> {
        unsupported("SHA-256")
    }

    fn hmac_sha1(&self, _: &[u8], _: &[u8]) -> reqsign_core::Result<[u8; 20]> {
        unsupported("HMAC")
    }

    fn hmac_sha256(&self, _: &[u8], _: &[u8]) -> reqsign_core::Result<[u8; 32]> {
        unsupported("HMAC")
    }
}

fn unsupported<T>(algorithm: &str) -> reqsign_core::Result<T> {
    Err(reqsign_core::Error::config_invalid(format!(
        "a login that needs {algorithm} is not supported"
    )))
}
