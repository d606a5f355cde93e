//! Where the logs of two replicas part, found by leader epochs (KIP-101, KIP-279, KIP-595).
//!
//! A batch carries the epoch of the leader that appended it, and an epoch has one leader. So two
//! logs that end an epoch at the same offset agree on everything before it. A follower names the
//! last epoch it has; a leader that ends this epoch earlier, or never had it, answers with the last
//! epoch that both can have. The follower truncates and asks again, until nothing is left to
//! disagree on.
//!
//! The high watermark plays no part in this: a follower learns it late, and would remove records
//! that were acknowledged.
use base::{LeaderEpoch, Offset};
use planted::planted;
use std::cmp::Ordering;

/// What decisions must know of a replica's log.
pub trait LogEnds {
    /// The log start offset.
    fn start(&self) -> Offset;

    /// The log end offset.
    fn end(&self) -> Offset;

    /// The end of what may be acknowledged: with durability `flush`, of what the disk has.
    fn durable_end(&self) -> Offset {
        self.end()
    }

    /// Returns the offset below which all records are committed.
    fn high_watermark(&self) -> Offset;

    /// The epoch of the record at the log start, or that a record there would have; `None` if it is
    /// not known.
    fn first_epoch(&self) -> Option<LeaderEpoch>;

    /// The latest epoch in the log. A leader's own epoch counts from the moment it leads, also
    /// without any batch.
    fn last_epoch(&self) -> Option<LeaderEpoch>;

    /// The largest epoch in the log that is not above `epoch`, with its end: the start of the next
    /// epoch, or the log end.
    ///
    /// An epoch older than all in the log ends where the log begins to know epochs. `None` if it
    /// knows none.
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd>;
}

/// The offset after the last record of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The offset after its last record.
    pub end: Offset,
}

/// What a follower asks its leader for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPosition {
    /// The epoch in which the follower follows.
    pub leader_epoch: LeaderEpoch,
    /// The follower's log end offset.
    pub offset: Offset,
    /// The follower's log start offset.
    pub log_start: Offset,
    /// The latest epoch in the follower's log; `None` if that has no records.
    pub last_epoch: Option<LeaderEpoch>,
}

/// Why a leader does not answer a follower with records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The follower does not know yet that there is a newer leader: FENCED_LEADER_EPOCH.
    FencedLeaderEpoch,
    /// This broker does not know yet that it leads in a newer epoch, or no longer:
    /// UNKNOWN_LEADER_EPOCH.
    UnknownLeaderEpoch,
    /// OFFSET_OUT_OF_RANGE. The follower asks for both ends of the leader's log next.
    OffsetOutOfRange,
    /// The logs part at the end of this epoch or before it.
    Diverging(EpochEnd),
}

/// Whether the follower's log is the beginning of the leader's.
pub(crate) fn compare(
    position: &FetchPosition,
    leader_epoch: LeaderEpoch,
    log: &impl LogEnds,
) -> Result<(), Mismatch> {
    if planted!(EpochsIgnored) && position.offset >= log.start() && position.offset <= log.end() {
        return Ok(());
    }
    match position.leader_epoch.cmp(&leader_epoch) {
        Ordering::Less => return Err(Mismatch::FencedLeaderEpoch),
        Ordering::Greater => return Err(Mismatch::UnknownLeaderEpoch),
        Ordering::Equal => {}
    }

    // First, because the leader has forgotten the epochs of what it has removed.
    if position.offset < log.start() {
        return Err(Mismatch::OffsetOutOfRange);
    }

    if let Some(last_epoch) = position.last_epoch
        && let Some(found) = log.end_of_epoch(last_epoch)
        && (found.epoch < last_epoch || found.end < position.offset)
    {
        return Err(Mismatch::Diverging(found));
    }

    if position.offset > log.end() {
        return Err(Mismatch::OffsetOutOfRange);
    }
    Ok(())
}

/// Whether the leader's log proves what the follower has, after [`compare`] found no difference.
///
/// It does if both know the follower's last epoch: whoever has a batch of an epoch has all that its
/// leader had. But a leader forgets the epochs of what retention removed. A follower whose last
/// epoch is older may have other records there, from before an election. They go when it takes over
/// the leader's log start, which comes with the next answer.
pub(crate) fn is_proven(position: &FetchPosition, log: &impl LogEnds) -> bool {
    position.log_start >= position.offset || position.last_epoch >= log.first_epoch()
}

/// Where a follower's log must end after its leader has named the epoch at whose end the logs part.
pub(crate) fn truncation_point(leader: EpochEnd, log: &impl LogEnds) -> Offset {
    let end = match log.end_of_epoch(leader.epoch) {
        Some(own) if own.epoch == leader.epoch => own.end.min(leader.end),
        // The leader's epoch is missing here. What came before it may still differ: the next answer
        // tells.
        Some(own) => own.end,
        None => leader.end,
    };
    end.min(log.end())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::prelude::*;

    /// A log that is known by its epochs only, as `(epoch, start)`.
    #[derive(Clone, Debug)]
    pub(crate) struct Epochs {
        pub(crate) epochs: Vec<(i32, i64)>,
        pub(crate) start: i64,
        pub(crate) end: i64,
        pub(crate) high_watermark: i64,
    }

    impl Epochs {
        pub(crate) fn new(epochs: &[(i32, i64)], end: i64) -> Self {
            let start = epochs.first().map_or(end, |&(_, start)| start);
            Self {
                epochs: epochs.to_vec(),
                start,
                end,
                high_watermark: start,
            }
        }

        fn truncate(&mut self, end: Offset) {
            self.end = end.0;
            self.epochs.retain(|&(_, start)| start < end.0);
        }

        /// The epoch of each record, by its offset.
        fn epoch_at(&self, offset: i64) -> Option<i32> {
            let holds = offset >= self.start && offset < self.end;
            self.epochs
                .iter()
                .rev()
                .find(|(_, start)| *start <= offset)
                .map(|(epoch, _)| *epoch)
                .filter(|_| holds)
        }
    }

    impl LogEnds for Epochs {
        fn start(&self) -> Offset {
            Offset(self.start)
        }

        fn end(&self) -> Offset {
            Offset(self.end)
        }

        fn high_watermark(&self) -> Offset {
            Offset(self.high_watermark)
        }

        fn first_epoch(&self) -> Option<LeaderEpoch> {
            let first = self
                .epochs
                .first()
                .filter(|(_, start)| *start <= self.start);
            first.map(|&(epoch, _)| LeaderEpoch(epoch))
        }

        fn last_epoch(&self) -> Option<LeaderEpoch> {
            self.epochs.last().map(|&(epoch, _)| LeaderEpoch(epoch))
        }

        fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
            let next = self.epochs.partition_point(|&(other, _)| other <= epoch.0);
            let end = self.epochs.get(next).map_or(self.end, |&(_, start)| start);
            let found = match next.checked_sub(1) {
                Some(found) => LeaderEpoch(self.epochs[found].0),
                None if self.epochs.is_empty() => return None,
                None => epoch,
            };
            Some(EpochEnd {
                epoch: found,
                end: Offset(end),
            })
        }
    }

    fn diverging(epoch: i32, end: i64) -> Result<(), Mismatch> {
        Err(Mismatch::Diverging(EpochEnd {
            epoch: LeaderEpoch(epoch),
            end: Offset(end),
        }))
    }

    /// A follower with a log of these `(start, end)`.
    fn position(
        leader_epoch: i32,
        (start, end): (i64, i64),
        last_epoch: Option<i32>,
    ) -> FetchPosition {
        FetchPosition {
            leader_epoch: LeaderEpoch(leader_epoch),
            offset: Offset(end),
            log_start: Offset(start),
            last_epoch: last_epoch.map(LeaderEpoch),
        }
    }

    #[test]
    fn a_leader_compares_epochs_before_it_answers() {
        let log = Epochs::new(&[(1, 10), (3, 20), (6, 30)], 35);
        for (leader_epoch, offset, last_epoch, expected) in [
            (6, 35, 6, Ok(())),
            (6, 30, 3, Ok(())),
            (6, 25, 3, Ok(())),
            (6, 10, 0, Ok(())),
            (5, 35, 6, Err(Mismatch::FencedLeaderEpoch)),
            (7, 35, 6, Err(Mismatch::UnknownLeaderEpoch)),
            // The follower has more of the epoch than the leader, or an epoch that the leader never
            // had.
            (6, 31, 3, diverging(3, 30)),
            (6, 28, 5, diverging(3, 30)),
            (6, 22, 2, diverging(1, 20)),
            (6, 36, 6, diverging(6, 35)),
            (6, 12, 0, diverging(0, 10)),
            // The leader has removed what the follower needs, and no longer knows its epochs.
            (6, 9, 0, Err(Mismatch::OffsetOutOfRange)),
            (6, 9, 5, Err(Mismatch::OffsetOutOfRange)),
        ] {
            let position = position(leader_epoch, (0, offset), Some(last_epoch));
            assert_eq!(
                compare(&position, LeaderEpoch(6), &log),
                expected,
                "{position:?}"
            );
        }

        let without_epochs = |offset| position(6, (0, offset), None);
        assert_eq!(compare(&without_epochs(35), LeaderEpoch(6), &log), Ok(()));
        assert_eq!(
            compare(&without_epochs(36), LeaderEpoch(6), &log),
            Err(Mismatch::OffsetOutOfRange)
        );
    }

    #[test]
    fn what_the_leader_has_removed_proves_nothing() {
        // Epoch 3 began before offset 20, where the log starts now.
        let log = Epochs::new(&[(3, 20), (6, 30)], 35);
        for (ends, last_epoch, expected) in [
            ((0, 20), Some(3), true),
            ((0, 35), Some(6), true),
            ((0, 20), Some(2), false),
            ((15, 20), Some(2), false),
            // Nothing is there that could differ.
            ((20, 20), Some(2), true),
            ((20, 20), None, true),
        ] {
            let position = position(6, ends, last_epoch);
            assert_eq!(
                compare(&position, LeaderEpoch(6), &log),
                Ok(()),
                "{position:?}"
            );
            assert_eq!(is_proven(&position, &log), expected, "{position:?}");
        }
    }

    #[test]
    fn a_follower_truncates_to_where_both_agree() {
        let log = Epochs::new(&[(1, 10), (3, 20), (6, 30)], 35);
        for (epoch, end, expected) in [
            (6, 33, 33),
            (6, 40, 35),
            (3, 25, 25),
            (3, 32, 30),
            // Without epoch 5, all that came after epoch 3 goes.
            (5, 33, 30),
            (2, 25, 20),
            (0, 12, 10),
        ] {
            let leader = EpochEnd {
                epoch: LeaderEpoch(epoch),
                end: Offset(end),
            };
            assert_eq!(
                truncation_point(leader, &log),
                Offset(expected),
                "{leader:?}"
            );
        }

        let empty = Epochs::new(&[], 7);
        assert_eq!(
            truncation_point(
                EpochEnd {
                    epoch: LeaderEpoch(1),
                    end: Offset(5)
                },
                &empty
            ),
            Offset(5)
        );
    }

    /// Logs of which one grew out of a common beginning, as `(epoch, start)` for each.
    fn two_logs() -> impl Strategy<Value = (Epochs, Epochs)> {
        let lengths = || prop::collection::vec((0..2usize, 0..6i64), 0..6);
        (lengths(), lengths(), lengths()).prop_map(|(common, leader, follower)| {
            // Epochs alternate between the two logs, so that they never share one after they have
            // parted.
            let log = |own: &[(usize, i64)], side: i32| {
                let mut log = Epochs::new(&[(0, 0)], 1);
                let mut epoch = 0;
                let shared = common.iter().map(|step| (*step, 0));
                for ((skipped, length), side) in shared.chain(own.iter().map(|step| (*step, side)))
                {
                    epoch += 4 * (1 + i32::try_from(skipped).unwrap());
                    if length > 0 {
                        log.epochs.push((epoch + side, log.end));
                        log.end += length;
                    }
                }
                log
            };
            (log(&leader, 1), log(&follower, 2))
        })
    }

    proptest! {
        #[test]
        fn logs_agree_after_a_few_truncations_and_lose_nothing_common((mut leader, mut follower) in two_logs()) {
            let common = (0..leader.end.min(follower.end))
                .take_while(|&at| leader.epoch_at(at) == follower.epoch_at(at))
                .count() as i64;
            // The leader is elected, and its epoch begins.
            let leader_epoch = 1000;
            leader.epochs.push((leader_epoch, leader.end));
            let known = follower.epochs.len();
            for round in 0.. {
                prop_assert!(round <= known, "every answer removes an epoch at least");
                let leader_epoch = LeaderEpoch(leader_epoch);
                let position = FetchPosition {
                    leader_epoch,
                    offset: follower.end(),
                    log_start: follower.start(),
                    last_epoch: follower.last_epoch(),
                };
                match compare(&position, leader_epoch, &leader) {
                    Ok(()) => break,
                    Err(Mismatch::Diverging(end)) => follower.truncate(truncation_point(end, &follower)),
                    Err(other) => prop_assert!(false, "{other:?}"),
                }
            }
            prop_assert_eq!(follower.end, common, "{:?} follows {:?}", follower, leader);
        }
    }
}
