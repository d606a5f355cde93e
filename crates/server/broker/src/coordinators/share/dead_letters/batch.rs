//! Builds a batch of dead letters, with Kafka's headers.
use crate::{
    context::read_threads::on_read_thread,
    coordinators::{
        persister::ShareError,
        share::{partition::LoadedPartition, reading},
    },
    partitions::partition::{Partition, storage_error_code},
};
use base::{CollectOrdered, Offset};
use bytes::Bytes;
use group::share::locks::{Cause, DeadLetters};
use protocol::ErrorCode;
use records::{BatchBuilder, Compression, HEADER_LEN, Header, NewRecord, RecordBatch};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
};
use storage::Read;

/// No record is added to a batch of this size.
const TARGET_BYTES: usize = 1 << 20;

/// What is copied of a record.
#[derive(Clone, Debug, Default)]
struct Content {
    key: Option<Bytes>,
    value: Option<Bytes>,
    headers: Vec<(Bytes, Option<Bytes>)>,
}

impl Content {
    /// Returns the record's headers, and then the context. As in Kafka, that replaces headers of
    /// the same names, which a record has that was a dead letter before.
    fn headers_with<'a>(&'a self, context: &[Header<'a>]) -> Vec<Header<'a>> {
        let own = self.headers.iter().map(|(key, value)| Header {
            key,
            value: value.as_deref(),
        });
        own.filter(|header| context.iter().all(|added| added.key != header.key))
            .chain(context.iter().copied())
            .collect()
    }
}

pub(super) struct DeadLetterBatch<'a> {
    source: &'a LoadedPartition,
    /// `None` unless records are copied.
    originals: Option<Originals>,
    /// `max.message.bytes` of the dead letter queue.
    max_bytes: usize,
    timestamp: i64,
    builder: BatchBuilder,
    /// At least the size of the batch.
    size: usize,
}

impl<'a> DeadLetterBatch<'a> {
    pub(super) fn new(
        source: &'a LoadedPartition,
        originals: Option<Originals>,
        max_bytes: usize,
        timestamp: i64,
    ) -> Self {
        let builder = BatchBuilder::new(Compression::None);
        Self {
            source,
            originals,
            max_bytes,
            timestamp,
            builder,
            size: HEADER_LEN,
        }
    }

    /// Returns a batch with the first records of the queue, and their number.
    pub(super) async fn fill(
        mut self,
        queue: &VecDeque<DeadLetters>,
        max_records: i32,
    ) -> Result<(Bytes, i64), ShareError> {
        'full: for letters in queue {
            for offset in (letters.offsets.start.0..letters.offsets.end.0).map(Offset) {
                let content = match &mut self.originals {
                    Some(originals) => originals.get(&self.source.partition, offset).await?,
                    None => Content::default(),
                };
                if !self.add(letters, offset, &content)
                    || self.builder.record_count() == max_records
                {
                    break 'full;
                }
            }
        }

        let count = self.builder.record_count().into();
        match self.builder.build() {
            batch if batch.len() > self.max_bytes => Err(ErrorCode::MESSAGE_TOO_LARGE.into()),
            batch => Ok((batch, count)),
        }
    }

    /// Returns whether there was room. There always is for the first record.
    fn add(&mut self, letters: &DeadLetters, offset: Offset, content: &Content) -> bool {
        let group = &self.source.key.group_id;
        let partition = self.source.partition.log.partition();
        let reason = match letters.cause {
            Cause::Rejected => "Offset rejected by client.",
            Cause::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        };
        let numbers = [
            self.source.key.partition.into(),
            offset.0,
            letters.delivery_count.into(),
        ]
        .map(|n| n.to_string());
        let context = [
            ("__dlq.errors.topic", &*partition.topic),
            ("__dlq.errors.partition", &numbers[0]),
            ("__dlq.errors.offset", &numbers[1]),
            ("__dlq.errors.group", group.as_str()),
            ("__dlq.errors.delivery.count", &numbers[2]),
            ("__dlq.errors.message", reason),
        ]
        .map(|(key, value): (&str, &str)| Header {
            key: key.as_bytes(),
            value: Some(value.as_bytes()),
        });

        let headers = content.headers_with(&context);
        let mut record = NewRecord {
            timestamp: self.timestamp,
            key: content.key.as_deref(),
            value: content.value.as_deref(),
            headers: &headers,
        };
        if HEADER_LEN + BatchBuilder::size_of_record(&record) > self.max_bytes {
            // The key and the value may still fit.
            record.headers = &context;
        }

        let size = self.size + BatchBuilder::size_of_record(&record);
        if !self.builder.is_empty() && size > self.max_bytes.min(TARGET_BYTES) {
            return false;
        }

        if size > self.max_bytes {
            tracing::warn!(%group, %partition, %offset, "a dead letter has only headers: its record exceeds max.message.bytes of the queue");
            record.key = None;
            record.value = None;
        } else if record.headers.len() < headers.len() {
            tracing::warn!(%group, %partition, %offset, "a dead letter lacks its record's headers: they exceed max.message.bytes of the queue");
        }

        self.size += BatchBuilder::size_of_record(&record);
        self.builder
            .append(&record)
            .expect("the batch is small, and its records have one timestamp");
        true
    }
}

/// The records of the batch that was read last.
#[derive(Debug, Default)]
pub(super) struct Originals {
    offsets: Range<Offset>,
    records: BTreeMap<Offset, Content>,
}

impl Originals {
    /// A record that is deleted or cannot be read has no content.
    async fn get(
        &mut self,
        partition: &Arc<Partition>,
        offset: Offset,
    ) -> Result<Content, ShareError> {
        if !self.offsets.contains(&offset) {
            let read = Read {
                from: offset,
                max_bytes: 1,
                upper_bound: partition.high_watermark(),
                min_one_batch: true,
            };
            let batch = match reading::read(partition, read, false).await {
                Ok(piece) => piece.batches.into_iter().next(),
                Err(storage::Error::OffsetOutOfRange { .. }) => None,
                Err(storage::Error::Corrupt { .. } | storage::Error::InvalidBatch(_))
                    if !partition.has_others_in_sync() =>
                {
                    None
                }
                Err(error) => return Err(ShareError::new(storage_error_code(&error), error)),
            };

            // A new leader may not know yet that the record is committed.
            if offset >= read.upper_bound && !partition.knows_high_watermark() {
                return Err(ErrorCode::OFFSET_NOT_AVAILABLE.into());
            }

            self.offsets = offset..offset.next();
            self.records.clear();
            if let Some(batch) = batch {
                self.offsets = offset.min(batch.base_offset)..batch.next_offset();
                self.records = on_read_thread(move || contents(&batch))
                    .await
                    .unwrap_or_default();
            }

            if self.records.is_empty() {
                tracing::warn!(partition = %partition.log.partition(), %offset, "a dead letter has only headers: its record is deleted or cannot be read");
            }
        }
        Ok(self.records.get(&offset).cloned().unwrap_or_default())
    }
}

fn contents(batch: &RecordBatch) -> Result<BTreeMap<Offset, Content>, records::Error> {
    let records = batch.records(records::DEFAULT_INFLATED_LIMIT)?;
    let share = |part: Option<&[u8]>| part.map(|part| records.share(part));
    records
        .iter()
        .map(|record| {
            let record = record?;
            let headers = record
                .headers
                .map(|it| (records.share(it.key), share(it.value)));
            let content = Content {
                key: share(record.key),
                value: share(record.value),
                headers: headers.collect(),
            };
            Ok::<_, records::Error>((record.offset, content))
        })
        .try_collect_map()
}
