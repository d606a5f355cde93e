//! Ad-hoc queries in PostgreSQL's dialect, which the crate `query` runs.
//!
//! A query runs on a thread of its own, and blocks while it waits for records. Its `control` ends
//! it, and limits how many queries compute at a time. `execution` checks rights and `limits`, and
//! scans what `pushdown` has chosen. `tables` has names and types. `http_query` runs the queries of
//! the prompt and the console. A long scan has a `read_ahead`, whose workers decode `chunk`s.

mod batch;
mod chunk;
pub(crate) mod control;
pub(crate) mod execution;
pub(crate) mod http_query;
pub(crate) mod ksql_bridge;
pub(crate) mod limits;
pub(crate) mod metrics;
mod pushdown;
mod read_ahead;
mod record_decoder;
pub(crate) mod rights_watch;
pub(crate) mod runner;
pub(crate) mod sessions;
pub(crate) mod source_columns;
mod spill;
pub(crate) mod tables;
mod topic_columns;
mod topic_ends;
mod topic_read;
mod topic_rows;
mod topic_table;
pub(crate) mod view_source;
