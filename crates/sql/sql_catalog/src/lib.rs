//! Pure: says what SQL's server has defined, and decides how a command changes that.
//!
//! Nothing here awaits, or reads a clock or a file. So all servers that have read the same commands
//! have the same catalog, and a test of a decision needs no cluster.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `options` (each one module) | Each option of a statement, with its type, default and prose. |
//! | `kinds` (each one module) | Each kind of source or sink that has a connector: its options, checks and stored form. |
//! | `catalog`, `engine` (each one module) | The objects as commands store them, and the state machine that applies commands, with ksqlDB's state as its guest. |
//! | `sources`, `views` | The rules among options, and which views can share work or keep their state. |
//!
//! This crate is internal. Programs depend on `mainstem-sql`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold credentials and records"
)]

pub mod catalog;
pub mod engine;
pub mod kinds;
pub mod options;
pub mod sources;
pub mod views;
