//! Pure: what to do when something fails: try again, skip the record, or give up.
//!
//! Kafka Connect's settings decide about records (KIP-298).
#[cfg(test)]
mod tests;

use crate::{Error, config_def::Config, herder::restarts::doubled};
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
        let stage = self.stage.name();
        let class = self.class;
        let what = format!("{TOLERANCE_EXCEEDED}{stage} in {class} failed for {place}");
        Error::new(what)
            .because(self.error)
            .for_setting(self.stage.setting())
    }
}

const TOLERANCE_EXCEEDED: &str = "Tolerance exceeded in error handler: ";

/// Returns the stage and the plug-in from the trace of a bad record. The rest can quote the record.
/// `None` for any other trace.
pub(crate) fn without_record(trace: &str) -> Option<&str> {
    Some(trace.split_once(" failed for ")?.0).filter(|start| start.starts_with(TOLERANCE_EXCEEDED))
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
            max_delay: config
                .millis("errors.retry.delay.max.ms")
                .unwrap_or(Duration::MAX),
            skips: config.string("errors.tolerance") == "all",
            logs: config.boolean("errors.log.enable"),
            logs_records: config.boolean("errors.log.include.messages"),
        }
    }

    /// Returns how long to wait before an operation is repeated that has failed `attempts` times
    /// within `elapsed`. `None` gives up.
    pub(crate) fn retry_after(
        &self,
        error: &Error,
        attempts: u32,
        elapsed: Duration,
    ) -> Option<Duration> {
        let delay = self.delay(attempts);
        let fits = self
            .retry_timeout
            .is_none_or(|limit| elapsed + delay <= limit);
        (error.is_retriable() && fits).then_some(delay)
    }

    /// Returns the pause after this many failures in a row.
    pub(crate) fn delay(&self, attempts: u32) -> Duration {
        doubled(FIRST_DELAY, attempts, self.max_delay)
    }
}

/// Returns the headers that tell about a dead letter why it is one
/// (`errors.deadletterqueue.context.headers.enable`).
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
        (
            "__connect.errors.exception.class.name",
            exception.to_owned(),
        ),
        (
            "__connect.errors.exception.message",
            failure.error.to_string(),
        ),
        (
            "__connect.errors.exception.stacktrace",
            failure.error.trace(),
        ),
    ]
}
