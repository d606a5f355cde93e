//! Transformations and a predicate for Connect whose logic is SQL.
//!
//! `rules` reads the settings, `program` compiles them for a schema, and `schemas` converts between
//! Connect's data and SQL's.
//!
//! Invariants: a field that passes through keeps its schema and its value. An error in an
//! expression is the record's error, never NULL.
#![warn(missing_docs)]

mod plugins;
mod program;
mod rules;
mod schemas;
#[cfg(test)]
mod tests;

pub use plugins::{predicates, transformations};
