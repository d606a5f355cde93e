//! Decides about the records that fail in a query, and tells people: in the processing log, and by counts.
//!
//! Only what is wrong with a record itself skips it. A result that cannot be written stops the query, unless
//! `ksql.fail.on.production.error` is false. Everything else always stops it.
use super::{
    outage::RegistryWait,
    processing_log::{Entry, Problem, ProcessingLog},
};
use crate::{
    engine::find_setting,
    eval::LogEntry,
    topology::{Host, MisplacedKey, RecordError, RowCounts, Tally, Target, TopicTallies},
};
use std::{collections::BTreeMap, sync::Arc};
use streams::{Decision, ErrorKind, ErrorPolicy, FailedRecord};

/// What one query has done on this server.
#[derive(Debug)]
pub(super) struct Observer {
    id: String,
    host: Arc<Host>,
    log: Option<Arc<ProcessingLog>>,
    pub rows: Arc<RowCounts>,
    /// Records that were skipped because they cannot be read.
    pub unreadable: TopicTallies,
    /// Expressions that have failed, and records that were skipped for want of a timestamp.
    pub failed: Arc<Tally>,
    /// Results that could not be written.
    pub unwritable: Arc<Tally>,
}

impl Observer {
    pub(super) fn new(id: &str, host: &Arc<Host>, log: Option<Arc<ProcessingLog>>) -> Arc<Self> {
        let (rows, unreadable, failed, unwritable) = Default::default();
        Arc::new(Self {
            id: id.to_owned(),
            host: Arc::clone(host),
            log,
            rows,
            unreadable,
            failed,
            unwritable,
        })
    }

    /// Returns the host for a topology of the query.
    pub(super) fn host(self: &Arc<Self>, wait: &Arc<RegistryWait>) -> Arc<Host> {
        let (clock, observer) = (Arc::clone(&self.host), Arc::clone(self));
        let log = move |LogEntry { message, cause }| {
            observer.report(Entry { problem: Problem::Processing, message, cause, record: None });
        };
        let registry = self.host.registry.as_ref().map(|registry| wait.around(registry));
        Arc::new(Host { now: Box::new(move || (clock.now)()), log: Box::new(log), registry })
    }

    /// Returns the error policy of the query.
    pub(super) fn policy(self: &Arc<Self>, wait: &Arc<RegistryWait>, skips_unwritable: bool) -> ErrorPolicy {
        let (observer, wait) = (Arc::clone(self), Arc::clone(wait));
        let policy = ErrorPolicy::new(move |failed| {
            let Some(problem) = problem(failed).filter(|_| wait.failure().is_none()) else {
                return Decision::Fail;
            };
            let is_write = matches!(problem, Problem::Serialization { .. } | Problem::Production);
            observer.report_record(problem, failed);
            if is_write && !skips_unwritable { Decision::Fail } else { Decision::Skip }
        });
        let logs_rows = self.log.as_ref().is_some_and(|log| log.includes_rows);
        if logs_rows { policy } else { policy.without_copies() }
    }

    pub(super) fn report_record(&self, problem: Problem, failed: &FailedRecord<'_>) {
        let what = match &problem {
            Problem::Deserialization { target, .. } => {
                format!("Failed to deserialize the {target} of a record")
            }
            Problem::Serialization { target, .. } => format!("Failed to serialize the {target} of a result"),
            Problem::Production => "Failed to produce a result".to_owned(),
            Problem::Processing | Problem::Thread => "Failed to process a record".to_owned(),
        };
        let place = match (failed.partition, failed.record) {
            (Some(at), Some(record)) if failed.kind != ErrorKind::Produce => {
                format!(" (topic {}, partition {}, offset {})", at.topic, at.partition, record.offset)
            }
            _ => String::new(),
        };
        let record = failed.record.and_then(|record| match problem {
            Problem::Deserialization { target: Target::Key, .. } => record.key.clone(),
            _ => record.value.clone(),
        });
        let cause = failed.error.to_string();
        self.report(Entry { problem, message: format!("{what}{place}: {cause}"), cause, record });
    }

    /// Notes in the processing log that the query has stopped.
    pub(super) fn report_failure(&self, cause: &str) {
        let (message, cause) = ("The query has failed, and restarts".to_owned(), cause.to_owned());
        if let Some(log) = &self.log {
            log.add(
                &self.id,
                (self.host.now)(),
                &Entry { problem: Problem::Thread, message, cause, record: None },
            );
        }
    }

    fn report(&self, entry: Entry) {
        let now = (self.host.now)();
        match &entry.problem {
            Problem::Deserialization { topic, .. } => self.unreadable.of(topic).add(now),
            Problem::Processing | Problem::Thread => self.failed.add(now),
            Problem::Serialization { .. } | Problem::Production => self.unwritable.add(now),
        }
        if let Some(log) = &self.log {
            log.add(&self.id, now, &entry);
        }
        (self.host.log)(LogEntry {
            message: format!("query {}: {}", self.id, entry.message),
            cause: entry.cause,
        });
    }
}

/// Returns what is wrong with a record. `None` if its bytes are not to blame, as when an internal topic is damaged.
fn problem(failed: &FailedRecord<'_>) -> Option<Problem> {
    if failed.error.is::<MisplacedKey>() {
        return None;
    }
    let topic = || failed.partition.map_or_else(String::new, |at| at.topic.to_string());
    Some(match (failed.error.downcast_ref(), failed.kind) {
        (Some(RecordError::Unreadable(target, _)), _) => {
            Problem::Deserialization { target: *target, topic: topic() }
        }
        (Some(RecordError::Unwritable(target, _)), _) => Problem::Serialization { target: *target },
        (Some(RecordError::NoTimestamp(_)), _) | (None, ErrorKind::Process) => Problem::Processing,
        (None, ErrorKind::Serialize) => Problem::Serialization { target: Target::Value },
        (None, ErrorKind::Produce) => Problem::Production,
        (None, ErrorKind::Deserialize) => return None,
    })
}

/// Whether a query with these settings goes on when a result cannot be written.
pub(super) fn skips_unwritable(settings: &BTreeMap<String, String>) -> bool {
    // The only handler that is accepted continues.
    let has = |name| find_setting(settings, name).is_some();
    match find_setting(settings, "ksql.fail.on.production.error") {
        Some(fails) => fails.eq_ignore_ascii_case("false"),
        None => has("production.exception.handler") || has("default.production.exception.handler"),
    }
}
