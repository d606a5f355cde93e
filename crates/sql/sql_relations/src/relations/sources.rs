//! The relations of `CREATE SOURCE`, which give a topic PostgreSQL's types.
//!
//! The crate `row_formats` decodes their records. A source with a key has a `copy` on each server
//! that is asked for its rows.
pub mod bad_rows;
pub mod copy;
mod hidden_rows;
pub mod partial_rows;
pub mod secrets;
pub mod service;
pub mod webhook;
