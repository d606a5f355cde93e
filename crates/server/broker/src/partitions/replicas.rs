//! Replication between brokers: what this broker copies from the leaders of others, and what it
//! asks the controller for as a leader itself.
//!
//! A partition's decisions are those of the crate `replication`. Here are the logs, connections,
//! threads and clocks for them:
//!
//! - [`Partition`](crate::partitions::partition::Partition) is a partition that is led here;
//! - [`FollowerPartition`] is one that is followed here, in one leader epoch;
//! - [`Fetchers`] keep all that are followed up to date, on threads of their own: a burst of
//!   clients must not make this broker fall behind, and a slow disk here must not stop clients;
//! - [`Proposals`] carry changes of the in-sync replicas to the controller.
//!
//! The metadata publisher moves partitions between these roles.
mod alter_partition;
mod disk_watch;
mod failing_disks;
mod fetchers;
mod followers;
mod hand_over;
mod session;
#[cfg(test)]
mod tests;

pub(crate) use fetchers::Fetchers;

use super::{
    Key, followed::FollowerPartition, isr_proposals::Proposals,
    replication_state::ReplicationState, topics::Topics,
};
use crate::{
    cluster::{controller_client::ControllerClient, lease::Lease},
    context::{NodeContext, tasks},
};
use std::sync::Arc;
use storage::LogManager;
use tokio::task::JoinHandle;

/// The background work of a leader, for all partitions that are led here.
#[derive(Clone, Debug)]
pub(crate) struct LeaderTasks {
    pub node: Arc<NodeContext>,
    pub controller: Arc<ControllerClient>,
    pub storage: Arc<LogManager>,
    pub topics: Arc<Topics>,
    pub fetchers: Arc<Fetchers>,
    pub replication: Arc<ReplicationState>,
    pub lease: Arc<Lease>,
    pub proposals: Arc<Proposals>,
}

impl LeaderTasks {
    /// Starts the tasks, which run until they are aborted.
    pub(crate) fn spawn(self) -> Vec<JoinHandle<()>> {
        vec![
            tasks::spawn(self.clone().alter_partitions()),
            tasks::spawn(self.clone().check_followers()),
            tasks::spawn(self.clone().leave_failing_disks()),
            tasks::spawn(self.hand_over_damaged()),
        ]
    }
}
