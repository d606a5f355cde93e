//! The SQL server: tables, sources, materialized views and sinks in PostgreSQL's dialect, and
//! streams and persistent queries in ksqlDB's.
//!
//! [`engine`] holds the catalog that the commands so far have built, [`server`] puts a cluster
//! around it, and [`rest`] speaks HTTP.
//!
//! In ksqlDB's dialect, [`text`] reads a statement, [`plan`] plans it with the [`catalogue`],
//! [`eval`] and [`functions`], and [`topology`] turns the plan into one that `streams` runs.
//! [`mod@format`] reads and writes records, and [`tester`] runs statements without a cluster.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `registry`, `catalog`, `engine` (each one module) | What is defined, and how a command changes that. It needs no cluster. |
//! | `cluster`, `request`, `context`, `rights`, `runtime` | What both dialects need: Kafka, replies, rights, state and memory. |
//! | `relations`, `views`, `commands`, `connectors` | What keeps running: tables and sources, materialized views, the command topic, and the connectors of sinks and databases. |
//! | `adhoc`, `subscriptions`, `statements` | PostgreSQL's dialect: `SELECT`, `SUBSCRIBE`, and all other statements. |
//! | `deployment` (each one module) | Makes the catalog equal a file. |
//! | `upkeep` | Checks and mends tables in the background, and keeps the deadline for deletions. |
//! | `ksql` | Runs ksqlDB's dialect. Earlier layers reach it only through `KsqlBridge` and `ServiceMember`. |
//! | `server`, `ports` | Builds the parts, and hands them the requests of REST and of PostgreSQL's protocol. |
//!
//! Each concern is a type whose fields are the parts that it needs; `server::components` connects
//! them. A method that acts for a caller takes an `Access`.
//!
//! Invariants:
//!
//! - Connection settings come only from the server's file.
//! - A stored command is replayed with the settings that were obeyed when it was written, its
//!   processing guarantee included.
//! - A command is written in a transaction. If another came first, its statement is planned again.
//! - The caller's rights are checked before anything is computed, read or changed. A query runs
//!   only while its owner has them.
//! - Only what is wrong with a record's own bytes skips it.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod adhoc;
mod catalog;
mod cluster;
mod commands;
mod connectors;
mod context;
mod deployment;
pub mod engine;
mod ksql;
mod ports;
pub mod registry;
mod relations;
mod request;
mod rights;
mod running;
mod runtime;
pub mod server;
mod service;
mod statements;
mod subscriptions;
mod upkeep;
mod views;

pub use ksql::tester;
pub use ports::{http, rest};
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
