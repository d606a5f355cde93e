//! Validates and runs the statements other than SELECT and PRINT.

pub(crate) mod assertions;
pub(crate) mod deletion;
pub(crate) mod dry_run;
pub(crate) mod executor;
pub(crate) mod external;
pub(crate) mod inserts;
pub(crate) mod log_stream;
mod names;
mod releases;
mod risks;
pub(crate) mod validation;
pub(crate) mod writer;
