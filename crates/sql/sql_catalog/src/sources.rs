//! The options and expressions of `CREATE SOURCE`.

mod export;
pub mod expressions;
pub mod options;
