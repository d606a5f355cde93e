//! Runs the materialized views of the catalog, and reads them.
//!
//! Each generation of a view is an application of Streams, which `sql_topology::view` describes.
//! All servers run all generations, and learn how far these are only from the brokers. So no server
//! leads, and any of them can answer for any view.

mod admission;
mod awaited_moment;
mod balancing;
mod budget;
pub(crate) mod budget_usage;
pub(crate) mod common_moment;
mod connector_feed;
pub(crate) mod context;
pub(crate) mod copy;
pub(crate) mod creation;
mod delivery;
mod delivery_status;
pub(crate) mod derived_topics;
pub(crate) mod event_time;
mod failing_row;
pub(crate) mod family;
pub(crate) mod family_choice;
pub(crate) mod feed_options;
mod fencing;
mod flush;
mod generation;
mod handover;
pub(crate) mod indirect_sources;
mod journal_feeds;
mod late_records;
mod launch;
mod lookup_sources;
mod lookups;
mod losses;
mod metrics;
pub(crate) mod omissions;
pub(crate) mod options;
mod output_limits;
mod placement;
mod progress;
mod rejected_records;
mod relation_options;
pub(crate) mod releases;
mod replacement;
pub(crate) mod retention;
mod revised_log;
pub(crate) mod rights;
mod saved_result;
pub(crate) mod service;
mod sink_job;
pub(crate) mod sink_options;
mod sink_retention;
mod source_starts;
mod source_writers;
mod spare_columns;
mod state_reuse;
pub(crate) mod status;
mod table_ends;
mod table_source;
mod tick_relay;
mod ticks;
mod topic_source;
pub(crate) mod trends;
mod trimming;
