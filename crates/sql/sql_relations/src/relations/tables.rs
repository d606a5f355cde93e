//! The tables of `CREATE TABLE name (columns)`, which the crate `table` reads and writes.
//!
//! Each schema has a journal. Any server writes it, and thereby fences the one that did before.
pub mod file;
mod held;
pub mod journals;
pub mod shared_writer;
mod topics;
pub mod transaction;
