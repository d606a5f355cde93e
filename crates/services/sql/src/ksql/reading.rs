//! Push queries, pull queries and PRINT, in ksqlDB's dialect.

pub(crate) mod metrics;
mod print;
pub(crate) mod run;
pub(crate) mod transient;
pub(crate) mod watermarks;
mod workers;
