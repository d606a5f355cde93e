//! Tiered storage: the tasks and the cache around the crate `tier`.
//!
//! Each replica of a tiered topic has one task. On the leader it is the only writer of the manifest
//! (`leader`, `upload`, `compaction`). On all replicas it deletes local segments that the manifest
//! covers (`trim`). Readers go through a cache (`reader`), whose loads run on a thread of their
//! own. So no produce request, local read or election waits for the bucket.
mod audit;
mod cache;
mod compaction;
mod cuts;
mod follower_reads;
mod forks;
mod leader;
mod local;
mod losses;
mod new_leader;
pub(crate) mod problems;
mod read_ahead;
mod reader;
mod remote_log;
mod restores;
mod role;
mod startup;
mod trim;
mod upload;

pub(crate) use new_leader::LogStanding;
pub(crate) use reader::TierRecords;
pub(crate) use remote_log::RemoteLog;
pub(crate) use role::{Follower, Leader, Role};

use super::{Key, rate_limiter::RateLimiter};
use crate::{
    cluster::{bucket_guard::BucketGuard, controller_client::ControllerClient},
    context::{NodeContext, live_settings, marks::store_of, tasks},
};
use base::NodeId;
use bucket::Store;
use host::threads::TaskThread;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
    time::{Duration, Instant},
};
use tier::{Archive, catalog::Catalog, custody::Purpose};
use tokio::sync::Semaphore;

/// Maximum number of objects that are in memory for their upload.
const MAX_UPLOADS: usize = 4;
/// Maximum number of objects that are in memory to be verified.
const MAX_READ_BACKS: usize = 4;
/// Maximum number of concurrent reads of objects. Manifests have the same limit.
const MAX_READS: usize = 32;
/// How long one slow request makes the store count as slow.
const SLOW_PERIOD: Duration = Duration::from_secs(180);
/// Clocks of brokers may differ by this much.
const CLOCK_SKEW_MS: i64 = 60_000;

/// The thread of the replicas' tasks.
const WRITER_THREAD: &str = "tier-writer";
/// The thread that fills the cache, so that readers do not queue after uploads.
const READER_THREAD: &str = "tier-reader";

/// How a round of a replica's task has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Backlog {
    /// The task sleeps until its next interval.
    Empty,
    /// More work may be due, so the next round begins at once.
    Remaining,
}

/// This broker's handle of the remote store.
#[derive(Debug)]
pub(crate) struct Tiering {
    pub(super) node: Arc<NodeContext>,
    pub store: Store,
    pub guard: Arc<BucketGuard>,
    controller: ControllerClient,
    /// The store lies in this node's log directory, and is made when a topic needs it.
    pub(super) is_private: bool,
    /// Whether the store was found to be the cluster's.
    is_verified: AtomicBool,
    last_slow: Mutex<Option<Instant>>,
    /// When this broker last failed to serve the tier of a partition that it follows.
    last_follower_failure: Mutex<Option<Instant>>,
    /// When it last told a leader that it serves the tier.
    last_offer: Mutex<Option<Instant>>,
    pub cache: cache::Cache,
    read_ahead: Mutex<read_ahead::ReadAheadLimit>,
    uploads: Semaphore,
    read_backs: Semaphore,
    reads: Semaphore,
    manifest_reads: Semaphore,
    compactions: Semaphore,
    copy_limiter: tokio::sync::Mutex<RateLimiter>,
    fetch_limiter: tokio::sync::Mutex<RateLimiter>,
    new_leaders: Mutex<BTreeMap<Key, new_leader::Lookup>>,
    /// The threads by name. Each starts with its first task. `None` after [`Self::stop`].
    threads: Mutex<Option<BTreeMap<&'static str, TaskThread>>>,
}

/// What Kafka counts for each tiered topic.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub copy_requests: AtomicU64,
    pub copy_bytes: AtomicU64,
    pub copy_errors: AtomicU64,
    pub fetch_requests: AtomicU64,
    pub fetch_bytes: AtomicU64,
    pub fetch_errors: AtomicU64,
    pub delete_requests: AtomicU64,
    pub delete_errors: AtomicU64,
    pub resume_requests: AtomicU64,
    pub resume_errors: AtomicU64,
}

impl Tiering {
    fn new(
        node: Arc<NodeContext>,
        store: Store,
        is_private: bool,
        voter: Option<quorum::Quorum>,
    ) -> Self {
        let interval_ms = live_settings::number(&node, "remote.log.manager.task.interval.ms");
        let guard = BucketGuard::new(
            &node,
            &store,
            Purpose::Tier,
            Duration::from_millis(interval_ms),
        );
        // A private store is copied together with its disk.
        let store = if is_private {
            store
        } else {
            store.with_guard(guard.clone())
        };

        Self {
            guard,
            controller: ControllerClient::new(node.clone(), voter),
            cache: cache::Cache::new(live_settings::buffer_bytes(
                &node.config,
                "mainstem.remote.cache.bytes",
            )),
            node,
            store,
            is_private,
            is_verified: AtomicBool::new(false),
            uploads: Semaphore::new(MAX_UPLOADS),
            read_backs: Semaphore::new(MAX_READ_BACKS),
            reads: Semaphore::new(MAX_READS),
            manifest_reads: Semaphore::new(MAX_READS),
            compactions: Semaphore::new(1),
            copy_limiter: RateLimiter::new("remote.log.manager.copy.max.bytes.per.second").into(),
            fetch_limiter: RateLimiter::new("remote.log.manager.fetch.max.bytes.per.second").into(),
            new_leaders: Mutex::default(),
            last_slow: Mutex::default(),
            last_follower_failure: Mutex::default(),
            last_offer: Mutex::default(),
            read_ahead: Mutex::default(),
            threads: Mutex::new(Some(BTreeMap::new())),
        }
    }

    /// Ends all tasks, without waiting for the bucket.
    pub(crate) fn stop(&self) {
        let threads = self.threads.lock().take();
        threads
            .into_iter()
            .flat_map(BTreeMap::into_values)
            .for_each(TaskThread::abandon);
    }

    /// Returns a setting in milliseconds, as it is now.
    pub(crate) fn duration(&self, key: &str) -> Duration {
        Duration::from_millis(live_settings::number(&self.node, key).min(u32::MAX.into()))
    }

    pub(super) fn interval(&self) -> Duration {
        self.duration("remote.log.manager.task.interval.ms")
    }

    /// Returns a broker that has not registered with this store, and so could not read it. Until
    /// there is none, all records stay on the local disks.
    fn unprepared_broker(&self) -> Option<NodeId> {
        self.node
            .image()
            .brokers()
            .find(|broker| !self.is_known_to(broker))
            .map(|broker| broker.id)
    }

    fn is_known_to(&self, broker: &::metadata::BrokerRegistration) -> bool {
        store_of(broker) == self.node.store_id.get().map(String::as_str)
    }

    /// Whether a request was slow recently. Then objects are kept small and nothing is read ahead,
    /// because otherwise every request on a slow link could reach its timeout.
    fn is_slow(&self) -> bool {
        self.last_slow
            .lock()
            .is_some_and(|at| at.elapsed() < SLOW_PERIOD)
    }

    /// Returns the time before which garbage may be deleted, because no restore point needs it.
    pub(super) fn deletion_horizon_ms(&self) -> i64 {
        self.node.backup_horizon_ms().saturating_sub(CLOCK_SKEW_MS)
    }

    fn archive(&self, (topic, index): Key) -> Archive {
        Archive::new(
            self.store.clone(),
            self.node.image().timeline(),
            topic,
            index,
        )
    }

    pub(super) fn catalog(&self) -> Catalog {
        Catalog::new(self.store.clone(), self.node.image().timeline())
    }

    fn spawn(&self, thread: &'static str, task: bucket::Pending<'static, ()>) {
        if let Some(threads) = &mut *self.threads.lock() {
            let start = || {
                self.node
                    .host
                    .threads
                    .tasks(thread.to_owned(), MAX_READS)
                    .expect("the system has room for a thread")
            };
            threads.entry(thread).or_insert_with(start).spawn(task);
        }
    }

    /// Does work that computes for long, or waits for a disk.
    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        match tasks::blocking(&self.node.host.threads, work).await {
            Ok(done) => done,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The thread is stopping.
            Err(_) => std::future::pending().await,
        }
    }

    /// Waits until a rate allows the next request, which has so many bytes.
    async fn throttle(&self, limiter: &tokio::sync::Mutex<RateLimiter>, bytes: u64) {
        let mut limiter = limiter.lock().await;
        limiter.next_chunk(&self.node).await;
        limiter.charge(bytes);
    }
}
