//! Pure: what to do when something fails: try again, skip the record, or give up; and when to start a task again.
//!
//! Kafka Connect's settings decide about records (KIP-298). A task that gave up is started again after a pause, which it
//! is not in Kafka Connect: a database that was unavailable for a minute needs nobody then. `errors.restart.delay.ms=-1` turns
//! that off.
#[cfg(test)]
mod tests;

use crate::{Error, config_def::Config};
use client::TopicPartition;
use std::time::Duration;

/// The first pause before a failed operation is repeated. It doubles each time.
const FIRST_DELAY: Duration = Duration::from_millis(300);

/// What the worker does for a record when something fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Transformation,
    KeyConverter,
    ValueConverter,
    HeaderConverter,
    TaskPoll,
    TaskPut,
    KafkaProduce,
}

impl Stage {
    /// The stage's name in headers of dead letters.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Transformation => "TRANSFORMATION",
            Self::KeyConverter => "KEY_CONVERTER",
            Self::ValueConverter => "VALUE_CONVERTER",
            Self::HeaderConverter => "HEADER_CONVERTER",
            Self::TaskPoll => "TASK_POLL",
            Self::TaskPut => "TASK_PUT",
            Self::KafkaProduce => "KAFKA_PRODUCE",
        }
    }

    /// The setting that is probably wrong if no record passes the stage.
    fn setting(self) -> &'static str {
        match self {
            Self::Transformation => "transforms",
            Self::KeyConverter => "key.converter",
            Self::ValueConverter => "value.converter",
            Self::HeaderConverter => "header.converter",
            Self::TaskPoll | Self::TaskPut | Self::KafkaProduce => "connector.class",
        }
    }
}

/// A record that could not be processed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub stage: Stage,
    /// The plug-in that failed.
    pub class: String,
    pub error: Error,
}

impl Failure {
    /// Returns the error of a task that does not tolerate this one. `place` names the record.
    pub(crate) fn into_error(self, place: &str) -> Error {
        let (stage, class) = (self.stage.name(), self.class);
        let what = format!("Tolerance exceeded in error handler: {stage} in {class} failed for {place}");
        Error::new(what).because(self.error).for_setting(self.stage.setting())
    }
}

/// How a connector wants errors to be treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Policy {
    /// How long to repeat a failed operation. `None` is without end.
    retry_timeout: Option<Duration>,
    max_delay: Duration,
    /// Whether bad records are skipped (`errors.tolerance=all`).
    pub skips: bool,
    pub logs: bool,
    /// Whether logs name the record's place.
    pub logs_records: bool,
}

impl Policy {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            retry_timeout: config.millis("errors.retry.timeout"),
            max_delay: config.millis("errors.retry.delay.max.ms").unwrap_or(Duration::MAX),
            skips: config.string("errors.tolerance") == "all",
            logs: config.boolean("errors.log.enable"),
            logs_records: config.boolean("errors.log.include.messages"),
        }
    }

    /// Returns how long to wait before an operation is repeated that has failed `attempts` times within `elapsed`. `None`
    /// gives up.
    pub(crate) fn retry_after(&self, error: &Error, attempts: u32, elapsed: Duration) -> Option<Duration> {
        let delay = self.delay(attempts);
        let fits = self.retry_timeout.is_none_or(|limit| elapsed + delay <= limit);
        (error.is_retriable() && fits).then_some(delay)
    }

    /// Returns the pause after this many failures in a row.
    pub(crate) fn delay(&self, attempts: u32) -> Duration {
        doubled(FIRST_DELAY, attempts, self.max_delay)
    }
}

/// Returns `first`, doubled for each attempt after the first one, but at most `longest`.
fn doubled(first: Duration, attempts: u32, longest: Duration) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(attempts.saturating_sub(1))).min(longest)
}

/// Ends the reason of a failure that each restart would meet again, after sending the same records.
pub(crate) const NO_RESTART: &str = "The task does not start again by itself, because its records have no offsets, so that those before this one \
    would be repeated. Correct the record or set `errors.tolerance=all`, and restart the task";

/// When a failed task is started again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Restarts {
    /// `None` leaves failed tasks alone.
    first_delay: Option<Duration>,
    max_delay: Duration,
    failures: u32,
}

impl Restarts {
    /// Reads `errors.restart.delay.ms` and `errors.restart.delay.max.ms` of a connector.
    pub fn new(config: &Config) -> Self {
        let max_delay = config.millis("errors.restart.delay.max.ms").unwrap_or(Duration::MAX);
        Self { first_delay: config.millis("errors.restart.delay.ms"), max_delay, failures: 0 }
    }

    /// Counts a failure, and returns the pause before the next start. A task that ran longer than the longest pause had
    /// recovered, so it begins with the shortest one again.
    pub fn failed_after(&mut self, ran: Duration) -> Option<Duration> {
        let first = self.first_delay?;
        self.failures = if ran > self.max_delay { 1 } else { self.failures.saturating_add(1) };
        Some(doubled(first, self.failures, self.max_delay))
    }

    /// Does the same for a task, unless the reason of its failure rules a restart out.
    pub(crate) fn task_failed(&mut self, ran: Duration, trace: &str) -> Option<Duration> {
        self.failed_after(ran).filter(|_| !trace.ends_with(NO_RESTART))
    }
}

/// Adds to the reason of a failure when the next start is.
pub(crate) fn with_next_start(trace: String, pause: Option<Duration>) -> String {
    match pause {
        Some(pause) => format!("{trace}\nStarts again after {pause:?}"),
        None => trace,
    }
}

/// Returns the headers that tell about a dead letter why it is one (`errors.deadletterqueue.context.headers.enable`).
pub(crate) fn context_headers(
    connector: &str,
    task: usize,
    at: &TopicPartition,
    offset: i64,
    failure: &Failure,
) -> [(&'static str, String); 10] {
    // Programs that read dead letters look for the exceptions of Java.
    let exception = match failure.stage {
        _ if failure.error.is_retriable() => "org.apache.kafka.connect.errors.RetriableException",
        Stage::TaskPoll | Stage::TaskPut | Stage::KafkaProduce => {
            "org.apache.kafka.connect.errors.ConnectException"
        }
        _ => "org.apache.kafka.connect.errors.DataException",
    };
    [
        ("__connect.errors.topic", at.topic.to_string()),
        ("__connect.errors.partition", at.partition.to_string()),
        ("__connect.errors.offset", offset.to_string()),
        ("__connect.errors.connector.name", connector.to_owned()),
        ("__connect.errors.task.id", task.to_string()),
        ("__connect.errors.stage", failure.stage.name().to_owned()),
        ("__connect.errors.class.name", failure.class.clone()),
        ("__connect.errors.exception.class.name", exception.to_owned()),
        ("__connect.errors.exception.message", failure.error.to_string()),
        ("__connect.errors.exception.stacktrace", failure.error.trace()),
    ]
}
