//! Kafka Connect's worker: connectors move data into topics and out of them by configuration alone.
//!
//! To write a connector, implement [`connector::SourceTask`] or [`connector::SinkTask`], put it
//! into a [`catalogue::Catalogue`], and give that to [`Connect::start`]. [`rest::serve`] lets Kafka
//! Connect's tools control the worker.
//!
//! # How the code is built
//!
//! | layer | what it has |
//! |---|---|
//! | `plugins` | the [`catalogue`], and the built-in converters, transformations, predicates and configuration providers |
//! | `herder` | the states of connectors and tasks, and what must start or stop |
//! | `settings` | the settings of workers and connectors, their validation, and the hiding of passwords |
//! | `runtime` | what a worker does in both modes: clients, the loops of source and sink tasks, metrics, [`preview`] |
//! | `standalone` | standalone mode, with its file of connectors |
//! | `distributed` | distributed mode: the shared topics (`state`), the assignment of work (`balance`), exactly-once sources |
//! | `jvm` | installs plug-ins in Java, and runs Apache Kafka's worker for them as a child process |
//! | `control` | [`Connect`], through which programs and the REST API reach a worker of either mode |
//! | `rest` | Kafka Connect's REST API |
//!
//! A layer uses only those above it in this table, and its modules form no circle.
//! `cargo xtask tidy` checks both.
//!
//! Invariants:
//! - An offset is committed only when the other side has the records.
//! - A loss is stored, and no task of its connector starts until somebody accepts it or sets the
//!   offsets.
//! - A task that fails, panics or hangs harms no other.
//! - A connector with an owner does only what that owner may, and stops when a right is lost.
//! - No response, log or error shows a password.
//! - An exactly-once source writes records and source offsets in one transaction. It reads its
//!   offsets only after the leader has fenced the earlier generation of its tasks.
//!
//! What a plug-in implements is in the crate `mainstem-connect-api`, and is re-exported here.
//!
//! Sources: KIP-26 (Connect), KIP-158 (topics of sources), KIP-297 (configuration providers),
//! KIP-298 (errors), KIP-458 (overrides of client settings), KIP-558 (topics in use), KIP-610
//! (rejected records), KIP-618 (exactly-once sources), KIP-745 (restarts), KIP-875 (offsets),
//! KIP-980 (initial states).

#![warn(missing_docs)]

pub mod control;
mod distributed;
mod herder;
mod jvm;
mod plugins;
pub mod rest;
mod runtime;
mod settings;
mod standalone;

pub use connect_api::{
    Error, Result, config_def, conformance, connector, loss, payload, progress, proxy, record,
    resources, transactions,
};
pub use control::Connect;
pub use plugins::{catalogue, convert, predicate, providers::resolve_references, transform};
pub use runtime::preview;
pub use settings::private_files;
pub use settings::worker::review_settings;
#[doc(hidden)]
pub use standalone::connector_file::forget_connectors;
