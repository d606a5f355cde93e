//! The records that a scan has in memory. Each is written in place, since moving it through
//! iterators costs more than its JSON.
use crate::cluster::{interface::ClusterError, kafka::received};
use client::consumer::FetchedBatch;
use postgres_wire::codes;
use query::{Error, Result};
use streams::InputRecord;

/// Fills an empty record, or returns `false` at the end.
type NextRecord = Box<dyn FnMut(&mut InputRecord) -> Result<bool> + Send>;

pub(super) struct Batch {
    pub partition: i32,
    pub next: NextRecord,
}

impl Batch {
    pub(super) fn empty() -> Self {
        Self {
            partition: 0,
            next: Box::new(|_| Ok(false)),
        }
    }

    pub(super) fn of_records(partition: i32, records: Vec<InputRecord>) -> Self {
        let mut records = records.into_iter();
        Self {
            partition,
            next: Box::new(move |into| Ok(records.next().map(|record| *into = record).is_some())),
        }
    }

    /// Takes the records before the offset `end`.
    pub(super) fn of_fetched(batch: FetchedBatch, end: i64) -> Result<Self> {
        let partition = batch.at.partition;
        let next = if batch.batch().uncompressed_records().is_some() {
            read_directly(&batch, end)?
        } else {
            read_inflated(batch, end)
        };
        Ok(Self { partition, next })
    }
}

/// Reads an uncompressed batch. Keys and values share its buffer.
fn read_directly(batch: &FetchedBatch, end: i64) -> Result<NextRecord> {
    let at = batch.at.clone();
    let base_offset = batch.batch().base_offset.0;
    let damaged = move |error| {
        Error::new(
            codes::SYSTEM_ERROR,
            format!("cannot read the batch at offset {base_offset} of {at}: {error}"),
        )
    };
    // A fetch returns whole batches, so this one can begin before the wanted offset.
    let first = batch
        .records()
        .next()
        .transpose()
        .map_err(failed)?
        .map_or(end, |record| record.offset.0);
    let records = batch.batch().records(0).map_err(&damaged)?;
    let mut cursor = Default::default();
    Ok(Box::new(move |into| {
        loop {
            match records.next_at(&mut cursor) {
                Some(Ok(ref record)) if record.offset.0 < first => {}
                Some(Ok(ref mut record)) if record.offset.0 < end => {
                    let share = |part: &[u8]| records.share(part);
                    into.offset = record.offset.0;
                    into.timestamp = record.timestamp;
                    into.key = record.key.map(share);
                    into.value = record.value.map(share);
                    if !record.headers.is_empty() {
                        into.headers = record
                            .headers
                            .by_ref()
                            .map(|it| {
                                (
                                    String::from_utf8_lossy(it.key).into_owned(),
                                    it.value.map(share),
                                )
                            })
                            .collect();
                    }
                    return Ok(true);
                }
                Some(Err(error)) => return Err(damaged(error)),
                _ => return Ok(false),
            }
        }
    }))
}

fn read_inflated(batch: FetchedBatch, end: i64) -> NextRecord {
    let mut records = batch.into_records();
    Box::new(move |into| match records.next() {
        Some(Ok(record)) if record.offset < end => {
            *into = received(record).record;
            Ok(true)
        }
        Some(Err(error)) => Err(failed(error)),
        _ => Ok(false),
    })
}

fn failed(error: client::Error) -> Error {
    Error::new(codes::SYSTEM_ERROR, ClusterError::from(error))
}
