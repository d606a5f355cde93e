//! The sink for Iceberg tables, with the class and the settings of Apache's.
//!
//! Rows wait in local spools. A commit uploads them, and adds the files and the offsets to a table
//! in one atomic step.
//!
//! Invariants:
//! - Offsets change only together with a snapshot, and a snapshot names its parent. So of two tasks
//!   with the same partition, one fails to commit, drops its rows and reads again.
//! - A commit whose outcome is unknown deletes nothing. The next attempt looks for its snapshot id.
//! - Deletes are position deletes, which all readers apply.
//!
//! Not here: a control topic, equality deletes, and deletion vectors.
#![warn(missing_docs)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod batch;
mod capture;
mod catalog;
mod compaction;
mod creation;
mod data_file;
mod expiry;
mod forwarding;
mod index;
mod offsets;
mod plan;
mod rescaling;
mod rows;
mod scan;
mod settings;
mod sink;
mod snapshot;
mod sorting;
mod source_columns;
mod spec;
mod splice;
mod storage;
mod table;
mod target;
mod task;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod tombstones;
mod upkeep;
mod upserts;
mod writer;
mod writers;

use connect_api::{plugin::ConnectorPlugin, tables::ICEBERG_SINK};
use task::Task;

/// Returns the sink.
pub fn plugin() -> ConnectorPlugin {
    ConnectorPlugin::sink(ICEBERG_SINK, settings::definition(), Task::new)
        .with_connector(Task::new)
        .leaving_to_java(forwarding::needs_original)
}
