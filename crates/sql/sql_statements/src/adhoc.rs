//! Ad-hoc queries in PostgreSQL's dialect, which the crate `query` runs.
//!
//! A query runs on a thread of its own, and blocks while it waits for records. Its `control` ends
//! it, and limits how many queries compute at a time. `execution` checks rights and `limits`, and
//! scans what `pushdown` has chosen. `tables` has ksqlDB's names and types, and
//! `topic_table` those of undeclared topics. `http_query` runs the queries of
//! the prompt and the console. A long scan has a `read_ahead`, whose workers decode `chunk`s.

mod batch;
mod chunk;
pub mod control;
pub mod execution;
pub mod http_query;
pub mod limits;
pub(crate) mod metrics;
mod problem;
mod pushdown;
mod read_ahead;
mod record_decoder;
pub mod rights_watch;
pub mod runner;
pub mod sessions;
mod spill;
mod stream_decoder;
pub mod tables;
mod topic_ends;
mod topic_read;
mod topic_rows;
pub(crate) mod topic_table;
pub mod view_source;
