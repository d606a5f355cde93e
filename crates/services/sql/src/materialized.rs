//! Runs the materialized views of the catalog, and reads them.
//!
//! Each generation of a view is an application of Streams, which `sql_topology::view` describes.
//! All servers run all generations, and learn how far these are only from the brokers. So no server
//! leads, and any of them can answer for any view.

mod awaited_moment;
mod balancing;
mod budget;
pub(crate) mod common_moment;
pub(crate) mod context;
pub(crate) mod copies;
pub(crate) mod copy;
pub(crate) mod creation;
pub(crate) mod detours;
mod event_time;
mod failing_row;
pub(crate) mod family;
mod fencing;
mod flush;
mod generation;
mod horizon;
pub(crate) mod joining;
mod late_records;
mod launch;
mod losses;
mod meaning;
mod metrics;
pub(crate) mod options;
pub(crate) mod outlook;
mod placement;
mod progress;
mod revised_log;
pub(crate) mod rights;
mod source_writers;
pub(crate) mod status;
mod table_source;
mod tick_relay;
mod ticks;
mod topic_source;
mod trimming;
pub(crate) mod views;
