//! MirrorMaker 2: copies topics and the offsets of groups from one cluster to another.
//!
//! `MirrorSourceConnector` copies records, and notes in an offset sync where each has landed.
//! `MirrorCheckpointConnector` translates the offsets of groups with these notes.
//! `MirrorHeartbeatConnector` shows that a flow is alive. Source offsets, topic names and the
//! records of the internal topics are those of Apache Kafka's, so each can take over from the
//! other.
//!
//! A [`Comparison`] reads both clusters, and says what a client would miss in the target.
//!
//! An [`OffsetMirror`] copies without these connectors, and keeps the offsets.
//!
//! Sources: KIP-382, KIP-545 (offsets of groups), KIP-690 (names of internal topics).
#![warn(missing_docs)]

mod acls;
mod checkpoints;
mod clusters;
mod comparison;
mod connector;
mod flows;
mod heartbeats;
mod logs;
mod names;
mod offset_syncs;
mod position;
mod records;
mod same_offsets;
mod settings;
mod source;
mod topic_settings;
mod topics;
mod translation;

pub use comparison::{Area, Comparison, Finding, Severity};
use connect_api::plugin::ConnectorPlugin;
pub use flows::{Flow, flows};
pub use same_offsets::{OffsetMirror, Standby};

const PACKAGE: &str = "org.apache.kafka.connect.mirror";

/// Returns MirrorMaker's three connectors.
pub fn plugins() -> [ConnectorPlugin; 3] {
    let class = |name| format!("{PACKAGE}.{name}");
    [
        ConnectorPlugin::source(
            class("MirrorSourceConnector"),
            settings::source(),
            source::Task::new,
        )
        .with_connector(connector::SourceConnector::new),
        ConnectorPlugin::source(
            class("MirrorCheckpointConnector"),
            settings::checkpoint(),
            checkpoints::Task::new,
        )
        .with_connector(|config| connector::SingleTask::new(config, "emit.checkpoints.enabled")),
        ConnectorPlugin::source(
            class("MirrorHeartbeatConnector"),
            settings::heartbeat(),
            heartbeats::Task::new,
        )
        .with_connector(|config| connector::SingleTask::new(config, "emit.heartbeats.enabled")),
    ]
}
