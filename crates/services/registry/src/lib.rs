//! The schema registry, with Confluent's REST API and the topic `_schemas` as its state.
//!
//! [`Settings::review`] checks the settings, [`Server::start`] reads the topic, and
//! [`Server::serve`] serves the API.
//!
//! | module | what it does |
//! |---|---|
//! | `subject`, `contract`, `record` | the names of subjects, a schema with its metadata and rules, and the records of the topic |
//! | `state` | all that the topic says. Only a replayed record changes it |
//! | `decide` | turns a request and a state into records and a response |
//! | `server` | follows the topic, elects the leader, and writes |
//! | `rest` | the routes, their rights, and forwarding to the leader |
//!
//! Invariants: a stored text is never printed anew, an id never stands for two schemas, and a
//! change is confirmed only after this server has read it from the topic, with no foreign record
//! before it.
#![warn(missing_docs)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod contract;
mod decide;
mod error;
mod record;
mod rest;
mod server;
mod settings;
mod state;
mod subject;
#[cfg(test)]
mod tests;

pub use rest::routes;
pub use server::{Error, Server};
pub use settings::{Settings, policy};
