//! Pure: whether a task gets its work done. Its status and its metrics both come from here.

use super::failures::Stage;
use crate::progress::{Progress, SILENCE_TIMEOUT};
use connect_api::{managed::TableStatus, status::WaitKind};
use std::time::{Duration, Instant};

/// Attempts that fail for so long are no hiccup.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(10);
/// A new sink has looked its topics up after this time.
const LOOKUP_TIME: Duration = Duration::from_secs(5);
/// So many bad records in a row point at the connector's settings, and not at the records.
const MAX_SKIPS_IN_A_ROW: u64 = 100;
/// The status keeps so many of the worker's warnings.
const MAX_WARNINGS: usize = 10;

/// The calls of a task that are repeated. The success of one says nothing about the other.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Call {
    /// `poll` or `put`.
    Records,
    Flush,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    /// `None` while the task is paused, or when there is none.
    activity: Option<Activity>,
    /// What the task has reported last.
    pub(crate) progress: Progress,
    /// What the task waits for, in words.
    pub(crate) waits_for: Option<String>,
    /// The kind of that wait, if the task has told it.
    pub(crate) wait_kind: Option<WaitKind>,
    /// The topics of a sink that do not exist.
    missing_topics: Vec<String>,
    /// Those that did not exist at its start. Subscribing usually creates them, also after a typo.
    pub(crate) new_topics: Vec<String>,
    /// Warnings about relative paths that have meant another place before.
    pub(crate) doubtful_paths: Vec<String>,
    /// How many offsets a sink is behind.
    pub(crate) consumer_lag: Option<u64>,
    /// When a call has last moved records.
    pub(crate) last_records: Option<Instant>,
    pub(crate) is_kafka_silent: bool,
    /// Whether a loss keeps the task from running.
    pub(crate) has_loss: bool,
    /// Since when each kind of call fails, and its last error.
    failures: [Option<(Instant, String)>; 2],
    /// What the worker has noticed. It outlives restarts of the task.
    warnings: Vec<Warning>,
    skips: Option<SkipStreak>,
}

/// The records that were skipped since the last one that was processed.
#[derive(Clone, Copy, Debug)]
struct SkipStreak {
    since: Instant,
    count: u64,
    /// Where the last one has failed.
    stage: Stage,
}

#[derive(Clone, Debug)]
struct Warning {
    text: String,
    /// When it stops needing attention, if it is about one event.
    expiry: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Activity {
    since: Instant,
    last_step: Instant,
}

impl Health {
    /// Notes a turn of the task's loop.
    pub(crate) fn step(&mut self, now: Instant, is_paused: bool) {
        let since = self.activity.map_or(now, |activity| activity.since);
        self.activity = (!is_paused).then_some(Activity {
            since,
            last_step: now,
        });
    }

    pub(crate) fn end(&mut self) {
        *self = Self {
            warnings: std::mem::take(&mut self.warnings),
            ..Self::default()
        };
    }

    /// Notes which topics of a sink its client has not found.
    pub(crate) fn note_topics(
        &mut self,
        topics: &[String],
        known: &client::Metadata,
        now: Instant,
    ) {
        self.missing_topics.clear();
        if self.last_records.is_some() {
            self.new_topics.clear();
        }
        if self
            .activity
            .is_some_and(|activity| now >= activity.since + LOOKUP_TIME)
        {
            let is_missing = |topic: &&String| !known.topics.contains_key(topic.as_str());
            self.missing_topics
                .extend(topics.iter().filter(is_missing).cloned());
        }
    }

    fn awaited_topics(&self) -> Option<String> {
        match &self.missing_topics[..] {
            [] if self.new_topics.is_empty() => None,
            [] => Some(format!(
                "a first record; {} did not exist at its start",
                self.new_topics.join(", ")
            )),
            [topic] => Some(format!("the topic {topic}, which does not exist")),
            topics => Some(format!(
                "the topics {}, which do not exist",
                topics.join(", ")
            )),
        }
    }

    /// Whether the task cannot get at some of its input, although it works.
    pub(crate) fn is_blocked(&self) -> bool {
        matches!(
            self.awaited_kind(),
            Some(WaitKind::MissingInput | WaitKind::HeldBack)
        )
    }

    /// Notes how a call has ended.
    pub(crate) fn note_call(&mut self, now: Instant, call: Call, error: Option<String>) {
        let failure = &mut self.failures[call as usize];
        let since = failure.as_ref().map_or(now, |(since, _)| *since);
        *failure = error.map(|error| (since, error));
    }

    pub(crate) fn note_skip(&mut self, now: Instant, stage: Stage) {
        let skips = self.skips.get_or_insert(SkipStreak {
            since: now,
            count: 0,
            stage,
        });
        skips.count += 1;
        skips.stage = stage;
    }

    pub(crate) fn end_skips(&mut self) {
        self.skips = None;
    }

    pub(crate) fn warn(&mut self, text: String, expiry: Option<Instant>) {
        self.warnings.retain(|known| known.text != text);
        if self.warnings.len() == MAX_WARNINGS {
            self.warnings.remove(0);
        }
        self.warnings.push(Warning { text, expiry });
    }

    /// Returns the indexes of the warnings that need no more attention.
    pub(crate) fn past_warnings(&self, now: Instant) -> Vec<usize> {
        (0..self.warnings.len())
            .filter(|index| self.warnings[*index].expiry.is_some_and(|at| at <= now))
            .collect()
    }

    pub(crate) fn warnings(&self) -> Vec<&String> {
        self.warnings
            .iter()
            .map(|warning| &warning.text)
            .chain(&self.progress.warnings)
            .chain(&self.doubtful_paths)
            .collect()
    }

    /// Returns what a task has been waiting for too long.
    pub(crate) fn problem(&self, now: Instant) -> Option<String> {
        let Activity { since, last_step } = self.activity?;
        let is_long = |at: Instant| now.saturating_duration_since(at) >= SILENCE_TIMEOUT;
        if self.is_kafka_silent {
            return Some("the Kafka cluster, which does not respond".to_owned());
        }

        if let Some((_, error)) = self
            .failures
            .iter()
            .flatten()
            .find(|(at, _)| now >= *at + FAILURE_TIMEOUT)
        {
            return Some(format!("another attempt: {error}"));
        }

        // The good records of a batch count only when they are written, which takes a moment.
        if let Some(skips) = self.skips
            && skips.count >= MAX_SKIPS_IN_A_ROW
            && now >= skips.since + FAILURE_TIMEOUT
        {
            return Some(format!(
                "a record that it can process; it has skipped {MAX_SKIPS_IN_A_ROW} or more in a \
                 row, the last at the stage {}",
                skips.stage.name()
            ));
        }

        // A task that was paused has not listened.
        let is_silent = now
            .saturating_duration_since(last_step)
            .saturating_sub(self.progress.contact_interval)
            >= SILENCE_TIMEOUT
            || is_long(since) && self.progress.silence(now).is_some();
        is_silent.then(|| {
            let what = self.waits_for.as_deref().unwrap_or("its other system");
            format!(
                "{what}; it has been silent or busy for more than {} s",
                SILENCE_TIMEOUT.as_secs()
            )
        })
    }

    /// Returns what the status shows as `waits_for`.
    pub(crate) fn awaited(&self, now: Instant) -> Option<String> {
        let attempt = || {
            self.failures
                .iter()
                .flatten()
                .next()
                .map(|(_, error)| format!("another attempt: {error}"))
        };
        self.problem(now)
            .or_else(attempt)
            .or_else(|| self.waits_for.clone())
            .or_else(|| self.awaited_topics())
    }

    /// Returns what the status shows as `wait_kind`.
    pub(crate) fn awaited_kind(&self) -> Option<WaitKind> {
        if self.failures.iter().any(Option::is_some) {
            return Some(WaitKind::Retry);
        }
        if !self.missing_topics.is_empty() {
            return Some(WaitKind::MissingInput);
        }
        self.wait_kind.filter(|_| self.waits_for.is_some())
    }

    /// `None` if the task is paused or does not run here.
    pub(crate) fn is_healthy(&self, now: Instant) -> Option<bool> {
        self.activity
            .map(|_| self.problem(now).is_none() && self.urgent().next().is_none())
    }

    /// Returns the tables of a source or a sink. A task that does not work does not know their
    /// delay.
    pub(crate) fn tables(&self, now: Instant) -> Vec<TableStatus> {
        let mut tables = self.progress.tables.clone();
        if self.activity.is_none() || self.problem(now).is_some() {
            tables.iter_mut().for_each(|table| table.delay_ms = None);
        }
        tables
    }

    /// Returns what the other workers of a group are told that the task waits for.
    pub(crate) fn shared_problem(&self, now: Instant) -> Option<String> {
        let repair = || Some(format!("a repair: {}", self.urgent().next()?));
        self.problem(now).or_else(repair)
    }

    /// Returns what somebody must act on although the task works.
    fn urgent(&self) -> impl Iterator<Item = String> {
        let tables = self.progress.tables.iter();
        let stopped = tables.filter_map(|it| {
            Some(format!(
                "the table {} has stopped: {}",
                it.name,
                it.error.as_ref()?
            ))
        });
        self.progress.urgent.iter().cloned().chain(stopped)
    }

    /// Returns the numbers that are known, by their names. A task that does not work does not know
    /// its lag.
    pub(crate) fn numbers(&self, now: Instant) -> Vec<(&'static str, u64)> {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let contact = self.progress.last_contact.or(self.last_records);
        let mut numbers = vec![(
            "last_contact_age_ms",
            contact.map(|at| millis(now.saturating_duration_since(at))),
        )];

        if !self.new_topics.is_empty() {
            numbers.push(("new_topics", Some(self.new_topics.len() as u64)));
        }

        if self.is_healthy(now) == Some(true) && self.failures.iter().all(Option::is_none) {
            numbers.extend([
                (
                    "lag_records",
                    self.progress.lag_records.or(self.consumer_lag),
                ),
                ("lag_bytes", self.progress.lag_bytes),
                ("lag_ms", self.progress.lag_time.map(millis)),
            ]);
        }

        numbers
            .into_iter()
            .filter_map(|(name, number)| Some((name, number?)))
            .chain(self.progress.gauges.iter().copied())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_does_not_return_makes_the_lag_unknown() {
        let start = Instant::now();
        let mut health = Health {
            consumer_lag: Some(0),
            ..Health::default()
        };
        health.step(start, false);
        assert_eq!(
            (health.is_healthy(start), health.numbers(start)),
            (Some(true), vec![("lag_records", 0)])
        );
        let later = start + SILENCE_TIMEOUT;
        assert_eq!(
            (health.is_healthy(later), health.numbers(later)),
            (Some(false), vec![])
        );
    }

    #[test]
    fn empty_polls_without_contact_are_silence_but_a_pause_is_not() {
        let start = Instant::now();
        let mut health = Health::default();
        health.progress.last_contact = Some(start);
        for (second, is_paused, expected) in [
            (0, false, Some(true)),
            (20, false, Some(false)),
            (21, true, None),
            (90, false, Some(true)),
        ] {
            let now = start + Duration::from_secs(second);
            health.step(now, is_paused);
            assert_eq!(health.is_healthy(now), expected, "{second}");
        }
    }

    #[test]
    fn taking_records_does_not_hide_that_flushes_fail() {
        let start = Instant::now();
        let mut health = Health::default();
        health.step(start, false);
        health.note_call(start, Call::Flush, Some("full".to_owned()));
        health.note_call(start, Call::Records, None);
        assert_eq!(
            health.problem(start + FAILURE_TIMEOUT).unwrap(),
            "another attempt: full"
        );
    }
}
