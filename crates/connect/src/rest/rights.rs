//! Pure: what a caller needs to use a connector.
//!
//! Kafka's ACLs have no type of resource for connectors, so a connector is the group `connect-NAME`. That is also the consumer
//! group of a sink.

use web::{Need, Operation, Right};

/// To see the status, the offsets and the topics.
pub(super) const DESCRIBE: Need = Need::ByName(|name| vec![on_connector(Operation::Describe, name)]);
pub(super) const READ_CONFIG: Need =
    Need::ByName(|name| vec![on_connector(Operation::DescribeConfigs, name)]);
/// To pause, resume, stop and restart, and to change offsets.
pub(super) const OPERATE: Need = Need::ByName(|name| vec![on_connector(Operation::AlterConfigs, name)]);
pub(super) const DELETE: Need = Need::ByName(|name| vec![on_connector(Operation::Delete, name)]);
/// To create or change. A task has the worker's rights, files and secrets, so this is for administrators.
pub(super) const CONFIGURE: Need =
    Need::ByName(|name| vec![Operation::Alter.on_cluster(), on_connector(Operation::AlterConfigs, name)]);

pub(super) fn on_connector(operation: Operation, name: &str) -> Right {
    operation.on_group(format!("connect-{name}"))
}
