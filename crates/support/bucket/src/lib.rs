//! The object stores of Amazon, Google and Azure behind one asynchronous [`Bucket`], and the logins
//! to these clouds.
//!
//! [`aws::Config`], [`google::Config`] and [`azure::Config`] open a bucket. Paths begin with `/`. A
//! [`Store`] is a part of a bucket, or a folder that behaves like one.
//!
//! Invariants:
//! - An object appears only when it is whole.
//! - An outage, also one of a login, is [`ErrorKind::Unavailable`], and never a missing object.
//! - Credentials that are configured and broken are an error. No later source of a default chain
//!   replaces them.
//! - A default chain asks the machine's metadata service last, and only for the cloud's own
//!   endpoints, unless a variable names that service.
#![warn(missing_docs)]

pub mod aws;
pub mod azure;
mod checksums;
mod connection;
mod error;
mod folder;
pub mod google;
mod guard;
mod listing;
mod login;
mod objects;
mod providers;
mod retries;
mod store;
mod usage;

pub use checksums::ChecksumFallback;
pub use connection::Connection;
pub use error::{Error, ErrorKind, Result, is_throttling};
pub use guard::WriteGuard;
pub use objects::{Bucket, Object, Page, Upload};
pub use store::{RequestCounts, Store};
pub use usage::Usage;

/// A request. It is boxed, so that callers do not compile it again.
pub type Pending<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Looks up a variable of the environment.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The [`Environment`] of this process. An empty variable counts as missing.
pub fn process_environment(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
