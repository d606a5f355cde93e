//! One member of the metadata quorum: what the rest of the server sees.
mod description;

pub use description::{QuorumDescription, ReplicaState};

use crate::{
    CommittedDecision, Error, QuorumConfig, VoterEndpoint, VoterKey,
    controller::{Controller, proposal},
    empty_log::LastEntries,
    feed::{MetadataFeed, VoterSet},
    identity, import, introduction, life,
    log_store::{LogStore, is_sole_voter, now_ms},
    messages::Recipient,
    network::{Addresses, IncomingSnapshot, Network, UnreachableVoters},
    origin::{self, Claim, Origin, OwnOrigin},
    other_quorum,
    raft_types::{Metadata, StoredMembership, Voter},
    readers::Readers,
    reading::{self, LeaderView},
    scrubbing::LogDamage,
    snapshots::{SnapshotTimer, Snapshots},
    start::{self, OpenedFolder, START_BYTES},
    state_machine::StateMachine,
    timeouts::{QuorumTimeouts, Timers},
    voters,
    watchdog::{LeaderContact, Watchdog},
};
use base::{LeaderEpoch, NodeId, Offset};
use futures_util::future::BoxFuture;
use metadata::{
    MetadataImage, Record,
    controller::{Decision, ElectionTimer, MAX_RECORDS_PER_REQUEST, Sessions},
};
use openraft::{
    Raft, RaftMetrics, ReadPolicy, async_runtime::watch::WatchReceiver as _, metrics::WaitError,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::{
    sync::{Mutex, mpsc, oneshot, watch},
    task::JoinHandle,
    time::Instant,
};
use uuid::Uuid;

/// The folder of the log, in Kafka's naming.
pub(crate) const LOG_DIR: &str = "__cluster_metadata-0";
/// Proposals that may wait. More make their senders wait.
const MAX_QUEUED_PROPOSALS: usize = 1024;

/// How long a controller waits for others.
const PEER_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);
/// How often a start says for whom it waits.
const REPORT_EVERY: Duration = Duration::from_secs(10);
/// Different warnings that are remembered as given.
const MAX_WARNINGS: usize = 100;
/// How often a start looks who leads, while the first records are missing.
const LEADER_POLL: Duration = Duration::from_millis(200);

/// A handle. Clones are the same member, which stops when [`Quorum::shutdown`] is called or all of
/// them are gone.
#[derive(Clone)]
pub struct Quorum(Arc<Node>);

pub(crate) struct Node {
    key: VoterKey,
    raft: Raft<Metadata, StateMachine>,
    log: LogStore,
    images: watch::Receiver<Arc<MetadataImage>>,
    proposals: mpsc::Sender<crate::controller::Proposal>,
    snapshots: Snapshots,
    snapshot_timer: JoinHandle<()>,
    leader_view: LeaderView,
    leader_watch: JoinHandle<()>,
    watchdog: JoinHandle<()>,
    contact: Arc<LeaderContact>,
    last_entries: LastEntries,
    timers: Timers,
    incoming_snapshot: IncomingSnapshot,
    network: Network,
    /// Nodes that read the log here.
    readers: parking_lot::Mutex<Readers>,
    config: QuorumConfig,
    /// Tells this process from another one with the same data.
    run_id: Uuid,
    stop_cause: OnceLock<StopCause>,
    damage: parking_lot::Mutex<LogDamage>,
    /// What was warned of, so that the log says it once.
    warnings: parking_lot::Mutex<BTreeSet<String>>,
    /// The first records of a log that has none.
    first: Option<Vec<Record>>,
    has_kraft_version: bool,
    is_rebuilt: bool,
}

/// Why a member stops by itself.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StopCause {
    /// Another process is the same controller.
    SecondRun,
    /// This controller belongs to another quorum of the same cluster.
    OtherQuorum(NodeId),
    /// This controller leads a restored cluster, to which this disk does not belong.
    OtherLife(NodeId),
    /// That leader's log was begun separately from this one.
    OtherOrigin { leader: Claim, own: Origin },
}

impl Drop for Node {
    fn drop(&mut self) {
        self.snapshot_timer.abort();
        self.leader_watch.abort();
        self.watchdog.abort();
    }
}

impl From<Arc<Node>> for Quorum {
    fn from(node: Arc<Node>) -> Self {
        Self(node)
    }
}

impl std::fmt::Debug for Quorum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Quorum")
            .field("key", &self.0.key)
            .field("offset", &self.image().last_offset())
            .finish()
    }
}

impl Quorum {
    /// Opens the log, or makes one for a new cluster, and joins in. A quorum of one leads when this
    /// returns.
    pub async fn start(config: QuorumConfig) -> Result<Self, Error> {
        let quorum = Self::open(config).await?;
        quorum.ready().await?;
        Ok(quorum)
    }

    /// Opens the log, or makes one for a new cluster, and takes part from now on. Where there are
    /// several voters, their messages must reach [`Quorum::answer`] before [`Quorum::ready`] can
    /// return.
    pub async fn open(config: QuorumConfig) -> Result<Self, Error> {
        let timeouts = QuorumTimeouts::for_election_timeout(config.election_timeout);
        Self::open_with(config, timeouts).await
    }

    /// Like [`Quorum::open`], with these timeouts.
    pub async fn open_with(config: QuorumConfig, timeouts: QuorumTimeouts) -> Result<Self, Error> {
        Self::open_with_boxed(config, timeouts).await
    }

    /// Boxed, so that openraft is compiled here and not in each crate that polls the future.
    #[inline(never)]
    fn open_with_boxed(
        config: QuorumConfig,
        timeouts: QuorumTimeouts,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(Self::open_with_inner(config, timeouts))
    }

    async fn open_with_inner(
        mut config: QuorumConfig,
        timeouts: QuorumTimeouts,
    ) -> Result<Self, Error> {
        let key = VoterKey {
            id: config.node_id,
            directory: config.directory_id,
        };
        let (folder, former_voters) = crate::refetch::open(&mut config, key)?;
        let OpenedFolder {
            key,
            snapshot,
            log,
            first,
            voters,
            has_kraft_version,
        } = folder;
        config.directory_id = key.directory;
        identity::record(&config, &log)?;

        let dir = log.dir().to_owned();
        // Else nobody would be elected, for want of a place to write it down.
        log.make_room(START_BYTES, true)
            .await
            .map_err(|source| Error::Io {
                path: dir.clone(),
                source,
            })?;

        let snapshot_end = snapshot
            .as_ref()
            .map_or(Offset::ZERO, |snapshot| snapshot.image.next_offset());
        let (machine, images) = StateMachine::new(log.clone(), snapshot);
        let timers = Timers::new(&config, timeouts);
        let raft_config = Arc::new(timers.raft_config(&config.cluster_id)?);
        let network = Network {
            life: life::OwnLife::load(&config, images.clone())?,
            origin: OwnOrigin::new(key.id, log.clone(), images.clone()),
            cluster_id: config.cluster_id.clone(),
            addresses: Addresses::new(config.voters.clone()),
            lost: UnreachableVoters::default(),
            network: config.network.clone(),
            request_timeout: timers.request,
        };

        let raft = Raft::new(key, raft_config, network.clone(), log.clone(), machine)
            .await
            .map_err(|error| Error::Raft(error.to_string()))?;
        let is_new = log.log_end_offset() == Offset::ZERO;
        let is_standalone = voters.as_ref().is_some_and(|voters| voters.len() == 1);
        let is_too_late = match config
            .known_controllers
            .as_ref()
            .filter(|_| config.joins && is_new && is_standalone)
        {
            Some(known) => other_quorum::exists(&config, known).await?,
            None => false,
        };

        if is_too_late {
            tracing::warn!(
                "the folder is formatted with --standalone, but the cluster has a quorum \
                 already; this controller joins it"
            );
        }

        config.joins &= is_new && (voters.is_none() || is_too_late);
        if config.joins && former_voters.is_none() {
            tracing::info!(voter = %key, "this controller has no vote until it is added to the voters \
                 (kafka-metadata-quorum add-controller)");
        } else if is_new && !config.joins {
            let alone = || {
                BTreeMap::from([(
                    key,
                    Voter {
                        endpoints: config.endpoints.clone(),
                    },
                )])
            };
            let several = voters.filter(|voters| voters.len() > 1);
            let named = Some(config.static_voters()).filter(|named| !named.is_empty());
            let initialized = raft
                .initialize(several.or(named).unwrap_or_else(alone))
                .await;
            initialized.map_err(|error| Error::Raft(error.to_string()))?;
        }

        let is_rebuilt = former_voters.is_some() && !crate::refetch::was_damaged(&config);
        let parts = Parts {
            is_rebuilt,
            key,
            raft,
            log,
            images,
            network,
            timers,
            first,
            has_kraft_version,
            snapshot_end,
        };

        let found = u64::from(former_voters.is_some() && !is_rebuilt);
        let quorum = Self::run(parts, config, LastEntries::new(former_voters));
        quorum.set_log_damage(LogDamage {
            found,
            is_unrepaired: false,
        });
        Ok(quorum)
    }

    /// Whether this run began without a log, after [`set_origin_aside`](crate::set_origin_aside).
    pub fn is_rebuilt(&self) -> bool {
        self.0.is_rebuilt
    }

    /// Returns the damage that the start and [`Quorum::scrub`] have found.
    pub fn log_damage(&self) -> LogDamage {
        *self.0.damage.lock()
    }

    pub(crate) fn set_log_damage(&self, damage: LogDamage) {
        *self.0.damage.lock() = damage;
    }

    /// Waits for a leader, without end where others must be there for it: machines may start
    /// minutes apart. The leader of a new cluster writes the first records, and the others wait for
    /// them.
    pub async fn ready(&self) -> Result<(), Error> {
        self.ready_boxed().await
    }

    #[inline(never)]
    fn ready_boxed(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.ready_inner())
    }

    async fn ready_inner(&self) -> Result<(), Error> {
        self.wait_for_metadata()
            .await
            .map_err(|error| self.cause_of(error))
    }

    /// Names the cause of what failed because this member has stopped by itself.
    fn cause_of(&self, error: Error) -> Error {
        match self.0.stop_cause.get() {
            Some(StopCause::SecondRun) => Error::SecondRun(self.0.key.id),
            Some(StopCause::OtherQuorum(caller)) => other_quorum::error(&self.0.config, *caller),
            Some(StopCause::OtherLife(leader)) => life::error(&self.0.config, *leader),
            Some(StopCause::OtherOrigin { leader, own }) => {
                origin::error(&self.0.config, *leader, *own)
            }
            None => error,
        }
    }

    async fn wait_for_metadata(&self) -> Result<(), Error> {
        let Node {
            key,
            raft,
            config,
            log,
            ..
        } = &*self.0;

        if !config.joins {
            // Raft tells what the log says of the voters a moment after it has begun.
            let has_voters = |metrics: &RaftMetrics<Metadata>| {
                metrics
                    .membership_config
                    .membership()
                    .nodes()
                    .next()
                    .is_some()
            };
            drop(
                raft.wait(Some(config.start_timeout))
                    .metrics(has_voters, "the voters")
                    .await,
            );
        }

        let membership = self.stored_membership();
        let is_alone = !config.joins && is_sole_voter(membership.membership(), key);
        let deadline = Instant::now()
            + if is_alone {
                config.start_timeout
            } else {
                PEER_TIMEOUT
            };
        let timeout = if is_alone {
            config.start_timeout
        } else {
            REPORT_EVERY
        };

        loop {
            self.check_is_only_run().await?;
            match self.lead(timeout).await {
                Err(Error::NoLeader) if !is_alone => {
                    if !config.joins {
                        let waiting_for = self.missing_voters();
                        tracing::warn!(%waiting_for, "no controller leads yet; a majority of the voters must run and \
                             reach one another");
                    }
                    continue;
                }
                led => led?,
            }

            match self.write_first().await {
                // Another leader does it.
                Err(Error::NotLeader { .. } | Error::Unknown) => {}
                written => written?,
            }

            let has_features = |image: &Arc<MetadataImage>| image.features().next().is_some();
            let mut images = self.images();
            if let Ok(Ok(_)) =
                tokio::time::timeout(LEADER_POLL, images.wait_for(has_features)).await
            {
                break;
            }

            if Instant::now() >= deadline {
                return Err(Error::NoLeader);
            }
        }

        self.wait_for_whole_log().await?;
        let fs = &*config.host.files;
        if let Some(aside) = import::unnumbered_aside(fs, log.dir())? {
            self.restore_features(start::left_out_features(config, &aside)?)
                .await?;
            import::put_aside(fs, log.dir(), &aside)?;
        }
        Ok(())
    }

    /// The other voters that do not answer, or all others if each of them does. They are written as
    /// in `controller.quorum.voters`.
    fn missing_voters(&self) -> String {
        let mut others = self.describe().voters;
        others.retain(|voter| voter.key != self.0.key);
        let is_silent = |voter: &ReplicaState| self.lost().since(&voter.key).is_some();
        if others.iter().any(is_silent) {
            others.retain(is_silent);
        }
        let others = others
            .into_iter()
            .map(|voter| match voter.endpoints.first() {
                Some(VoterEndpoint { host, port, .. }) => {
                    format!("{}@{}:{port}", voter.key.id, &**host)
                }
                None => voter.key.id.to_string(),
            });
        others.collect::<Vec<_>>().join(",")
    }

    async fn write_first(&self) -> Result<(), Error> {
        let Node {
            config, log, first, ..
        } = &*self.0;
        if !self.is_leader() {
            return Ok(());
        }

        self.tell_kafka(self.0.has_kraft_version).await?;
        if self.image().features().next().is_none() {
            let records = match first {
                Some(records) => records.clone(),
                None => {
                    let aside = import::newest_aside(&*config.host.files, log.dir())?;
                    start::first(config, aside.as_deref(), false)?.records
                }
            };
            self.write_bootstrap(records).await?;
        }
        Ok(())
    }

    fn run(parts: Parts, config: QuorumConfig, last_entries: LastEntries) -> Self {
        let Parts {
            is_rebuilt,
            key,
            raft,
            log,
            images,
            network,
            timers,
            first,
            has_kraft_version,
            snapshot_end,
        } = parts;

        let (proposals, receiver) = mpsc::channel(MAX_QUEUED_PROPOSALS);
        let sessions = Sessions::new(config.broker_session_timeout);
        let controller = Controller {
            raft: raft.clone(),
            log: log.clone(),
            images: images.clone(),
            proposals: receiver,
            sessions: if config.is_broker {
                sessions.with_own_broker(config.node_id)
            } else {
                sessions
            },
            elections: ElectionTimer::new(config.election_intervals),
            election_defaults: config.election_defaults,
            epoch: LeaderEpoch::NONE,
        };
        tokio::spawn(controller.run());

        let turn = Arc::new(Mutex::new(()));
        let snapshots = Snapshots {
            raft: raft.clone(),
            log: log.clone(),
            turn,
        };
        let timer = SnapshotTimer {
            snapshots: snapshots.clone(),
            images: images.clone(),
            last_end: snapshot_end,
            after_bytes: config.snapshot_after_bytes,
            after: config.snapshot_after,
        };

        let snapshot_timer = tokio::spawn(timer.run());
        let contact = Arc::new(LeaderContact::default());
        let (leader_view, leader_watch) =
            reading::watch_leader(raft.server_metrics(), contact.subscribe(), key, &network);
        let watchdog = Watchdog {
            key,
            raft: raft.clone(),
            log: log.clone(),
            network: network.clone(),
            timers,
            contact: contact.clone(),
        };

        let node = Arc::new(Node {
            leader_view,
            leader_watch,
            watchdog: tokio::spawn(watchdog.run()),
            contact,
            last_entries,
            timers,
            key,
            raft,
            log,
            images,
            proposals,
            snapshots,
            snapshot_timer,
            incoming_snapshot: IncomingSnapshot::default(),
            network,
            readers: parking_lot::Mutex::default(),
            config,
            run_id: Uuid::from_u128(rand::random()),
            stop_cause: OnceLock::new(),
            damage: parking_lot::Mutex::default(),
            warnings: parking_lot::Mutex::default(),
            first,
            has_kraft_version,
            is_rebuilt,
        });
        tokio::spawn(voters::announce_address(Arc::downgrade(&node)));

        if let Some(known) = node
            .config
            .known_controllers
            .clone()
            .filter(|_| node.config.joins)
        {
            tokio::spawn(introduction::introduce(Arc::downgrade(&node), known));
        }
        Self(node)
    }

    /// Turns features on again that an earlier release forgot when it took over Kafka's metadata.
    async fn restore_features(&self, levels: Vec<Record>) -> Result<(), Error> {
        let decided = self.decide(move |image: &MetadataImage| {
            let is_missing = |record: &Record| match record {
                Record::FeatureLevel(level) => {
                    image.features().all(|(name, _)| *name != level.name)
                }
                _ => false,
            };
            Ok(Decision {
                records: levels.into_iter().filter(is_missing).collect(),
                reply: (),
            })
        });
        decided.await.map(drop)
    }

    /// With nobody to wait for, an election need not wait for a timeout either.
    async fn lead(&self, at_most: Duration) -> Result<(), Error> {
        let Node {
            key, raft, images, ..
        } = &*self.0;
        let deadline = Instant::now() + at_most;
        let membership = self.stored_membership();
        let is_sole_voter = is_sole_voter(membership.membership(), key);
        if is_sole_voter {
            // With its own vote, openraft stands at once. A second election would skip an epoch.
            let vote = raft.with_raft_state(|state| *state.vote_ref()).await;
            if vote.map_err(fatal)?.leader_id.voted_for != *key {
                raft.trigger().elect(false).await.map_err(fatal)?;
            }
        }

        let has_leader = |metrics: &RaftMetrics<Metadata>| {
            metrics
                .current_leader
                .is_some_and(|leader| !is_sole_voter || leader == *key)
        };
        let led = raft
            .wait(Some(at_most))
            .metrics(has_leader, "a leader")
            .await;
        let led = led.map_err(|error| match error {
            WaitError::Timeout(..) => Error::NoLeader,
            WaitError::ShuttingDown => Error::Stopped,
        })?;
        let epoch = epoch_of(led.current_term);
        let mut images = images.clone();
        let applied = images.wait_for(|image| image.epoch() >= epoch);
        match tokio::time::timeout_at(deadline, applied).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(Error::Stopped),
            Err(_) => Err(Error::NoLeader),
        }
    }

    async fn write_bootstrap(&self, mut records: Vec<Record>) -> Result<(), Error> {
        // It comes last, so that it replaces the origin of a restore point.
        records.push(Origin::random().to_record());
        let decided = self.decide(move |image: &MetadataImage| {
            // Another start may have been here first.
            let is_new = image.features().next().is_none();
            Ok(Decision {
                records: if is_new { records } else { Vec::new() },
                reply: (),
            })
        });
        decided.await.map(drop)
    }
}

/// What opening the log led to.
struct Parts {
    is_rebuilt: bool,
    key: VoterKey,
    raft: Raft<Metadata, StateMachine>,
    log: LogStore,
    images: watch::Receiver<Arc<MetadataImage>>,
    network: Network,
    timers: Timers,
    first: Option<Vec<Record>>,
    has_kraft_version: bool,
    /// Where the newest snapshot ends.
    snapshot_end: Offset,
}

/// For the other modules.
impl Quorum {
    pub(crate) fn key(&self) -> VoterKey {
        self.0.key
    }

    pub(crate) fn run_id(&self) -> Uuid {
        self.0.run_id
    }

    /// Returns whether it is the first cause.
    pub(crate) fn set_stop_cause(&self, cause: StopCause) -> bool {
        self.0.stop_cause.set(cause).is_ok()
    }

    pub(crate) fn timers(&self) -> &Timers {
        &self.0.timers
    }

    pub(crate) fn contact(&self) -> &LeaderContact {
        &self.0.contact
    }

    pub(crate) fn last_entries(&self) -> &LastEntries {
        &self.0.last_entries
    }

    pub(crate) fn network(&self) -> &Network {
        &self.0.network
    }

    /// Returns the leader that openraft names, unless this follower has lost it.
    pub(crate) fn leader_in(&self, metrics: &RaftMetrics<Metadata>) -> Option<VoterKey> {
        metrics
            .current_leader
            .filter(|_| !self.0.contact.absence().is_of(metrics.current_term))
    }

    pub(crate) fn lost(&self) -> &UnreachableVoters {
        &self.0.network.lost
    }

    pub(crate) fn config(&self) -> &QuorumConfig {
        &self.0.config
    }

    pub(crate) fn raft(&self) -> &Raft<Metadata, StateMachine> {
        &self.0.raft
    }

    /// Returns the newest voters and learners, committed or not.
    pub(crate) fn stored_membership(&self) -> Arc<StoredMembership> {
        self.0
            .raft
            .metrics()
            .borrow_watched()
            .membership_config
            .clone()
    }

    pub(crate) fn log(&self) -> &LogStore {
        &self.0.log
    }

    pub(crate) fn images(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.0.images.clone()
    }

    pub(crate) fn addresses(&self) -> &Addresses {
        &self.0.network.addresses
    }

    pub(crate) fn incoming_snapshot(&self) -> &IncomingSnapshot {
        &self.0.incoming_snapshot
    }

    /// Whether a message is meant for this voter.
    pub(crate) fn check_recipient(&self, recipient: &Recipient) -> Result<(), Error> {
        let Node { key, config, .. } = &*self.0;
        let own = Recipient {
            cluster_id: config.cluster_id.clone(),
            voter: *key,
        };
        if *recipient == own {
            return Ok(());
        }

        let Recipient { cluster_id, voter } = recipient;
        if *cluster_id == own.cluster_id && voter.id == key.id {
            return Err(Error::Message(format!(
                "it is for this node's former disk; to let the new one vote, run \
                 `kafka-metadata-quorum remove-controller --controller-id {} \
                 --controller-directory-id {}`, and then `kafka-metadata-quorum add-controller`",
                voter.id,
                base::TopicId(voter.directory)
            )));
        }

        Err(Error::Message(format!(
            "it is for voter {voter} of cluster `{cluster_id}`, and this is voter {key} of \
             cluster `{}`",
            own.cluster_id
        )))
    }
}

/// Reading.
impl Quorum {
    /// The newest image that this node knows.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.0.images.borrow().clone()
    }

    /// An image that holds everything that was committed anywhere before the call.
    pub async fn linearizable(&self) -> Result<Arc<MetadataImage>, Error> {
        let confirmed = self.0.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
        confirmed.map_err(|_| Error::NotLeader {
            leader: self.leader(),
        })?;
        Ok(self.image())
    }

    /// Waits for an image with everything up to `offset`.
    pub async fn applied(&self, offset: Offset) -> Result<Arc<MetadataImage>, Error> {
        let mut images = self.0.images.clone();
        let image = images.wait_for(|image| image.last_offset() >= offset).await;
        image.map(|image| image.clone()).map_err(|_| Error::Stopped)
    }

    /// The committed metadata, for those who need not know that it comes from here.
    pub fn feed(&self) -> MetadataFeed {
        let LeaderView {
            other_controller,
            voter_set,
            ..
        } = &self.0.leader_view;
        MetadataFeed::new(
            self.0.images.clone(),
            other_controller.clone(),
            voter_set.clone(),
        )
    }

    /// Returns the controllers that get the log, with or without a vote.
    pub fn members(&self) -> Vec<NodeId> {
        let membership = self.stored_membership();
        membership
            .membership()
            .nodes()
            .map(|(key, _)| key.id)
            .collect()
    }

    /// Returns whether the voters can change.
    pub fn voter_set(&self) -> VoterSet {
        VoterSet::of_stored(&self.stored_membership())
    }

    /// Returns the leading controller. `None` during an election, and if the leader refuses
    /// connections or was silent for the fetch timeout.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader_in(&self.0.raft.metrics().borrow_watched())
            .map(|key| key.id)
    }

    /// Waits for the end of an election, but not longer than `at_most` and the election timeout.
    /// Returns at once if a leader is known.
    pub async fn wait_for_election(&self, at_most: Duration) {
        let mut has_leader = self.0.leader_view.has_leader.clone();
        let elected = has_leader.wait_for(|has_leader| *has_leader);
        drop(tokio::time::timeout(at_most.min(self.0.timers.election), elected).await);
    }

    /// Waits until this node knows no leader, or stops.
    pub async fn leader_lost(&self) {
        drop(
            self.0
                .leader_view
                .has_leader
                .clone()
                .wait_for(|has_leader| !*has_leader)
                .await,
        );
    }

    /// Whether this node leads the quorum. It steps down when no majority has responded for the
    /// fetch timeout.
    pub fn is_leader(&self) -> bool {
        self.0.raft.is_leader()
    }

    /// Waits until this node leads, or stops.
    pub async fn elected(&self) {
        let Node { key, raft, .. } = &*self.0;
        let is_here = |metrics: &RaftMetrics<Metadata>| metrics.current_leader == Some(*key);
        // The error says that it stops, which the next request finds, too.
        let _ = raft.wait(None).metrics(is_here, "this node leads").await;
    }

    /// Whether this was not warned of before. Other controllers repeat their messages several times
    /// a second.
    pub fn is_news(&self, warning: &str) -> bool {
        let mut warnings = self.0.warnings.lock();
        warnings.len() < MAX_WARNINGS && warnings.insert(warning.to_owned())
    }

    /// Whether so many voters do not answer that nobody can be elected.
    pub fn has_lost_majority(&self) -> bool {
        let voters = self.voter_keys();
        let lost = voters
            .iter()
            .filter(|voter| self.lost().since(voter).is_some())
            .count();
        !voters.is_empty() && (voters.len() - lost) * 2 <= voters.len()
    }

    /// Notes that a node without a vote reads the log from `offset` on.
    pub fn note_reader(&self, key: VoterKey, offset: Offset) {
        let end = self.0.images.borrow().next_offset();
        self.0.readers.lock().note(key, offset, end, now_ms());
    }
}

/// Changing.
impl Quorum {
    /// Has the controller decide, commits the records, and then answers.
    ///
    /// `decide` sees the image as all earlier decisions will leave it. It runs on the controller's
    /// task: it must not block, and what it refuses changes nothing. The image of this node shows
    /// the change before the answer comes.
    pub async fn decide<R, F>(&self, decide: F) -> Result<CommittedDecision<R>, Error>
    where
        R: Send + 'static,
        F: FnOnce(&MetadataImage) -> Result<Decision<R>, metadata::Error> + Send + 'static,
    {
        self.decide_with_sessions(|image, _| decide(image)).await
    }

    /// Like [`Quorum::decide`], for decisions that depend on which brokers were heard of.
    pub async fn decide_with_sessions<R, F>(&self, decide: F) -> Result<CommittedDecision<R>, Error>
    where
        R: Send + 'static,
        F: FnOnce(&MetadataImage, &mut Sessions) -> Result<Decision<R>, metadata::Error>
            + Send
            + 'static,
    {
        let (proposal, answer) = proposal(|image, sessions| Ok(decide(image, sessions)?));
        self.ask(proposal, answer).await
    }

    /// Commits `records` if the log has not moved on since `expected_last_offset`.
    pub async fn propose(
        &self,
        records: Vec<Record>,
        expected_last_offset: Offset,
    ) -> Result<Offset, Error> {
        if records.len() > MAX_RECORDS_PER_REQUEST {
            return Err(Error::TooLarge(format!("{} records", records.len()).into()));
        }
        let (proposal, answer) = proposal(move |image, _| match image.last_offset() {
            actual if actual == expected_last_offset => Ok(Decision { records, reply: () }),
            actual => Err(Error::Conflict {
                expected: expected_last_offset,
                actual,
            }),
        });
        self.ask(proposal, answer)
            .await
            .map(|committed| committed.offset)
    }

    async fn ask<R>(
        &self,
        proposal: crate::controller::Proposal,
        answer: oneshot::Receiver<Result<CommittedDecision<R>, Error>>,
    ) -> Result<CommittedDecision<R>, Error> {
        self.0
            .proposals
            .send(proposal)
            .await
            .map_err(|_| Error::Stopped)?;
        answer.await.map_err(|_| Error::Stopped)?
    }

    /// Takes a snapshot and lets go of the log before it. Returns when both are done.
    pub async fn snapshot_now(&self) -> Result<(), Error> {
        self.0.snapshots.take().await
    }

    /// Waits for the end: a shutdown, or that the log cannot be written any more, after which
    /// nothing here works.
    pub async fn stopped(&self) -> Error {
        let has_stopped = |metrics: &RaftMetrics<Metadata>| metrics.running_state.is_err();
        match self.0.raft.wait(None).metrics(has_stopped, "the end").await {
            Ok(RaftMetrics {
                running_state: Err(error),
                ..
            }) => self.cause_of(fatal(error)),
            _ => self.cause_of(Error::Stopped),
        }
    }

    /// Stops taking part. What was answered is on disk already.
    pub async fn shutdown(&self) {
        self.0.snapshot_timer.abort();
        self.0.watchdog.abort();
        self.0.log.stop_waiting();
        if let Err(error) = self.0.raft.shutdown().await {
            tracing::error!(%error, "the metadata quorum did not stop in order");
        }
        self.0.log.close().await;
    }
}

pub(crate) fn epoch_of(term: u64) -> LeaderEpoch {
    LeaderEpoch(i32::try_from(term).unwrap_or(i32::MAX))
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "it is what an error is mapped with"
)]
pub(crate) fn fatal(error: openraft::errors::Fatal<Metadata>) -> Error {
    Error::Raft(error.to_string())
}
