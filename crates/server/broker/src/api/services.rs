//! What a handler can reach.
use crate::{
    backups::Backups,
    cluster::{
        controller_client::ControllerClient, lease::Lease, other_brokers::OtherBrokers,
        producer_ids::ProducerIds, silence::SilenceWatch, topic_creation::TopicCreator,
    },
    context::{NodeContext, limits::ClientMemory},
    coordinators::{
        groups::GroupCoordinator, persister::Persister, share::SharePartitions,
        transactions::TransactionCoordinator,
    },
    partitions::{
        cleaning::Cleaning, fetch_sessions::FetchSessions, relay::Relay,
        replication_state::ReplicationState, tiering::Tiering, topics::Topics,
        validation::DecompressionPool,
    },
};
use std::sync::Arc;
use storage::LogManager;

/// The services of a node, for the handlers of Kafka's APIs and of the admin port. No service holds
/// this.
#[derive(Debug)]
pub(crate) struct Services {
    pub node: Arc<NodeContext>,
    pub controller: Arc<ControllerClient>,
    pub lease: Arc<Lease>,
    /// `None` unless this node is a controller that takes keepalives.
    pub silence: Option<Arc<SilenceWatch>>,
    pub other_brokers: OtherBrokers,
    pub producer_ids: Arc<ProducerIds>,
    pub topic_creator: Arc<TopicCreator>,
    pub storage: Arc<LogManager>,
    pub topics: Arc<Topics>,
    pub fetch_sessions: FetchSessions,
    pub replication: Arc<ReplicationState>,
    pub cleaning: Arc<Cleaning>,
    /// `None` without a remote store.
    pub tiering: Option<Arc<Tiering>>,
    /// `None` without a store for replication.
    pub relay: Option<Arc<Relay>>,
    pub decompression_pool: DecompressionPool,
    pub groups: Arc<GroupCoordinator>,
    pub persister: Arc<Persister>,
    pub share: Arc<SharePartitions>,
    pub transactions: Arc<TransactionCoordinator>,
    /// Set during the start, if backups are on.
    pub backups: std::sync::OnceLock<Backups>,
    /// What connections hold together.
    pub client_memory: Arc<ClientMemory>,
}

impl Services {
    /// Why clients should not be sent to this node, once it runs. Empty when they can be.
    pub(crate) fn reasons_not_ready(&self) -> Vec<&'static str> {
        let node = &self.node;
        let is_broker = node.config.node.process_roles.broker;
        let is_fenced = node
            .image()
            .broker(node.node_id)
            .is_none_or(|broker| broker.fenced);
        let has_leader = self
            .controller
            .voter()
            .is_some_and(|voter| voter.leader().is_some());
        let reasons = [
            (
                node.is_isolated(),
                "the broker is cut off from the controllers and the other brokers",
            ),
            (is_broker && is_fenced, "the broker is fenced"),
            // A broker serves its partitions without a controller.
            (
                !is_broker && !has_leader,
                "no controller leads, or this one cannot reach it",
            ),
            (self.groups.runtime.is_loading(), "groups are loading"),
            (
                self.persister.coordinator.runtime.is_loading(),
                "share state is loading",
            ),
            (
                self.transactions.runtime.is_loading(),
                "transactions are loading",
            ),
            (
                !self.storage.offline_directories().is_empty(),
                "a log directory is offline",
            ),
        ];
        reasons
            .into_iter()
            .filter(|(holds, _)| *holds)
            .map(|(_, reason)| reason)
            .collect()
    }
}
