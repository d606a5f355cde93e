//! The connectors for PostgreSQL, MySQL, MariaDB and SQLite.
//!
//! [`jdbc`] queries and writes tables, and [`cdc`] reads a database's log. `database` has the URLs,
//! TLS and drivers for both; each driver is a Cargo feature.
//!
//! Invariants:
//! - The position of a JDBC source never passes a row that can still appear.
//! - A JDBC sink commits its rows before it reports them as written.
//! - A database releases its log only up to a committed offset, and a gap in the log fails the
//!   task.
//!
//! Programs depend on `mainstem-connectors`, which exports the connectors.
#![warn(missing_docs)]
#![cfg_attr(
    not(feature = "databases"),
    allow(dead_code, unused_imports, reason = "only the drivers use some of it")
)]

pub mod cdc;
mod database;
pub mod jdbc;
pub mod session;
#[cfg(test)]
mod tests;
