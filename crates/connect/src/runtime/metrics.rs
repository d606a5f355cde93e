//! The metrics of a worker, under Kafka Connect's names as the usual rules of the JMX exporter
//! spell them.

mod tables;
mod worker;

use super::{budget::Budget, health::Health, requests::RequestQueue};
use crate::{
    catalogue::Kind,
    herder::{Herder, State, TaskId},
};
use connect_api::status::WaitKind;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use telemetry::{
    Counter, Encoder, Kind as Type,
    Kind::{Counter as Total, Gauge as Present},
    Number, Recent,
};
use worker::Membership;

/// A number that goes up and down.
#[derive(Debug, Default)]
pub(crate) struct Gauge(AtomicU64);

impl Gauge {
    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }

    fn raise_to(&self, value: u64) {
        self.set(self.get().max(value));
    }
}

/// A gauge with the average and the maximum of the values that it was set to.
#[derive(Debug, Default)]
pub(crate) struct SampledGauge {
    latest: Gauge,
    max: Gauge,
    sum: Counter,
    samples: Counter,
}

impl SampledGauge {
    pub(crate) fn set(&self, value: u64) {
        self.latest.set(value);
        self.max.raise_to(value);
        self.sum.add(value);
        self.samples.increment();
    }

    fn average(&self) -> Number {
        (self.sum.get() as f64 / self.samples.get().max(1) as f64).into()
    }
}

/// Returns milliseconds since 1970.
fn now_ms() -> u64 {
    host::clock::now_ms().unsigned_abs()
}

fn micros(duration: Duration) -> u64 {
    duration.as_micros().try_into().unwrap_or(u64::MAX)
}

/// Returns the share of `part` in both, or 0 if there is nothing.
fn share(part: u64, rest: u64) -> Number {
    (part as f64 / (part + rest).max(1) as f64).into()
}

/// The metrics of a task. They go on when it is started again.
#[derive(Debug, Default)]
pub(crate) struct TaskMetrics {
    /// Records that a source returned, or a sink read.
    pub(crate) read: Counter,
    /// Records that were sent to Kafka, or given to a sink.
    pub(crate) written: Counter,
    /// Records that are not delivered, or not flushed.
    pub(crate) active: SampledGauge,
    /// Offsets that a sink is behind, in its slowest partition.
    pub(crate) lag: Gauge,
    /// Partitions that a sink reads.
    pub(crate) partitions: Gauge,
    /// When the task made its last step, in milliseconds since 1970. 0 before the first one.
    last_progress_ms: Gauge,
    health: Mutex<Health>,
    times: Mutex<Times>,
    batches: Counter,
    /// Records in these batches.
    in_batches: Counter,
    largest_batch: Gauge,
    batch_time_us: Counter,
    longest_batch_us: Gauge,
    commits: Counter,
    failed_commits: Counter,
    commit_time_us: Counter,
    max_commit_us: Gauge,
    transactions: Counter,
    /// Records in these transactions.
    in_transactions: Counter,
    smallest_transaction: Gauge,
    largest_transaction: Gauge,
    pub(crate) errors: ErrorMetrics,
    pub(crate) requests: RequestQueue,
}

/// How long a task ran and was paused.
#[derive(Clone, Copy, Debug, Default)]
struct Times {
    running: Duration,
    paused: Duration,
    /// Whether it is paused now, and since when that is known. `None` if there is no task.
    present: Option<(bool, Instant)>,
}

impl Times {
    /// Returns the times up to now.
    fn at(mut self, now: Instant) -> Self {
        if let Some((is_paused, since)) = &mut self.present {
            let time = if *is_paused {
                &mut self.paused
            } else {
                &mut self.running
            };
            *time += now.saturating_duration_since(*since);
            *since = now;
        }
        self
    }
}

/// What grows while a task works.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    read: u64,
    written: u64,
    commits: u64,
    failed_commits: u64,
    running: Duration,
    paused: Duration,
}

/// By how much it grew in the last one to two minutes.
#[derive(Clone, Copy, Debug)]
struct Change {
    totals: Totals,
    time: Duration,
}

impl Change {
    fn rate(&self, count: u64) -> Number {
        let seconds = self.time.as_secs_f64();
        (if seconds > 0.0 {
            count as f64 / seconds
        } else {
            0.0
        })
        .into()
    }

    fn share_of_time(&self, part: Duration) -> Number {
        let all = self.time.as_secs_f64();
        (if all > 0.0 {
            (part.as_secs_f64() / all).min(1.0)
        } else {
            0.0
        })
        .into()
    }
}

#[derive(Debug, Default)]
pub(crate) struct ErrorMetrics {
    failures: Counter,
    pub(crate) skipped: Counter,
    pub(crate) retries: Counter,
    pub(crate) logged: Counter,
    pub(crate) letters: Counter,
    pub(crate) lost_letters: Counter,
    pub(crate) last_ms: Gauge,
}

impl ErrorMetrics {
    /// Counts records that a task has dropped by itself.
    pub(crate) fn dropped(&self, count: u64) {
        if count > 0 {
            self.failures.add(count);
            self.skipped.add(count);
            self.last_ms.set(now_ms());
        }
    }

    /// Counts a record that could not be processed.
    pub(crate) fn failed(&self) {
        self.failures.increment();
        self.last_ms.set(now_ms());
    }
}

impl TaskMetrics {
    /// Counts a poll of a source.
    pub(crate) fn polled(&self, records: usize, took: Duration) {
        if records > 0 {
            self.read.add(records as u64);
            self.batch(records as u64, took);
        }
    }

    /// Counts records that were given to a sink.
    pub(crate) fn put(&self, records: usize, took: Duration) {
        self.written.add(records as u64);
        self.batch(records as u64, took);
    }

    fn batch(&self, records: u64, took: Duration) {
        self.health().last_records = Some(Instant::now());
        self.batches.increment();
        self.in_batches.add(records);
        self.largest_batch.raise_to(records);
        self.batch_time_us.add(micros(took));
        self.longest_batch_us.raise_to(micros(took));
    }

    /// Notes that the task has made a step.
    pub(crate) fn progressed(&self) {
        self.last_progress_ms.set(now_ms());
    }

    /// Notes what the task waits for in the worker's normal work.
    pub(crate) fn waits(&self, what: Option<String>) {
        self.note_wait(what, Some(WaitKind::Normal));
    }

    pub(crate) fn note_wait(&self, what: Option<String>, kind: Option<WaitKind>) {
        let mut health = self.health();
        health.waits_for = what;
        health.wait_kind = kind;
    }

    pub(crate) fn health(&self) -> MutexGuard<'_, Health> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn times(&self) -> MutexGuard<'_, Times> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that the task runs or is paused from now on. `None` notes its end.
    pub(crate) fn enters(&self, is_paused: Option<bool>) {
        let mut times = self.times();
        let now = Instant::now();
        *times = Times {
            present: is_paused.map(|is_paused| (is_paused, now)),
            ..times.at(now)
        };
    }

    fn totals(&self, now: Instant) -> Totals {
        let Times {
            running, paused, ..
        } = self.times().at(now);
        Totals {
            read: self.read.get(),
            written: self.written.get(),
            commits: self.commits.get(),
            failed_commits: self.failed_commits.get(),
            running,
            paused,
        }
    }

    fn average_ms(&self) -> Number {
        (self.batch_time_us.get() as f64 / 1000.0 / self.batches.get().max(1) as f64).into()
    }

    fn max_ms(&self) -> Number {
        (self.longest_batch_us.get() as f64 / 1000.0).into()
    }

    fn average_commit_ms(&self) -> Number {
        let commits = self.commits.get() + self.failed_commits.get();
        (self.commit_time_us.get() as f64 / 1000.0 / commits.max(1) as f64).into()
    }

    /// Counts a transaction of a source with this many records.
    pub(crate) fn transaction_committed(&self, records: u64) {
        if self.transactions.get() == 0 || records < self.smallest_transaction.get() {
            self.smallest_transaction.set(records);
        }
        self.transactions.increment();
        self.in_transactions.add(records);
        self.largest_transaction.raise_to(records);
    }

    pub(crate) fn committed(&self, succeeded: bool, took: Duration) {
        if succeeded {
            self.commits.increment();
        } else {
            self.failed_commits.increment();
        }
        self.commit_time_us.add(micros(took));
        self.max_commit_us.raise_to(micros(took));
    }
}

/// How many connectors or tasks have started, and how many could not.
#[derive(Debug, Default)]
pub(crate) struct Startups {
    succeeded: AtomicU64,
    failed: AtomicU64,
}

/// The start of a connector or task. Only its first result counts.
#[derive(Debug)]
pub(crate) struct Startup {
    all: Arc<Startups>,
    is_over: AtomicBool,
}

impl Startup {
    pub(crate) fn new(all: &Arc<Startups>) -> Arc<Self> {
        Arc::new(Self {
            all: all.clone(),
            is_over: AtomicBool::new(false),
        })
    }

    pub(crate) fn end(&self, succeeded: bool) {
        if !self.is_over.swap(true, Relaxed) {
            let count = if succeeded {
                &self.all.succeeded
            } else {
                &self.all.failed
            };
            count.fetch_add(1, Relaxed);
        }
    }
}

/// A task's metrics, and what they were a minute ago.
#[derive(Debug)]
struct TaskWindow {
    metrics: Arc<TaskMetrics>,
    recent: Recent<Totals>,
}

impl Default for TaskWindow {
    fn default() -> Self {
        Self {
            metrics: Arc::default(),
            recent: Recent::since(Instant::now()),
        }
    }
}

impl TaskWindow {
    fn change(&mut self, now: Instant) -> Change {
        let totals = self.metrics.totals(now);
        let (earlier, time) = self.recent.base(now, &totals);
        let totals = Totals {
            read: totals.read - earlier.read,
            written: totals.written - earlier.written,
            commits: totals.commits - earlier.commits,
            failed_commits: totals.failed_commits - earlier.failed_commits,
            running: totals.running.saturating_sub(earlier.running),
            paused: totals.paused.saturating_sub(earlier.paused),
        };
        Change { totals, time }
    }
}

/// The metrics of all tasks that ran since the worker started.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {
    tasks: Arc<Mutex<BTreeMap<TaskId, TaskWindow>>>,
    membership: Arc<Mutex<Membership>>,
    pub(crate) connector_starts: Arc<Startups>,
    pub(crate) task_starts: Arc<Startups>,
}

impl Metrics {
    fn tasks(&self) -> MutexGuard<'_, BTreeMap<TaskId, TaskWindow>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn membership(&self) -> MutexGuard<'_, Membership> {
        self.membership
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn of(&self, task: &TaskId) -> Arc<TaskMetrics> {
        self.tasks()
            .entry(task.clone())
            .or_default()
            .metrics
            .clone()
    }

    /// Returns when a task made its last step on this worker, in milliseconds since 1970.
    pub(crate) fn last_progress_ms(&self, task: &TaskId) -> Option<u64> {
        let last = self.tasks().get(task)?.metrics.last_progress_ms.get();
        Some(last).filter(|last| *last > 0)
    }

    /// Returns the metrics of a task that has run on this worker.
    pub(crate) fn find(&self, task: &TaskId) -> Option<Arc<TaskMetrics>> {
        Some(self.tasks().get(task)?.metrics.clone())
    }

    pub(crate) fn forget(&self, connector: &str) {
        self.tasks().retain(|task, _| task.connector != connector);
    }

    /// Returns the page for Prometheus.
    pub(crate) fn page(&self, herder: &Herder, budget: &Budget) -> String {
        let now = Instant::now();
        let tracked = |(id, tracked): (&TaskId, &mut TaskWindow)| {
            (id.clone(), tracked.metrics.clone(), tracked.change(now))
        };
        let mut tasks: Vec<_> = self.tasks().iter_mut().map(tracked).collect();
        let mut page = Encoder::default();
        let membership = self.membership().clone();

        // A task that has moved is in the metrics of its new worker.
        tasks.retain(|(id, ..)| {
            let task = herder
                .connector(&id.connector)
                .and_then(|connector| connector.tasks.get(id.task));
            task.is_none_or(|task| membership.reports(&task.status))
        });
        membership.write(&mut page, herder, now);
        page.gauge(
            "mainstem_connect_memory_used_bytes",
            "Memory of records that are under way.",
            budget.used(),
        );
        starts(&mut page, "connector", &self.connector_starts);
        starts(&mut page, "task", &self.task_starts);

        for Metric(group, kind, name, type_, help, value) in METRICS {
            let mut family = page.family(&format!("kafka_connect_{group}_{name}"), *type_, help);
            for (id, metrics, change) in &tasks {
                let Some(connector) = herder.connector(&id.connector) else {
                    continue;
                };
                if kind.is_none_or(|kind| kind == connector.kind) {
                    let task = id.task.to_string();
                    family.sample(
                        &[("connector", &id.connector), ("task", &task)],
                        value(metrics, change),
                    );
                }
            }
        }

        health(&mut page, herder, &tasks, now);
        tables::write(&mut page, &tasks, now);
        telemetry::collect_process(&mut page);
        with_strimzi_names(page.into_text())
    }
}

/// Repeats Kafka's metrics under the names that Strimzi's rules give them, so that its dashboard
/// works too.
fn with_strimzi_names(page: String) -> String {
    let mut copies = String::new();
    for line in page.lines() {
        let start = if line.starts_with('#') {
            "# HELP ".len()
        } else {
            0
        };
        let Some((comment, rest)) = line.split_at_checked(start) else {
            continue;
        };

        let (name, rest) = rest.split_at(rest.find([' ', '{']).unwrap_or(0));
        if let Some((group, metric)) = name
            .strip_prefix("kafka_connect_")
            .and_then(|it| it.split_once("_metrics_"))
        {
            copies.extend([
                comment,
                "kafka_connect_",
                group.trim_start_matches("connect_"),
                "_",
                metric,
                rest,
                "\n",
            ]);
        }
    }
    page + &copies
}

/// Writes what is known about the health of each task. What is unknown has no sample.
fn health(
    page: &mut Encoder,
    herder: &Herder,
    tasks: &[(TaskId, Arc<TaskMetrics>, Change)],
    now: Instant,
) {
    let mut families: BTreeMap<&str, Vec<(&TaskId, u64)>> = BTreeMap::new();
    for (id, metrics, _) in tasks {
        let Some(task) = herder
            .connector(&id.connector)
            .and_then(|connector| connector.tasks.get(id.task))
        else {
            continue;
        };

        let health = metrics.health();
        let has_failed = task.status.state == State::Failed;
        let is_healthy = if has_failed {
            Some(false)
        } else {
            health.is_healthy(now)
        };
        let mut numbers = health.numbers(now);
        numbers.extend(is_healthy.map(|is_healthy| ("healthy", is_healthy.into())));
        numbers.extend([
            ("blocked", health.is_blocked().into()),
            ("loss", (has_failed && health.has_loss).into()),
            ("warnings", health.warnings().len() as u64),
        ]);
        for (name, number) in numbers {
            families.entry(name).or_default().push((id, number));
        }
    }

    for (name, samples) in families {
        let help = match name {
            "healthy" => "1 if the task gets its work done.",
            "blocked" => "1 while some input of the task is missing, unreadable or held back.",
            "loss" => "1 while a loss waits to be accepted.",
            "warnings" => "Warnings in the status of the task.",
            _ => "A number in the field `progress` of the task's status.",
        };
        let mut family = page.family(&format!("mainstem_connect_task_{name}"), Present, help);
        for (id, number) in samples {
            family.sample(
                &[("connector", &id.connector), ("task", &id.task.to_string())],
                number,
            );
        }
    }
}

fn starts(page: &mut Encoder, what: &str, starts: &Startups) {
    let succeeded = starts.succeeded.load(Relaxed);
    let failed = starts.failed.load(Relaxed);
    let name = |rest: &str| format!("kafka_connect_connect_worker_metrics_{what}_startup_{rest}");
    page.counter(
        &name("attempts_total"),
        "Starts on this worker.",
        succeeded + failed,
    );
    page.counter(&name("success_total"), "Starts that succeeded.", succeeded);
    page.counter(&name("failure_total"), "Starts that failed.", failed);
    let help = "Share of the starts, from 0 to 1.";
    page.gauge(&name("success_percentage"), help, share(succeeded, failed));
    page.gauge(&name("failure_percentage"), help, share(failed, succeeded));
}

/// A metric of tasks: its group, the connectors that have it, name, type, description and value.
struct Metric(
    &'static str,
    Option<Kind>,
    &'static str,
    Type,
    &'static str,
    fn(&TaskMetrics, &Change) -> Number,
);

const SOURCE: Option<Kind> = Some(Kind::Source);
const SINK: Option<Kind> = Some(Kind::Sink);

#[rustfmt::skip]
const METRICS: &[Metric] = &[
    Metric("source_task_metrics", SOURCE, "source_record_poll_total", Total, "Records that the task read.", |t, _| t.read.get().into()),
    Metric("source_task_metrics", SOURCE, "source_record_poll_rate", Present, "Records that the task reads in a second.", |_, c| c.rate(c.totals.read)),
    Metric("source_task_metrics", SOURCE, "source_record_write_rate", Present, "Records that are sent to Kafka in a second.", |_, c| c.rate(c.totals.written)),
    Metric("source_task_metrics", SOURCE, "source_record_write_total", Total, "Records that were sent to Kafka.", |t, _| t.written.get().into()),
    Metric("source_task_metrics", SOURCE, "source_record_active_count", Present, "Records that are not delivered yet.", |t, _| t.active.latest.get().into()),
    Metric("source_task_metrics", SOURCE, "source_record_active_count_avg", Present, "Average number of active records.", |t, _| t.active.average()),
    Metric("source_task_metrics", SOURCE, "source_record_active_count_max", Present, "Maximum number of active records.", |t, _| t.active.max.get().into()),
    Metric("source_task_metrics", SOURCE, "poll_batch_avg_time_ms", Present, "Average time of a poll that returned records.", |t, _| t.average_ms()),
    Metric("source_task_metrics", SOURCE, "poll_batch_max_time_ms", Present, "Maximum time of such a poll.", |t, _| t.max_ms()),
    Metric("source_task_metrics", SOURCE, "transaction_size_avg", Present, "Average number of records in a committed transaction.", |t, _| (t.in_transactions.get() as f64 / t.transactions.get().max(1) as f64).into()),
    Metric("source_task_metrics", SOURCE, "transaction_size_min", Present, "Records in the smallest committed transaction.", |t, _| t.smallest_transaction.get().into()),
    Metric("source_task_metrics", SOURCE, "transaction_size_max", Present, "Records in the largest committed transaction.", |t, _| t.largest_transaction.get().into()),
    Metric("sink_task_metrics", SINK, "sink_record_read_total", Total, "Records that were read from Kafka.", |t, _| t.read.get().into()),
    Metric("sink_task_metrics", SINK, "sink_record_read_rate", Present, "Records that are read from Kafka in a second.", |_, c| c.rate(c.totals.read)),
    Metric("sink_task_metrics", SINK, "sink_record_send_rate", Present, "Records that are given to the task in a second.", |_, c| c.rate(c.totals.written)),
    Metric("sink_task_metrics", SINK, "offset_commit_completion_rate", Present, "Commits that succeed in a second.", |_, c| c.rate(c.totals.commits)),
    Metric("sink_task_metrics", SINK, "sink_record_send_total", Total, "Records that were given to the task.", |t, _| t.written.get().into()),
    Metric("sink_task_metrics", SINK, "sink_record_active_count", Present, "Records that are not committed yet.", |t, _| t.active.latest.get().into()),
    Metric("sink_task_metrics", SINK, "sink_record_active_count_avg", Present, "Average number of active records.", |t, _| t.active.average()),
    Metric("sink_task_metrics", SINK, "sink_record_active_count_max", Present, "Maximum number of active records.", |t, _| t.active.max.get().into()),
    Metric("sink_task_metrics", SINK, "sink_record_lag_max", Present, "Offsets that the task is behind, in its slowest partition.", |t, _| t.lag.get().into()),
    Metric("sink_task_metrics", SINK, "partition_count", Present, "Partitions that the task reads.", |t, _| t.partitions.get().into()),
    Metric("sink_task_metrics", SINK, "put_batch_avg_time_ms", Present, "Average time in which the task took a batch.", |t, _| t.average_ms()),
    Metric("sink_task_metrics", SINK, "put_batch_max_time_ms", Present, "Maximum time for a batch.", |t, _| t.max_ms()),
    Metric("sink_task_metrics", SINK, "offset_commit_completion_total", Total, "Commits that succeeded.", |t, _| t.commits.get().into()),
    Metric("connector_task_metrics", None, "running_ratio", Present, "Share of the time in which the task runs.", |_, c| c.share_of_time(c.totals.running)),
    Metric("connector_task_metrics", None, "pause_ratio", Present, "Share of the time in which the task is paused.", |_, c| c.share_of_time(c.totals.paused)),
    Metric("connector_task_metrics", None, "batch_size_avg", Present, "Average number of records in a batch.", |t, _| (t.in_batches.get() as f64 / t.batches.get().max(1) as f64).into()),
    Metric("connector_task_metrics", None, "batch_size_max", Present, "Records in the largest batch.", |t, _| t.largest_batch.get().into()),
    Metric("connector_task_metrics", None, "offset_commit_avg_time_ms", Present, "Average time of a commit.", |t, _| t.average_commit_ms()),
    Metric("connector_task_metrics", None, "offset_commit_max_time_ms", Present, "Maximum time of a commit.", |t, _| (t.max_commit_us.get() as f64 / 1000.0).into()),
    Metric("connector_task_metrics", None, "offset_commit_success_percentage", Present, "Share of the commits that succeed, from 0 to 1.", |_, c| share(c.totals.commits, c.totals.failed_commits)),
    Metric("connector_task_metrics", None, "offset_commit_failure_percentage", Present, "Share of the commits that fail, from 0 to 1.", |_, c| share(c.totals.failed_commits, c.totals.commits)),
    Metric("connector_task_metrics", None, "offset_commit_success_total", Total, "Commits that succeeded.", |t, _| t.commits.get().into()),
    Metric("connector_task_metrics", None, "offset_commit_failure_total", Total, "Commits that failed.", |t, _| t.failed_commits.get().into()),
    Metric("task_error_metrics", None, "total_record_errors", Total, "Records that could not be processed.", |t, _| t.errors.failures.get().into()),
    Metric("task_error_metrics", None, "total_record_failures", Total, "Attempts to process a record that failed.", |t, _| (t.errors.failures.get() + t.errors.retries.get()).into()),
    Metric("task_error_metrics", None, "total_records_skipped", Total, "Records that were skipped for an error.", |t, _| t.errors.skipped.get().into()),
    Metric("task_error_metrics", None, "total_retries", Total, "Operations that were retried.", |t, _| t.errors.retries.get().into()),
    Metric("task_error_metrics", None, "total_errors_logged", Total, "Errors that were logged.", |t, _| t.errors.logged.get().into()),
    Metric("task_error_metrics", None, "deadletterqueue_produce_requests", Total, "Records that were sent to the topic for dead letters.", |t, _| t.errors.letters.get().into()),
    Metric("task_error_metrics", None, "deadletterqueue_produce_failures", Total, "Dead letters that could not be sent.", |t, _| t.errors.lost_letters.get().into()),
    Metric("task_error_metrics", None, "last_error_timestamp", Present, "Time of the last error in milliseconds since 1970.", |t, _| t.errors.last_ms.get().into()),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_rates_are_about_the_recent_past() {
        let start = Instant::now();
        let at = |second: u64| start + Duration::from_secs(second);
        let mut task = TaskWindow {
            metrics: Arc::default(),
            recent: Recent::since(start),
        };
        *task.metrics.times() = Times {
            present: Some((false, start)),
            ..Times::default()
        };
        task.metrics.read.add(40);

        let change = task.change(at(20));
        assert_eq!(change.rate(change.totals.read), Number::Float(2.0));
        assert_eq!(
            change.share_of_time(change.totals.running),
            Number::Float(1.0)
        );

        let times = task.metrics.times().at(at(30));
        *task.metrics.times() = Times {
            present: Some((true, at(30))),
            ..times
        };

        let change = task.change(at(40));
        assert_eq!(
            change.share_of_time(change.totals.running),
            Number::Float(0.75)
        );
        assert_eq!(
            change.share_of_time(change.totals.paused),
            Number::Float(0.25)
        );
        assert_eq!(share(3, 1), Number::Float(0.75));
        assert_eq!(share(0, 0), Number::Float(0.0));
    }
}
