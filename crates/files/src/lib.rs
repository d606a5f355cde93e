//! One source and one sink for files, over a folder, HDFS and S3, in lines, CSV, JSON, Avro and Parquet.
//!
//! Each connector class only translates its settings into the plan of the source or of the sink. Stores and formats block, so a
//! task does its work on a thread for blocking calls.
//!
//! Invariants:
//! - An error of the store never counts against a file.
//! - A file is moved or deleted only after its last offset is committed.
//! - A sink's files appear only through the commit log of their partition, whose next entry only one task can create.
//! - No metadata service is asked unless a setting names its provider.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod blocking;
mod format;
mod settings;
mod sink;
mod source;
mod store;
#[cfg(test)]
mod tests;

use connect_api::plugin::ConnectorPlugin;

#[doc(hidden)]
pub use format::fuzz;

/// Returns all connectors for files, for a worker's catalogue.
pub fn all() -> Vec<ConnectorPlugin> {
    let mut all = source::plugins();
    all.extend(sink::plugins());
    all
}
