//! Turns failures of the cluster or the disk into the errors of statements.
pub use row_formats::errors::{explain, system_error};
