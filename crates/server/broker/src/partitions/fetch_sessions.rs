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
//! A follower's session may have thousands of partitions, of which hardly any changes. So it has a
//! [`Waiter`] that the partitions wake, and a fetch reads only the partitions that are due: those
//! that woke it, and those with something left to report.
//!
//! Not here: reading, waiting, the wire. Sources: KIP-227, KIP-516 (topic ids).
use crate::partitions::waiters::Waiter;
use base::{LeaderEpoch, Offset, TopicId};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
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

#[derive(Debug)]
struct CachedPartition {
    interest: Interest,
    reported: LastResponse,
    /// The key of the partition in [`Session::order`].
    rank: u64,
    /// The number by which the session's waiter knows the partition. Unused for consumers.
    number: usize,
}

#[derive(Debug)]
struct Session {
    /// Epoch that the next request must carry.
    next_epoch: i32,
    by_id: bool,
    from_follower: bool,
    opened_ms: i64,
    last_used_ms: i64,
    partitions: HashMap<PartitionKey, CachedPartition>,
    order: BTreeMap<u64, PartitionKey>,
    last_rank: u64,
    /// Only a follower's session tracks changes. A consumer's fetch reads all partitions.
    changes: Option<ChangedPartitions>,
}

/// Decides which sessions keep their slots: those of followers first, then the larger ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    from_follower: bool,
    partitions: usize,
}

/// The partitions that a follower's next fetch must read.
#[derive(Debug, Default)]
struct ChangedPartitions {
    waiter: Arc<Waiter>,
    /// The numbers of the partitions to read, beside those that wake the waiter.
    due: BTreeSet<usize>,
    by_number: HashMap<usize, PartitionKey>,
    last_number: usize,
}

impl ChangedPartitions {
    fn add(&mut self, key: &PartitionKey) -> usize {
        self.last_number += 1;
        self.by_number.insert(self.last_number, key.clone());
        self.due.insert(self.last_number);
        self.last_number
    }
}

impl Session {
    fn watch(&mut self, key: PartitionKey, interest: Interest) {
        if let Some(cached) = self.partitions.get_mut(&key) {
            cached.interest = interest;
            if let Some(changes) = &mut self.changes {
                changes.due.insert(cached.number);
            }
            return;
        }

        let rank = self.next_rank();
        self.order.insert(rank, key.clone());
        let number = self.changes.as_mut().map_or(0, |changes| changes.add(&key));
        self.partitions.insert(
            key,
            CachedPartition {
                interest,
                reported: LastResponse::NOTHING,
                rank,
                number,
            },
        );
    }

    fn forget(&mut self, key: &PartitionKey) {
        if let Some(cached) = self.partitions.remove(key) {
            self.order.remove(&cached.rank);
            if let Some(changes) = &mut self.changes {
                changes.due.remove(&cached.number);
                changes.by_number.remove(&cached.number);
            }
        }
    }

    fn next_rank(&mut self) -> u64 {
        self.last_rank += 1;
        self.last_rank
    }

    fn priority(&self) -> Priority {
        Priority {
            from_follower: self.from_follower,
            partitions: self.partitions.len(),
        }
    }

    /// Whether it was in use for long enough that a session of higher priority may evict it.
    fn is_old_enough_to_evict(&self) -> bool {
        self.last_used_ms - self.opened_ms > EVICTION_AGE_MS
    }

    fn wanted(&self) -> Vec<(PartitionKey, Interest)> {
        self.order
            .values()
            .map(|key| (key.clone(), self.partitions[key].interest))
            .collect()
    }

    /// The partitions that are due, in the order of fairness.
    fn due(&self) -> Vec<(PartitionKey, Interest)> {
        let Some(changes) = &self.changes else {
            return self.wanted();
        };
        let due = changes
            .due
            .iter()
            .filter_map(|number| changes.by_number.get(number));
        let mut due: Vec<_> = due.map(|key| (&self.partitions[key], key)).collect();
        due.sort_unstable_by_key(|(cached, _)| cached.rank);
        due.into_iter()
            .map(|(cached, key)| (key.clone(), cached.interest))
            .collect()
    }

    /// Makes partitions due that have woken the waiter. Returns whether there are any.
    fn take_changes(&mut self) -> bool {
        let Some(changes) = &mut self.changes else {
            return false;
        };
        let mut woken = changes.waiter.take_changed();
        woken.retain(|number| changes.by_number.contains_key(number));
        let is_any = !woken.is_empty();
        changes.due.extend(woken);
        is_any
    }
}

/// One fetch request, as far as sessions care.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub session_id: i32,
    pub epoch: i32,
    pub by_id: bool,
    pub from_follower: bool,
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

/// How an admitted fetch is to be answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AdmittedFetch {
    /// The session id for the response, or [`NO_SESSION`].
    pub session_id: i32,
    /// Whether the response leaves out unchanged partitions.
    pub incremental: bool,
    /// The partitions to read, in the session's order. A follower's incremental fetch has only
    /// those that are due.
    pub wanted: Vec<(PartitionKey, Interest)>,
}

impl AdmittedFetch {
    fn without_session(wanted: Vec<(PartitionKey, Interest)>) -> Self {
        Self {
            session_id: NO_SESSION,
            incremental: false,
            wanted,
        }
    }
}

/// What a follower's fetch registers with the partitions that it looks at.
#[derive(Clone, Debug)]
pub(crate) struct Registration {
    pub waiter: Arc<Waiter>,
    /// This list and the next are in the order of [`AdmittedFetch::wanted`].
    numbers: Vec<usize>,
    reported: Vec<LastResponse>,
}

impl Registration {
    /// Returns the number under which the partition at this index wakes the waiter.
    pub(crate) fn number(&self, index: usize) -> usize {
        self.numbers[index]
    }

    /// Returns what the follower knows of the partition at this index.
    pub(crate) fn last_response(&self, index: usize) -> LastResponse {
        self.reported[index]
    }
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

#[derive(Debug)]
pub(crate) struct FetchSessions {
    slots: usize,
    /// Maximum number of partitions in all sessions together.
    max_partitions: usize,
    sessions: HashMap<i32, Session>,
}

impl FetchSessions {
    pub(crate) fn new(slots: usize, max_partitions: usize) -> Self {
        Self {
            slots,
            max_partitions,
            sessions: HashMap::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.sessions.len()
    }

    pub(crate) fn partition_count(&self) -> usize {
        self.sessions
            .values()
            .map(|session| session.partitions.len())
            .sum()
    }

    /// Admits a request. `new_id` draws a candidate for a new session's id; zero and ids in use are
    /// passed over.
    pub(crate) fn admit(
        &mut self,
        now_ms: i64,
        request: Request,
        new_id: impl FnMut() -> i32,
    ) -> Result<AdmittedFetch, Error> {
        match request.epoch {
            FINAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(AdmittedFetch::without_session(request.partitions))
            }
            INITIAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(self.open(now_ms, request, new_id))
            }
            _ => self.resume(now_ms, request),
        }
    }

    /// Records what a fetch has found in a partition. Returns whether the response must include it.
    pub(crate) fn record_response(
        &mut self,
        admitted: &AdmittedFetch,
        key: &PartitionKey,
        response: PartitionResponse,
    ) -> bool {
        let Some(session) = self.sessions.get_mut(&admitted.session_id) else {
            return true;
        };
        let rank = response.has_records.then(|| session.next_rank());
        let Some(cached) = session.partitions.get_mut(key) else {
            return true;
        };

        let has_changed =
            response.has_records || response.must_report || cached.reported != response.reported;
        // An error replaces the offsets, so they must be reported again once it has passed.
        cached.reported = if response.must_report {
            LastResponse::NOTHING
        } else {
            response.reported
        };

        if let Some(changes) = &mut session.changes {
            // A fetch that looked at everything has not registered the session's waiter.
            let is_due = !admitted.incremental
                || response.has_records
                || response.must_report
                || response.has_more;
            if is_due {
                changes.due.insert(cached.number);
            } else {
                changes.due.remove(&cached.number);
            }
        }

        if let Some(rank) = rank {
            session.order.remove(&cached.rank);
            cached.rank = rank;
            session.order.insert(rank, key.clone());
        }
        has_changed || !admitted.incremental
    }

    fn open(
        &mut self,
        now_ms: i64,
        request: Request,
        mut new_id: impl FnMut() -> i32,
    ) -> AdmittedFetch {
        let wanted = request.partitions;
        let too_many = self.partition_count() + wanted.len() > self.max_partitions;
        let priority = Priority {
            from_follower: request.from_follower,
            partitions: wanted.len(),
        };
        if wanted.is_empty() || too_many || !self.make_room(now_ms, priority) {
            return AdmittedFetch::without_session(wanted);
        }

        let session_id = std::iter::repeat_with(|| new_id() & i32::MAX)
            .find(|id| *id != NO_SESSION && !self.sessions.contains_key(id))
            .expect("the source of ids does not end");
        let mut session = Session {
            next_epoch: 1,
            by_id: request.by_id,
            from_follower: request.from_follower,
            opened_ms: now_ms,
            last_used_ms: now_ms,
            partitions: HashMap::new(),
            order: BTreeMap::new(),
            last_rank: 0,
            changes: request.from_follower.then(ChangedPartitions::default),
        };

        for (key, interest) in &wanted {
            session.watch(key.clone(), *interest);
        }
        self.sessions.insert(session_id, session);
        AdmittedFetch {
            session_id,
            incremental: false,
            wanted,
        }
    }

    fn resume(&mut self, now_ms: i64, request: Request) -> Result<AdmittedFetch, Error> {
        let session_id = request.session_id;
        let session = self
            .sessions
            .get_mut(&session_id)
            .ok_or(Error::SessionIdNotFound(session_id))?;
        if session.next_epoch != request.epoch {
            return Err(Error::InvalidEpoch {
                sent: request.epoch,
                expected: session.next_epoch,
            });
        }
        if session.by_id != request.by_id {
            return Err(Error::MixedNaming);
        }

        let before = session.partitions.len();
        for (key, interest) in request.partitions {
            session.watch(key, interest);
        }
        for key in &request.forgotten {
            session.forget(key);
        }

        session.last_used_ms = now_ms;
        // The epoch wraps to 1, because 0 opens a session and -1 closes it.
        session.next_epoch = request.epoch.checked_add(1).unwrap_or(1);

        let is_empty = session.partitions.is_empty();
        let has_grown = session.partitions.len() > before;

        // A client that is answered without a session begins a new one.
        if is_empty || has_grown && self.partition_count() > self.max_partitions {
            let wanted = self
                .sessions
                .remove(&session_id)
                .map_or(Vec::new(), |session| session.wanted());
            return Ok(AdmittedFetch::without_session(wanted));
        }

        let session = self
            .sessions
            .get_mut(&session_id)
            .expect("it was found above");
        session.take_changes();
        Ok(AdmittedFetch {
            session_id,
            incremental: true,
            wanted: session.due(),
        })
    }

    /// Returns what a follower's incremental fetch needs to wait for changes. `None` for other
    /// fetches.
    pub(crate) fn registration(&self, admitted: &AdmittedFetch) -> Option<Registration> {
        let session = self
            .sessions
            .get(&admitted.session_id)
            .filter(|_| admitted.incremental)?;
        let changes = session.changes.as_ref()?;

        let (numbers, reported) = admitted
            .wanted
            .iter()
            .map(|(key, _)| match session.partitions.get(key) {
                Some(cached) => (cached.number, cached.reported),
                // Another request has removed it. No partition has the number 0.
                None => (0, LastResponse::NOTHING),
            })
            .unzip();

        Some(Registration {
            waiter: changes.waiter.clone(),
            numbers,
            reported,
        })
    }

    /// Returns the fetch with the partitions that have changed while it waited. `None` if none has.
    pub(crate) fn with_changes(&mut self, admitted: &AdmittedFetch) -> Option<AdmittedFetch> {
        let session = self.sessions.get_mut(&admitted.session_id)?;
        session.take_changes().then(|| AdmittedFetch {
            wanted: session.due(),
            ..admitted.clone()
        })
    }

    /// Evicts a session if that is needed and allowed. Returns whether a slot is free.
    fn make_room(&mut self, now_ms: i64, priority: Priority) -> bool {
        if self.sessions.len() < self.slots {
            return true;
        }

        let stale = self
            .sessions
            .iter()
            .filter(|(_, session)| now_ms - session.last_used_ms > EVICTION_AGE_MS)
            .min_by_key(|(id, session)| (session.last_used_ms, **id));
        let lowest_priority = || {
            let is_evictable = |session: &Session| {
                session.is_old_enough_to_evict()
                    || (priority.from_follower && !session.from_follower)
            };
            let candidates = self
                .sessions
                .iter()
                .filter(|(_, session)| is_evictable(session));
            let least = candidates.min_by_key(|(id, session)| (session.priority(), **id));
            least.filter(|(_, session)| session.priority() < priority)
        };

        let victim = stale.or_else(lowest_priority).map(|(id, _)| *id);
        victim.is_some_and(|id| self.sessions.remove(&id).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(partition: i32) -> PartitionKey {
        PartitionKey {
            topic: TopicKey::Name(Text::from("t")),
            partition,
        }
    }

    fn at(offset: i64) -> Interest {
        Interest {
            fetch_offset: Offset(offset),
            log_start_offset: Offset::NONE,
            current_leader_epoch: LeaderEpoch::NONE,
            last_fetched_epoch: LeaderEpoch::NONE,
            max_bytes: 1,
        }
    }

    fn request(session_id: i32, epoch: i32, partitions: &[i32], forgotten: &[i32]) -> Request {
        Request {
            session_id,
            epoch,
            by_id: false,
            from_follower: false,
            partitions: partitions.iter().map(|p| (key(*p), at(0))).collect(),
            forgotten: forgotten.iter().map(|p| key(*p)).collect(),
        }
    }

    fn partitions_of(admitted: &AdmittedFetch) -> Vec<i32> {
        admitted
            .wanted
            .iter()
            .map(|(key, _)| key.partition)
            .collect()
    }

    fn open(sessions: &mut FetchSessions, now_ms: i64, partitions: &[i32]) -> AdmittedFetch {
        let mut next = 100;
        let ids = || {
            next += 1;
            next
        };
        sessions
            .admit(now_ms, request(0, INITIAL_EPOCH, partitions, &[]), ids)
            .unwrap()
    }

    fn reported(high_watermark: i64, has_records: bool) -> PartitionResponse {
        let reported = LastResponse {
            high_watermark: Offset(high_watermark),
            log_start_offset: Offset(0),
        };
        PartitionResponse {
            reported,
            has_records,
            must_report: false,
            has_more: false,
        }
    }

    #[test]
    fn an_incremental_fetch_keeps_adds_and_forgets() {
        let mut sessions = FetchSessions::new(2, 100);
        let first = open(&mut sessions, 0, &[0, 1]);
        assert_eq!(
            (first.incremental, partitions_of(&first)),
            (false, vec![0, 1])
        );

        let id = first.session_id;
        let steps: [(&[i32], &[i32], &[i32]); 3] = [
            (&[], &[], &[0, 1]),
            (&[2], &[0], &[1, 2]),
            (&[0], &[], &[1, 2, 0]),
        ];

        for (epoch, (added, forgotten, expected)) in (1..).zip(steps) {
            let next = sessions
                .admit(1, request(id, epoch, added, forgotten), || 1)
                .unwrap();
            assert_eq!(
                (next.incremental, partitions_of(&next)),
                (true, expected.to_vec())
            );
        }
    }

    #[test]
    fn wrong_ids_epochs_and_naming_are_refused() {
        let mut sessions = FetchSessions::new(2, 100);
        let id = open(&mut sessions, 0, &[0]).session_id;
        let mut refused = |request: Request| sessions.admit(1, request, || 1).unwrap_err();
        assert_eq!(
            refused(request(id + 1, 1, &[], &[])),
            Error::SessionIdNotFound(id + 1)
        );
        assert_eq!(
            refused(request(id, 2, &[], &[])),
            Error::InvalidEpoch {
                sent: 2,
                expected: 1
            }
        );
        assert_eq!(
            refused(Request {
                by_id: true,
                ..request(id, 1, &[], &[])
            }),
            Error::MixedNaming
        );
    }

    #[test]
    fn an_emptied_or_closed_session_is_gone() {
        let mut sessions = FetchSessions::new(2, 100);
        let id = open(&mut sessions, 0, &[0]).session_id;
        assert_eq!(
            sessions
                .admit(1, request(id, 1, &[], &[0]), || 1)
                .unwrap()
                .session_id,
            NO_SESSION
        );
        assert_eq!(sessions.len(), 0);
        let id = open(&mut sessions, 0, &[0]).session_id;
        sessions
            .admit(1, request(id, FINAL_EPOCH, &[0], &[]), || 1)
            .unwrap();
        assert_eq!(sessions.len(), 0);
    }

    #[test]
    fn only_news_is_told_and_records_go_to_the_back() {
        let mut sessions = FetchSessions::new(1, 100);
        let first = open(&mut sessions, 0, &[0, 1, 2]);
        for partition in 0..3 {
            assert!(
                sessions.record_response(&first, &key(partition), reported(5, false)),
                "a full answer names everything"
            );
        }

        let second = sessions
            .admit(1, request(first.session_id, 1, &[], &[]), || 1)
            .unwrap();
        assert!(sessions.record_response(&second, &key(0), reported(6, true)));
        assert!(!sessions.record_response(&second, &key(1), reported(5, false)));
        assert!(sessions.record_response(
            &second,
            &key(2),
            PartitionResponse {
                must_report: true,
                ..reported(5, false)
            }
        ));

        let third = sessions
            .admit(1, request(first.session_id, 2, &[], &[]), || 1)
            .unwrap();
        assert_eq!(partitions_of(&third), [1, 2, 0]);
        assert!(
            sessions.record_response(&third, &key(2), reported(5, false)),
            "after an error the marks are news"
        );
        assert!(!sessions.record_response(&third, &key(0), reported(6, false)));
    }

    /// Partitions that have nothing new cost nothing.
    #[test]
    fn a_follower_looks_at_what_may_have_news() {
        let mut sessions = FetchSessions::new(1, 100);
        let from_follower = |request| Request {
            from_follower: true,
            ..request
        };
        let first = sessions
            .admit(
                0,
                from_follower(request(0, INITIAL_EPOCH, &[0, 1, 2, 3], &[])),
                || 7,
            )
            .unwrap();

        for partition in 0..4 {
            sessions.record_response(&first, &key(partition), reported(5, false));
        }
        let mut epoch = 0;
        let mut resume = |sessions: &mut FetchSessions, named: &[i32]| {
            epoch += 1;
            sessions
                .admit(
                    1,
                    from_follower(request(first.session_id, epoch, named, &[])),
                    || 1,
                )
                .unwrap()
        };

        let all = resume(&mut sessions, &[]);
        assert_eq!(
            partitions_of(&all),
            [0, 1, 2, 3],
            "no partition can wake the session yet"
        );

        let registration = sessions.registration(&all).unwrap();
        let partitions: [crate::partitions::waiters::Waiters; 4] = Default::default();
        for (place, partition) in partitions.iter().enumerate() {
            partition.register(&registration.waiter, registration.number(place));
            let has_more = place == 1;
            sessions.record_response(
                &all,
                &key(place as i32),
                PartitionResponse {
                    has_more,
                    ..reported(5, false)
                },
            );
        }

        assert!(sessions.with_changes(&all).is_none());
        partitions[2].wake_all();
        assert_eq!(partitions_of(&sessions.with_changes(&all).unwrap()), [1, 2]);
        let next = resume(&mut sessions, &[0]);
        assert_eq!(partitions_of(&next), [0, 1, 2]);
        for partition in 0..3 {
            sessions.record_response(&next, &key(partition), reported(5, false));
        }

        partitions[3].mark_all();
        assert_eq!(partitions_of(&resume(&mut sessions, &[])), [3]);
    }

    #[test]
    fn a_full_cache_gives_up_stale_sessions_and_prefers_followers() {
        let mut sessions = FetchSessions::new(1, 100);
        assert_ne!(open(&mut sessions, 0, &[0]).session_id, NO_SESSION);
        assert_eq!(
            open(&mut sessions, EVICTION_AGE_MS, &[0]).session_id,
            NO_SESSION
        );
        assert_ne!(
            open(&mut sessions, EVICTION_AGE_MS + 1, &[0]).session_id,
            NO_SESSION
        );

        let follower = Request {
            from_follower: true,
            ..request(0, INITIAL_EPOCH, &[0], &[])
        };
        assert_eq!(
            sessions
                .admit(EVICTION_AGE_MS + 2, follower.clone(), || 7)
                .unwrap()
                .session_id,
            7
        );
        assert_eq!(
            sessions
                .admit(EVICTION_AGE_MS + 3, follower, || 8)
                .unwrap()
                .session_id,
            NO_SESSION
        );
    }

    /// Opens a session of so many partitions, uses it up to `used_ms`, and returns whether one of
    /// `newcomers` partitions takes its only slot right after that.
    fn is_displaced(partitions: i32, used_ms: i64, newcomers: i32) -> bool {
        let mut sessions = FetchSessions::new(1, 100);
        let all = |count: i32| (0..count).collect::<Vec<_>>();
        let id = open(&mut sessions, 0, &all(partitions)).session_id;
        for (epoch, now_ms) in (1..).zip([used_ms / 2, used_ms]) {
            sessions
                .admit(now_ms, request(id, epoch, &[], &[]), || 1)
                .unwrap();
        }
        open(&mut sessions, used_ms + 1, &all(newcomers)).session_id != NO_SESSION
    }

    #[test]
    fn a_larger_session_displaces_a_smaller_one_that_is_not_new() {
        let settled = EVICTION_AGE_MS + 1;
        for (partitions, used_ms, newcomers, expected) in [
            (2, settled, 3, true),
            (2, settled, 2, false),
            (2, settled, 1, false),
            (2, settled - 1, 3, false),
        ] {
            let found = is_displaced(partitions, used_ms, newcomers);
            assert_eq!(
                found, expected,
                "{newcomers} for {partitions} after {used_ms} ms"
            );
        }
    }

    #[test]
    fn sessions_remember_no_more_than_so_many_partitions() {
        let mut sessions = FetchSessions::new(3, 5);
        let id = open(&mut sessions, 0, &[0, 1, 2]).session_id;
        assert_ne!(id, NO_SESSION);
        let second = open(&mut sessions, 0, &[0, 1, 2]);
        assert_eq!(
            (second.session_id, partitions_of(&second)),
            (NO_SESSION, vec![0, 1, 2])
        );
        assert_ne!(open(&mut sessions, 0, &[0]).session_id, NO_SESSION);

        let grown = sessions
            .admit(1, request(id, 1, &[3, 4], &[]), || 1)
            .unwrap();
        assert_eq!((grown.session_id, grown.incremental), (NO_SESSION, false));
        assert_eq!(
            (partitions_of(&grown), sessions.partition_count()),
            (vec![0, 1, 2, 3, 4], 1)
        );
    }
}
