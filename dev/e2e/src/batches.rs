//! Generates record batches, good and bad, and compares what brokers make of them.
//!
//! The test `batches` and the program `verdicts` share this.
mod comparison;
mod generator;
mod verdict;

pub use comparison::{Case, compare, judge, recorded};
pub use verdict::Judged;
