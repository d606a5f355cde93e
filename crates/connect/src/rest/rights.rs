//! Pure: what a caller needs to use a connector.
//!
//! Kafka's ACLs have no type of resource for connectors, so a connector is the group
//! `connect-NAME`. That is also the consumer group of a sink.

pub(super) use crate::runtime::admission::on_connector;
use web::{Need, Operation};

/// To see the status, the offsets and the topics.
pub(super) const DESCRIBE: Need =
    Need::ByName(|name| vec![on_connector(Operation::Describe, name)]);
pub(super) const READ_CONFIG: Need =
    Need::ByName(|name| vec![on_connector(Operation::DescribeConfigs, name)]);
/// To configure, pause, resume, stop and restart, and to change offsets.
pub(super) const OPERATE: Need =
    Need::ByName(|name| vec![on_connector(Operation::AlterConfigs, name)]);
pub(super) const DELETE: Need = Need::ByName(|name| vec![on_connector(Operation::Delete, name)]);
