//! Rebuilds a shard's state from its partition.
//!
//! Damaged and lost records are passed over only if no other replica is about to lead. What a
//! coordinator decides on an incomplete state is replicated, and stays.
use crate::partitions::partition::Partition;
use bytes::Bytes;
use coordinator::{
    Coordinator, CoordinatorRecord, Driver, EndOfTransaction, Position, Producer, ReplayResult,
};
use records::{Batches, ControlRecord, RecordBatch};
use std::{sync::Arc, time::Instant};
use storage::Read;

/// Replays the log up to its present end, reading `max_bytes` at once or one larger batch, unless
/// `is_closed` says that nobody wants it any more.
///
/// Returns `None` if the log lacks records that another replica may have.
pub(super) fn load<C: Coordinator>(
    name: &str,
    partition: &Partition,
    mut driver: Driver<C>,
    max_bytes: usize,
    is_closed: impl Fn() -> bool,
) -> Result<Option<Driver<C>>, storage::Error> {
    let log = &*partition.log;
    let begun = Instant::now();
    let must_be_whole = || {
        partition.expects_successor() && !planted::StorageBug::IncompleteStateServed.is_planted()
    };
    let mut from = log.log_start_offset();
    let end = log.log_end_offset();
    let mut records = 0;

    while from < end && !is_closed() {
        let read = match log.read(Read {
            from,
            max_bytes,
            upper_bound: end,
            min_one_batch: true,
        }) {
            Err(storage::Error::Corrupt { .. }) if must_be_whole() => return Ok(None),
            // What is damaged is lost. Everything else is not.
            Err(error @ storage::Error::Corrupt { .. }) => {
                let next = log.offset_after_damage(from)?;
                tracing::warn!(partition = %log.partition(), %from, %next, %error, "{name} state was passed over");
                from = next;
                continue;
            }
            read => read?,
        };

        if read.chunks.is_empty() {
            break;
        }
        from = read.next_offset;

        let bytes = read
            .chunks
            .into_iter()
            .collect::<wire::RecordBytes>()
            .into_bytes();
        for batch in Batches::new(bytes) {
            let batch = batch.map_err(|error| storage::Error::InvalidBatch(Arc::new(error)))?;
            records += replay(&log.partition().topic, &mut driver, &batch).unwrap_or_else(|error| {
                let partition = log.partition();
                let offset = batch.base_offset;
                tracing::warn!(%partition, %offset, %error, "a batch of {name} state was passed over");
                0
            });
        }
    }

    if let Some(gap) = log.missing_from(base::Offset::ZERO) {
        if must_be_whole() {
            return Ok(None);
        }
        tracing::warn!(partition = %log.partition(), from = %gap.from, to = %gap.to, "{name} state is lost");
    }

    driver.core_mut().replayed_to(end);
    if records > 0 {
        let took_ms = begun.elapsed().as_millis();
        tracing::info!(partition = %log.partition(), records, took_ms, "{name} state loaded");
    }
    Ok(Some(driver))
}

/// Returns how many records were taken in.
fn replay<C: Coordinator>(
    topic: &str,
    driver: &mut Driver<C>,
    batch: &RecordBatch,
) -> Result<u64, records::Error> {
    let producer = batch.is_transactional().then_some(Producer {
        id: batch.producer_id,
        epoch: batch.producer_epoch,
    });
    let mut count = 0;
    for record in batch.records(records::DEFAULT_INFLATED_LIMIT)?.iter() {
        let record = record?;
        let offset = record.offset;
        if batch.is_control() {
            let ControlRecord::EndTransaction(marker) = ControlRecord::read(&record)? else {
                continue;
            };
            let end = if marker.committed {
                EndOfTransaction::Commit
            } else {
                EndOfTransaction::Abort
            };
            if let Some(producer) = producer {
                driver.replay_end_of_transaction(offset, producer, end);
            }
            continue;
        }

        let Some(key) = record.key else { continue };
        let record = CoordinatorRecord {
            key: Bytes::copy_from_slice(key),
            value: record.value.map(Bytes::copy_from_slice),
        };
        match driver.replay(Position { offset, producer }, &record) {
            Ok(ReplayResult::Applied) => count += 1,
            Ok(ReplayResult::Unknown { record_type }) => {
                tracing::debug!(record_type, %offset, "a record of a kind that is not acted on");
            }
            Err(error) => tracing::warn!(%offset, %error, "a record of {topic} was passed over"),
        }
    }
    Ok(count)
}
