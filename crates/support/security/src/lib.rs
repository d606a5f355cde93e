//! SASL mechanisms for clients and servers: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER.
//!
//! - The input and output are bytes. The caller has the sockets and Kafka's requests, provides
//!   random nonces, looks up users and checks tokens.
//! - Each step of an authentication is a type of its own, so that steps cannot be taken in the
//!   wrong order. [`Client`] covers all mechanisms of a client.
//! - Secrets are compared in constant time, and `Debug` never shows them.
//! - A client trusts a SCRAM server only after its signature.
//! - Messages are at most [`MAX_MESSAGE`] bytes long. An iteration count that would keep a
//!   processor busy is refused.
//!
//! [`acl`] decides what an authenticated principal may do.
//!
//! SASLprep is left out on purpose. Kafka's brokers, its tools and librdkafka hash the UTF-8 of a
//! password as it was typed, so SASLprep would lock out every password that it changes. Kafka has
//! no channel binding.
//!
//! Sources: RFC 4616 (PLAIN), RFC 5802 and RFC 7677 (SCRAM), RFC 7628 (OAUTHBEARER), KIP-84,
//! KIP-342 (extensions).
#![warn(missing_docs)]

pub mod acl;
mod client;
pub mod delegation;
pub mod keyring;
pub mod oauthbearer;
pub mod plain;
pub mod scram;

pub use client::Client;
use std::{fmt, str::FromStr};

/// The longest message that either side accepts, including a token, in bytes.
pub const MAX_MESSAGE: usize = 128 << 10;

/// A way to authenticate. GSSAPI is not among them, because a library of the system does its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mechanism {
    /// A user name and a password in plain text (RFC 4616).
    Plain,
    /// A challenge and a response, without sending the password (RFC 5802).
    Scram(scram::Hash),
    /// A bearer token of OAuth 2 (RFC 7628).
    OauthBearer,
}

impl Mechanism {
    /// All supported mechanisms.
    pub const ALL: [Self; 4] = [
        Self::Plain,
        Self::Scram(scram::Hash::Sha256),
        Self::Scram(scram::Hash::Sha512),
        Self::OauthBearer,
    ];

    /// Returns the name in SaslHandshake and in `sasl.mechanism`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(scram::Hash::Sha256) => "SCRAM-SHA-256",
            Self::Scram(scram::Hash::Sha512) => "SCRAM-SHA-512",
            Self::OauthBearer => "OAUTHBEARER",
        }
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A name that is not a supported mechanism.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a supported mechanism; use one of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, \
     OAUTHBEARER, GSSAPI"
)]
pub struct UnknownMechanism(pub String);

impl FromStr for Mechanism {
    type Err = UnknownMechanism;

    fn from_str(name: &str) -> Result<Self, UnknownMechanism> {
        let known = Self::ALL
            .into_iter()
            .find(|mechanism| mechanism.name() == name);
        known.ok_or_else(|| UnknownMechanism(name.to_owned()))
    }
}

/// Why an authentication failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A message of the other side does not follow the mechanism.
    #[error("the {mechanism} message is malformed: {reason}")]
    Malformed {
        /// The SASL mechanism.
        mechanism: &'static str,
        /// What is wrong.
        reason: &'static str,
    },
    /// This side has credentials that cannot be sent.
    #[error("{what} cannot be used: {reason}")]
    Unusable {
        /// The part of the credentials, such as the user name.
        what: &'static str,
        /// What is wrong.
        reason: &'static str,
    },
    /// The number of iterations for hashing the password is outside the limits.
    #[error("the server asks for {asked} iterations, but only {least} to {most} are allowed")]
    Iterations {
        /// The number that the server wants.
        asked: u64,
        /// The minimum that the client accepts.
        least: u32,
        /// The maximum that the client accepts.
        most: u32,
    },
    /// The server refused the authentication. The text is that of the server.
    #[error("the server refused the authentication: {0}")]
    Refused(String),
    /// The server does not have the password. It may be an impostor, or have stored another
    /// password than it has accepted.
    #[error("the server did not prove that it knows the password")]
    ServerSignature,
    /// The user name or the password is wrong. A server does not say which.
    #[error("the credentials are not valid")]
    InvalidCredentials,
    /// The client wants to act as another user than the one that it authenticates as.
    #[error("the authorization id `{0}` is not the user who authenticates")]
    OtherIdentity(String),
}

/// Returns the message as text. Fails if it is too long.
fn text<'a>(mechanism: &'static str, message: &'a [u8]) -> Result<&'a str, Error> {
    if message.len() > MAX_MESSAGE {
        return Err(Error::Malformed {
            mechanism,
            reason: "it is too long",
        });
    }
    std::str::from_utf8(message).map_err(|_| Error::Malformed {
        mechanism,
        reason: "it is not UTF-8",
    })
}

/// Shortens a text of the server, so that it fits on a line.
fn excerpt(text: &str) -> String {
    let shown = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    shown.take(500).collect()
}
