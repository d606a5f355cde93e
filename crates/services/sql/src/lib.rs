//! Streaming SQL in ksqlDB's dialect.
//!
//! A statement goes through these modules in order:
//!
//! 1. [`text`] reads it.
//! 2. [`plan`] looks names and types up in the [`catalogue`] and makes a plan, which is ksqlDB's as
//!    JSON.
//! 3. [`topology`] turns the plan into one that `streams` runs.
//!
//! [`engine`] holds the state that the commands so far have built, [`server`] puts a cluster around
//! it, and [`rest`] speaks HTTP. [`tester`] runs statements without a cluster. [`eval`] compiles
//! expressions for [`plan`] and [`topology`], [`functions`] has the table of all functions, and
//! [`mod@format`] reads and writes keys and values. [`registry`] takes columns from a schema
//! registry, and registers those of statements.
//!
//! The modules form layers. Each uses only those before it, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `http`, `registry` | Clients of a SQL server and of the schema registry. |
//! | `engine`, `tester` (each one module) | Plans and applies statements without a cluster. |
//! | `cluster` | Access to the Kafka cluster: topics, readers and transactions. |
//! | `request` | Statements and their kinds, replies, failures, and their JSON. |
//! | `context` | The surroundings of the server, and the engine with the current catalog. |
//! | `rights` | What a caller, or the owner of a query, may do and how much. |
//! | `runtime` | What queries of all kinds need: state, memory, and the handling of bad records. |
//! | `persistent` | Persistent queries, on this server and on the others. |
//! | `tables` | The rows of tables, and the columns of undeclared topics. |
//! | `stored` | The tables that statements write: their journals, topics and transactions. |
//! | `sources` | The relations of `CREATE SOURCE`: their records, their copies, and webhooks. |
//! | `materialized` | Runs and reads materialized views. |
//! | `commands` | The command topic, and all statements other than SELECT and PRINT. |
//! | `managed` | The connectors behind sinks and database sources. |
//! | `reading` | Push queries, pull queries and PRINT, in ksqlDB's dialect. |
//! | `adhoc` | Ad-hoc queries in PostgreSQL's dialect, which the crate `query` runs. |
//! | `subscriptions` | Sends the rows and the changes of a table, a source or a view. |
//! | `entrance` | Takes requests from the ports, chooses who runs them, and returns a `Reply`. |
//! | `server` | Builds and starts all of the above, behind the public `Server`. |
//! | `ports` | The REST API with its websocket and its page, and PostgreSQL's protocol. |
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
mod runtime;
pub mod server;
mod statements;
mod subscriptions;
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
