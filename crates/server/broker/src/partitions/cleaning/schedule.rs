//! Pure: remembers what became of the logs that were cleaned, and decides when one may be tried
//! again.
//!
//! A log that could not be cleaned gets another try after a pause. The pause doubles with each
//! failure, and it is longer if the log itself is the cause: such a log counts as uncleanable, as
//! in Kafka.
//!
//! Not here: clocks, and the order of the logs that may be cleaned
//! (`storage::cleaner::Candidate::by_urgency`).
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use storage::{DirectoryId, TopicPartition, cleaner};

/// Longest pause before another try, if the log is not the cause.
const MAX_BACKOFF: Duration = Duration::from_secs(600);
/// Longest pause before another try, if it is.
const MAX_BACKOFF_AFTER_FAILURE: Duration = Duration::from_secs(3600);
/// Shortest pause, whatever `log.cleaner.backoff.ms` says.
const MIN_BACKOFF: Duration = Duration::from_millis(100);
/// The cleaner falls behind if a log that is due is not cleaned for so long.
const LATE: Duration = Duration::from_secs(3600);

/// A compacted log with something to clean.
#[derive(Clone, Debug)]
pub(super) struct DirtyLog {
    pub(super) partition: TopicPartition,
    pub(super) directory: DirectoryId,
    /// The part of the log that is dirty, from 0 to 1.
    pub(super) dirty_ratio: f64,
    pub(super) dirty_bytes: u64,
    /// How long ago `max.compaction.lag.ms` ended for its oldest record.
    pub(super) overdue: Duration,
    pub(super) is_due: bool,
}

/// How a round of cleaning ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Cleaned,
    /// It was stopped, and the log can be cleaned at any time.
    Stopped,
    /// Something was in the way that passes, or that is reported for itself: the log has changed,
    /// the disk is full, the log directory is offline.
    Hindered,
    /// The log cannot be cleaned. The text says why.
    Failed(String),
}

impl From<&cleaner::Error> for Outcome {
    fn from(error: &cleaner::Error) -> Self {
        use storage::Error;
        match error {
            cleaner::Error::Stopped => Self::Stopped,
            cleaner::Error::Disturbed | cleaner::Error::Busy => Self::Hindered,
            cleaner::Error::Storage(
                Error::NoSpace(_)
                | Error::DirectoryOffline { .. }
                | Error::NoDirectory
                | Error::Closed(_)
                | Error::NoLog(_),
            ) => Self::Hindered,
            cleaner::Error::Storage(error) => Self::Failed(error.to_string()),
        }
    }
}

/// Something that an operator should know about a compacted log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    /// It cannot be cleaned, and this is why.
    Failed(String),
    /// It has been due for so long.
    Late(Duration),
}

/// Why and until when a log is left alone.
#[derive(Clone, Debug)]
struct RetryState {
    failures: u32,
    next_try: Instant,
    /// Why the log cannot be cleaned, if it is the cause.
    reason: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    in_progress: BTreeSet<TopicPartition>,
    /// The logs with something to clean, as the last look found them.
    dirty: BTreeMap<TopicPartition, DirtyLog>,
    /// Since when logs are due without being cleaned.
    due_since: BTreeMap<TopicPartition, Instant>,
    setbacks: BTreeMap<TopicPartition, RetryState>,
}

impl Schedule {
    /// Takes note of all compacted logs that have something to clean.
    pub(super) fn observe(&mut self, dirty: Vec<DirtyLog>, now: Instant) {
        self.dirty = dirty
            .into_iter()
            .map(|log| (log.partition.clone(), log))
            .collect_map();
        let is_dirty = |partition: &TopicPartition| self.dirty.contains_key(partition);
        self.setbacks.retain(|partition, _| is_dirty(partition));
        self.due_since
            .retain(|partition, _| self.dirty.get(partition).is_some_and(|log| log.is_due));
        for log in self.dirty.values().filter(|log| log.is_due) {
            self.due_since.entry(log.partition.clone()).or_insert(now);
        }
    }

    /// Returns for how long a log has been due without being cleaned.
    pub(super) fn waited(&self, partition: &TopicPartition, now: Instant) -> Duration {
        let since = self.due_since.get(partition);
        since.map_or(Duration::ZERO, |it| now.saturating_duration_since(*it))
    }

    pub(super) fn may_begin(&self, partition: &TopicPartition, now: Instant) -> bool {
        !self.in_progress.contains(partition)
            && self
                .setbacks
                .get(partition)
                .is_none_or(|setback| setback.next_try <= now)
    }

    pub(super) fn begin(&mut self, partition: &TopicPartition) {
        self.in_progress.insert(partition.clone());
    }

    /// Returns the pause before the next try, if there must be one. `backoff` is
    /// `log.cleaner.backoff.ms`.
    pub(super) fn end(
        &mut self,
        partition: &TopicPartition,
        outcome: Outcome,
        backoff: Duration,
        now: Instant,
    ) -> Option<Duration> {
        self.in_progress.remove(partition);
        let (reason, longest) = match outcome {
            Outcome::Stopped => return None,
            Outcome::Cleaned => {
                self.setbacks.remove(partition);
                self.due_since.remove(partition);
                return None;
            }
            Outcome::Hindered => (None, MAX_BACKOFF),
            Outcome::Failed(reason) => (Some(reason), MAX_BACKOFF_AFTER_FAILURE),
        };

        let failures = self
            .setbacks
            .get(partition)
            .map_or(0, |setback| setback.failures);
        let shortest = backoff.max(MIN_BACKOFF);
        let pause = shortest
            .saturating_mul(1 << failures.min(20))
            .min(longest.max(shortest));

        // A time that no clock reaches is never.
        let next_try = now
            .checked_add(pause)
            .unwrap_or(now + MAX_BACKOFF_AFTER_FAILURE);
        self.setbacks.insert(
            partition.clone(),
            RetryState {
                failures: failures + 1,
                next_try,
                reason,
            },
        );
        Some(pause)
    }

    pub(super) fn in_progress(&self) -> usize {
        self.in_progress.len()
    }

    /// The greatest dirty part of a log, from 0 to 1.
    pub(super) fn max_dirty_ratio(&self) -> f64 {
        self.cleanable()
            .map(|log| log.dirty_ratio)
            .fold(0.0, f64::max)
    }

    /// The longest time that a record has waited beyond `max.compaction.lag.ms`.
    pub(super) fn max_overdue(&self) -> Duration {
        self.cleanable()
            .map(|log| log.overdue)
            .max()
            .unwrap_or_default()
    }

    /// The uncleanable logs in a directory: how many there are, and the size of their dirty parts.
    pub(super) fn uncleanable_in(&self, directory: DirectoryId) -> (usize, u64) {
        let logs = self.dirty.values().filter(|log| log.directory == directory);
        let sizes = logs
            .filter(|log| self.is_uncleanable(&log.partition))
            .map(|log| log.dirty_bytes);
        sizes.fold((0, 0), |(count, sum), bytes| (count + 1, sum + bytes))
    }

    pub(super) fn problems(&self, now: Instant) -> Vec<(TopicPartition, Problem)> {
        let failed = self.setbacks.iter().filter_map(|(partition, setback)| {
            Some((partition.clone(), Problem::Failed(setback.reason.clone()?)))
        });
        let late = self
            .due_since
            .iter()
            .filter(|(partition, _)| !self.is_uncleanable(partition));
        let late =
            late.map(|(partition, since)| (partition, now.saturating_duration_since(*since)));
        let late = late.filter(|(_, waited)| *waited >= LATE);
        failed
            .chain(late.map(|(partition, waited)| (partition.clone(), Problem::Late(waited))))
            .collect()
    }

    fn is_uncleanable(&self, partition: &TopicPartition) -> bool {
        self.setbacks
            .get(partition)
            .is_some_and(|setback| setback.reason.is_some())
    }

    fn cleanable(&self) -> impl Iterator<Item = &DirtyLog> {
        self.dirty
            .values()
            .filter(|log| !self.is_uncleanable(&log.partition))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    const BACKOFF: Duration = Duration::from_secs(15);
    const DIRECTORY: DirectoryId = DirectoryId(Uuid::from_u128(100));

    fn name(topic: &str) -> TopicPartition {
        TopicPartition::new(topic, 0)
    }

    fn dirty(topic: &str, dirty_ratio: f64, is_due: bool) -> DirtyLog {
        DirtyLog {
            partition: name(topic),
            directory: DIRECTORY,
            dirty_ratio,
            dirty_bytes: 100,
            overdue: Duration::from_secs((dirty_ratio * 100.0) as u64),
            is_due,
        }
    }

    fn failed() -> Outcome {
        Outcome::Failed("it is broken".to_owned())
    }

    /// Cleans a log again and again. Each round ends at once in the given way.
    #[track_caller]
    fn check_pauses(rounds: &[(Outcome, Option<u64>)]) {
        let mut schedule = Schedule::default();
        let mut now = Instant::now();
        for (outcome, expected) in rounds {
            assert!(schedule.may_begin(&name("a"), now));
            schedule.begin(&name("a"));
            assert!(!schedule.may_begin(&name("a"), now) && schedule.may_begin(&name("b"), now));
            let pause = schedule.end(&name("a"), outcome.clone(), BACKOFF, now);
            assert_eq!(pause.map(|pause| pause.as_secs()), *expected);
            if let Some(pause) = pause {
                assert!(!schedule.may_begin(&name("a"), now));
                now += pause;
            }
        }
    }

    #[test]
    fn a_log_that_was_not_cleaned_is_tried_again_later() {
        use Outcome::{Cleaned, Hindered, Stopped};
        check_pauses(&[(Cleaned, None), (Stopped, None), (Cleaned, None)]);
        let pauses = [15, 30, 60, 120, 240, 480, 600, 600].map(|pause| (Hindered, Some(pause)));
        check_pauses(&pauses);
        let pauses =
            [15, 30, 60, 120, 240, 480, 960, 1920, 3600, 3600].map(|pause| (failed(), Some(pause)));
        check_pauses(&pauses);
        check_pauses(&[
            (Hindered, Some(15)),
            (Hindered, Some(30)),
            (Stopped, None),
            (Hindered, Some(60)),
            (Cleaned, None),
            (Hindered, Some(15)),
        ]);
    }

    #[test]
    fn settings_without_measure_do_no_harm() {
        let mut schedule = Schedule::default();
        let now = Instant::now();
        for backoff in [
            Duration::ZERO,
            Duration::MAX,
            Duration::from_millis(i64::MAX as u64),
        ] {
            assert!(schedule.end(&name("a"), failed(), backoff, now) >= Some(MIN_BACKOFF));
            assert!(!schedule.may_begin(&name("a"), now));
        }
    }

    #[test]
    fn an_uncleanable_log_is_counted_apart() {
        let mut schedule = Schedule::default();
        let now = Instant::now();
        schedule.observe(vec![dirty("a", 0.9, true), dirty("b", 0.4, false)], now);
        assert_eq!(
            (schedule.max_dirty_ratio(), schedule.max_overdue().as_secs()),
            (0.9, 90)
        );
        assert_eq!(schedule.uncleanable_in(DIRECTORY), (0, 0));
        schedule.end(&name("a"), failed(), BACKOFF, now);
        assert_eq!(
            (schedule.max_dirty_ratio(), schedule.max_overdue().as_secs()),
            (0.4, 40)
        );
        assert_eq!(schedule.uncleanable_in(DIRECTORY), (1, 100));
        assert_eq!(schedule.uncleanable_in(DirectoryId(Uuid::nil())), (0, 0));
        assert_eq!(
            schedule.problems(now),
            [(name("a"), Problem::Failed("it is broken".to_owned()))]
        );

        // The topic is deleted, or not compacted any more.
        schedule.observe(Vec::new(), now);
        assert_eq!(schedule.uncleanable_in(DIRECTORY), (0, 0));
        assert!(schedule.problems(now).is_empty() && schedule.may_begin(&name("a"), now));
    }

    #[test]
    fn a_log_that_waits_for_long_is_a_problem() {
        let mut schedule = Schedule::default();
        let start = Instant::now();
        let minutes = |count: u64| Duration::from_secs(60 * count);
        let due = || {
            vec![
                dirty("a", 0.9, true),
                dirty("b", 0.9, true),
                dirty("c", 0.4, false),
            ]
        };

        for minute in [0, 30, 59] {
            schedule.observe(due(), start + minutes(minute));
            assert!(schedule.problems(start + minutes(minute)).is_empty());
        }

        // One that is hindered waits as well.
        schedule.end(&name("a"), Outcome::Hindered, BACKOFF, start + minutes(59));
        schedule.end(&name("b"), Outcome::Cleaned, BACKOFF, start + minutes(59));
        schedule.observe(due(), start + minutes(60));
        assert_eq!(
            schedule.problems(start + minutes(61)),
            [(name("a"), Problem::Late(minutes(61)))]
        );
    }
}
