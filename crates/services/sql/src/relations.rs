//! Reads and writes the relations that no query defines: tables, sources and undeclared topics.

pub(crate) mod inference;
pub(crate) mod sources;
pub(crate) mod tables;
