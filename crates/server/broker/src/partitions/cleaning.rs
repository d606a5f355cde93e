//! Runs compaction: decides when logs are looked at, on how many threads they are cleaned, and how
//! fast.
//!
//! One task looks at all compacted logs, starts rounds of cleaning for those that are due, the most
//! urgent one first, and sleeps when there is nothing to do. A round blocks a thread. It asks
//! before each batch whether it may go on, which is how it keeps to the allowed speed and how it is
//! stopped.
//!
//! Tombstones and transaction markers are removed only while every replica has them. Kafka asks
//! only the clock, so a replica that was away for longer than `delete.retention.ms` keeps values
//! that were deleted.
//!
//! How a log is cleaned is in [`storage::cleaner`]; which logs may be tried again is in
//! [`schedule`].
//!
//! Not here: `cleanup.policy=delete`, which is in `maintenance`. A log with `compact,delete` has
//! both.
mod schedule;
mod throttle;

pub(crate) use schedule::Problem;

use crate::{
    cluster::lease::Lease,
    context::{NodeContext, clock::Expiry, internal_topics::SHARE_TOPIC, tasks},
    partitions::topics::Topics,
};
use base::{ByteCount, ColdSort, TopicId};
use config::CleanerConfig;
use host::threads::Threads;
use parking_lot::{Condvar, Mutex};
use schedule::{DirtyLog, Outcome, Schedule};
use std::{
    collections::VecDeque,
    ops::ControlFlow,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};
use storage::{
    DirectoryId, Log, TopicPartition,
    cleaner::{self, Candidate, Cleaner, CompactionConfig, Report},
};
use throttle::Throttle;
use tokio::{sync::Notify, task::JoinSet};

/// Shortest pause between two looks, so that a `log.cleaner.backoff.ms` of 0 does not keep a
/// processor busy.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
/// A look at many logs takes a while. What it has found counts for so many times as long.
const SCAN_VALIDITY_FACTOR: u32 = 20;
/// Longest time without a look. Kafka's "never" has no instant.
const MAX_BACKOFF: Duration = Duration::from_secs(24 * 3600);
/// How soon a round that waits notices that its topic is not compacted any more.
const CONFIG_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Least memory for the keys of a round. With less, a log would be written again for every few
/// keys.
const MIN_MEMORY: ByteCount = ByteCount::kib(64);

/// The settings `log.cleaner.*`, as the cleaner needs them.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Settings {
    /// Rounds at the same time. 0 if compaction is turned off.
    threads: usize,
    backoff: Duration,
    /// For the keys of one round.
    memory: ByteCount,
    load_factor: f64,
    bytes_per_second: f64,
}

impl Settings {
    fn of(config: &CleanerConfig) -> Self {
        let threads = match config.log_cleaner_enable {
            true => usize::try_from(config.log_cleaner_threads).unwrap_or(0),
            false => 0,
        };
        let memory = config.log_cleaner_dedupe_buffer_size.0 / threads.max(1) as u64;
        Self {
            threads,
            backoff: config.log_cleaner_backoff_ms,
            memory: ByteCount(memory).max(MIN_MEMORY),
            load_factor: config.log_cleaner_io_buffer_load_factor,
            bytes_per_second: config.log_cleaner_io_max_bytes_per_second,
        }
    }

    fn cleaner(&self) -> Arc<Cleaner> {
        Arc::new(Cleaner::new(self.memory, self.load_factor))
    }
}

/// Everything that the cleaner's threads share.
#[derive(Debug)]
pub(crate) struct Cleaning {
    threads: Threads,
    topics: Arc<Topics>,
    /// Whether a thread may wait until it has been slow enough. On a simulated machine, nothing
    /// else would happen meanwhile.
    has_threads: bool,
    shared: Mutex<Shared>,
    /// Wakes rounds that wait, and whoever waits for the end of all rounds.
    changed: Condvar,
    /// Wakes the task.
    has_new_settings: Notify,
}

#[derive(Debug)]
struct Shared {
    settings: Settings,
    /// Another one after the memory has changed. Rounds with the old one stop.
    cleaner: Arc<Cleaner>,
    schedule: Schedule,
    throttle: Throttle,
    /// The last rounds, as many as there are threads.
    rounds: VecDeque<Round>,
    last_look: Option<Instant>,
    /// The last look ended with a panic.
    has_failed: bool,
    /// Rounds at work.
    active: usize,
    is_stopping: bool,
}

#[derive(Clone, Copy, Debug)]
struct Round {
    took: Duration,
    report: Report,
}

/// What the metrics tell about the cleaner.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Gauges {
    /// The greatest dirty part of a log, from 0 to 1.
    pub max_dirty_ratio: f64,
    /// The longest time that a record has waited beyond `max.compaction.lag.ms`.
    pub max_overdue: Duration,
    /// What the last rounds left of the logs that they cleaned, from 0 to 1.
    pub kept_ratio: f64,
    /// The longest of the last rounds.
    pub max_clean_time: Duration,
    /// How much of the memory for keys was used, from 0 to 1.
    pub max_key_map_utilization: f64,
    pub dead_threads: usize,
    pub since_last_look: Option<Duration>,
}

impl Cleaning {
    pub(crate) fn new(config: &CleanerConfig, threads: &Threads, topics: Arc<Topics>) -> Self {
        let settings = Settings::of(config);
        let shared = Shared {
            settings,
            cleaner: settings.cleaner(),
            schedule: Schedule::default(),
            throttle: Throttle::default(),
            rounds: VecDeque::new(),
            last_look: None,
            has_failed: false,
            active: 0,
            is_stopping: false,
        };
        Self {
            has_threads: !threads.is_simulated(),
            threads: threads.clone(),
            topics,
            shared: Mutex::new(shared),
            changed: Condvar::new(),
            has_new_settings: Notify::new(),
        }
    }

    /// Takes over settings that were changed at run time.
    pub(crate) fn configure(&self, config: &CleanerConfig) {
        let settings = Settings::of(config);
        let mut shared = self.shared.lock();
        let before = std::mem::replace(&mut shared.settings, settings);
        if before == settings {
            return;
        }
        if (before.memory, before.load_factor) != (settings.memory, settings.load_factor) {
            shared.cleaner = settings.cleaner();
        }
        shared.throttle = Throttle::default();
        drop(shared);
        self.changed.notify_all();
        self.has_new_settings.notify_one();
    }

    /// Ends all rounds and lets no new ones begin. Blocks until they have ended.
    pub(crate) fn stop(&self) {
        let mut shared = self.shared.lock();
        shared.is_stopping = true;
        self.changed.notify_all();
        while shared.active > 0 {
            self.changed.wait(&mut shared);
        }
    }

    pub(crate) fn gauges(&self) -> Gauges {
        let shared = self.shared.lock();
        let rounds = || shared.rounds.iter();
        let sum =
            |bytes: fn(&Report) -> u64| rounds().map(|round| bytes(&round.report)).sum::<u64>();
        let before = sum(|report| report.bytes_before);
        let after = sum(|report| report.bytes_after);
        let utilizations = rounds().map(|round| round.report.key_map_utilization);
        Gauges {
            max_dirty_ratio: shared.schedule.max_dirty_ratio(),
            max_overdue: shared.schedule.max_overdue(),
            kept_ratio: after as f64 / before.max(1) as f64,
            max_clean_time: rounds().map(|round| round.took).max().unwrap_or_default(),
            max_key_map_utilization: utilizations.fold(0.0, f64::max),
            dead_threads: if shared.has_failed {
                shared.settings.threads
            } else {
                0
            },
            since_last_look: shared.last_look.map(|at| at.elapsed()),
        }
    }

    /// The uncleanable logs in a directory: how many there are, and the size of their dirty parts.
    pub(crate) fn uncleanable_in(&self, directory: DirectoryId) -> (usize, u64) {
        self.shared.lock().schedule.uncleanable_in(directory)
    }

    /// Logs that cannot be cleaned, and those that have been due for long.
    pub(crate) fn problems(&self) -> Vec<(TopicPartition, Problem)> {
        self.shared.lock().schedule.problems(Instant::now())
    }

    /// Waits until a round may process `bytes` more, or says that it must stop.
    fn keep_pace(&self, cleaner: &Arc<Cleaner>, log: &Log, bytes: usize) -> ControlFlow<()> {
        let mut shared = self.shared.lock();
        let rate = shared.settings.bytes_per_second;
        let now = Instant::now();
        let until = now + shared.throttle.pause(now, bytes, rate);
        loop {
            if shared.is_stopping || !Arc::ptr_eq(&shared.cleaner, cleaner) || !log.config().compact
            {
                return ControlFlow::Break(());
            }
            let now = Instant::now();
            // The round could not replace a segment, and would have to begin again.
            if self.has_threads && log.pinned_from().is_some() {
                self.changed.wait_for(&mut shared, MIN_BACKOFF);
                continue;
            }
            if now >= until || !self.has_threads || shared.settings.bytes_per_second != rate {
                return ControlFlow::Continue(());
            }
            self.changed
                .wait_until(&mut shared, until.min(now + CONFIG_CHECK_INTERVAL));
        }
    }

    /// Takes note of how a round has ended. `report` is there if it cleaned the log.
    fn end_round(&self, partition: &TopicPartition, outcome: Outcome, round: Option<Round>) {
        let mut shared = self.shared.lock();
        let settings = shared.settings;
        if let Some(round) = round {
            shared.rounds.push_front(round);
            shared.rounds.truncate(settings.threads.max(1));
        }

        let failure = match &outcome {
            Outcome::Failed(reason) => Some(reason.clone()),
            _ => None,
        };
        let pause = shared
            .schedule
            .end(partition, outcome, settings.backoff, Instant::now());
        drop(shared);

        let next_try_s = pause.unwrap_or_default().as_secs();
        match failure {
            Some(reason) => {
                tracing::error!(%partition, reason, next_try_s, "a log cannot be compacted and grows until it can");
            }
            None if pause.is_some() => {
                tracing::debug!(%partition, next_try_s, "a log was not compacted");
            }
            None => {}
        }
    }
}

/// Stops the rounds when the task ends, in whatever way.
struct StopAtEnd(Arc<Cleaning>);

impl Drop for StopAtEnd {
    fn drop(&mut self) {
        let mut shared = self.0.shared.lock();
        shared.is_stopping = true;
        shared.has_failed |= thread::panicking();
        drop(shared);
        self.0.changed.notify_all();
    }
}

/// What this broker knows about the other replicas.
#[derive(Clone, Debug)]
struct Replicas {
    node: Arc<NodeContext>,
    lease: Arc<Lease>,
}

impl Replicas {
    fn has_others(&self, topic: TopicId, index: i32) -> bool {
        self.node
            .image()
            .partition(topic, index)
            .is_some_and(|partition| partition.replicas.len() > 1)
    }

    /// Whether every replica of a partition has all committed records. Without a session, the
    /// metadata here may be old.
    fn are_all_in_sync(&self, topic: TopicId, index: i32) -> bool {
        self.node
            .image()
            .partition(topic, index)
            .is_some_and(|partition| {
                partition.replicas.len() == 1
                    || partition.isr.len() == partition.replicas.len()
                        && self.lease.has_session(Instant::now())
            })
    }
}

/// The logs that a look has found to be due.
#[derive(Debug, Default)]
struct DueLogs {
    /// The most urgent one is the last.
    candidates: Vec<Candidate>,
    fresh_until: Option<Instant>,
}

impl DueLogs {
    fn needs_scan(&self) -> bool {
        self.candidates.is_empty() || self.fresh_until.is_none_or(|until| until <= Instant::now())
    }

    /// Takes the log that is cleaned next, if there is a thread for it.
    fn next(&mut self, cleaning: &Cleaning) -> Option<Candidate> {
        let mut shared = cleaning.shared.lock();
        if shared.is_stopping || shared.schedule.in_progress() >= shared.settings.threads {
            return None;
        }
        let candidate = self.candidates.pop()?;
        shared.schedule.begin(candidate.partition());
        Some(candidate)
    }
}

impl Cleaning {
    /// Cleans logs until it is aborted.
    pub(crate) async fn run(self: Arc<Self>, node: Arc<NodeContext>, lease: Arc<Lease>) {
        let replicas = Replicas { node, lease };
        let _stop = StopAtEnd(self.clone());
        let mut rounds = JoinSet::new();
        let mut due = DueLogs::default();
        loop {
            let pause = self
                .shared
                .lock()
                .settings
                .backoff
                .clamp(MIN_BACKOFF, MAX_BACKOFF);
            tokio::select! {
                biased;
                Some(_) = rounds.join_next() => {}
                () = tokio::time::sleep(pause) => {}
                () = self.has_new_settings.notified() => {}
            }

            // A round removes tombstones by the clock, and notes until when others stay.
            while let Some(expiry) = replicas.node.clock.expiry() {
                let now_ms = expiry.now_ms;
                // The last scan may be from before the clock has jumped.
                if due.needs_scan() || !expiry.is_trusted() {
                    due = self.scan_on_thread(replicas.clone(), expiry).await;
                }
                let Some(candidate) = due.next(&self) else {
                    break;
                };
                let cleaning = self.clone();
                let round =
                    tasks::blocking(&self.threads, move || cleaning.clean(&candidate, now_ms));
                rounds.spawn(round);
            }
        }
    }

    async fn scan_on_thread(self: &Arc<Self>, replicas: Replicas, expiry: Expiry) -> DueLogs {
        let looking = self.clone();
        let looked = tasks::blocking(&self.threads, move || looking.scan(&replicas, expiry)).await;
        self.shared.lock().has_failed = looked.as_ref().is_err_and(|error| error.is_panic());
        looked.unwrap_or_default()
    }

    /// Looks at all compacted logs. Returns those that are due and may be cleaned now.
    fn scan(&self, replicas: &Replicas, expiry: Expiry) -> DueLogs {
        let now_ms = expiry.now_ms;
        let begun = Instant::now();
        let mut dirty = Vec::new();
        let mut candidates = Vec::new();
        let mut failed = Vec::new();
        for topic in self.topics.load().iter() {
            // What the coordinator of share groups writes are changes, so older records of a key
            // are needed.
            if !topic.config.cleanup_policy.compact || *topic.name == *SHARE_TOPIC {
                continue;
            }

            let config = CompactionConfig::new(&topic.config);
            if !expiry.allows(config.max_lag) {
                continue;
            }

            for (index, log) in topic.logs() {
                // Its leader compacts it in the bucket.
                if log.is_tiered() {
                    continue;
                }

                // A lost marker decides which records stay, and a repair brings back what a
                // tombstone has deleted.
                if log.missing_from(base::Offset::ZERO).is_some()
                    && replicas.has_others(topic.id, index)
                {
                    continue;
                }

                // A full disk can refuse a new segment, and then cleaning matters all the more.
                if let Err(error) = log.roll_if_overdue(config.max_lag, now_ms) {
                    tracing::warn!(partition = %log.partition(), %error, "cannot close a segment for compaction");
                }

                match Candidate::of(log, config, now_ms) {
                    Ok(Some(candidate)) if candidate.dirty_bytes() > 0 || candidate.is_due() => {
                        dirty.push(dirty_log(&candidate));
                        // After the look at the log: what can be cleaned was committed before.
                        let may_forget = replicas.are_all_in_sync(topic.id, index)
                            && expiry.allows(config.delete_retention);
                        candidates.push(match may_forget {
                            true => candidate,
                            false => candidate.keeping_deletions(),
                        });
                    }
                    Ok(_) => {}
                    Err(error) => {
                        dirty.push(unknown_log(log));
                        failed.push((log.partition().clone(), cleaner::Error::from(error)));
                    }
                }
            }
        }

        let mut shared = self.shared.lock();
        let now = Instant::now();
        shared.last_look = Some(now);
        shared.schedule.observe(dirty, now);
        failed.retain(|(partition, _)| shared.schedule.may_begin(partition, now));
        candidates.retain(|candidate| shared.schedule.may_begin(candidate.partition(), now));

        // A busy cleaner would never get to a large log with one deletion, or with only an expired
        // tombstone. So while a log has passed its deadline, all take turns.
        let mut candidates = Candidate::by_urgency(candidates);
        if candidates
            .iter()
            .any(|it| !it.overdue().is_zero() || it.dirty_bytes() == 0)
        {
            candidates.cold_sort_by_key(|it| shared.schedule.waited(it.partition(), now));
        }
        drop(shared);

        for (partition, error) in failed {
            self.end_round(&partition, Outcome::from(&error), None);
        }

        DueLogs {
            candidates,
            fresh_until: Some(now + begun.elapsed() * SCAN_VALIDITY_FACTOR),
        }
    }
}

fn dirty_log(candidate: &Candidate) -> DirtyLog {
    DirtyLog {
        partition: candidate.partition().clone(),
        directory: candidate.log().directory_id(),
        dirty_ratio: candidate.dirty_ratio(),
        dirty_bytes: candidate.dirty_bytes(),
        overdue: candidate.overdue(),
        is_due: candidate.is_due(),
    }
}

/// A log that cannot even be looked at.
fn unknown_log(log: &Log) -> DirtyLog {
    DirtyLog {
        partition: log.partition().clone(),
        directory: log.directory_id(),
        dirty_ratio: 0.0,
        dirty_bytes: log.size_in_bytes(),
        overdue: Duration::ZERO,
        is_due: false,
    }
}

impl Cleaning {
    /// Cleans a log in one round.
    fn clean(&self, candidate: &Candidate, now_ms: i64) {
        let partition = candidate.partition();
        let cleaner = {
            let mut shared = self.shared.lock();
            if shared.is_stopping {
                return;
            }
            shared.active += 1;
            shared.cleaner.clone()
        };

        let begun = Instant::now();
        let mut pace = |bytes| self.keep_pace(&cleaner, candidate.log(), bytes);

        // The storage is ready for a round that ends at any moment.
        let cleaned = catch_unwind(AssertUnwindSafe(|| {
            cleaner.clean(candidate, now_ms, &mut pace)
        }));
        let took = begun.elapsed();
        match cleaned {
            Ok(Ok(report)) => {
                log_report(partition, &report, took);
                self.end_round(partition, Outcome::Cleaned, Some(Round { took, report }));
            }
            Ok(Err(error)) => self.end_round(partition, Outcome::from(&error), None),
            Err(_) => {
                let reason = "the cleaner has panicked".to_owned();
                self.end_round(partition, Outcome::Failed(reason), None);
            }
        }

        self.shared.lock().active -= 1;
        self.changed.notify_all();
    }
}

fn log_report(partition: &TopicPartition, report: &Report, took: Duration) {
    let Report {
        bytes_before,
        bytes_after,
        ..
    } = *report;
    let took_ms = took.as_millis();
    tracing::info!(%partition, bytes_before, bytes_after, took_ms, "a log was compacted");
    if report.records_without_key > 0 {
        let records = report.records_without_key;
        tracing::warn!(%partition, records, "records without a key were removed, because the topic is compacted now");
    }
}

#[cfg(test)]
mod tests;
