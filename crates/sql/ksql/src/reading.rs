//! Push queries, pull queries and PRINT, in ksqlDB's dialect.

pub mod metrics;
pub(crate) mod ordered;
mod print;
pub(crate) mod run;
pub mod shared_readers;
pub mod transient;
pub(crate) mod watermarks;
mod workers;
