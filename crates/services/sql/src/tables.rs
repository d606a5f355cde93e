//! The rows of tables, and the columns of undeclared topics.

pub(crate) mod inference;
pub(crate) mod reader;
pub(crate) mod views;
