//! The follower's side of a partition: what to fetch next, and what an answer does to the log.
//!
//! A follower always asks for what comes after its own log. The leader says whether the two logs
//! agree so far; if they do not, the follower truncates and asks again. Nothing else ever truncates
//! a replica: not a start, not a change of leader, and never the high watermark.
//!
//! An answer counts only if it is to the question that the follower would still ask. So what
//! arrives late, from an earlier leader or to an earlier question, changes nothing.
use crate::{EpochEnd, FetchPosition, LogEnds, divergence::truncation_point};
use base::{LeaderEpoch, Offset};
use planted::planted;
use std::time::Duration;

/// The wait after a first refusal. After an election the leader often learns of it some
/// milliseconds after its followers.
const FIRST_WAIT: Duration = Duration::from_millis(20);

/// What the leader has answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// Batches that follow the follower's log, or none.
    Records {
        /// The offset after the last batch; the offset that was asked for if there is none.
        end: Offset,
        /// The largest leader epoch of the batches.
        newest_epoch: Option<LeaderEpoch>,
        /// The leader's.
        high_watermark: Offset,
        /// The leader's.
        log_start: Offset,
    },
    /// The logs part at the end of this epoch or before it.
    Diverging(EpochEnd),
    /// The leader has nothing at the offset. These are the ends of its log, from ListOffsets.
    OutOfRange {
        /// The leader's log start offset.
        start: Offset,
        /// The end of the leader's log.
        end: Offset,
    },
    /// Any other error, or no answer.
    Refused,
}

/// What the follower does with its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the log is as it was"]
pub enum Step {
    /// Remove what lies before `log_start`, append the batches, and take over the high watermark,
    /// in this order. What the leader has removed may have been something else here, so it must be
    /// gone before anything proves the rest of the log.
    Append {
        /// The log start offset to take over.
        log_start: Offset,
        /// The high watermark to take over.
        high_watermark: Offset,
    },
    /// Remove everything from the offset on, and forget the epochs that begin there or later. That
    /// matters also when the log ends there: it may know an epoch without any batch, from a time
    /// when this broker led.
    ///
    /// Below the log's high watermark only after an unclean election. The caller counts that.
    Truncate(Offset),
    /// Remove everything and begin an empty log at the offset: the leader no longer has what comes
    /// next here.
    StartAt(Offset),
    /// Ask again after a while.
    Retry(Duration),
    /// Ask again at once: the answer was to another question.
    Stale,
}

/// Lives as long as the broker follows in one leader epoch.
#[derive(Clone, Debug)]
pub struct Follower {
    leader_epoch: LeaderEpoch,
    /// `replica.fetch.backoff.ms`.
    longest_wait: Duration,
    /// Since the last answer that was of use.
    refusals: u32,
}

impl Follower {
    /// Begins to follow in this epoch. `longest_wait` bounds the backoff after errors.
    pub fn new(leader_epoch: LeaderEpoch, longest_wait: Duration) -> Self {
        Self {
            leader_epoch,
            longest_wait,
            refusals: 0,
        }
    }

    /// What to ask the leader for. By that the follower says what it has, so with durability
    /// `flush` the caller waits first until the disk has the whole log.
    pub fn next(&self, log: &impl LogEnds) -> FetchPosition {
        FetchPosition {
            leader_epoch: self.leader_epoch,
            offset: log.end(),
            log_start: log.start(),
            last_epoch: log.last_epoch(),
        }
    }

    /// Decides what becomes of the log after the leader's answer to `asked`.
    pub fn answered(&mut self, asked: &FetchPosition, answer: &Answer, log: &impl LogEnds) -> Step {
        // Retention may have moved the log start meanwhile.
        if *asked
            != (FetchPosition {
                log_start: asked.log_start,
                ..self.next(log)
            })
        {
            return Step::Stale;
        }

        let step = match *answer {
            Answer::Records {
                end,
                newest_epoch,
                high_watermark,
                log_start,
            } => {
                // A leader that has just become a follower may send what it got from its successor.
                if newest_epoch.is_some_and(|newest| newest > self.leader_epoch) {
                    return self.retry();
                }
                // A new leader learns the high watermark later than its followers knew it. What was
                // committed stays so.
                let high_watermark = high_watermark.min(end).max(log.high_watermark());
                Step::Append {
                    log_start: log_start.min(asked.offset).max(log.start()),
                    high_watermark,
                }
            }
            Answer::Diverging(_) if planted!(TruncatedToHighWatermark) => {
                Step::Truncate(log.high_watermark())
            }
            Answer::Diverging(epoch) => Step::Truncate(truncation_point(epoch, log)),
            Answer::OutOfRange { start, .. } if log.end() < start => Step::StartAt(start),
            Answer::OutOfRange { end, .. } if log.end() > end => Step::Truncate(end),
            // The leader's log has changed since.
            Answer::OutOfRange { .. } | Answer::Refused => return self.retry(),
        };
        self.refusals = 0;
        step
    }

    fn retry(&mut self) -> Step {
        let factor = 1 << self.refusals.min(16);
        self.refusals = self.refusals.saturating_add(1);
        Step::Retry((FIRST_WAIT * factor).min(self.longest_wait))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::divergence::tests::Epochs;

    const EPOCH: i32 = 6;

    fn log() -> Epochs {
        Epochs {
            high_watermark: 28,
            ..Epochs::new(&[(1, 10), (3, 20), (5, 30)], 35)
        }
    }

    fn follower() -> Follower {
        Follower::new(LeaderEpoch(EPOCH), Duration::from_secs(1))
    }

    #[track_caller]
    fn check(answer: Answer, expected: Step) {
        let log = log();
        let mut follower = follower();
        let asked = follower.next(&log);
        assert_eq!(
            follower.answered(&asked, &answer, &log),
            expected,
            "{answer:?}"
        );
    }

    fn records(end: i64, newest_epoch: i32, high_watermark: i64, log_start: i64) -> Answer {
        Answer::Records {
            end: Offset(end),
            newest_epoch: Some(LeaderEpoch(newest_epoch)),
            high_watermark: Offset(high_watermark),
            log_start: Offset(log_start),
        }
    }

    fn append(high_watermark: i64, log_start: i64) -> Step {
        Step::Append {
            log_start: Offset(log_start),
            high_watermark: Offset(high_watermark),
        }
    }

    fn out_of_range(start: i64, end: i64) -> Answer {
        Answer::OutOfRange {
            start: Offset(start),
            end: Offset(end),
        }
    }

    #[test]
    fn records_of_the_present_epoch_are_appended() {
        check(records(40, 6, 38, 10), append(38, 10));
        check(records(40, 5, 50, 15), append(40, 15));
        // The new leader's high watermark is behind.
        check(records(40, 6, 20, 10), append(28, 10));
        check(records(40, 6, 20, 5), append(28, 10));
        // The leader has removed records that are only coming now.
        check(records(40, 6, 40, 37), append(40, 35));
        check(records(40, 7, 38, 10), Step::Retry(FIRST_WAIT));
    }

    #[test]
    fn the_log_is_cut_where_the_leaders_parts_from_it() {
        let diverging = |epoch, end| {
            Answer::Diverging(EpochEnd {
                epoch: LeaderEpoch(epoch),
                end: Offset(end),
            })
        };
        check(diverging(5, 32), Step::Truncate(Offset(32)));
        check(diverging(4, 32), Step::Truncate(Offset(30)));
        check(diverging(3, 25), Step::Truncate(Offset(25)));
    }

    #[test]
    fn a_log_that_the_leader_does_not_continue_starts_anew() {
        check(out_of_range(50, 90), Step::StartAt(Offset(50)));
        check(out_of_range(10, 20), Step::Truncate(Offset(20)));
        check(out_of_range(10, 90), Step::Retry(FIRST_WAIT));
    }

    #[test]
    fn late_answers_change_nothing() {
        let log = log();
        let mut follower = follower();
        let asked = follower.next(&log);
        let answer = records(40, 6, 38, 10);
        for late in [
            FetchPosition {
                leader_epoch: LeaderEpoch(5),
                ..asked
            },
            FetchPosition {
                offset: Offset(34),
                ..asked
            },
            FetchPosition {
                last_epoch: Some(LeaderEpoch(4)),
                ..asked
            },
        ] {
            assert_eq!(follower.answered(&late, &answer, &log), Step::Stale);
        }
    }

    #[test]
    fn refusals_are_followed_by_longer_and_longer_waits() {
        let log = log();
        let mut follower = follower();
        let asked = follower.next(&log);
        let mut answered = |answer| follower.answered(&asked, &answer, &log);
        for ms in [20, 40, 80, 160, 320, 640, 1000, 1000] {
            assert_eq!(
                answered(Answer::Refused),
                Step::Retry(Duration::from_millis(ms))
            );
        }
        assert_eq!(answered(records(35, 6, 35, 10)), append(35, 10));
        assert_eq!(answered(Answer::Refused), Step::Retry(FIRST_WAIT));
    }
}
