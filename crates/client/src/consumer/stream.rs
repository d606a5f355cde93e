//! Returns records one by one. Each one shares the memory of its batch.
//!
//! The position moves with each record, so offsets can be committed in the middle of a batch. The
//! rest of a batch is kept here, and a poll returns it.
use super::{Consumer, FetchedBatch, Position, TimestampType, WaitCondition, state::State};
use crate::{Error, TopicPartition, TraceContext};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream::unfold};
use records::{Cursor, Header, Record, Records};
use std::time::Duration;
use tracing::Instrument as _;

/// A record that owns its memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedRecord {
    /// The partition that the record comes from.
    pub at: TopicPartition,
    /// The offset of the record in its partition.
    pub offset: i64,
    /// The epoch of the leader that appended it. `None` if the broker is too old to send it.
    pub leader_epoch: Option<i32>,
    /// Milliseconds since 1970. -1 if there is none.
    pub timestamp: i64,
    /// Whether the producer or the broker has set the timestamp.
    pub timestamp_type: TimestampType,
    /// The key. `None` is Kafka's null.
    pub key: Option<Bytes>,
    /// `None` marks the key as deleted.
    pub value: Option<Bytes>,
    /// The headers, in their order.
    pub headers: Vec<ConsumedHeader>,
}

/// A header of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedHeader {
    /// By convention, UTF-8. Brokers do not check it.
    pub key: Bytes,
    /// The value. `None` is Kafka's null.
    pub value: Option<Bytes>,
}

impl ConsumedRecord {
    /// Returns the value of the last header with this name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        let header = self
            .headers
            .iter()
            .rfind(|header| header.key == name.as_bytes())?;
        header.value.as_deref()
    }

    /// Runs the work on this record in a span of `tracing`, and in the record's
    /// [trace](TraceContext::scope). The span names the record, its trace and its parent span.
    pub fn traced<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        let trace = TraceContext::from_headers(|name| self.header(name));
        let span = tracing::info_span!(
            "process",
            messaging.destination.name = &*self.at.topic,
            messaging.destination.partition.id = self.at.partition,
            messaging.kafka.offset = self.offset,
            trace_id = trace.as_ref().map(TraceContext::trace_id),
            parent_span_id = trace.as_ref().map(TraceContext::parent_span_id),
        );
        TraceContext::scope(trace, work.instrument(span))
    }

    fn new(batch: &FetchedBatch, record: &Record<'_>) -> Self {
        let records = &batch.records;
        let share = |part: &[u8]| records.share(part);
        Self {
            at: batch.at.clone(),
            offset: record.offset.0,
            leader_epoch: Position::after(batch.batch()).leader_epoch,
            timestamp: record.timestamp,
            timestamp_type: batch.batch().timestamp_type(),
            key: record.key.map(share),
            value: record.value.map(share),
            headers: record
                .headers
                .map(|header| ConsumedHeader::new(records, header))
                .collect(),
        }
    }
}

impl ConsumedHeader {
    fn new(records: &Records, header: Header<'_>) -> Self {
        Self {
            key: records.share(header.key),
            value: header.value.map(|value| records.share(value)),
        }
    }
}

/// A batch whose records are returned one by one.
#[derive(Debug)]
pub(super) struct StartedBatch {
    pub(super) batch: FetchedBatch,
    pub(super) is_paused: bool,
    cursor: Cursor,
}

impl StartedBatch {
    pub(super) fn new(batch: FetchedBatch) -> Self {
        Self {
            batch,
            is_paused: false,
            cursor: Cursor::default(),
        }
    }

    /// Returns the next record, and the position after it. For the last one, that is the position
    /// after the batch.
    pub(super) fn next(&mut self) -> Option<Result<(ConsumedRecord, Position), Error>> {
        let batch = &self.batch;
        loop {
            let record = match batch.records.next_at(&mut self.cursor)? {
                Ok(record) => record,
                Err(error) => return Some(Err(batch.unreadable(&error))),
            };
            if !batch.is_wanted(record.offset.0) {
                continue;
            }
            let mut after = batch.position_behind();
            if !self.is_end() {
                after.offset = record.offset.0 + 1;
            }
            return Some(Ok((ConsumedRecord::new(batch, &record), after)));
        }
    }

    fn is_end(&self) -> bool {
        self.batch.records.is_end(self.cursor)
    }
}

impl Consumer {
    /// Returns the records as a stream.
    ///
    /// The stream ends when all records up to [`End::Latest`](super::End::Latest) were returned. An
    /// error does not end it. See [`Consumer::poll`] for batches that cannot be read. If the
    /// stream, or the wait for the next record, is dropped, nothing is lost.
    ///
    /// ```no_run
    /// # async fn run(mut consumer: mainstem_client::Consumer) -> Result<(), mainstem_client::Error> {
    /// use futures_util::StreamExt as _;
    /// let mut records = consumer.stream();
    /// while let Some(record) = records.next().await {
    ///     let record = record?;
    ///     println!("{} {}: {:?}", record.at, record.offset, record.value);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn stream(
        &mut self,
    ) -> impl Stream<Item = Result<ConsumedRecord, Error>> + Send + Unpin + '_ {
        let records = unfold(self, async |consumer| {
            let next = consumer.next().await.transpose()?;
            Some((next, consumer))
        });
        // After the end, the stream stays at its end.
        Box::pin(records.fuse())
    }

    /// Waits for the next record and returns it. `None` at the end, as for [`Consumer::stream`].
    ///
    /// Rebalances happen in this call. If it is dropped, nothing is lost, so it can be a branch of
    /// a `select!`.
    pub async fn next(&mut self) -> Result<Option<ConsumedRecord>, Error> {
        /// After this time, the wait simply begins again.
        const LONG: Duration = Duration::from_secs(3600);
        let wanted = || WaitCondition {
            find: State::next_record,
            change: None,
            has_ended: State::is_finished,
        };
        loop {
            if let Some(record) = self.wait_for(LONG, wanted()).await? {
                return Ok(Some(record));
            }
            if self.is_finished() {
                return Ok(None);
            }
        }
    }
}

impl State {
    /// Returns the next record that was already fetched.
    pub(super) fn next_record(&mut self) -> Option<ConsumedRecord> {
        loop {
            if let Some(record) = self.next_begun() {
                return Some(record);
            }
            let batch = self.next_ready()?;
            self.begun.push(StartedBatch::new(batch));
        }
    }

    fn next_begun(&mut self) -> Option<ConsumedRecord> {
        while let Some(place) = self.begun.iter().position(|begun| !begun.is_paused) {
            let begun = &mut self.begun[place];
            match begun.next() {
                Some(Ok((record, after))) => {
                    if begun.is_end() {
                        self.begun.remove(place);
                    }
                    self.fetcher.consume(&record.at, after);
                    return Some(record);
                }
                Some(Err(error)) => {
                    let at = begun.batch.at.clone();
                    let after = begun.batch.position_behind();
                    self.cannot_read(&at, error, Some(after));
                }
                None => {
                    let batch = self.begun.remove(place).batch;
                    self.fetcher.consume(&batch.at, batch.position_behind());
                }
            }
        }
        None
    }

    /// Returns the rest of a batch of which some records were returned one by one.
    pub(super) fn rest_of_begun(&mut self) -> Option<FetchedBatch> {
        let place = self.begun.iter().position(|begun| !begun.is_paused)?;
        let mut batch = self.begun.remove(place).batch;
        batch.from = batch.from.max(self.fetcher.consumed(&batch.at)?.offset);
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Config, aborted::AbortedTransactions, batch::open, fetcher::Chunk};
    use super::*;
    use base::{LeaderEpoch, Offset};
    use records::{BatchBuilder, Compression, NewRecord, RecordBatch};

    /// A batch at offset 10 of so many records, of which those of `range` are wanted, the last
    /// `gone` having been compacted away.
    fn batch(range: std::ops::Range<i64>, count: i64, gone: i64) -> FetchedBatch {
        let mut builder = BatchBuilder::new(Compression::Lz4)
            .base_offset(Offset(10))
            .partition_leader_epoch(LeaderEpoch(4));
        for number in 0..count {
            let value = number.to_string();
            let record = NewRecord {
                timestamp: 7,
                key: Some(b"k"),
                value: Some(value.as_bytes()),
                ..Default::default()
            };
            builder.append(&record).unwrap();
        }

        let whole = RecordBatch::parse(builder.build()).unwrap();
        let mut kept = BatchBuilder::replacing(whole.header());
        let records = whole.records(1000).unwrap();
        for record in records.iter().take(usize::try_from(count - gone).unwrap()) {
            kept.keep(&record.unwrap()).unwrap();
        }

        let bytes = kept.build();
        let mut chunk = Chunk {
            at: TopicPartition::new("t", 0),
            from: range.start,
            until: Some(range.end),
            high_watermark: 100,
            aborted: AbortedTransactions::default(),
            records: bytes.clone(),
        };

        let batch = RecordBatch::parse(bytes).unwrap();
        open(&mut chunk, batch, &Config::default())
            .unwrap()
            .expect("some of it is wanted")
    }

    #[test]
    fn records_outlive_their_batch() {
        let batch = batch(11..100, 3, 0);
        let first = batch.records().next().unwrap().unwrap();
        let shared = batch.shared(&first.value.unwrap()[..1]);
        assert_eq!(
            batch.position_behind(),
            Position {
                offset: 13,
                leader_epoch: Some(4)
            }
        );

        let records: Vec<_> = batch.into_records().map(Result::unwrap).collect();
        assert_eq!(
            records
                .iter()
                .map(|record| record.offset)
                .collect::<Vec<_>>(),
            [11, 12]
        );
        assert_eq!(
            (shared, records[1].value.as_deref()),
            (Bytes::from_static(b"1"), Some(&b"2"[..]))
        );
    }

    #[test]
    fn the_position_follows_each_record_and_ends_behind_the_batch() {
        for (range, count, gone, expected) in [
            (0..100, 3, 0, &[(10, 11), (11, 12), (12, 13)][..]),
            (11..100, 3, 0, &[(11, 12), (12, 13)]),
            (0..12, 3, 0, &[(10, 11), (11, 12)]),
            (0..100, 3, 1, &[(10, 11), (11, 13)]),
            (12..100, 3, 1, &[]),
        ] {
            let mut begun = StartedBatch::new(batch(range, count, gone));
            let seen = std::iter::from_fn(|| begun.next()).map(|next| {
                let (record, after) = next.unwrap();
                assert_eq!(
                    (record.leader_epoch, after.leader_epoch),
                    (Some(4), Some(4))
                );
                assert_eq!(record.value.unwrap(), (record.offset - 10).to_string());
                assert_eq!(
                    (record.key.unwrap(), record.timestamp),
                    (Bytes::from_static(b"k"), 7)
                );
                (record.offset, after.offset)
            });
            assert_eq!(seen.collect::<Vec<_>>(), expected);
            assert!(begun.is_end());
        }
    }
}
