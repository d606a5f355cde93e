//! The HTTP client.
//!
//! Its users send few requests, to servers that an operator has named. So it makes these choices:
//!
//! - Each request has its own HTTP/1.1 connection. A client therefore belongs to no runtime, and a
//!   request never fails because a pooled connection was closed. [`Client::with_pool`] is for those
//!   who send many.
//! - Certificates are read for each `https` request, so renewed files take effect. Plain HTTP reads
//!   none.
//! - Only a client [with a proxy](Client::with_proxy) reads `HTTPS_PROXY`. Requests between the
//!   nodes of a cluster must not go to a proxy that is meant for the internet.
//! - A redirect is an error that names the new URL. Credentials and bodies go only to the
//!   configured server.
//! - Nothing is retried. [`ErrorKind`] tells the caller whether a retry is safe.

mod chunks;
mod error;
mod proxy;
mod response;
pub mod url;

pub use error::{Error, ErrorKind};
pub use proxy::Proxy;
pub use reqwest::{Method, StatusCode};
pub use response::{Response, StreamingResponse};
pub use url::Url;

use crate::Tls;
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use chunks::Chunks;
use parking_lot::Mutex;
use proxy::Proxies;
use reqwest::header::{self, HeaderMap, HeaderName, HeaderValue};
use std::{
    fmt, io,
    pin::Pin,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};
use url::{form_encode, percent_decode, without_credentials};

/// The timeouts, limits and certificates for HTTP requests.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Client {
    /// Maximum time to resolve the host, connect, and complete the TLS handshake. Default: 10
    /// seconds.
    pub connect_timeout: Duration,
    /// Maximum time until the end of the response, or until its headers for [`Request::stream`].
    /// Default: 30 seconds.
    pub timeout: Option<Duration>,
    /// Maximum size of a response body, or of one line of a streaming response. Default: 64 MiB.
    pub max_response_bytes: usize,
    /// The certificates for `https`. Default: the issuers that the operating system trusts.
    pub tls: Tls,
    pool: Option<Arc<Mutex<Option<Pool>>>>,
    proxies: Option<Arc<Proxies>>,
    fixed_proxy: Option<Arc<Proxy>>,
}

/// Open connections, with the certificates that were read at `created`.
#[derive(Debug)]
struct Pool {
    connector: reqwest::Client,
    is_https: bool,
    has_proxy: bool,
    created: Instant,
}

/// After this time, a pool is replaced, so that renewed certificates and changed addresses take
/// effect.
const POOL_LIFETIME: Duration = Duration::from_secs(60);
/// Shorter than the time after which common servers close an idle connection.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(2);

impl Default for Client {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(10),
            timeout: Some(Duration::from_secs(30)),
            max_response_bytes: 64 << 20,
            tls: Tls::default(),
            pool: None,
            proxies: None,
            fixed_proxy: None,
        }
    }
}

impl Client {
    /// Returns a client with the defaults. It opens no file and no socket.
    pub fn new() -> Self {
        Self::default()
    }

    /// Keeps connections open between requests. The client must then stay on one runtime, and keep
    /// its settings.
    ///
    /// A request can fail with [`ErrorKind::NoResponse`] because the server has just closed its
    /// connection.
    #[must_use]
    pub fn with_pool(self) -> Self {
        Self {
            pool: Some(Arc::default()),
            ..self
        }
    }

    /// Sends `https` requests through the proxy in `HTTPS_PROXY`, except those to loopback and to
    /// the hosts in `NO_PROXY`. This is for services outside the cluster.
    #[must_use]
    pub fn with_proxy(self) -> Self {
        Self {
            proxies: Proxies::of_environment(),
            ..self
        }
    }

    /// Sends requests through the proxy that a setting names, and never around it. Without one,
    /// this is [`Client::with_proxy`].
    #[must_use]
    pub fn through(self, proxy: Option<Proxy>) -> Self {
        Self {
            fixed_proxy: proxy.map(Arc::new),
            ..self.with_proxy()
        }
    }

    /// Begins a request. `path_and_query` is percent-encoded, begins with a slash, and follows the
    /// path of `url`.
    ///
    /// Credentials in `url` are sent with Basic authentication, unless the header `Authorization`
    /// is set.
    pub fn request(&self, method: Method, url: &Url, path_and_query: &str) -> Request {
        let request = Request(Box::new(Parts {
            client: self.clone(),
            method,
            url: url.clone(),
            path_and_query: path_and_query.to_owned(),
            headers: HeaderMap::new(),
            invalid_header: None,
            body: Bytes::new(),
            chunks: None,
        }));
        match url.credentials() {
            Some(credentials) => request.header("Authorization", &basic_authorization(credentials)),
            None => request,
        }
    }
}

/// Returns the value of the header `Authorization` for `USER:PASSWORD`.
pub(crate) fn basic_authorization(credentials: &str) -> String {
    format!("Basic {}", BASE64.encode(credentials))
}

/// A request that has not been sent yet.
#[must_use = "a request does nothing until it is sent"]
pub struct Request(Box<Parts>);

struct Parts {
    client: Client,
    method: Method,
    url: Url,
    path_and_query: String,
    headers: HeaderMap,
    /// The name of a header that could not be set.
    invalid_header: Option<String>,
    body: Bytes,
    /// Takes the place of `body`.
    chunks: Option<Chunks>,
}

/// Shows neither the headers nor the body, which may contain secrets.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}{}",
            self.0.method, self.0.url, self.0.path_and_query
        )
    }
}

/// Boxed, so that reqwest's futures are compiled in this crate and not in every caller.
type Exchange<T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send>>;

/// Runs requests on a thread and a runtime of their own.
pub(crate) fn block_on<T: Send>(
    work: Pin<Box<dyn Future<Output = T> + Send + '_>>,
) -> io::Result<T> {
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let result = runtime.block_on(work);
        // Dropping the runtime would wait for a name lookup that has timed out.
        runtime.shutdown_background();
        Ok(result)
    };
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name("http-client".to_owned())
            .spawn_scoped(scope, run)?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

impl Request {
    pub(crate) fn server(&self) -> &Url {
        &self.0.url
    }

    /// Sets a header, and replaces an earlier value. If the name or the value is invalid, sending
    /// fails.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        // As text, the library takes only ASCII, but a user's value may have any letters.
        let value = HeaderValue::from_bytes(value.as_bytes());
        match (HeaderName::try_from(name), value) {
            (Ok(name), Ok(value)) => drop(self.0.headers.insert(name, value)),
            _ => self.0.invalid_header = Some(name.to_owned()),
        }
        self
    }

    /// Sets the body.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.0.body = body.into();
        self
    }

    /// Sends what arrives in a channel as the body, which ends when all senders are dropped.
    pub fn chunks(mut self, chunks: tokio::sync::mpsc::Receiver<Bytes>) -> Self {
        self.0.chunks = Some(Chunks::new(chunks));
        self
    }

    /// Lets this request take any time once it has a connection.
    pub fn without_timeout(mut self) -> Self {
        self.0.client.timeout = None;
        self
    }

    /// Sets the body, and `Content-Type: application/json`.
    pub fn json(self, text: impl Into<Bytes>) -> Self {
        self.header("Content-Type", "application/json").body(text)
    }

    /// Sets the body to the fields of a form, and its `Content-Type`.
    pub fn form(self, fields: &[(&str, &str)]) -> Self {
        self.header("Content-Type", "application/x-www-form-urlencoded")
            .body(form_encode(fields))
    }

    /// Sends the request and reads the whole response. Every status except a redirect is `Ok`.
    pub async fn send(self) -> Result<Response, Error> {
        self.exchange().await
    }

    /// Like [`Request::send`], but blocks. It runs on its own thread, so the caller may be inside a
    /// runtime.
    pub fn send_blocking(self) -> Result<Response, Error> {
        let url = self.0.url.clone();
        block_on(self.exchange()).map_err(|cause| {
            Error::new(
                ErrorKind::Connect,
                &url,
                format!("cannot be reached: {cause}"),
            )
        })?
    }

    /// Sends the request, and returns when the headers of the response have arrived. Its body has
    /// no timeout.
    pub async fn stream(self) -> Result<StreamingResponse, Error> {
        self.exchange_headers().await
    }

    fn exchange(self) -> Exchange<Response> {
        let Self(parts) = self;
        Box::pin(async move {
            parts
                .within_timeout(async { parts.start().await?.finish().await })
                .await
        })
    }

    fn exchange_headers(self) -> Exchange<StreamingResponse> {
        let Self(parts) = self;
        Box::pin(async move { parts.within_timeout(parts.start()).await })
    }
}

impl Parts {
    async fn within_timeout<T>(
        &self,
        exchange: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let Some(timeout) = self.client.timeout else {
            return exchange.await;
        };
        let timed_out = || {
            Error::new(
                ErrorKind::Timeout,
                &self.url,
                format!("did not respond within {timeout:?}"),
            )
        };
        tokio::time::timeout(timeout, exchange)
            .await
            .unwrap_or_else(|_| Err(timed_out()))
    }

    async fn start(&self) -> Result<StreamingResponse, Error> {
        if let Some(proxy) = &self.client.fixed_proxy {
            let Some(selected) = proxy.select(&self.url) else {
                return self.start_via(None).await;
            };
            return self
                .start_via(Some(selected))
                .await
                .map_err(|error| error.with_note(&format!("through the proxy {proxy:?}")));
        }

        let Some(proxies) = &self.client.proxies else {
            return self.start_via(None).await;
        };
        let Some(proxy) = proxies.select(&self.url)? else {
            return self.start_via(None).await;
        };
        self.start_via(Some(proxy))
            .await
            .map_err(|error| proxies.explain(error))
    }

    async fn start_via(&self, proxy: Option<reqwest::Proxy>) -> Result<StreamingResponse, Error> {
        let target = self.target()?;
        if let Some(name) = &self.invalid_header {
            return Err(self.invalid(&format!("the header `{name}` has an invalid character")));
        }

        let mut request = reqwest::Request::new(self.method.clone(), target.clone());
        *request.headers_mut() = self.headers.clone();
        if let Some(chunks) = &self.chunks {
            *request.body_mut() = Some(reqwest::Body::wrap(chunks.clone()));
        } else if !self.body.is_empty()
            || matches!(self.method, Method::POST | Method::PUT | Method::PATCH)
        {
            // Some proxies respond with 411 to a POST without a length.
            request
                .headers_mut()
                .insert(header::CONTENT_LENGTH, self.body.len().into());
            *request.body_mut() = Some(self.body.clone().into());
        }

        let response = self.connector(proxy)?.execute(request);
        let response = response
            .await
            .map_err(|error| Error::from_reqwest(&self.url, &error))?;
        let location = response
            .headers()
            .get(header::LOCATION)
            .filter(|_| response.status().is_redirection());

        if let Some(location) = location {
            let location = String::from_utf8_lossy(location.as_bytes());
            let location = target
                .join(&location)
                .map_or_else(|_| location.to_string(), String::from);
            let location = without_credentials(&location);
            let status = response.status().as_u16();
            let reason = format!(
                "redirects to {location} with the status {status}; configure the new address"
            );
            return Err(Error::new(ErrorKind::Redirect, &self.url, reason));
        }

        Ok(StreamingResponse::new(
            response,
            self.url.clone(),
            self.client.max_response_bytes,
        ))
    }

    /// Returns the whole URL. A parser of URLs resolves `..` and reads `\` as `/`, which would
    /// address another resource.
    fn target(&self) -> Result<::url::Url, Error> {
        let path = self.path_and_query.split('?').next().unwrap_or_default();
        if !path.is_empty() && !path.starts_with('/') {
            return Err(self.invalid("the path does not begin with `/`"));
        }

        if path
            .split('/')
            .any(|segment| matches!(percent_decode(segment).as_str(), "." | ".."))
        {
            return Err(self.invalid("a name in a path cannot be `.` or `..`"));
        }

        let text = format!(
            "{}{}",
            self.url,
            self.path_and_query.replace('\\', "%5C").replace('#', "%23")
        );
        ::url::Url::parse(&text).map_err(|error| self.invalid(&error.to_string()))
    }

    fn connector(&self, proxy: Option<reqwest::Proxy>) -> Result<reqwest::Client, Error> {
        let Some(pool) = &self.client.pool else {
            return self.new_connector(0, proxy);
        };
        let (mut pool, is_https, has_proxy) = (pool.lock(), self.url.is_https(), proxy.is_some());
        if let Some(pool) = pool.as_ref()
            && pool.is_https == is_https
            && pool.has_proxy == has_proxy
            && pool.created.elapsed() < POOL_LIFETIME
        {
            return Ok(pool.connector.clone());
        }

        let connector = self.new_connector(usize::MAX, proxy)?;
        *pool = Some(Pool {
            connector: connector.clone(),
            is_https,
            has_proxy,
            created: Instant::now(),
        });
        Ok(connector)
    }

    fn new_connector(
        &self,
        max_idle: usize,
        proxy: Option<reqwest::Proxy>,
    ) -> Result<reqwest::Client, Error> {
        let tls = if self.url.is_https() {
            self.client
                .tls
                .client_config()
                .map_err(|error| Error::from_tls(&self.url, &error))?
        } else {
            trusting_nobody()
        };

        let mut builder = reqwest::Client::builder().no_proxy();
        let mut connect_timeout = self.client.connect_timeout.min(crate::FOREVER);
        if let Some(proxy) = proxy {
            builder = builder.proxy(proxy);
            // A silent proxy must give an error of the connection, after which a retry is safe.
            connect_timeout = connect_timeout.min(self.client.timeout.unwrap_or(Duration::MAX) / 2);
        }

        builder
            .tls_backend_preconfigured(tls)
            .connect_timeout(connect_timeout)
            .http1_title_case_headers()
            .pool_max_idle_per_host(max_idle)
            .pool_idle_timeout(POOL_IDLE_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .retry(reqwest::retry::never())
            .user_agent(concat!("mainstem/", env!("CARGO_PKG_VERSION")))
            .build()
            .map_err(|error| self.invalid(&error.to_string()))
    }

    fn invalid(&self, reason: &str) -> Error {
        Error::new(
            ErrorKind::InvalidRequest,
            &self.url,
            format!("cannot be sent this request: {reason}"),
        )
    }
}

/// The TLS configuration for plain HTTP. Without one, reqwest loads the system's certificates, and
/// fails if there are none.
fn trusting_nobody() -> rustls::ClientConfig {
    rustls::ClientConfig::builder_with_provider(Arc::new(crate::tls::crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports TLS 1.2 and 1.3")
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_may_have_any_letters_but_no_line_break() {
        let url = Url::parse("http://localhost:1").unwrap();
        let with_city = |city| {
            Client::new()
                .request(Method::GET, &url, "/")
                .header("City", city)
                .0
        };

        assert_eq!(with_city("Łódź").headers["City"], "Łódź".as_bytes());
        assert_eq!(with_city("a\r\nb").invalid_header.as_deref(), Some("City"));
    }
}
