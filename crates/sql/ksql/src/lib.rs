//! Plans and runs ksqlDB's dialect, which gets no new features.
//!
//! Its syntax is in `ksql_plan`. Its state is the guest of the engine in `sql_catalog`, because both
//! dialects have one namespace and one command topic. Of SQL's server, only `mainstem-sql` depends
//! on this crate.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `state`, `registry` (each one module) | Applies this dialect's commands, and takes columns from the schema registry. |
//! | `request`, `rights`, `runtime` | Statements and replies, the rights that they need, and the handling of bad records. |
//! | `commands`, `connectors` | Writes commands, and sends statements about connectors to Connect. |
//! | `planner`, `inference` (each one module) | Decides what a statement does, and finds the columns of a topic that nobody has declared. |
//! | `entities`, `watermarks`, `runner` | The JSON of responses, the watermarks of a plan, and the runner of a topology in memory. |
//! | `persistent`, `tables`, `reading` | Runs persistent queries, reads their tables, and runs push queries and pull queries. |
//! | `rebuilds`, `statements` | Carries out the statements of a client. |
//! | `headless`, `tester` (each one module) | Runs the statements of a file, and tests without a cluster. |
//!
//! This crate is internal. Programs depend on `mainstem-sql`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold credentials and records"
)]

pub mod commands;
pub mod connectors;
pub mod entities;
pub mod headless;
pub mod inference;
pub mod persistent;
pub mod planner;
pub mod reading;
pub mod rebuilds;
pub mod registry;
pub mod request;
pub mod rights;
pub mod runner;
pub mod runtime;
pub mod state;
pub mod statements;
pub mod tables;
pub mod tester;
mod watermarks;
