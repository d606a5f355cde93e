//! The SQL server: tables, sources, materialized views and sinks in PostgreSQL's dialect, and
//! streams and persistent queries in ksqlDB's.
//!
//! [`server`] puts a cluster around the catalog that the commands so far have built, and [`rest`]
//! speaks HTTP.
//!
//! This crate builds the parts and has the ports. It is the only one that knows both dialects, and
//! chooses that of each statement.
//!
//! The parts are in five internal crates: `sql_catalog`, `sql_runtime`, `sql_relations`,
//! `sql_statements` and `ksql`. Each concern is a type whose fields are the parts that it needs;
//! `server::components` connects them. A method that acts for a caller takes an `Access`.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `routing`, `export`, `deployment` (each one module) | What has statements of both dialects: the router, and the catalog as a file. |
//! | `guest` | Lets each dialect read the relations of the other. |
//! | `http_query` | Gives an ad-hoc query the form of a pull query. |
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

mod deployment;
mod export;
mod guest;
mod http_query;
mod ports;
mod routing;
pub mod server;

pub use ports::{http, rest};

/// The release of ksqlDB whose language and interface these are.
pub const KSQL_VERSION: &str = "0.29.0";
