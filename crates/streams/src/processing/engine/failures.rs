//! What becomes of a record that fails or is dropped.

use super::Engine;
use crate::model::{
    drops::{DropReason, Drops},
    error::{
        BoxError, Decision, Error, ErrorKind, ErrorPolicy, FailedRecord, FailedResult, Failure,
        is_outage,
    },
    record::{Headers, InputRecord, OutputRecord, Partitioning},
    source_record,
    watermark::without_internal_headers,
};
use client::TopicPartition;
use std::{collections::BTreeMap, fmt, sync::Arc};

/// A record that has failed or is dropped, with as much as is known of it.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    pub(crate) node: &'a Arc<str>,
    pub(crate) position: Option<(&'a TopicPartition, i64)>,
    pub(crate) record: Option<&'a InputRecord>,
    pub(crate) timestamp: i64,
}

impl Subject<'_> {
    fn place(&self) -> String {
        match self.position {
            Some((partition, offset)) => format!("{partition} at offset {offset}"),
            None if self.record.is_some() => "an unknown partition".to_owned(),
            None => "a timer".to_owned(),
        }
    }
}

impl fmt::Display for Subject<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "in `{}`, from {}, with timestamp {}",
            self.node,
            self.place(),
            self.timestamp
        )
    }
}

/// Applies the error policy, and counts the records that give no result.
#[derive(Default)]
pub(crate) struct ErrorHandler {
    pub(crate) policy: ErrorPolicy,
    pub(crate) drops: Drops,
    /// The counts of [`ErrorPolicy::count_as`], with those of earlier tasks.
    pub(crate) skipped: BTreeMap<String, u64>,
    /// Whether records can fail for a timestamp in the future.
    pub(crate) checks_future: bool,
}

/// The error of a late record.
#[derive(Debug, thiserror::Error)]
#[error(
    "the record is late: its timestamp is {timestamp}, and the watermark is {watermark}; {advice}"
)]
struct LateRecord {
    timestamp: i64,
    watermark: i64,
    advice: &'static str,
}

impl ErrorHandler {
    /// Adds to one of the counts that are committed.
    pub(crate) fn count(&mut self, name: &str, records: u64) {
        *self.skipped.entry(name.to_owned()).or_default() += records;
    }

    /// Asks the policy. Returns the dead letter if there is one, and an error if the task must
    /// stop.
    pub(crate) fn handle(
        &mut self,
        subject: Subject<'_>,
        failure: Failure,
        wall_time: i64,
    ) -> Result<Option<OutputRecord>, Error> {
        let (kind, error) = match failure {
            Failure::Record(kind, error) => (kind, error),
            Failure::Fatal(error) => return Err(*error),
        };
        let error = match error.downcast::<FailedResult>() {
            Ok(result) => {
                let FailedResult { cause, content } = *result;
                let subject = Subject {
                    position: None,
                    record: Some(&content),
                    ..subject
                };
                return self.handle(subject, Failure::Record(kind, cause), wall_time);
            }
            Err(error) => error,
        };

        let Subject {
            node,
            position,
            record,
            timestamp,
        } = subject;
        let partition = position.map(|(partition, _)| partition);
        let failed = FailedRecord {
            kind,
            node,
            partition,
            record,
            error: &error,
        };

        let (reason, decision) = if error.is::<LateRecord>() {
            (DropReason::Late, self.policy.decide_late(&failed))
        } else {
            (
                kind.into(),
                if is_outage(&*error) {
                    Decision::Fail
                } else {
                    self.policy.decide(&failed)
                },
            )
        };

        if let Some(counter) = self
            .policy
            .counter
            .as_ref()
            .filter(|_| !matches!(decision, Decision::Fail))
        {
            let name = if reason == DropReason::Late {
                "late"
            } else {
                counter(&failed)
            };
            for name in matches!(decision, Decision::DeadLetter(_))
                .then_some("deadLetters")
                .into_iter()
                .chain([name])
            {
                self.count(name, 1);
            }
        }

        let chain = transport::Chain(&*error);
        let cause: &dyn std::fmt::Display = if self.policy.logs_causes {
            &chain
        } else {
            &"[hidden]"
        };

        match decision {
            Decision::Skip => {
                self.drops
                    .add(reason, wall_time, format_args!("{subject}: {cause}"));
                Ok(None)
            }
            Decision::DeadLetter(topic) => {
                self.drops.add(
                    reason,
                    wall_time,
                    format_args!("{subject}, sent to `{topic}`: {cause}"),
                );

                // Negative and future timestamps are refused, and they may be what has failed.
                let timestamp = record.map_or(timestamp, |record| record.timestamp).max(0);
                let timestamp = if self.checks_future {
                    timestamp.min(wall_time)
                } else {
                    timestamp
                };
                Ok(Some(OutputRecord {
                    timestamp,
                    ..dead_letter(topic, &failed)
                }))
            }
            Decision::Fail => Err(Error::Record {
                kind,
                node: Arc::clone(node),
                place: subject.place(),
                source: error,
            }),
        }
    }
}

impl Engine {
    /// Adds the source record of the current one to the headers for a repartition topic.
    #[cold]
    pub(crate) fn carry_source(&self, headers: &mut Headers) {
        let Some(at) = &self.current.partition else {
            return;
        };
        let Some(input) = self.current.for_policy(&self.errors.policy) else {
            return;
        };
        let carried = if source_record::is_carrier(at) {
            input
                .headers
                .last(source_record::HEADER)
                .map(|it| bytes::Bytes::copy_from_slice(it))
        } else {
            source_record::encode(at, &input)
        };
        if let Some(carried) = carried {
            headers.push(source_record::HEADER, carried);
        }
    }

    /// Counts and logs the current record, which the current operator does not process.
    pub(crate) fn drop_record(&mut self, reason: DropReason) {
        let node = &self.nodes[self.node].name;
        let timestamp = self.current.timestamp;
        let subject = Subject {
            node,
            position: self.current.position(),
            record: None,
            timestamp,
        };
        self.errors
            .drops
            .add(reason, self.clocks.wall_time, format_args!("{subject}"));
    }

    /// Counts the current record as late, and asks the policy about it.
    #[cold]
    pub(crate) fn drop_late(&mut self, watermark: i64) -> Result<(), Failure> {
        let clock = self
            .clocks
            .operators
            .iter()
            .find(|clock| clock.nodes.contains(&self.node));

        // The sides of a join share a clock.
        let advice = match clock
            .filter(|clock| clock.nodes.len() > 1)
            .map(|clock| clock.watermark)
        {
            Some(None) => {
                "raise the grace period, or set `mainstem.watermark.mode=always` if one input is \
                 written ahead of the other"
            }
            Some(Some(_)) => {
                "raise the grace period, or the idle timeout of its source (IDLE_TIMEOUT in SQL) \
                 if one input is written ahead of the other"
            }
            None => {
                "a longer grace period would accept it, or a longer idle timeout of its source \
                 (IDLE_TIMEOUT in SQL) if the producer had paused"
            }
        };

        let error: BoxError = Box::new(LateRecord {
            timestamp: self.current.timestamp,
            watermark,
            advice,
        });
        self.failed(self.node, Failure::process(error))
    }

    /// Asks the policy about the current record, which `at` could not process.
    pub(super) fn failed(&mut self, at: usize, failure: Failure) -> Result<(), Failure> {
        let position = self
            .current
            .position()
            .map(|(partition, offset)| (partition.clone(), offset));
        let record = self.current.for_policy(&self.errors.policy);
        self.failed_record(at, failure, position, record.as_ref())
    }

    /// Asks the policy about any record, such as one that has waited in a store.
    pub(crate) fn failed_record(
        &mut self,
        at: usize,
        failure: Failure,
        position: Option<(TopicPartition, i64)>,
        record: Option<&InputRecord>,
    ) -> Result<(), Failure> {
        if let Some((partition, offset)) = &position {
            self.stages.note_effect(partition, *offset);
        }
        let (partition, offset) = position.unzip();
        let node = &self.nodes[at].name;
        let timestamp = self.current.timestamp;
        let subject = Subject {
            node,
            position: partition.as_ref().zip(offset),
            record,
            timestamp,
        };
        self.outputs.extend(
            self.errors
                .handle(subject, failure, self.clocks.wall_time)?,
        );
        Ok(())
    }
}

/// The record as it came in, with the headers of KIP-1034.
pub(crate) fn dead_letter(topic: Arc<str>, failed: &FailedRecord<'_>) -> OutputRecord {
    let is_carried = failed.partition.is_some_and(source_record::is_carrier);
    let (partition, record) = match failed
        .record
        .filter(|_| is_carried)
        .and_then(source_record::decode)
    {
        Some((partition, record)) => (Some(partition), record),
        None => (
            failed.partition.cloned(),
            failed.record.cloned().unwrap_or_default(),
        ),
    };
    let mut headers = without_internal_headers(&record.headers);
    let kind = match failed.kind {
        _ if failed.error.is::<LateRecord>() => "LateRecordException",
        ErrorKind::Deserialize => "DeserializationException",
        ErrorKind::Process => "ProcessingException",
        ErrorKind::Serialize => "SerializationException",
        ErrorKind::Produce => "RecordTooLargeException",
    };
    headers.push("__streams.errors.exception", kind);
    headers.push("__streams.errors.message", failed.error.to_string());

    if let Some(partition) = partition {
        headers.push("__streams.errors.topic", partition.topic.to_string());
        headers.push(
            "__streams.errors.partition",
            partition.partition.to_string(),
        );
        headers.push("__streams.errors.offset", record.offset.to_string());
    }

    OutputRecord {
        topic,
        partition: Partitioning::ByKey,
        timestamp: record.timestamp,
        key: record.key,
        value: record.value,
        headers,
    }
}
