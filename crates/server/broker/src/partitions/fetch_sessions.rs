//! Incremental fetch sessions: what a fetcher asked for before, so that it need not say it again
//! (KIP-227).
//!
//! A session remembers partitions in an order. A request lists only the partitions whose position
//! has changed, and a response only those with new records or offsets. Each response moves the
//! partitions that had records to the end of the order, so that a size limit cannot starve the
//! rest. A request must carry the session's next epoch; otherwise it is refused and the fetcher
//! starts over.
//!
//! There are at most `slots` sessions. A full cache evicts a session that was not used for
//! [`EVICTION_AGE_MS`]. Failing that, it evicts one of lower [`Priority`] that has been in use for
//! longer than that; a follower may evict a consumer at any age. Otherwise the fetcher goes without
//! a session, as it does if all sessions together would have too many partitions.
//!
//! A session may have thousands of partitions, of which hardly any changes. So it has a [`Waiter`]
//! that the partitions wake, and a fetch reads only the partitions that are due: those that woke
//! it, and those with something left to report. Each session has a lock of its own.
//!
//! Not here: reading, waiting, the wire. Sources: KIP-227, KIP-516 (topic ids).
mod session;
#[cfg(test)]
mod tests;

use crate::partitions::waiters::Waiter;
use arc_swap::ArcSwap;
use base::{LeaderEpoch, Offset, TopicId};
use parking_lot::Mutex;
use session::Session;
use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed},
    },
};
use wire::Text;

/// Age of its last use at which any newcomer may take a session's slot
/// (`min.incremental.fetch.session.eviction.ms` of Kafka, a constant there too).
pub(crate) const EVICTION_AGE_MS: i64 = 120_000;

pub(crate) const INITIAL_EPOCH: i32 = 0;
pub(crate) const FINAL_EPOCH: i32 = -1;
pub(crate) const NO_SESSION: i32 = 0;

/// How a request names a topic: by name to version 12, by id from version 13.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum TopicKey {
    Name(Text),
    Id(TopicId),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct PartitionKey {
    pub topic: TopicKey,
    pub partition: i32,
}

/// What a fetcher wants of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interest {
    pub fetch_offset: Offset,
    pub log_start_offset: Offset,
    pub current_leader_epoch: LeaderEpoch,
    pub last_fetched_epoch: LeaderEpoch,
    pub max_bytes: i32,
}

/// The offsets of a partition in the last response. It is left out while they stay the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastResponse {
    pub high_watermark: Offset,
    pub log_start_offset: Offset,
}

impl LastResponse {
    pub(crate) const NOTHING: Self = Self {
        high_watermark: Offset::NONE,
        log_start_offset: Offset::NONE,
    };
}

/// What decides a consumer's response beside its partitions. No partition wakes the session when
/// one of these changes, so the next fetch then reads them all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Circumstances {
    /// The metadata has the ACLs, and the racks of the brokers.
    pub metadata_offset: Offset,
    /// The topic table follows the metadata, a moment later.
    pub topic_table: u64,
    pub is_isolated: bool,
    /// Another connection may use the session, with other rights.
    pub peer: SocketAddr,
    pub read_committed: bool,
    pub from_any_replica: bool,
    pub rack: Option<Text>,
}

/// One fetch request, as far as sessions care.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub session_id: i32,
    pub epoch: i32,
    pub by_id: bool,
    /// `None` for a follower.
    pub circumstances: Option<Circumstances>,
    pub partitions: Vec<(PartitionKey, Interest)>,
    pub forgotten: Vec<PartitionKey>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("fetch session {0} does not exist")]
    SessionIdNotFound(i32),
    #[error("fetch session epoch {sent} was sent, {expected} is due")]
    InvalidEpoch { sent: i32, expected: i32 },
    #[error("the session was opened with the other way of naming topics")]
    MixedNaming,
}

/// A partition that a fetch must read.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub key: PartitionKey,
    pub interest: Interest,
    /// What the fetcher knows of the partition.
    pub reported: LastResponse,
    /// The number under which the partition wakes the session's waiter. It is 0 without a session.
    pub number: usize,
}

/// A summary of one partition's part of a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartitionResponse {
    pub reported: LastResponse,
    pub has_records: bool,
    /// Errors, diverging epochs and preferred replicas are reported even if they are unchanged.
    pub must_report: bool,
    /// The partition is to be looked at again with the next fetch.
    pub has_more: bool,
}

/// How an admitted fetch is to be answered.
#[derive(Debug)]
pub(crate) struct AdmittedFetch {
    /// The session id for the response, or [`NO_SESSION`].
    pub session_id: i32,
    /// The partitions to read, in the session's order. An incremental fetch has only those that
    /// are due.
    pub wanted: Vec<Wanted>,
    /// Whether the response leaves out unchanged partitions.
    is_incremental: bool,
    slot: Option<Arc<Slot>>,
}

impl AdmittedFetch {
    fn without_session(partitions: Vec<(PartitionKey, Interest)>) -> Self {
        let wanted = partitions.into_iter().map(|(key, interest)| Wanted {
            key,
            interest,
            reported: LastResponse::NOTHING,
            number: 0,
        });
        Self {
            session_id: NO_SESSION,
            wanted: wanted.collect(),
            is_incremental: false,
            slot: None,
        }
    }

    /// Returns what an incremental fetch must register with each partition before it reads it.
    pub(crate) fn waiter(&self) -> Option<&Arc<Waiter>> {
        let slot = self.slot.as_ref().filter(|_| self.is_incremental)?;
        Some(&slot.waiter)
    }

    /// Takes what the fetch has found in each wanted partition before it waits. Those without news
    /// are not read again until they change.
    pub(crate) fn settle(&self, responses: impl Iterator<Item = PartitionResponse>) {
        let Some(slot) = &self.slot else { return };
        let mut session = slot.session.lock();
        for (wanted, response) in self.wanted.iter().zip(responses) {
            session.settle(wanted, response);
        }
    }

    /// Returns an incremental fetch with the partitions that are due after it has waited.
    pub(crate) fn with_changes(&self) -> Self {
        let slot = self.slot.as_ref().expect("it is an incremental fetch");
        Self {
            session_id: self.session_id,
            wanted: slot.session.lock().due(&slot.waiter.take_changed()),
            is_incremental: true,
            slot: self.slot.clone(),
        }
    }

    /// Records what the fetch has found in each wanted partition. Returns for each whether the
    /// response must include it.
    pub(crate) fn record_responses(
        &self,
        responses: impl Iterator<Item = PartitionResponse>,
    ) -> Vec<bool> {
        let Some(slot) = &self.slot else {
            return vec![true; self.wanted.len()];
        };

        let mut session = slot.session.lock();
        let record = |(wanted, response): (&Wanted, PartitionResponse)| {
            // A full fetch has not registered the session's waiter, so its partitions stay due.
            let response = PartitionResponse {
                has_more: response.has_more || !self.is_incremental,
                ..response
            };
            session.record_response(wanted, response) || !self.is_incremental
        };
        self.wanted.iter().zip(responses).map(record).collect()
    }
}

/// A session, and beside its lock what an eviction needs to know of it.
#[derive(Debug)]
struct Slot {
    session: Mutex<Session>,
    waiter: Arc<Waiter>,
    from_follower: bool,
    opened_ms: i64,
    last_used_ms: AtomicI64,
    partitions: AtomicUsize,
}

/// Decides which sessions keep their slots: those of followers first, then the larger ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    from_follower: bool,
    partitions: usize,
}

impl Slot {
    fn priority(&self) -> Priority {
        Priority {
            from_follower: self.from_follower,
            partitions: self.partitions.load(Relaxed),
        }
    }

    fn last_used_ms(&self) -> i64 {
        self.last_used_ms.load(Relaxed)
    }

    /// Whether it was in use for long enough that a session of higher priority may evict it.
    fn is_old_enough_to_evict(&self) -> bool {
        self.last_used_ms() - self.opened_ms > EVICTION_AGE_MS
    }
}

type Slots = HashMap<i32, Arc<Slot>>;

#[derive(Debug)]
pub(crate) struct FetchSessions {
    max_sessions: usize,
    /// Maximum number of partitions in all sessions together.
    max_partitions: usize,
    /// A fetch finds its session here without a lock.
    slots: ArcSwap<Slots>,
    /// Held to open or close a session, which replaces `slots`.
    replacing: Mutex<()>,
}

/// Where a new session can go.
enum Room {
    Free,
    InPlaceOf(i32),
}

impl FetchSessions {
    pub(crate) fn new(max_sessions: usize, max_partitions: usize) -> Self {
        Self {
            max_sessions,
            max_partitions,
            slots: ArcSwap::default(),
            replacing: Mutex::default(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.load().len()
    }

    pub(crate) fn partition_count(&self) -> usize {
        let slots = self.slots.load();
        slots.values().map(|it| it.partitions.load(Relaxed)).sum()
    }

    /// Admits a request. `new_id` draws a candidate for a new session's id; zero and ids in use are
    /// passed over.
    pub(crate) fn admit(
        &self,
        now_ms: i64,
        request: Request,
        new_id: impl FnMut() -> i32,
    ) -> Result<AdmittedFetch, Error> {
        match request.epoch {
            FINAL_EPOCH => {
                self.close(request.session_id);
                Ok(AdmittedFetch::without_session(request.partitions))
            }
            INITIAL_EPOCH => {
                self.close(request.session_id);
                Ok(self.open(now_ms, request, new_id))
            }
            _ => self.resume(now_ms, request),
        }
    }

    fn open(
        &self,
        now_ms: i64,
        request: Request,
        mut new_id: impl FnMut() -> i32,
    ) -> AdmittedFetch {
        let priority = Priority {
            from_follower: request.circumstances.is_none(),
            partitions: request.partitions.len(),
        };
        let mut admitted = AdmittedFetch::without_session(request.partitions);

        // A fetcher without a session asks for one with each fetch, so a refusal takes no lock.
        if self.find_room(now_ms, priority).is_none() {
            return admitted;
        }

        let mut session = Session::new(request.by_id);
        for wanted in &mut admitted.wanted {
            wanted.number = session.watch(wanted.key.clone(), wanted.interest);
        }
        let slot = Arc::new(Slot {
            partitions: AtomicUsize::new(session.len()),
            session: Mutex::new(session),
            waiter: Arc::new(Waiter::of_session()),
            from_follower: priority.from_follower,
            opened_ms: now_ms,
            last_used_ms: AtomicI64::new(now_ms),
        });

        let _replacing = self.replacing.lock();
        let Some(room) = self.find_room(now_ms, priority) else {
            return admitted;
        };
        let mut slots = Slots::clone(&self.slots.load());
        if let Room::InPlaceOf(victim) = room {
            slots.remove(&victim);
        }

        admitted.session_id = std::iter::repeat_with(|| new_id() & i32::MAX)
            .find(|id| *id != NO_SESSION && !slots.contains_key(id))
            .expect("the source of ids does not end");
        admitted.slot = Some(slot.clone());
        slots.insert(admitted.session_id, slot);
        self.slots.store(Arc::new(slots));
        admitted
    }

    fn resume(&self, now_ms: i64, request: Request) -> Result<AdmittedFetch, Error> {
        let session_id = request.session_id;
        let slot = self.slots.load().get(&session_id).cloned();
        let slot = slot.ok_or(Error::SessionIdNotFound(session_id))?;

        let mut session = slot.session.lock();
        session.advance(now_ms, request)?;
        slot.last_used_ms.store(now_ms, Relaxed);
        let has_grown = session.len() > slot.partitions.swap(session.len(), Relaxed);

        // A client that is answered without a session begins a new one.
        if session.len() == 0 || has_grown && self.partition_count() > self.max_partitions {
            self.close(session_id);
            return Ok(AdmittedFetch::without_session(session.all()));
        }

        let wanted = session.due(&slot.waiter.take_changed());
        drop(session);
        Ok(AdmittedFetch {
            session_id,
            wanted,
            is_incremental: true,
            slot: Some(slot),
        })
    }

    fn close(&self, session_id: i32) {
        if !self.slots.load().contains_key(&session_id) {
            return;
        }

        let _replacing = self.replacing.lock();
        let mut slots = Slots::clone(&self.slots.load());
        slots.remove(&session_id);
        self.slots.store(Arc::new(slots));
    }

    /// Returns `None` if a fetcher of this priority must go without a session.
    fn find_room(&self, now_ms: i64, priority: Priority) -> Option<Room> {
        let slots = self.slots.load();
        let stale = || {
            let unused = slots
                .iter()
                .filter(|(_, slot)| now_ms - slot.last_used_ms() > EVICTION_AGE_MS);
            unused.min_by_key(|(id, slot)| (slot.last_used_ms(), **id))
        };
        let lowest_priority = || {
            let is_evictable = |slot: &Slot| {
                slot.is_old_enough_to_evict() || (priority.from_follower && !slot.from_follower)
            };
            let candidates = slots.iter().filter(|(_, slot)| is_evictable(slot));
            let least = candidates.min_by_key(|(id, slot)| (slot.priority(), **id));
            least.filter(|(_, slot)| slot.priority() < priority)
        };

        let room = if slots.len() < self.max_sessions {
            Room::Free
        } else {
            Room::InPlaceOf(*stale().or_else(lowest_priority)?.0)
        };
        let fits = self.partition_count() + priority.partitions <= self.max_partitions;
        (priority.partitions > 0 && fits).then_some(room)
    }
}
