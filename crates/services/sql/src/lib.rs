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
//! This crate builds the parts and has the ports. The parts are in five internal crates:
//! `sql_catalog`, `sql_runtime`, `sql_relations`, `sql_statements` and `ksql`. Each concern is a type
//! whose fields are the parts that it needs; `server::components` connects them. A method that acts
//! for a caller takes an `Access`.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `engine` (each one module) | The catalog with ksqlDB's planner, for other programs. |
//! | `server`, `ports` | Builds the parts, and hands them the requests of REST and of PostgreSQL's protocol. |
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

#![warn(missing_docs)]

pub mod engine;
mod ports;
pub mod server;

pub use ports::{http, rest};
pub use sql_plan::{catalogue, eval, functions, plan, text};

/// Reads and writes the keys and values of records.
pub mod format {
    pub use sql_topology::format::{Codec, Topic, json};
}

/// Connects statements to the schemas in the schema registry.
pub mod registry {
    pub use sql_runtime::registry::{register, with_columns};
}

/// Runs statements and records without a cluster, and compares what comes out.
///
/// A `Case` compares records as ksqlDB's test runner does, and a `ScriptTest` has statements with
/// ASSERT between them.
pub mod tester {
    pub use ksql::tester::{
        Bench, Case, ScriptTest, cases, definition, equal, has_message, parse_exactly, record,
        register_schemas, script_tests,
    };
}

/// Turns a plan into a topology of `streams`.
pub mod topology {
    pub use sql_topology::topology::{
        Host, ResultRow, ResultRow as HandedRow, topology, transient,
    };
}

/// The release of ksqlDB whose language and interface these are.
pub const KSQL_VERSION: &str = "0.29.0";
