//! One source and one sink for files, over a folder, HDFS and object stores, in lines, CSV, JSON,
//! Avro and Parquet. The source also reads ORC. The stores and formats are in the crate `file_io`.
//! [`all`] also returns the sink for Iceberg tables, from `iceberg_sink`.
//!
//! Each connector class only translates its settings into the plan of the source or of the sink.
//! Stores and formats block, so a task does its work on a thread for blocking calls.
//!
//! Invariants:
//! - An error of the store never counts against a file.
//! - A file is moved or deleted only after its last offset is committed.
//! - A sink's files appear only through the commit log of their partition, unless that is turned
//!   off. Only one task can create its next entry.
//! - A commit of another topic or folder never makes a sink skip a record.
//! - What a reader detects shows in the status, and has a setting.
#![warn(missing_docs)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod sink;
mod source;
#[cfg(test)]
mod tests;

use connect_api::plugin::ConnectorPlugin;

#[doc(hidden)]
pub use file_io::format::fuzz;

/// Returns all connectors for files, for a worker's catalogue.
pub fn all() -> Vec<ConnectorPlugin> {
    let mut all = source::plugins();
    all.extend(sink::plugins());
    all.push(iceberg_sink::plugin());
    all.into_iter()
        .map(ConnectorPlugin::declaring_resources)
        .collect()
}
