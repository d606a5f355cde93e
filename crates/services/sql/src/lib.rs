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
//! - The caller's rights are checked before anything is computed, read or changed. A query runs only while its owner has them.
//! - Only what is wrong with a record's own bytes skips it.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod engine;
pub mod http;
mod page;
pub mod registry;
pub mod rest;
pub mod server;
pub mod tester;

pub use sql_plan::{catalogue, eval, functions, plan, text};

/// Reads and writes the keys and values of records.
pub mod format {
    pub(crate) use sql_topology::format::*;
    pub use sql_topology::format::{Codec, Topic, json};
}

/// Turns a plan into a topology of `streams`.
pub mod topology {
    pub(crate) use sql_topology::topology::*;
    pub use sql_topology::topology::{
        Host, ResultRow, ResultRow as HandedRow, topology, transient,
    };
}

/// The release of ksqlDB whose language and interface these are.
pub const KSQL_VERSION: &str = "0.29.0";
