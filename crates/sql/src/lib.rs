//! Streaming SQL in ksqlDB's dialect.
//!
//! A statement goes through these modules in order:
//!
//! 1. [`text`] reads it.
//! 2. [`plan`] looks names and types up in the [`catalogue`] and makes a plan, which is ksqlDB's as JSON.
//! 3. [`topology`] turns the plan into one that `streams` runs.
//!
//! [`engine`] holds the state that the commands so far have built, [`server`] puts a cluster around it, and [`rest`] speaks HTTP.
//! `page` serves the page for browsers.
//! [`tester`] runs statements without a cluster.
//! [`eval`] compiles expressions for [`plan`] and [`topology`], [`functions`] has the table of all functions, and [`mod@format`]
//! reads and writes keys and values. [`registry`] takes columns from a schema registry, and registers those of statements.
//!
//! Invariants:
//!
//! - Connection settings come only from the server's file.
//! - A stored command is replayed with the settings that were obeyed when it was written, its processing guarantee included.
//! - A command is written in a transaction. If another came first, its statement is planned again.
//! - The caller's rights are checked before anything is read or changed.
//! - Only what is wrong with a record's own bytes skips it.
//! - A column that no step uses is checked and not built. A row that is stored or repartitioned has all its columns.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod engine;
pub mod format;
pub mod http;
mod page;
pub mod registry;
pub mod rest;
pub mod server;
pub mod tester;
pub mod topology;

pub use sql_plan::{catalogue, eval, functions, plan, text};

/// The release of ksqlDB whose language and interface these are.
pub const KSQL_VERSION: &str = "0.29.0";
