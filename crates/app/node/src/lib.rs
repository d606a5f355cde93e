//! Starts and stops the roles of a process: broker, schema registry, Connect, SQL, the console and
//! the mirror.
//!
//! Every role has a module of the same form:
//!
//! 1. `Settings::review` checks the settings. It opens no port, so a refusal comes first. The
//!    caller shows the notices. The registry also has `Settings::embedded`, for a broker in the
//!    same process.
//! 2. `start` takes the settings and a [`Listener`], and returns a handle. The broker has several
//!    listeners, and binds them itself.
//! 3. The handle is a [`Role`], with `address`, `ready`, `failed` and `stop`.
//!
//! A [`Node`] holds the roles of a process, and stops them in the reverse order of their start.
//!
//! Not here: signals, printing, logging setup and exit codes. They belong to the program.
#![warn(missing_docs)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

pub mod broker;
pub mod connect;
pub mod console;
mod error;
mod listener;
pub mod mirror;
pub mod registry;
mod role;
mod service;
pub mod sql;
#[cfg(test)]
mod tests;

pub use error::Error;
pub use listener::Listener;
pub use role::{Node, Role, RoleFuture};
