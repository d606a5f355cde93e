//! Pure: the kinds of sources and sinks whose work a connector does.
//!
//! Each kind is one module below [`source`] or [`sink`]. That has its options, its checks, the struct
//! that commands store, and the settings of its connector. Settings are derived from the struct, and
//! nothing reads them back. Only [`old_settings`] does, for a command that has no struct.
//!
//! Any text in these structs can be a reference to a secret, as in `${env:NAME}`, which only the
//! worker resolves.

mod address;
mod given;
pub mod old_settings;
pub mod sink;
pub mod source;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
use sink::Sink;
use source::DatabaseSource;

const CLASS: &str = "connector.class";

/// What the statement of a source or a sink has asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ConnectorConfig {
    Source(DatabaseSource),
    Sink(Sink),
}
