//! The settings of a member of the metadata quorum.
use crate::{
    ControllerAddresses, ControllerNetwork, NoNetwork, VoterEndpoint, VoterKey, raft_types::Voter,
};
use base::{CollectOrdered, NodeId};
use host::Host;
use metadata::{
    Record,
    controller::{ElectionDefaults, ElectionIntervals},
};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};
use uuid::Uuid;

/// What this server makes of records that Apache Kafka or who formatted the folder left there; the
/// second are those of [`QuorumConfig::bootstrap`].
pub type Adopt = fn(Vec<Record>, Vec<Record>) -> Result<Vec<Record>, metadata::Error>;

/// The settings of a voter.
#[derive(Clone)]
pub struct QuorumConfig {
    /// Where the log's folder lies (`metadata.log.dir`).
    pub dir: PathBuf,
    /// The `node.id` of this node.
    pub node_id: NodeId,
    /// The id of that directory, from `meta.properties`.
    pub directory_id: Uuid,
    /// The id of the cluster.
    pub cluster_id: String,
    /// Where this controller listens.
    pub endpoints: Vec<VoterEndpoint>,
    /// Whether this controller waits until others let it vote, and founds no quorum.
    pub joins: bool,
    /// Other controllers that one that joins can ask for the log.
    pub known_controllers: Option<ControllerAddresses>,
    /// The first voters of a new quorum, if the settings name several. Otherwise they are those
    /// that the folder was formatted for, or this one alone.
    pub voters: BTreeMap<VoterKey, VoterEndpoint>,
    /// The first records of a new cluster, if nothing in the folder says others.
    pub bootstrap: Vec<Record>,
    /// Adjusts the metadata that Kafka, or a tool that formats, has left in the folder.
    pub adopt: Adopt,
    /// `metadata.log.segment.bytes`
    pub segment_bytes: u64,
    /// `metadata.log.segment.ms`
    pub segment_age: Duration,
    /// `controller.quorum.election.timeout.ms`
    pub election_timeout: Duration,
    /// `controller.quorum.election.backoff.max.ms`
    pub election_backoff_max: Duration,
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub snapshot_after_bytes: u64,
    /// `metadata.log.max.snapshot.interval.ms`; zero for no snapshots by time.
    pub snapshot_after: Duration,
    /// How long to wait for a leader at the start.
    pub start_timeout: Duration,
    /// `broker.session.timeout.ms`
    pub broker_session_timeout: Duration,
    /// Elections that the controller holds by itself.
    pub election_intervals: ElectionIntervals,
    /// What this node's file says about elections.
    pub election_defaults: ElectionDefaults,
    /// Whether this process is the broker with the same id, too.
    pub is_broker: bool,
    /// The way to the other controllers.
    pub network: Arc<dyn ControllerNetwork>,
    /// Whose files and threads are used.
    pub host: Host,
}

impl std::fmt::Debug for QuorumConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            dir,
            node_id,
            directory_id,
            cluster_id,
            endpoints,
            ..
        } = self;
        f.debug_struct("QuorumConfig")
            .field("dir", dir)
            .field("node_id", node_id)
            .field("directory_id", directory_id)
            .field("cluster_id", cluster_id)
            .field("endpoints", endpoints)
            .finish_non_exhaustive()
    }
}

impl QuorumConfig {
    /// Kafka's defaults.
    pub fn new(
        dir: impl Into<PathBuf>,
        node_id: NodeId,
        directory_id: Uuid,
        cluster_id: impl Into<String>,
    ) -> Self {
        Self {
            dir: dir.into(),
            node_id,
            directory_id,
            cluster_id: cluster_id.into(),
            endpoints: Vec::new(),
            joins: false,
            known_controllers: None,
            voters: BTreeMap::new(),
            bootstrap: Vec::new(),
            adopt: |found, _| Ok(found),
            segment_bytes: 1 << 30,
            segment_age: Duration::from_secs(7 * 24 * 3600),
            election_timeout: Duration::from_secs(1),
            election_backoff_max: Duration::from_secs(1),
            snapshot_after_bytes: 20 << 20,
            snapshot_after: Duration::from_secs(3600),
            start_timeout: Duration::from_secs(30),
            broker_session_timeout: Duration::from_secs(9),
            election_intervals: ElectionIntervals::default(),
            election_defaults: ElectionDefaults::default(),
            is_broker: true,
            network: Arc::new(NoNetwork),
            host: Host::default(),
        }
    }

    /// Returns the voters that `controller.quorum.voters` names.
    pub(crate) fn static_voters(&self) -> BTreeMap<VoterKey, Voter> {
        self.voters
            .iter()
            .map(|(key, endpoint)| {
                (
                    *key,
                    Voter {
                        endpoints: vec![endpoint.clone()],
                    },
                )
            })
            .collect_map()
    }
}
