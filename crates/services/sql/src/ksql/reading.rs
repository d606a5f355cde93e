//! Push queries, pull queries and PRINT, in ksqlDB's dialect.

pub(crate) mod metrics;
pub(crate) mod ordered;
mod print;
pub(crate) mod run;
pub(crate) mod shared_readers;
pub(crate) mod transient;
pub(crate) mod watermarks;
mod workers;
