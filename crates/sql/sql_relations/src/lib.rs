//! Keeps the tables, sources, materialized views and sinks of SQL's server running.
//!
//! It follows the catalog, and gives snapshots and writers to the statements. It runs no query
//! itself, so nothing in the background can wait for one.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `relations`, `views` | Reads and writes tables and sources, and runs materialized views. |
//! | `view_swaps` | Puts a replacement in the place of its view. |
//! | `connectors` | The connectors of sinks and databases. |
//! | `running` | The parts of these layers that a server has once. |
//! | `upkeep` | Checks and mends tables in the background, and keeps the deadline for deletions. |
//!
//! This crate is internal. Programs depend on `mainstem-sql`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold credentials and records"
)]

pub mod connectors;
pub mod relations;
pub mod running;
pub mod upkeep;
pub mod view_swaps;
pub mod views;
