//! Copies records from the leaders of other brokers.
//!
//! For each leader there are `num.replica.fetchers` loops, each with a connection and an
//! incremental fetch session of its own. A loop asks for all its partitions at once, stores what
//! comes, and asks again: by the offsets that it names, the leader learns what is here. They run on
//! threads on which they may wait for the disk; `spread` says which loops share one.
//! There is no thread as long as nothing is followed.
//!
//! Replicas that are being moved or throttled have loops and threads of their own until they have
//! caught up (see [`Lane`]). So the replicas that producers wait for never wait for them. Replicas
//! that are flushed, or come through the bucket, have loops of their own too, so that they do not
//! slow down the others.
mod fetch_loop;
mod log_starts;
mod requests;
mod resting;
mod space;
mod spread;

use super::{FollowerPartition, Key};
use crate::{
    context::{NodeContext, replica_fetchers},
    partitions::{
        capabilities::Capabilities,
        followed::{Copying, Lane},
        relay::Relay,
        replication_state::ReplicationState,
        tiering::Tiering,
    },
};
use ::metadata::MetadataImage;
use base::{BrokerEpoch, CollectOrdered, NodeId};
use config::{ReplicationConfig, ServerConfig};
use fetch_loop::FetchLoop;
use host::threads::{TaskThread, Threads};
use imbl::OrdMap;
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Weak,
        atomic::{AtomicI64, AtomicU32, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use storage::LogManager;
use tokio::sync::Notify;
use transport::{Address, Backoff, Config, Dialer, Peers, Purpose};
use wire::Text;

/// Pauses between attempts to connect to a leader. An election takes longer.
const RECONNECT: Backoff = Backoff {
    initial: Duration::from_millis(50),
    max: Duration::from_secs(1),
};

/// Names of leaders that a thread looks up at the same time.
const LOOKUPS: usize = 4;

#[derive(Debug)]
pub(crate) struct Fetchers {
    common: Arc<Common>,
    /// The number of loops for each leader.
    count: AtomicU32,
}

#[derive(Debug, Default)]
struct Running {
    /// By number, and name.
    threads: BTreeMap<(u32, &'static str), TaskThread>,
    loops: BTreeMap<(NodeId, u32, Lane), Arc<Fetcher>>,
    /// The leaders, in the order in which they were first followed.
    leaders: Vec<NodeId>,
    /// No thread is started any more.
    is_stopped: bool,
}

/// What all loops use.
#[derive(Debug)]
struct Common {
    node_id: NodeId,
    cluster_id: Text,
    broker_epoch: AtomicI64,
    config: ReplicationConfig,
    peers: Peers,
    state: Arc<ReplicationState>,
    relay: Option<Arc<Relay>>,
    tiering: Option<Arc<Tiering>>,
    storage: Weak<LogManager>,
    threads: Threads,
    shards: usize,
    /// Held while a partition comes to a fetcher or leaves it.
    running: Mutex<Running>,
}

/// Copies some of the partitions that one broker leads.
#[derive(Debug)]
struct Fetcher {
    leader: NodeId,
    number: u32,
    lane: Lane,
    common: Arc<Common>,
    partitions: Mutex<Partitions>,
    /// Rung when the partitions have changed.
    notify: Notify,
}

#[derive(Debug, Default)]
struct Partitions {
    all: OrdMap<Key, Arc<FollowerPartition>>,
    /// Those that came or went since the fetcher looked.
    changed: BTreeSet<Key>,
    /// Whether any came.
    has_new: bool,
    /// Whether producers may be waiting for one that came.
    is_awaited: bool,
}

impl Fetchers {
    pub(crate) fn new(
        node: &NodeContext,
        state: Arc<ReplicationState>,
        storage: &Arc<LogManager>,
        relay: Option<Arc<Relay>>,
        tiering: Option<Arc<Tiering>>,
    ) -> Self {
        let NodeContext {
            config,
            host,
            node_id,
            ..
        } = node;
        let connections = Config {
            client_id: format!("broker-{}-fetcher", node_id.0),
            request_timeout: config.replication.replica_socket_timeout_ms,
            network: host.network.clone(),
            ..Config::default()
        };
        let dialer = Dialer::with_credentials(connections, node.security.to_brokers.clone());
        let common = Common {
            node_id: *node_id,
            cluster_id: node.cluster_id.clone(),
            broker_epoch: AtomicI64::new(BrokerEpoch::NONE.0),
            config: config.replication.clone(),
            peers: Peers::new(dialer, RECONNECT).in_cluster(&node.cluster_id),
            state,
            relay,
            tiering,
            storage: Arc::downgrade(storage),
            threads: host.threads.clone(),
            shards: node.shard_count(),
            running: Mutex::default(),
        };

        let fetchers = Self {
            common: Arc::new(common),
            count: AtomicU32::new(1),
        };
        fetchers.configure(config);
        fetchers
    }

    /// Takes over changed settings. They hold for partitions that are followed from now on.
    pub(crate) fn configure(&self, config: &ServerConfig) {
        let count = replica_fetchers::loops(config, self.common.shards);
        self.count.store(count, Relaxed);
    }

    /// Takes over where the other brokers are, and under which epoch this one is registered.
    pub(crate) fn learn(&self, image: &MetadataImage, listener: &str) {
        let own = image
            .broker(self.common.node_id)
            .map_or(BrokerEpoch::NONE, |broker| broker.epoch);
        self.common.broker_epoch.store(own.0, Relaxed);

        let address = |broker: &Arc<::metadata::BrokerRegistration>| {
            let endpoint = broker.endpoint(listener)?;
            Some((
                broker.id,
                Address {
                    host: endpoint.host.to_string(),
                    port: endpoint.port,
                },
            ))
        };
        self.common
            .peers
            .set_addresses(image.brokers().filter_map(address).collect_map());
    }

    /// Keeps partitions up to date from now on. Each fetcher learns of all its new ones at once.
    pub(crate) fn add_all(&self, followed: &[Arc<FollowerPartition>]) {
        let now = Instant::now();
        let mut by_fetcher: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for followed in followed {
            let id = (
                followed.leader,
                self.number_of(followed.key),
                followed.lane(now),
            );
            by_fetcher.entry(id).or_default().push(followed.clone());
        }
        let mut running = self.common.running.lock();
        for (id, followed) in by_fetcher {
            running.add(&self.common, id, followed);
        }
    }

    /// Takes over what the metadata says about a partition that is followed already.
    pub(crate) fn update(&self, followed: &Arc<FollowerPartition>, copying: Copying) {
        if followed.set_copying(copying) {
            self.with_fetcher_of(followed, |fetcher, partitions| {
                partitions.changed.insert(followed.key);
                fetcher.notify.notify_one();
            });
        }
    }

    /// Has partitions asked for anew whose logs lack something.
    pub(crate) fn repair(&self) {
        for fetcher in self.common.running.lock().loops.values() {
            let mut partitions = fetcher.partitions.lock();
            let lack = partitions
                .all
                .values()
                .filter(|followed| followed.log.has_gap());
            let lack: Vec<_> = lack.map(|followed| followed.key).collect();
            if !lack.is_empty() {
                partitions.changed.extend(lack);
                fetcher.notify.notify_one();
            }
        }
    }

    /// Ends the role in which a partition was followed.
    pub(crate) fn remove(&self, followed: &Arc<FollowerPartition>) {
        followed.end();
        self.with_fetcher_of(followed, |_, partitions| partitions.remove(followed.key));
    }

    /// Stops all threads, without waiting for them. What they are doing to a log, the storage waits
    /// for.
    pub(crate) fn stop(&self) {
        let threads = {
            let mut running = self.common.running.lock();
            running.is_stopped = true;
            running.loops.clear();
            std::mem::take(&mut running.threads)
        };
        threads.into_values().for_each(TaskThread::abandon);
    }

    fn with_fetcher_of(
        &self,
        followed: &Arc<FollowerPartition>,
        change: impl FnOnce(&Fetcher, &mut Partitions),
    ) {
        let running = self.common.running.lock();
        let of_leader =
            (followed.leader, 0, Lane::InSync)..=(followed.leader, u32::MAX, Lane::Throttled);
        for (_, fetcher) in running.loops.range(of_leader) {
            let mut partitions = fetcher.partitions.lock();
            if partitions.has(followed) {
                return change(fetcher, &mut partitions);
            }
        }
    }

    fn number_of(&self, (topic, index): Key) -> u32 {
        spread::loop_number(topic, index, self.count.load(Relaxed))
    }
}

impl Drop for Fetchers {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Running {
    /// Gives partitions to a fetcher, which is started if it is the first time.
    fn add(
        &mut self,
        common: &Arc<Common>,
        id: (NodeId, u32, Lane),
        followed: Vec<Arc<FollowerPartition>>,
    ) {
        if self.is_stopped {
            return;
        }
        let (leader, number, lane) = id;
        let thread_number = spread::thread_number(self.position_of(leader), number, common.shards);
        let fetcher = self.loops.entry(id).or_insert_with(|| {
            let common = common.clone();
            let partitions = Mutex::default();
            let notify = Notify::new();
            let fetcher = Arc::new(Fetcher {
                leader,
                number,
                lane,
                common,
                partitions,
                notify,
            });

            let thread = self
                .threads
                .entry((thread_number, lane.thread_name()))
                .or_insert_with(|| {
                    let name = lane.thread_name();
                    let thread = fetcher
                        .common
                        .threads
                        .tasks(format!("{name}-{thread_number}"), LOOKUPS);
                    thread.expect("the system has room for a thread")
                });
            thread.spawn(FetchLoop::new(fetcher.clone()).run());
            fetcher
        });

        let mut partitions = fetcher.partitions.lock();
        partitions.has_new = true;
        for followed in followed {
            partitions.is_awaited |= followed.is_awaited();
            partitions.changed.insert(followed.key);
            partitions.all.insert(followed.key, followed);
        }
        fetcher.notify.notify_one();
    }

    fn position_of(&mut self, leader: NodeId) -> u32 {
        let known = self.leaders.iter().position(|it| *it == leader);
        let position = known.unwrap_or_else(|| {
            self.leaders.push(leader);
            self.leaders.len() - 1
        });
        position as u32
    }
}

impl Partitions {
    fn has(&self, followed: &Arc<FollowerPartition>) -> bool {
        self.all
            .get(&followed.key)
            .is_some_and(|other| Arc::ptr_eq(other, followed))
    }

    fn remove(&mut self, key: Key) {
        self.all.remove(&key);
        self.changed.insert(key);
    }
}

impl Fetcher {
    /// Returns the store through which this fetcher's records may come.
    fn relay(&self) -> Option<&Relay> {
        self.common
            .relay
            .as_deref()
            .filter(|_| self.lane == Lane::Relayed)
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            takes_extents: self
                .relay()
                .is_some_and(|relay| relay.health.may_download(self.leader, Instant::now())),
            serves_tier: self
                .common
                .tiering
                .as_deref()
                .is_some_and(Tiering::offer_to_leader),
        }
    }

    fn purpose(&self) -> Purpose {
        Purpose::Fetcher(self.number * Lane::COUNT + self.lane as u32)
    }

    /// Gives a partition to the fetcher of another lane, unless its role has ended.
    fn change_lane(&self, followed: &Arc<FollowerPartition>, lane: Lane) {
        let mut running = self.common.running.lock();
        let mut partitions = self.partitions.lock();
        if partitions.has(followed) {
            partitions.remove(followed.key);
            drop(partitions);
            running.add(
                &self.common,
                (self.leader, self.number, lane),
                vec![followed.clone()],
            );
        }
    }
}
