//! Offers the values and the scalar functions of this dialect to queries in PostgreSQL's.
mod conversion;
mod functions;

pub use conversion::{KsqlType, KsqlValue};
pub use functions::install;
