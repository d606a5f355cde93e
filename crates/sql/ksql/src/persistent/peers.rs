//! Requests between the servers of a service: for pages of state stores, and for what each server
//! runs.
use bytes::Bytes;
use sql_runtime::{context::environment::Environment, rights::credentials::PeerCredentials};
use std::time::Duration;
use streams::{Host, PageFuture, PageTransport};

/// `POST` with the id of an application after it. It reads any state store of the server.
const PAGES_PATH: &str = "/_sql/v1/pages";
pub const PAGES_ROUTE: &str = "/_sql/v1/pages/{application}";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A page ends with the entry that reaches 1 MiB.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// The other servers, as one caller reaches them.
pub(crate) struct Peers {
    credentials: PeerCredentials,
    /// All servers of a service have TLS, or none.
    security: web::Security,
}

impl Peers {
    pub(crate) fn new(environment: &Environment, credentials: &PeerCredentials) -> Self {
        Self {
            credentials: credentials.clone(),
            security: environment.security(),
        }
    }

    /// Sends every request from one server to another: a `POST` with a body, and else a `GET`.
    pub(super) async fn request(
        &self,
        host: &Host,
        path: &str,
        body: Option<Vec<u8>>,
        timeout: Duration,
    ) -> Result<(u16, Bytes), String> {
        let url = web::Url::parse(&format!("{}://{host}", self.security.scheme()));
        let url = url.map_err(|error| format!("has no valid address: {}", error.reason()))?;
        let mut client = web::Client::new();
        client.connect_timeout = CONNECT_TIMEOUT;
        client.timeout = Some(timeout);
        client.max_response_bytes = MAX_RESPONSE_BYTES;
        client.tls = self.security.client_tls();

        let mut request = match body {
            Some(body) => client.request(web::Method::POST, &url, path).json(body),
            None => client.request(web::Method::GET, &url, path),
        };
        if let Some(authorization) = &self.credentials.authorization {
            request = request.header("Authorization", authorization);
        }

        let response = request
            .send()
            .await
            .map_err(|error| error.reason().to_owned())?;
        Ok((response.status.as_u16(), response.body))
    }
}

impl PageTransport for Peers {
    fn send<'a>(
        &'a self,
        host: &'a Host,
        application: &'a str,
        body: Vec<u8>,
        timeout: Duration,
    ) -> PageFuture<'a> {
        let path = format!("{PAGES_PATH}/{}", web::percent_encode(application));
        Box::pin(async move { self.request(host, &path, Some(body), timeout).await })
    }
}
