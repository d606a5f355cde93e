//! Reads the rows of ksqlDB's tables: from the state of their queries, or from a cache.

pub(crate) mod cache;
pub(crate) mod reader;
