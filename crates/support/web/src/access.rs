//! Who sends a request, and what they may do.
//!
//! A port has no users and no rules of its own. An [`Authenticator`] checks the credentials of a
//! request and returns an [`Account`], which says what the user may do with topics, groups and the
//! cluster. There are two: [`ClusterUsers`] asks a Kafka cluster, and [`UserFile`] reads a file as
//! the login modules of Kafka Connect and ksqlDB do.
//!
//! [`Login`] remembers their responses for a short time, and slows down wrong passwords. Handlers
//! see a [`Caller`]. Work that outlives its request stores an [`Owner`], whom [`Owners`] judges.
//!
//! Invariant: if the authenticator cannot be asked, the request is refused.

mod access_rules;
mod brokers;
mod caller;
mod certificate;
mod cluster;
mod credentials;
mod dead_letters;
mod directory;
mod failures;
mod grants;
mod login;
pub(crate) mod own_login;
mod owner;
mod owners;
mod principal_mapping;
mod renewals;
mod rights;
mod sessions;
mod teams;
mod user_file;

pub use access_rules::{AccessRules, Judgement};
pub use caller::{Caller, Denial};
pub use certificate::CertificateUsers;
pub use cluster::ClusterUsers;
pub use credentials::Credentials;
pub use grants::{Grant, GrantRefusal};
pub use login::Login;
pub(crate) use login::Origin;
pub use owner::Owner;
pub use owners::Owners;
pub use renewals::STREAM_ID_HEADER;
pub(crate) use rights::excerpt;
pub use rights::{Operation, Operations, Resource, Right};
pub use sessions::{Session, Sessions};
pub use user_file::{UserFile, UserFileError};

use std::{fmt, pin::Pin, sync::Arc};

/// The result of a call of an [`Authenticator`] or an [`Account`].
pub type LoginFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, LoginError>> + Send + 'a>>;

/// Checks credentials.
pub trait Authenticator: fmt::Debug + Send + Sync {
    /// Returns the account that the credentials belong to.
    fn log_in<'a>(&'a self, credentials: &'a Credentials) -> LoginFuture<'a, Arc<dyn Account>>;
}

/// A user who has logged in.
pub trait Account: Send + Sync {
    /// Returns what the user may do with each resource, in their order.
    fn operations<'a>(&'a self, resources: &'a [Resource]) -> LoginFuture<'a, Vec<Operations>>;

    /// Returns the principal that ACLs name, which the credentials alone may not tell.
    fn principal(&self) -> Option<&str> {
        None
    }

    /// Whether an ACL could allow an operation on some topic, which need not exist yet.
    fn may_use_some_topic(&self, _operation: Operation) -> LoginFuture<'_, bool> {
        Box::pin(std::future::ready(Ok(true)))
    }

    /// Returns the owner for work that outlives this login, or `None` if no ACLs limit the user.
    fn owner(&self) -> LoginFuture<'_, Option<Owner>> {
        Box::pin(std::future::ready(Ok(None)))
    }
}

/// Why there is no account, or no list of operations.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LoginError {
    /// The credentials are wrong. An unknown user gets the same error.
    #[error("the user name and password, or the token, are wrong")]
    Refused,
    /// The credentials are right, but the user may not use this port.
    #[error("{0}")]
    Forbidden(String),
    /// Whoever knows the users cannot be asked.
    #[error("{0}")]
    Unavailable(String),
}
