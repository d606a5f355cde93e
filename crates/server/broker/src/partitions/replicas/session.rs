//! Pure: the follower's side of an incremental fetch session (KIP-227).
//!
//! The leader remembers what was asked for, so a request names only the partitions whose position
//! has changed. The other side is `crate::partitions::fetch_sessions`.
use super::Key;
use crate::partitions::fetch_sessions::{INITIAL_EPOCH, NO_SESSION};
use replication::FetchPosition;
use std::collections::{BTreeMap, BTreeSet};

/// What is asked of one leader. The default is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Session {
    id: i32,
    /// Of the next request.
    epoch: i32,
    positions: BTreeMap<Key, FetchPosition>,
    /// Partitions whose positions the leader does not know.
    unsaid: BTreeSet<Key>,
}

/// What a request says of its session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SessionFields {
    pub session_id: i32,
    pub session_epoch: i32,
    pub positions: Vec<(Key, FetchPosition)>,
    pub forgotten: Vec<Key>,
}

impl Session {
    /// Changes where a partition is fetched from. `None` leaves it out.
    pub(super) fn set(&mut self, partition: Key, position: Option<FetchPosition>) {
        let before = match position {
            Some(position) => self.positions.insert(partition, position),
            None => self.positions.remove(&partition),
        };
        if before != position {
            self.unsaid.insert(partition);
        }
    }

    pub(super) fn position(&self, partition: Key) -> Option<&FetchPosition> {
        self.positions.get(&partition)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    /// Returns what the next request says.
    pub(super) fn ask(&mut self) -> SessionFields {
        let unsaid = std::mem::take(&mut self.unsaid);
        let mut positions = Vec::new();
        let mut forgotten = Vec::new();
        if self.epoch == INITIAL_EPOCH {
            positions.extend(
                self.positions
                    .iter()
                    .map(|(key, position)| (*key, *position)),
            );
        } else {
            for key in unsaid {
                match self.positions.get(&key) {
                    Some(position) => positions.push((key, *position)),
                    None => forgotten.push(key),
                }
            }
        }

        SessionFields {
            session_id: self.id,
            session_epoch: self.epoch,
            positions,
            forgotten,
        }
    }

    /// The leader has answered, and named this session.
    pub(super) fn answered(&mut self, id: i32) {
        if id == NO_SESSION {
            self.id = NO_SESSION;
            return self.reset();
        }
        self.id = id;
        self.epoch = if self.epoch == i32::MAX {
            1
        } else {
            self.epoch + 1
        };
    }

    /// The leader may remember something else. The next request names everything, and closes the
    /// session there.
    pub(super) fn reset(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }

    /// Whether the next request goes on with a session that the leader has.
    pub(super) fn is_open(&self) -> bool {
        self.epoch != INITIAL_EPOCH
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{LeaderEpoch, Offset, TopicId};

    fn key(index: i32) -> Key {
        (TopicId::NONE, index)
    }

    /// Moves partitions to these offsets, or leaves them out, and expects so much of it in a
    /// request of this epoch.
    #[track_caller]
    fn check(
        session: &mut Session,
        moves: &[(i32, Option<i64>)],
        epoch: i32,
        named: &[(i32, i64)],
        forgotten: &[i32],
    ) {
        let position = |offset| FetchPosition {
            leader_epoch: LeaderEpoch(1),
            offset: Offset(offset),
            log_start: Offset(0),
            last_epoch: None,
        };
        for &(index, offset) in moves {
            session.set(key(index), offset.map(position));
        }

        let asked = session.ask();
        assert_eq!(asked.session_epoch, epoch);
        let named: Vec<_> = named
            .iter()
            .map(|&(index, offset)| (key(index), position(offset)))
            .collect();
        assert_eq!(asked.positions, named);
        assert_eq!(
            asked.forgotten,
            forgotten.iter().copied().map(key).collect::<Vec<_>>()
        );
    }

    #[test]
    fn only_changes_are_named_as_long_as_the_session_lasts() {
        let session = &mut Session::default();
        check(
            session,
            &[(0, Some(5)), (1, Some(5))],
            0,
            &[(0, 5), (1, 5)],
            &[],
        );
        session.answered(77);
        check(session, &[(0, Some(5)), (1, Some(8))], 1, &[(1, 8)], &[]);
        session.answered(77);
        check(session, &[(0, None), (2, Some(0))], 2, &[(2, 0)], &[0]);
        session.reset();
        check(session, &[], 0, &[(1, 8), (2, 0)], &[]);
        session.answered(NO_SESSION);
        check(session, &[(2, None)], 0, &[(1, 8)], &[]);
    }
}
