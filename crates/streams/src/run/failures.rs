//! What becomes of a record that fails or is dropped, and where it came from.

use super::Run;
use crate::{
    drops::{DropReason, Drops},
    error::{Decision, Error, ErrorKind, ErrorPolicy, FailedRecord, Failure, is_outage},
    record::{InputRecord, OutputRecord, Partitioning},
};
use bytes::Bytes;
use client::TopicPartition;
use std::{fmt, sync::Arc};

/// The input record that has caused something; `None` in a punctuation.
pub(crate) type Origin = Option<RecordOrigin>;

/// An input record, for results that go on after its batch has ended.
#[derive(Clone, Debug)]
pub(crate) struct RecordOrigin {
    pub(crate) partition: TopicPartition,
    pub(crate) offset: i64,
    /// Only kept if the policy may look at it.
    pub(crate) record: Option<Arc<InputRecord>>,
}

impl RecordOrigin {
    /// The bytes that it keeps in memory.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        self.record.as_ref().map_or(0, |record| size_of::<InputRecord>() + record.size())
    }
}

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

    /// Asks the policy. Returns the dead letter if there is one, and an error if the task must stop.
    pub(crate) fn judge(
        &self,
        failure: Failure,
        policy: &ErrorPolicy,
        drops: &mut Drops,
        wall_time: i64,
    ) -> Result<Option<OutputRecord>, Error> {
        let (kind, error) = match failure {
            Failure::Record(kind, error) => (kind, error),
            Failure::Fatal(error) => return Err(*error),
        };
        let partition = self.position.map(|(partition, _)| partition);
        let failed = FailedRecord { kind, node: self.node, partition, record: self.record, error: &error };
        let decision = if is_outage(&*error) { Decision::Fail } else { policy.decide(&failed) };
        let cause = transport::Chain(&*error);
        match decision {
            Decision::Skip => {
                drops.add(kind.into(), wall_time, format_args!("{self}: {cause}"));
                Ok(None)
            }
            Decision::DeadLetter(topic) => {
                drops.add(kind.into(), wall_time, format_args!("{self}, sent to `{topic}`: {cause}"));
                let letter = dead_letter(topic, &failed);
                let timestamp = self.record.map_or(self.timestamp, |record| record.timestamp);
                // A producer refuses negative timestamps, which may be what has failed.
                Ok(Some(OutputRecord { timestamp: timestamp.max(0), ..letter }))
            }
            Decision::Fail => {
                Err(Error::Record { kind, node: Arc::clone(self.node), place: self.place(), source: error })
            }
        }
    }
}

impl fmt::Display for Subject<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "in `{}`, from {}, with timestamp {}", self.node, self.place(), self.timestamp)
    }
}

impl Run {
    /// Partition and offset of what is processed now.
    #[inline]
    pub(crate) fn position(&self) -> Option<(&TopicPartition, i64)> {
        match &self.partition {
            Some(partition) => Some((partition, self.input.get(self.origin)?.offset)),
            None => self.carried.as_ref().map(|origin| (&origin.partition, origin.offset)),
        }
    }

    /// Returns the origin of what is processed now, to be kept beyond the batch.
    #[inline]
    pub(crate) fn keep_origin(&mut self) -> Origin {
        let Some(partition) = &self.partition else { return self.carried.clone() };
        let input = self.input.get(self.origin)?;
        if self.policy.reads_records() && self.copied.as_ref().is_none_or(|(at, _)| *at != self.origin) {
            self.copied = Some((self.origin, copy_of(input)));
        }
        let record = self.copied.as_ref().map(|(_, record)| Arc::clone(record));
        Some(RecordOrigin { partition: partition.clone(), offset: input.offset, record })
    }

    /// The size of the input record or cache entry that is processed now.
    pub(crate) fn input_size(&self) -> usize {
        let input = self.partition.as_ref().and_then(|_| self.input.get(self.origin));
        input.map_or(self.carried_size, InputRecord::size)
    }

    /// Counts and logs the record at hand, which the operator at hand does not process.
    pub(crate) fn drop_record(&mut self, reason: DropReason) {
        let position = self.position().map(|(partition, offset)| (partition.clone(), offset));
        let subject = Subject {
            node: &self.nodes[self.node].name,
            position: position.as_ref().map(|(partition, offset)| (partition, *offset)),
            record: None,
            timestamp: self.timestamp,
        };
        self.drops.add(reason, self.wall_time, format_args!("{subject}"));
    }

    /// Asks the policy about the record at hand, which `at` could not process.
    pub(super) fn failed(&mut self, at: usize, failure: Failure) -> Result<(), Failure> {
        let position = self.position().map(|(partition, offset)| (partition.clone(), offset));
        let record = match &self.partition {
            Some(_) => self.input.get(self.origin).cloned(),
            None => self.carried.as_ref().and_then(|origin| {
                let empty = InputRecord {
                    offset: origin.offset,
                    timestamp: self.timestamp,
                    ..InputRecord::default()
                };
                origin.record.as_deref().cloned().or((!self.policy.reads_records()).then_some(empty))
            }),
        };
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
        let (partition, offset) = position.unzip();
        let (node, timestamp) = (&self.nodes[at].name, self.timestamp);
        let subject = Subject { node, position: partition.as_ref().zip(offset), record, timestamp };
        let letter = subject.judge(failure, &self.policy, &mut self.drops, self.wall_time)?;
        self.outputs.extend(letter);
        Ok(())
    }
}

/// A slice would keep the broker's whole response in memory.
fn copy_of(input: &InputRecord) -> Arc<InputRecord> {
    let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
    let (key, value, headers) = (copy(&input.key), copy(&input.value), input.headers.clone());
    Arc::new(InputRecord { key, value, headers, ..*input })
}

/// The record as it came in, with the headers of KIP-1034.
pub(crate) fn dead_letter(topic: Arc<str>, failed: &FailedRecord<'_>) -> OutputRecord {
    let record = failed.record.cloned().unwrap_or_default();
    let mut headers = record.headers;
    let kind = match failed.kind {
        ErrorKind::Deserialize => "DeserializationException",
        ErrorKind::Process => "ProcessingException",
        ErrorKind::Serialize => "SerializationException",
        ErrorKind::Produce => "RecordTooLargeException",
    };
    headers.push("__streams.errors.exception", kind);
    headers.push("__streams.errors.message", failed.error.to_string());
    if let Some(partition) = failed.partition {
        headers.push("__streams.errors.topic", partition.topic.to_string());
        headers.push("__streams.errors.partition", partition.partition.to_string());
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
