//! Incremental fetch sessions: what a fetcher asked for before, so that it need not say it again (KIP-227).
//!
//! A session remembers partitions in an order. A fetch names only what changed; an answer names only what
//! has news. Each answer moves the partitions that had records to the end of the order, so that a response
//! limit cannot starve the rest. Sessions are numbered by epoch: a request carries the epoch after the last
//! one answered, else it is refused and the fetcher starts over.
//!
//! There are at most `slots` sessions. A full cache makes room by dropping one that was not used for
//! [`EVICTION_AGE_MS`]; or, for a follower, one of a consumer; or one with fewer partitions that was opened longer ago
//! than that. Else the fetcher goes without a session, and so it does if all sessions together would remember too many
//! partitions.
//!
//! A follower's session may have thousands of partitions of which hardly any has news. It has a [`Waiter`], which the partitions
//! wake, and a fetch looks only at those that did, and at what is still to be told.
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

/// What the last answer said of a partition, to leave it out while that is still true.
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
struct WatchedPartitions {
    interest: Interest,
    told: LastResponse,
    /// Place in the session's order.
    turn: u64,
    /// The number of the partition with the session's waiter.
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
    partitions: HashMap<PartitionKey, WatchedPartitions>,
    order: BTreeMap<u64, PartitionKey>,
    next_turn: u64,
    /// Of a follower's session.
    news: Option<ChangedPartitions>,
}

/// What a follower's session must look at.
#[derive(Debug, Default)]
struct ChangedPartitions {
    waiter: Arc<Waiter>,
    /// Partitions that the next fetch looks at in any case.
    due: BTreeSet<usize>,
    by_number: HashMap<usize, PartitionKey>,
    next_number: usize,
}

impl ChangedPartitions {
    fn add(&mut self, key: &PartitionKey) -> usize {
        self.next_number += 1;
        self.by_number.insert(self.next_number, key.clone());
        self.due.insert(self.next_number);
        self.next_number
    }
}

impl Session {
    fn watch(&mut self, key: PartitionKey, interest: Interest) {
        if let Some(watched) = self.partitions.get_mut(&key) {
            watched.interest = interest;
            if let Some(news) = &mut self.news {
                news.due.insert(watched.number);
            }
            return;
        }

        let turn = self.take_turn();
        self.order.insert(turn, key.clone());
        let number = self.news.as_mut().map_or(0, |news| news.add(&key));
        self.partitions.insert(
            key,
            WatchedPartitions {
                interest,
                told: LastResponse::NOTHING,
                turn,
                number,
            },
        );
    }

    fn forget(&mut self, key: &PartitionKey) {
        if let Some(watched) = self.partitions.remove(key) {
            self.order.remove(&watched.turn);
            if let Some(news) = &mut self.news {
                news.due.remove(&watched.number);
                news.by_number.remove(&watched.number);
            }
        }
    }

    fn take_turn(&mut self) -> u64 {
        self.next_turn += 1;
        self.next_turn
    }

    /// What a newcomer must exceed to take its slot: followers go before consumers, then those of more partitions.
    fn worth(&self) -> (bool, usize) {
        (self.from_follower, self.partitions.len())
    }

    /// Whether it was in use for long enough to be compared by its worth.
    fn is_settled(&self) -> bool {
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
        let Some(news) = &self.news else {
            return self.wanted();
        };
        let due = news
            .due
            .iter()
            .filter_map(|number| news.by_number.get(number));
        let mut due: Vec<_> = due.map(|key| (&self.partitions[key], key)).collect();
        due.sort_unstable_by_key(|(watched, _)| watched.turn);
        due.into_iter()
            .map(|(watched, key)| (key.clone(), watched.interest))
            .collect()
    }

    /// Makes partitions due that have woken the waiter. Returns whether there are any.
    fn take_changes(&mut self) -> bool {
        let Some(news) = &mut self.news else {
            return false;
        };
        let mut woken = news.waiter.take_changed();
        woken.retain(|number| news.by_number.contains_key(number));
        let is_any = !woken.is_empty();
        news.due.extend(woken);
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
    /// The session to name in the answer; [`NO_SESSION`] when the answer opens none.
    pub session_id: i32,
    /// Whether partitions without news are left out.
    pub incremental: bool,
    /// What to read, in order of fairness. For a follower that goes on with its session: what may have news.
    pub wanted: Vec<(PartitionKey, Interest)>,
}

/// What a follower's fetch registers with the partitions that it looks at.
#[derive(Clone, Debug)]
pub(crate) struct Registration {
    pub waiter: Arc<Waiter>,
    /// In the order of what is wanted.
    numbers: Vec<usize>,
    told: Vec<LastResponse>,
}

impl Registration {
    /// The number under which a partition wakes the waiter, and what the follower knows of it.
    pub(crate) fn of(&self, place: usize) -> (usize, LastResponse) {
        (self.numbers[place], self.told[place])
    }
}

/// What one partition's part of an answer held.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartitionResponse {
    pub told: LastResponse,
    pub has_records: bool,
    /// Errors, diverging epochs and preferred replicas are news each time.
    pub must_tell: bool,
    /// The partition is to be looked at again with the next fetch.
    pub has_more: bool,
}

#[derive(Debug)]
pub(crate) struct FetchSessions {
    slots: usize,
    /// Most partitions of all sessions together.
    most_partitions: usize,
    sessions: HashMap<i32, Session>,
}

impl FetchSessions {
    pub(crate) fn new(slots: usize, most_partitions: usize) -> Self {
        Self {
            slots,
            most_partitions,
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

    /// Admits a request. `new_id` draws a candidate for a new session's id; zero and ids in use are passed over.
    pub(crate) fn admit(
        &mut self,
        now_ms: i64,
        request: Request,
        new_id: impl FnMut() -> i32,
    ) -> Result<AdmittedFetch, Error> {
        match request.epoch {
            FINAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(AdmittedFetch {
                    session_id: NO_SESSION,
                    incremental: false,
                    wanted: request.partitions,
                })
            }
            INITIAL_EPOCH => {
                self.sessions.remove(&request.session_id);
                Ok(self.open(now_ms, request, new_id))
            }
            _ => self.resume(now_ms, request),
        }
    }

    /// Notes what an answer says. Returns whether this partition belongs into it.
    pub(crate) fn note(
        &mut self,
        admitted: &AdmittedFetch,
        key: &PartitionKey,
        answered: PartitionResponse,
    ) -> bool {
        let Some(session) = self.sessions.get_mut(&admitted.session_id) else {
            return true;
        };
        let turn = answered.has_records.then(|| session.take_turn());
        let Some(watched) = session.partitions.get_mut(key) else {
            return true;
        };

        let has_news = answered.has_records || answered.must_tell || watched.told != answered.told;
        // An error was told instead of the marks, which are news again once it has passed.
        watched.told = if answered.must_tell {
            LastResponse::NOTHING
        } else {
            answered.told
        };

        if let Some(news) = &mut session.news {
            // A fetch that looked at everything has not registered the session's waiter.
            let is_due = !admitted.incremental
                || answered.has_records
                || answered.must_tell
                || answered.has_more;
            match is_due {
                true => drop(news.due.insert(watched.number)),
                false => drop(news.due.remove(&watched.number)),
            }
        }

        if let Some(turn) = turn {
            session.order.remove(&watched.turn);
            watched.turn = turn;
            session.order.insert(turn, key.clone());
        }
        has_news || !admitted.incremental
    }

    fn open(
        &mut self,
        now_ms: i64,
        request: Request,
        mut new_id: impl FnMut() -> i32,
    ) -> AdmittedFetch {
        let wanted = request.partitions;
        let too_many = self.partition_count() + wanted.len() > self.most_partitions;
        if wanted.is_empty()
            || too_many
            || !self.make_room(now_ms, (request.from_follower, wanted.len()))
        {
            return AdmittedFetch {
                session_id: NO_SESSION,
                incremental: false,
                wanted,
            };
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
            next_turn: 0,
            news: request.from_follower.then(ChangedPartitions::default),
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
        session.next_epoch = if request.epoch == i32::MAX {
            1
        } else {
            request.epoch + 1
        };

        let is_empty = session.partitions.is_empty();
        let has_grown = session.partitions.len() > before;

        // A client that is answered without a session begins a new one.
        if is_empty || has_grown && self.partition_count() > self.most_partitions {
            let wanted = self
                .sessions
                .remove(&session_id)
                .map_or(Vec::new(), |session| session.wanted());
            return Ok(AdmittedFetch {
                session_id: NO_SESSION,
                incremental: false,
                wanted,
            });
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

    /// What a follower's fetch needs to wait for news. `None` if it looks at everything.
    pub(crate) fn registration(&self, admitted: &AdmittedFetch) -> Option<Registration> {
        let session = self
            .sessions
            .get(&admitted.session_id)
            .filter(|_| admitted.incremental)?;
        let news = session.news.as_ref()?;
        let watched = admitted
            .wanted
            .iter()
            .map(|(key, _)| session.partitions.get(key));
        let (numbers, told) = watched
            .map(|watched| {
                watched.map_or((0, LastResponse::NOTHING), |watched| {
                    (watched.number, watched.told)
                })
            })
            .unzip();
        Some(Registration {
            waiter: news.waiter.clone(),
            numbers,
            told,
        })
    }

    /// What a follower's fetch looks at now that it has waited. `None` if nothing has come since.
    pub(crate) fn news(&mut self, admitted: &AdmittedFetch) -> Option<AdmittedFetch> {
        let session = self.sessions.get_mut(&admitted.session_id)?;
        session.take_changes().then(|| AdmittedFetch {
            wanted: session.due(),
            ..admitted.clone()
        })
    }

    /// Whether a slot is free now for a newcomer of this [worth](Session::worth).
    fn make_room(&mut self, now_ms: i64, worth: (bool, usize)) -> bool {
        if self.sessions.len() < self.slots {
            return true;
        }
        let (for_follower, _) = worth;
        let stale = self
            .sessions
            .iter()
            .filter(|(_, session)| now_ms - session.last_used_ms > EVICTION_AGE_MS)
            .min_by_key(|(id, session)| (session.last_used_ms, **id));
        let least_worth = || {
            let may_go = |session: &Session| {
                session.is_settled() || (for_follower && !session.from_follower)
            };
            let candidates = self.sessions.iter().filter(|(_, session)| may_go(session));
            let least = candidates.min_by_key(|(id, session)| (session.worth(), **id));
            least.filter(|(_, session)| session.worth() < worth)
        };

        let victim = stale.or_else(least_worth).map(|(id, _)| *id);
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

    fn told(high_watermark: i64, has_records: bool) -> PartitionResponse {
        let told = LastResponse {
            high_watermark: Offset(high_watermark),
            log_start_offset: Offset(0),
        };
        PartitionResponse {
            told,
            has_records,
            must_tell: false,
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
                sessions.note(&first, &key(partition), told(5, false)),
                "a full answer names everything"
            );
        }

        let second = sessions
            .admit(1, request(first.session_id, 1, &[], &[]), || 1)
            .unwrap();
        assert!(sessions.note(&second, &key(0), told(6, true)));
        assert!(!sessions.note(&second, &key(1), told(5, false)));
        assert!(sessions.note(
            &second,
            &key(2),
            PartitionResponse {
                must_tell: true,
                ..told(5, false)
            }
        ));

        let third = sessions
            .admit(1, request(first.session_id, 2, &[], &[]), || 1)
            .unwrap();
        assert_eq!(partitions_of(&third), [1, 2, 0]);
        assert!(
            sessions.note(&third, &key(2), told(5, false)),
            "after an error the marks are news"
        );
        assert!(!sessions.note(&third, &key(0), told(6, false)));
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
            sessions.note(&first, &key(partition), told(5, false));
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
            partition.register(&registration.waiter, registration.of(place).0);
            let has_more = place == 1;
            sessions.note(
                &all,
                &key(place as i32),
                PartitionResponse {
                    has_more,
                    ..told(5, false)
                },
            );
        }

        assert!(sessions.news(&all).is_none());
        partitions[2].wake_all();
        assert_eq!(partitions_of(&sessions.news(&all).unwrap()), [1, 2]);
        let next = resume(&mut sessions, &[0]);
        assert_eq!(partitions_of(&next), [0, 1, 2]);
        for partition in 0..3 {
            sessions.note(&next, &key(partition), told(5, false));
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

    /// Opens a session of so many partitions, uses it up to `used_ms`, and returns whether one of `newcomers`
    /// partitions takes its only slot right after that.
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
