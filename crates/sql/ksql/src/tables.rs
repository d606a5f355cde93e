//! Reads the rows of ksqlDB's tables: from the state of their queries, or from a cache.

pub mod cache;
pub mod errors;
pub mod reader;
