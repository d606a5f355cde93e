//! What a plug-in of Kafka Connect implements: connectors with their tasks, converters,
//! transformations and predicates.
//!
//! A connector implements [`connector::SourceTask`] or [`connector::SinkTask`], declares its
//! settings in a [`config_def::ConfigDef`], and describes itself as a [`plugin::ConnectorPlugin`].
//! [`conformance`] tests it without a cluster.
//!
//! Not here: the worker that runs plug-ins. It is the crate `mainstem-connect`, which a connector
//! does not need.

#![warn(missing_docs)]

pub mod clients;
pub mod config_def;
pub mod conformance;
pub mod connector;
mod error;
pub mod loss;
pub mod managed;
pub mod memory;
pub mod partial;
pub mod payload;
pub mod placeholder;
pub mod plugin;
pub mod process;
pub mod progress;
pub mod proxy;
pub mod record;
pub mod resets;
pub mod resources;
#[doc(hidden)]
pub mod secrets;
pub mod status;
pub mod table_sink;
pub mod tables;
pub mod transactions;

pub use error::{Error, Result};

/// Compiles and runs the example of the guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/connect/writing-connectors.md")]
struct Guide;
