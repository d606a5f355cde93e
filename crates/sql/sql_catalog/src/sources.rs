//! The options and expressions of `CREATE SOURCE`.

pub mod export;
pub mod expressions;
pub mod options;
