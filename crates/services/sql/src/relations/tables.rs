//! The tables of `CREATE TABLE name (columns)`, which the crate `table` reads and writes.
//!
//! Each schema has a journal. Any server writes it, and thereby fences the one that did before.
pub(crate) mod file;
mod held;
pub(crate) mod journals;
mod topics;
pub(crate) mod transaction;
