//! Decides about the records that fail in a query, and tells people: in the processing log, and by
//! counts.
//!
//! The [`FailurePolicy`] decides only about what is wrong with a record itself. Everything else
//! stops the query.
use super::{
    failure_policy::FailurePolicy,
    processing_log::{Entry, Problem, ProcessingLog},
};
use ksql_plan::{
    eval::{LogEntry, OVER_BUDGET},
    text::without_literals,
};
use ksql_topology::topology::{
    Host, MisplacedKey, RecordError, RowCounts, Tally, Target, TopicTallies, is_reading_state,
};
use parking_lot::Mutex;
use sql_runtime::runtime::outage::RegistryWait;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use streams::{Decision, ErrorKind, ErrorPolicy, FailedRecord};

const HIDDEN: &str =
    "[hidden, because it can quote a record; see ksql.logging.processing.rows.include]";
/// The latest failure is cut to this length.
const MAX_FAILURE_BYTES: usize = 1000;

/// What one query has done on this server.
#[derive(Debug)]
pub struct Observer {
    id: String,
    host: Arc<Host>,
    log: Option<Arc<ProcessingLog>>,
    hides_values: bool,
    /// Whether a record has stopped the query, so that its error can quote one.
    has_failed_record: AtomicBool,
    is_over_budget: AtomicBool,
    /// The latest error that came from the check of the owner's rights.
    owner_refusal: Mutex<Option<String>>,
    /// Why the latest record or expression has failed. It can quote the record.
    latest_failure: Mutex<Option<String>>,
    pub rows: Arc<RowCounts>,
    /// Records that were skipped because they cannot be read.
    pub unreadable: TopicTallies,
    /// Records that the view of a table has skipped because they have no key.
    pub keyless: Tally,
    /// Expressions that have failed, and records that were skipped for want of a timestamp.
    pub failed: Arc<Tally>,
    /// Only the expressions. Their records are not skipped, so no task counts them.
    pub failed_expressions: Tally,
    /// Results that could not be written.
    pub unwritable: Arc<Tally>,
    /// Records whose window had closed.
    pub late: Arc<Tally>,
    /// Records of any of these kinds that went to the dead letter queue.
    pub(crate) dead_letters: Tally,
}

impl Observer {
    pub fn new(id: &str, host: &Arc<Host>) -> Arc<Self> {
        Self::with_log(id, host, None, false)
    }

    pub(crate) fn with_log(
        id: &str,
        host: &Arc<Host>,
        log: Option<Arc<ProcessingLog>>,
        hides_values: bool,
    ) -> Arc<Self> {
        Arc::new(Self {
            id: id.to_owned(),
            host: Arc::clone(host),
            log,
            hides_values,
            has_failed_record: AtomicBool::new(false),
            is_over_budget: AtomicBool::new(false),
            owner_refusal: Mutex::default(),
            latest_failure: Mutex::default(),
            rows: Arc::default(),
            unreadable: TopicTallies::default(),
            keyless: Tally::default(),
            failed: Arc::default(),
            unwritable: Arc::default(),
            late: Arc::default(),
            dead_letters: Tally::default(),
            failed_expressions: Tally::default(),
        })
    }

    /// Returns the host for a topology of the query.
    pub fn host(self: &Arc<Self>, wait: &Arc<RegistryWait>) -> Arc<Host> {
        let clock = Arc::clone(&self.host);
        let observer = Arc::clone(self);
        let log = move |entry: LogEntry| {
            observer.note_failure(&entry.message);
            let is_over_budget = entry.is_over_budget();
            let LogEntry { message, cause } = if observer.hides_values {
                without_values(&entry)
            } else {
                entry
            };
            observer.failed_expressions.add((observer.host.now)());
            observer
                .is_over_budget
                .fetch_or(is_over_budget, Ordering::Relaxed);
            observer.report(Entry {
                problem: Problem::Processing,
                message,
                cause,
                record: None,
            });
        };

        wait.exempt_threads(is_reading_state);
        let registry = self
            .host
            .registry
            .as_ref()
            .map(|registry| wait.around(registry));
        Arc::new(Host {
            now: Box::new(move || (clock.now)()),
            log: Box::new(log),
            registry,
        })
    }

    /// Whether a value or a row is missing because the budget of expressions was too small.
    pub(crate) fn is_over_budget(&self) -> bool {
        self.is_over_budget.load(Ordering::Relaxed)
    }

    /// Returns the error policy of the query.
    pub fn policy(self: &Arc<Self>, wait: &Arc<RegistryWait>, rules: FailurePolicy) -> ErrorPolicy {
        let sources = rules.source_topics.clone();
        let needs_records = rules.dead_letter_topic.is_some()
            || self.log.as_ref().is_some_and(|log| log.includes_rows);
        let observer = Arc::clone(self);
        let wait = Arc::clone(wait);
        let decide = move |problem: Option<Problem>, failed: &FailedRecord<'_>| {
            let decision = match problem {
                _ if rules.fails_on_panic && failed.is_panic() => Decision::Fail,
                Some(problem) if wait.failure().is_none() => {
                    observer.decide(problem, failed, &rules, &wait)
                }
                // The record is not to blame, or may not be, so it must not be skipped.
                _ => Decision::Fail,
            };

            let stops_query = matches!(decision, Decision::Fail);
            observer
                .has_failed_record
                .fetch_or(stops_query, Ordering::Relaxed);
            decision
        };

        let decide_late = decide.clone();
        let counted_sources = sources.clone();
        let policy = ErrorPolicy::new(move |failed| decide(problem(failed, &sources), failed))
            .on_late(move |late| decide_late(Some(Problem::Late), late))
            .count_as(move |failed| match problem(failed, &counted_sources) {
                Some(Problem::Deserialization { .. }) => "unreadable",
                Some(Problem::Serialization { .. } | Problem::Production) => "unwritable",
                _ => "failed",
            });

        let policy = if self.hides_values {
            policy.without_logged_causes()
        } else {
            policy
        };
        if needs_records {
            policy
        } else {
            policy.without_copies()
        }
    }

    /// Decides what happens to a bad record, and reports it.
    fn decide(
        &self,
        problem: Problem,
        failed: &FailedRecord<'_>,
        rules: &FailurePolicy,
        wait: &RegistryWait,
    ) -> Decision {
        // With a rejected schema, skipping would drop every result.
        let blames_schema =
            matches!(problem, Problem::Serialization { .. }) && wait.has_rejected_schema();
        let decision = if blames_schema {
            Decision::Fail
        } else {
            rules.decide(&problem)
        };

        if matches!(decision, Decision::DeadLetter(_)) {
            self.dead_letters.add((self.host.now)());
        }
        self.report_record(problem, failed);
        decision
    }

    /// Returns when the last record error happened, or 0.
    pub fn last_error_ms(&self) -> i64 {
        let unreadable = self
            .unreadable
            .counts()
            .into_iter()
            .map(|(topic, _)| self.unreadable.of(&topic).last_ms());
        unreadable
            .chain([&self.late, &self.failed, &self.unwritable].map(|it| it.last_ms()))
            .fold(0, i64::max)
    }

    /// Returns how many records of all topics could not be read.
    pub fn unreadable_count(&self) -> u64 {
        let by_topic = self.unreadable.counts();
        by_topic.into_iter().map(|(_, count)| count).sum()
    }

    /// Returns the counts by their names in the status of a query.
    pub fn counts(&self) -> [(&'static str, u64); 5] {
        [
            ("late", self.late.count()),
            ("unreadable", self.unreadable_count()),
            ("failed", self.failed.count()),
            ("unwritable", self.unwritable.count()),
            ("deadLetters", self.dead_letters.count()),
        ]
    }

    pub fn report_record(&self, problem: Problem, failed: &FailedRecord<'_>) {
        let what = match &problem {
            Problem::Deserialization { target, .. } => {
                format!("Failed to deserialize the {target} of a record")
            }
            Problem::Serialization { target, .. } => {
                format!("Failed to serialize the {target} of a result")
            }
            Problem::Production => "Failed to produce a result".to_owned(),
            Problem::Late => "A record is late".to_owned(),
            Problem::Timestamp | Problem::Processing | Problem::Thread => {
                "Failed to process a record".to_owned()
            }
        };

        let place = match (failed.partition, failed.record) {
            (Some(at), Some(record)) if failed.kind != ErrorKind::Produce => {
                format!(
                    " (topic {}, partition {}, offset {})",
                    at.topic, at.partition, record.offset
                )
            }
            _ => String::new(),
        };

        let record = failed.record.and_then(|record| match problem {
            Problem::Deserialization {
                target: Target::Key,
                ..
            } => record.key.clone(),
            _ => record.value.clone(),
        });

        if !matches!(problem, Problem::Late) {
            self.note_failure(&format!("{what}{place}: {}", failed.error));
        }

        let cause = if self.hides_values {
            HIDDEN.to_owned()
        } else {
            failed.error.to_string()
        };
        self.report(Entry {
            problem,
            message: format!("{what}{place}: {cause}"),
            cause,
            record,
        });
    }

    fn note_failure(&self, reason: &str) {
        let end = reason.floor_char_boundary(MAX_FAILURE_BYTES);
        *self.latest_failure.lock() = Some(reason[..end].to_owned());
    }

    /// Returns why the latest record has failed. Only readers of the query's sources may see it.
    pub fn latest_failure(&self) -> Option<String> {
        self.latest_failure.lock().clone()
    }

    /// Notes that this error comes from the check of the owner's rights. Call it before the error
    /// is reported.
    pub fn note_owner_refusal(&self, error: &str) {
        *self.owner_refusal.lock() = Some(error.to_owned());
    }

    /// Returns the latest noted error.
    pub fn owner_refusal(&self) -> Option<String> {
        self.owner_refusal.lock().clone()
    }

    /// Whether an error of the query is the noted one, and therefore quotes no record.
    pub fn is_owner_refusal(&self, error: &str) -> bool {
        self.owner_refusal.lock().as_deref() == Some(error)
    }

    /// Returns what a log may show of the query's error.
    pub fn loggable<'a>(&self, error: &'a str) -> &'a str {
        let can_quote =
            self.has_failed_record.load(Ordering::Relaxed) && !self.is_owner_refusal(error);
        if self.hides_values && can_quote {
            "[hidden]; SHOW QUERIES has the reason"
        } else {
            error
        }
    }

    /// Counts a record of a table that has no key.
    pub fn count_keyless(&self) {
        self.keyless.add((self.host.now)());
    }

    /// Notes in the processing log that the query has stopped.
    pub fn report_failure(&self, cause: &str) {
        let message = "The query has failed, and restarts".to_owned();
        let cause = self.loggable(cause).to_owned();
        if let Some(log) = &self.log {
            log.add(
                &self.id,
                (self.host.now)(),
                &Entry {
                    problem: Problem::Thread,
                    message,
                    cause,
                    record: None,
                },
            );
        }
    }

    fn report(&self, entry: Entry) {
        let now = (self.host.now)();
        match &entry.problem {
            Problem::Deserialization { topic, .. } => self.unreadable.of(topic).add(now),
            Problem::Late => self.late.add(now),
            Problem::Timestamp | Problem::Processing | Problem::Thread => self.failed.add(now),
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

/// Keeps which expression has failed, without its literals.
fn without_values(entry: &LogEntry) -> LogEntry {
    let LogEntry { message, cause } = entry;
    let what = without_literals(
        message
            .strip_suffix(cause.as_str())
            .unwrap_or(message)
            .trim_end_matches([':', ' ']),
    );
    let cause = if entry.is_over_budget() {
        OVER_BUDGET
    } else {
        HIDDEN
    };
    LogEntry {
        message: format!("{what}: {cause}"),
        cause: cause.to_owned(),
    }
}

/// Returns what is wrong with a record. `None` if its bytes are not to blame, as when an internal
/// topic is damaged.
fn problem(failed: &FailedRecord<'_>, sources: &[String]) -> Option<Problem> {
    if failed.error.is::<MisplacedKey>()
        || failed
            .error
            .downcast_ref()
            .is_some_and(ksql_plan::eval::RowError::is_fatal)
    {
        return None;
    }

    let topic = || {
        failed
            .partition
            .map_or_else(String::new, |at| at.topic.to_string())
    };
    Some(match (failed.error.downcast_ref(), failed.kind) {
        (Some(RecordError::Unreadable(target, _)), _) => Problem::Deserialization {
            target: *target,
            topic: topic(),
        },
        (Some(RecordError::Unwritable(target, _)), _) => Problem::Serialization { target: *target },
        (Some(RecordError::NoTimestamp(_)), _) => Problem::Timestamp,
        (None, ErrorKind::Process) => Problem::Processing,
        (None, ErrorKind::Serialize) => Problem::Serialization {
            target: Target::Value,
        },
        (None, ErrorKind::Produce) => Problem::Production,
        // Its time is negative, or in the future.
        (None, ErrorKind::Deserialize) if sources.contains(&topic()) => Problem::Timestamp,
        (None, ErrorKind::Deserialize) => return None,
    })
}
