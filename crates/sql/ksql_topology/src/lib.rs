//! The part of ksqlDB's dialect that every record passes through.
//!
//! [`topology`] turns a plan into a topology of Streams, and [`mod@format`] reads and writes keys
//! and values. They are a crate of their own so that a release build optimises only them for speed,
//! and not the much larger server.
//!
//! Invariants: a column that no step uses is checked and not built. A row that is stored or
//! repartitioned has all its columns. Internal topics have ksqlDB's names and formats.
//!
//! Programs use the crate `mainstem-sql`, which re-exports what they need. All other items are for
//! its server.
#![warn(missing_docs)]

pub mod format;
pub mod public;
pub mod topology;

use ksql_plan::{catalogue, eval, functions, plan, text};
