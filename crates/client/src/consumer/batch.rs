//! The result of a poll: a batch, and the part of it that the program has asked for.
use super::{Config, ConsumedRecord, Position, fetcher::Chunk, stream::StartedBatch};
use crate::{Error, TopicPartition};
use bytes::Bytes;
use records::{Record, RecordBatch, Records};

/// A batch of records from one partition.
#[derive(Debug)]
pub struct FetchedBatch {
    /// The partition that the records come from.
    pub at: TopicPartition,
    /// The end of the partition when the broker responded.
    pub high_watermark: i64,
    batch: RecordBatch,
    pub(super) records: Records,
    /// The first offset that was asked for, and the first one after it that was not.
    pub(super) from: i64,
    until: Option<i64>,
}

impl FetchedBatch {
    /// Returns the whole batch.
    pub fn batch(&self) -> &RecordBatch {
        &self.batch
    }

    /// Returns the records that were asked for. The batch itself can have others before and after
    /// them.
    pub fn records(&self) -> impl Iterator<Item = Result<Record<'_>, Error>> {
        self.records.iter().filter_map(move |record| match record {
            Ok(record) => self.is_wanted(record.offset.0).then_some(Ok(record)),
            Err(error) => Some(Err(self.unreadable(&error))),
        })
    }

    pub(super) fn is_wanted(&self, offset: i64) -> bool {
        self.from <= offset && self.until.is_none_or(|end| offset < end)
    }

    /// Returns the records that were asked for. They share the memory of the batch and can outlive
    /// it.
    ///
    /// ```no_run
    /// # async fn run(mut consumer: mainstem_client::Consumer) -> Result<(), mainstem_client::Error> {
    /// use std::time::Duration;
    /// let mut kept = Vec::new();
    /// if let Some(batch) = consumer.poll(Duration::from_secs(1)).await? {
    ///     for record in batch.into_records() {
    ///         kept.push(record?);
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn into_records(self) -> impl Iterator<Item = Result<ConsumedRecord, Error>> + Send {
        let mut started = StartedBatch::new(self);
        std::iter::from_fn(move || started.next()).map(|next| next.map(|(record, _)| record))
    }

    /// Returns a key, a value or a part of one as [`Bytes`] that share the memory of the batch. All
    /// of it stays in memory as long as they do.
    ///
    /// # Panics
    /// If `part` does not belong to a record of this batch.
    pub fn shared(&self, part: &[u8]) -> Bytes {
        self.records.share(part)
    }

    /// Returns all records of the batch, decompressed. Unlike [`records`](Self::records), they
    /// include those before the consumer's position and beyond its end.
    pub fn decompressed(&self) -> &Records {
        &self.records
    }

    /// Returns the position after the whole batch. Commit it when your program has finished the
    /// batch, also if it has polled others since.
    ///
    /// The consumer passes over the markers of transactions and over records that were not asked
    /// for. So [`Consumer::position`](super::Consumer::position) can be further, and a program that
    /// has finished everything should commit that.
    ///
    /// ```no_run
    /// # use mainstem_client::{Consumer, Error, admin::CommittedOffset, consumer::FetchedBatch};
    /// # async fn finished(consumer: &mut Consumer, batch: &FetchedBatch) -> Result<(), Error> {
    /// let after = batch.position_behind();
    /// let leader_epoch = after.leader_epoch.unwrap_or(-1);
    /// let offset = CommittedOffset { offset: after.offset, leader_epoch, metadata: String::new() };
    /// consumer.commit_offsets(&[(batch.at.clone(), offset)].into()).await
    /// # }
    /// ```
    pub fn position_behind(&self) -> Position {
        position_after(&self.batch, self.until)
    }

    pub(super) fn unreadable(&self, error: &records::Error) -> Error {
        unreadable(&self.at, self.batch.base_offset.0, error)
    }
}

/// Returns the position after a batch, or the first offset that is not wanted.
pub(super) fn position_after(batch: &RecordBatch, until: Option<i64>) -> Position {
    let after = Position::after(batch);
    Position {
        offset: after.offset.min(until.unwrap_or(i64::MAX)),
        ..after
    }
}

pub(super) fn unreadable(at: &TopicPartition, offset: i64, error: &records::Error) -> Error {
    let reason = crate::Chain(error).to_string();
    Error::Records {
        partition: at.to_string(),
        offset,
        reason,
    }
}

/// Prepares a batch for reading. `None` if it has no records for the program.
pub(super) fn open(
    chunk: &mut Chunk,
    batch: RecordBatch,
    config: &Config,
) -> Result<Option<FetchedBatch>, Error> {
    let is_wanted = batch.last_offset().0 >= chunk.from
        && chunk.until.is_none_or(|end| batch.base_offset.0 < end);
    if chunk.aborted.hides(&batch) || batch.is_control() || !is_wanted {
        return Ok(None);
    }

    let unreadable = |error| unreadable(&chunk.at, batch.base_offset.0, &error);
    if config.check_crcs {
        batch.verify_crc().map_err(unreadable)?;
    }

    let records = batch.records(config.max_inflated).map_err(unreadable)?;
    Ok(Some(FetchedBatch {
        at: chunk.at.clone(),
        high_watermark: chunk.high_watermark,
        from: chunk.from,
        until: chunk.until,
        records,
        batch,
    }))
}
