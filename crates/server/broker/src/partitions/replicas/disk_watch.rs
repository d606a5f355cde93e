//! Pure: decides when a replica leaves the in-sync replicas, because its disk takes no records.
//!
//! A leader with a full or stalled disk stops all writes to its partition, and such a follower
//! stops those with `acks=all` until it counts as lagging. Both leave, if the others are enough to
//! go on. They come back like any follower that has caught up.
use super::Key;
use base::Offset;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// A disk is stalled if a log waits for a flush this long, and nothing of it gets flushed.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// If all disks are full, each new leader would hand over again at once, and disturb consumers.
const HAND_OVER_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskFault {
    Full,
    Stalled,
}

/// An in-sync replica that has refused records, or waits for a flush.
#[derive(Clone, Copy, Debug)]
pub(super) struct Suspect {
    pub key: Key,
    pub is_leader: bool,
    pub has_refused: bool,
    pub flushed: Offset,
    /// Whether `min.insync.replicas` are in sync without it.
    pub is_dispensable: bool,
}

#[derive(Debug, Default)]
pub(super) struct DiskWatch {
    /// The flushed offset of each suspect, and since when it has stood still.
    waiting: BTreeMap<Key, (Offset, Instant)>,
    handed_over: BTreeMap<Key, Instant>,
}

impl DiskWatch {
    /// Takes all present suspects, and returns those that must leave.
    pub(super) fn judge(&mut self, suspects: &[Suspect], now: Instant) -> Vec<(Key, DiskFault)> {
        let waited = std::mem::take(&mut self.waiting);
        self.handed_over
            .retain(|_, at| now < *at + HAND_OVER_INTERVAL);

        let mut leaving = Vec::new();
        for suspect in suspects {
            let since = match waited.get(&suspect.key) {
                Some((flushed, since)) if *flushed == suspect.flushed => *since,
                _ => now,
            };
            self.waiting.insert(suspect.key, (suspect.flushed, since));

            let fault = if suspect.has_refused {
                DiskFault::Full
            } else if now >= since + STALL_TIMEOUT {
                DiskFault::Stalled
            } else {
                continue;
            };

            let is_too_soon = suspect.is_leader && self.handed_over.contains_key(&suspect.key);
            if suspect.is_dispensable && !is_too_soon {
                leaving.push((suspect.key, fault));
            }
        }
        leaving
    }

    /// Notes that another broker leads a partition now, as this one has asked.
    pub(super) fn note_hand_over(&mut self, key: Key, now: Instant) {
        self.handed_over.insert(key, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::TopicId;

    const WAITING: Suspect = Suspect {
        key: (TopicId::NONE, 0),
        is_leader: true,
        has_refused: false,
        flushed: Offset::ZERO,
        is_dispensable: true,
    };
    const REFUSING: Suspect = Suspect {
        has_refused: true,
        ..WAITING
    };

    /// Each step has its second, the replica's state, and why it must leave.
    #[track_caller]
    fn check(steps: &[(u64, Suspect, Option<DiskFault>)]) {
        let start = Instant::now();
        let mut watch = DiskWatch::default();
        for (second, suspect, expected) in steps {
            let now = start + Duration::from_secs(*second);
            let fault = watch.judge(&[*suspect], now).pop().map(|(_, fault)| fault);
            assert_eq!(fault, *expected, "at {second} s");
            if fault.is_some() && suspect.is_leader {
                watch.note_hand_over(suspect.key, now);
            }
        }
    }

    #[test]
    fn a_slow_disk_is_not_stalled() {
        let advanced = Suspect {
            flushed: Offset(1),
            ..WAITING
        };
        check(&[
            (0, WAITING, None),
            (9, advanced, None),
            (18, advanced, None),
            (19, advanced, Some(DiskFault::Stalled)),
        ]);
    }

    #[test]
    fn a_replica_stays_if_the_others_are_too_few() {
        let needed = Suspect {
            is_dispensable: false,
            ..REFUSING
        };
        check(&[(0, needed, None), (99, needed, None)]);
    }

    #[test]
    fn a_leader_hands_over_once_a_minute_but_may_leave_as_a_follower() {
        let follower = Suspect {
            is_leader: false,
            ..REFUSING
        };
        let full = Some(DiskFault::Full);
        check(&[
            (0, REFUSING, full),
            (2, follower, full),
            (59, REFUSING, None),
            (60, REFUSING, full),
        ]);
    }
}
