//! The options and expressions of `CREATE SOURCE`.

pub mod expressions;
pub mod options;
