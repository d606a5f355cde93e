//! Validates and runs the statements other than SELECT and PRINT.

pub mod assertions;
pub mod deletion;
pub mod dry_run;
pub mod executor;
pub mod external;
pub mod inserts;
pub mod log_stream;
mod names;
mod risks;
pub mod validation;
pub mod writer;
