//! One function that serves every HTTP port.
//!
//! A part gives [`serve_routes`] its [`Routes`] and the shape of its errors. It gets timeouts,
//! limits on connections and bodies, the checks of `Host` and `Origin`, and a graceful shutdown.
//! [`Listener`] parses the setting `listeners`.
//!
//! [`SecuritySettings`] turn TLS and a [`Login`] on. Each route then has its [`Need`] checked, and
//! handlers see their [`Caller`].
//!
//! A [`Client`] sends requests to a [`Url`], from asynchronous or blocking code. It is that of
//! [`transport::http`].
//!
//! Invariants: all ports of a process share one [`Capacity`]. Only waiting for a client has a
//! timeout, so a push query may be silent for hours. If the [`Authenticator`] cannot be asked, a
//! request is refused.
//!
//! Not here: cookies and single sign-on. A part that has them gives its login the [`Sessions`].
#![warn(missing_docs, unnameable_types)]

mod access;
mod audit_writer;
mod listener;
mod page;
mod routes;
mod secret_keys;
mod security;
mod server;

use transport::http::url;

pub use access::{
    AccessRules, Account, Authenticator, Caller, CertificateUsers, ClusterUsers, Credentials,
    Denial, Grant, GrantRefusal, Judgement, Login, LoginError, LoginFuture, Operation, Operations,
    Owner, Owners, Resource, Right, STREAM_ID_HEADER, Session, Sessions, UserFile, UserFileError,
};
pub use audit_writer::{AuditDestination, AuditWrite, AuditWriter};
pub use axum::http::{HeaderMap, Method, StatusCode, header};
pub use host::network::Acceptor;
pub use listener::{Listener, ListenerError};
pub use page::{page_file, wants_document};
pub use routes::{Need, Route, Routes};
pub use secret_keys::{KeyId, SecretKeyError, SecretKeys};
pub use security::{Dialect, Security, SecuritySettings};
pub use server::{
    BlockingConnection, BlockingSocket, BodyError, BodyLines, Capacity, CertificateState,
    ErrorFormat, FORWARDED_FOR, ServerOptions, ServerTls, certificates_in_use, matches_wildcards,
    serve, serve_routes,
};
pub use transport::http::{Client, Error, ErrorKind, Request, Response, StreamingResponse};
pub use transport::tls::{Algorithms, ClientAuth};
pub use url::{Url, UrlError, percent_decode, percent_encode, without_credentials};
