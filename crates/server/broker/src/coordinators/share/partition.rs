//! One share partition on its leader: the locks, and who waits for them.
use crate::{
    context::NodeContext,
    coordinators::persister::{Persister, ShareError},
    partitions::{
        partition::Partition,
        waiters::{Waiter, Waiters},
    },
};
use ::metadata::feature::SHARE_VERSION;
use base::LeaderEpoch;
use group::share::{
    ShareKey,
    locks::{Counts, Limits, SharePartition},
};
use parking_lot::Mutex;
use protocol::ErrorCode;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};
use tokio::sync::{Notify, watch};

/// What all share partitions of a broker have in common.
#[derive(Debug)]
pub(super) struct Shared {
    pub node: Arc<NodeContext>,
    pub persister: Arc<Persister>,
    pub counters: ShareCounters,
    /// Its lock is taken before that of a partition.
    pub loaded: Mutex<BTreeMap<ShareKey, Arc<LoadedPartition>>>,
}

impl Shared {
    pub(super) fn limits(&self, key: &ShareKey) -> Limits {
        Limits::new(
            &self.node.group_settings(key.group_id.as_str()),
            self.node.image().feature_level(SHARE_VERSION),
        )
    }
}

/// Records of all share groups, since the start.
#[derive(Debug, Default)]
pub(crate) struct ShareCounters {
    pub acquired: AtomicU64,
    pub accepted: AtomicU64,
    pub released: AtomicU64,
    pub rejected: AtomicU64,
    pub renewed: AtomicU64,
    pub timed_out: AtomicU64,
    pub exhausted: AtomicU64,
    pub skipped: AtomicU64,
    pub dead_letters: AtomicU64,
    pub dropped_dead_letters: AtomicU64,
    /// Counts writes, not records.
    pub failed_writes: AtomicU64,
}

impl ShareCounters {
    fn add(&self, counts: &Counts) {
        let pairs = [
            (&self.acquired, counts.acquired),
            (&self.accepted, counts.accepted),
            (&self.released, counts.released),
            (&self.rejected, counts.rejected),
            (&self.renewed, counts.renewed),
            (&self.timed_out, counts.timed_out),
            (&self.exhausted, counts.exhausted),
            (&self.skipped, counts.skipped),
        ];
        for (counter, count) in pairs.into_iter().filter(|(_, count)| *count > 0) {
            counter.fetch_add(count, Relaxed);
        }
    }
}

#[derive(Debug)]
pub(super) struct LoadedPartition {
    shared: Weak<Shared>,
    pub key: ShareKey,
    pub partition: Arc<Partition>,
    state: Mutex<State>,
    /// Fetches that wait for a record to become available, or for room in the window.
    waiters: Waiters,
    /// Wakes the task that stores.
    pub has_work: Notify,
    progress: watch::Sender<Progress>,
}

/// What acknowledgements wait for.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// The revision that the share coordinator has.
    stored: u64,
    is_closed: bool,
}

#[derive(Debug)]
struct State {
    /// `None` while it loads, and after it is closed.
    locks: Option<SharePartition>,
    /// Why it is closed. Without an error, it is only outdated and can be loaded again at once.
    closed: Option<Option<ShareError>>,
    leader_epoch: LeaderEpoch,
    /// Whether a fetch has come since the task last looked.
    is_used: bool,
    /// Nothing is acquired while fewer verifications are done than requested.
    verifications_requested: u64,
    verifications_done: u64,
}

impl State {
    /// Takes over the partition's leader epoch. Returns `false` if one was skipped, in which
    /// another broker may have led.
    fn follow_epoch(&mut self, partition: &Partition) -> bool {
        let epoch = partition.leader_epoch();
        let is_unbroken = epoch.0.saturating_sub(self.leader_epoch.0) <= 1;
        if is_unbroken {
            self.leader_epoch = epoch;
        }
        is_unbroken
    }
}

impl LoadedPartition {
    pub(super) fn new(shared: &Arc<Shared>, key: ShareKey, partition: Arc<Partition>) -> Self {
        let state = State {
            locks: None,
            closed: None,
            leader_epoch: partition.leader_epoch(),
            is_used: true,
            verifications_requested: 0,
            verifications_done: 0,
        };
        Self {
            shared: Arc::downgrade(shared),
            key,
            partition,
            state: Mutex::new(state),
            waiters: Waiters::default(),
            has_work: Notify::new(),
            progress: watch::Sender::default(),
        }
    }

    /// Whether it is open, and this broker has led without a break.
    pub(super) fn continues_on(&self, partition: &Arc<Partition>) -> bool {
        let mut state = self.state.lock();
        let continues = state.closed.is_none()
            && Arc::ptr_eq(partition, &self.partition)
            && state.follow_epoch(partition);
        state.is_used |= continues;
        continues
    }

    /// Returns the epoch with which the state is read and written. The coordinator relies on it
    /// that no stored offset is of a later one.
    pub(super) fn leader_epoch(&self) -> Result<LeaderEpoch, ErrorCode> {
        let mut state = self.state.lock();
        state
            .follow_epoch(&self.partition)
            .then_some(state.leader_epoch)
            .ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    /// Returns the error with which it was closed.
    pub(super) fn failure(&self) -> Option<ShareError> {
        self.state.lock().closed.clone().flatten()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().closed.is_some()
    }

    /// Wakes `waiter` when there may be something to acquire.
    pub(super) fn watch(&self, waiter: &Arc<Waiter>, number: usize) {
        self.waiters.register(waiter, number);
        self.partition.watch(waiter, number);
    }

    pub(super) fn inspect<T>(&self, look: impl FnOnce(&SharePartition) -> T) -> Option<T> {
        self.state.lock().locks.as_ref().map(look)
    }

    /// Changes the locks, and wakes whoever must know. Returns `None` while it loads and after it
    /// is closed.
    pub(super) fn update<T>(
        &self,
        change: impl FnOnce(&mut SharePartition, &Limits) -> T,
    ) -> Option<T> {
        let shared = self.shared.upgrade()?;
        let limits = shared.limits(&self.key);
        let mut state = self.state.lock();
        let locks = state.locks.as_mut()?;
        let revision = locks.revision();
        let wake_at = locks.wake_at();
        let result = change(locks, &limits);
        let has_changed = locks.revision() != revision;
        let has_timer = locks.wake_at() != wake_at;
        let counts = locks.take_counts();
        drop(state);
        shared.counters.add(&counts);
        if counts.skipped > 0 {
            let group = &self.key.group_id;
            let partition = self.partition.log.partition();
            tracing::warn!(%group, %partition, offsets = counts.skipped, "records were deleted before a share group completed them");
        }

        if has_changed {
            self.waiters.wake_all();
        }
        if has_changed || has_timer {
            self.has_work.notify_one();
        }
        Some(result)
    }

    pub(super) fn finish_loading(&self, locks: SharePartition) {
        let mut state = self.state.lock();
        if state.closed.is_none() {
            state.locks = Some(locks);
        }
        drop(state);
        self.waiters.wake_all();
    }

    /// Has the state compared with that of the share coordinator before anything more is acquired.
    /// An administrator may have replaced it while the group was empty.
    pub(super) fn request_verification(&self) {
        self.state.lock().verifications_requested += 1;
        self.has_work.notify_one();
    }

    /// Returns the number of the latest verification, unless it is done.
    pub(super) fn pending_verification(&self) -> Option<u64> {
        let state = self.state.lock();
        Some(state.verifications_requested)
            .filter(|requested| *requested > state.verifications_done)
    }

    pub(super) fn verified(&self, number: u64) {
        self.state.lock().verifications_done = number;
        self.waiters.wake_all();
    }

    pub(super) fn set_stored(&self, revision: u64) {
        self.progress
            .send_modify(|progress| progress.stored = revision);
    }

    pub(super) async fn wait_until_stored(
        &self,
        revision: u64,
        deadline: Instant,
    ) -> Result<(), ShareError> {
        let mut progress = self.progress.subscribe();
        let is_decided = |progress: &Progress| progress.is_closed || progress.stored >= revision;
        let decided = tokio::time::timeout_at(deadline.into(), progress.wait_for(is_decided)).await;
        match decided.map(|progress| progress.is_ok_and(|progress| progress.stored >= revision)) {
            Ok(true) => Ok(()),
            Ok(false) => Err(self
                .failure()
                .unwrap_or_else(|| ErrorCode::NOT_LEADER_OR_FOLLOWER.into())),
            Err(_) => Err(ShareError::new(
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
                "the share coordinator has not stored the acknowledgements in time; it may still \
                 do so",
            )),
        }
    }

    /// Closes it if no fetch has come since the last call and nothing would be lost. Returns
    /// whether it did.
    pub(super) fn close_if_unused(&self) -> bool {
        let mut state = self.state.lock();
        let is_unused = !std::mem::take(&mut state.is_used)
            && state.locks.as_ref().is_none_or(SharePartition::is_settled);
        if is_unused {
            (state.locks, state.closed) = (None, Some(None));
        }
        is_unused
    }

    /// Drops the locks and what is not stored. Whoever waits finds out.
    pub(super) fn close(&self, failure: Option<ShareError>) {
        let mut state = self.state.lock();
        state.locks = None;
        state.closed.get_or_insert(failure);
        drop(state);
        self.progress
            .send_modify(|progress| progress.is_closed = true);
        self.waiters.wake_all();
        self.has_work.notify_one();
    }
}
