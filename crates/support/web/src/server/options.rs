use super::Capacity;
use crate::Security;
use axum::{http::StatusCode, response::Response};
use std::time::Duration;

/// Builds the response to a request that the server itself refuses, in the shape of the part's
/// other errors.
///
/// The status is 400, 401, 403, 408, 413, 421, 429 or 503, and the text is a message for the user.
pub type ErrorFormat = fn(StatusCode, &str) -> Response;

/// The limits of a port, and the sites that may use it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ServerOptions {
    /// The name of the port in the log.
    pub name: &'static str,
    /// Maximum size of a request body. A larger one gets 413. Default: 2 MiB.
    pub max_body_bytes: usize,
    /// The prefix of paths with another maximum, and that maximum.
    pub uploads: Option<(&'static str, usize)>,
    /// Paths whose request bodies may be endless. Their handlers read them with
    /// [`BodyLines`](crate::BodyLines).
    pub streaming_paths: Vec<&'static str>,
    /// Further host names under which the port responds, beside addresses, private names and those
    /// in the environment variable `MAINSTEM_ALLOWED_HOSTS`. A port on a network that has TLS or a
    /// login responds under any name.
    pub allowed_hosts: Vec<String>,
    /// Origins of other sites whose pages may send requests (`access.control.allow.origin`). `*`
    /// allows all.
    pub allowed_origins: Vec<String>,
    /// Comma-separated methods that those pages may use (`access.control.allow.methods`). Empty
    /// means `GET,POST,HEAD`.
    pub allowed_methods: String,
    /// Maximum time from a new connection to the end of its first request's headers, and for its
    /// TLS handshake. Default: 10 seconds.
    pub header_timeout: Duration,
    /// Maximum time for each 256 KiB of a request body. A slower one gets 408. Default: 30 seconds.
    pub body_timeout: Duration,
    /// Maximum time from the end of a response to the end of the next request's headers. The
    /// default of 75 seconds is longer than the minute after which load balancers usually close
    /// their idle connections.
    pub idle_timeout: Duration,
    /// Maximum time for which a client may read nothing while data is waiting for it. Default: 60
    /// seconds.
    pub write_timeout: Duration,
    /// Maximum time for the requests in progress to finish when the server stops. Default: 5
    /// seconds.
    pub shutdown_timeout: Duration,
    /// The limits that this port shares with others. Default: [`Capacity::process`].
    pub capacity: Capacity,
    /// TLS and the login. Default: neither.
    pub security: Security,
}

impl ServerOptions {
    /// Returns the defaults for the port with this name.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            max_body_bytes: 2 << 20,
            uploads: None,
            streaming_paths: Vec::new(),
            allowed_hosts: Vec::new(),
            allowed_origins: Vec::new(),
            allowed_methods: String::new(),
            header_timeout: Duration::from_secs(10),
            body_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(75),
            write_timeout: Duration::from_secs(60),
            shutdown_timeout: Duration::from_secs(5),
            capacity: Capacity::process(),
            security: Security::default(),
        }
    }

    /// Caps the timeouts, so that they can be added to an `Instant`.
    pub(super) fn with_finite_timeouts(mut self) -> Self {
        let Self {
            header_timeout,
            body_timeout,
            idle_timeout,
            write_timeout,
            ..
        } = &mut self;
        for timeout in [header_timeout, body_timeout, idle_timeout, write_timeout] {
            *timeout = transport::FOREVER.min(*timeout);
        }
        self
    }
}
