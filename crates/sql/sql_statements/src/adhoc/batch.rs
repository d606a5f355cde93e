//! The records that a scan has in memory. Each is written in place, since moving it through
//! iterators costs more than its JSON.
use bytes::Bytes;
use client::consumer::FetchedBatch;
use postgres_wire::codes;
use query::{Error, Result};
use sql_runtime::cluster::interface::ClusterError;
use streams::InputRecord;

/// About what a batch takes besides its records.
const OVERHEAD_BYTES: usize = 256;

/// Fills an empty record, or returns `false` at the end.
type NextRecord = Box<dyn FnMut(&mut InputRecord) -> Result<bool> + Send>;

pub(super) struct Batch {
    pub partition: i32,
    pub memory_bytes: usize,
    pub next: NextRecord,
}

impl Batch {
    pub(super) fn of_records(partition: i32, records: Vec<InputRecord>) -> Self {
        let content_bytes: usize = records.iter().map(record_bytes).sum();
        let memory_bytes = OVERHEAD_BYTES + size_of_val(records.as_slice()) + content_bytes;
        let mut records = records.into_iter();
        Self {
            partition,
            memory_bytes,
            next: Box::new(move |into| Ok(records.next().map(|record| *into = record).is_some())),
        }
    }

    /// Stands for records that could not be fetched. Reading it fails.
    pub(super) fn of_error(error: Error) -> Self {
        Self {
            partition: 0,
            memory_bytes: OVERHEAD_BYTES,
            next: Box::new(move |_| Err(error.clone())),
        }
    }

    /// Takes the records before the offset `end`.
    pub(super) fn of_fetched(batch: &FetchedBatch, end: i64) -> Result<Self> {
        Ok(Self {
            partition: batch.at.partition,
            memory_bytes: OVERHEAD_BYTES + batch.decompressed().body().len(),
            next: read_fetched(batch, end)?,
        })
    }
}

/// Returns the size of the key and the value.
#[inline]
pub(super) fn record_bytes(record: &InputRecord) -> usize {
    record.key.as_ref().map_or(0, Bytes::len) + record.value.as_ref().map_or(0, Bytes::len)
}

/// Keys and values share the buffer of the batch.
fn read_fetched(batch: &FetchedBatch, end: i64) -> Result<NextRecord> {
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

    // The batches of one fetch share a reference count, for which threads would contend at every
    // record. This gives the batch a count of its own.
    let records = batch.decompressed().clone();
    let body = Bytes::from_owner(records.body().clone());
    let mut cursor = Default::default();
    Ok(Box::new(move |into| {
        loop {
            match records.next_at(&mut cursor) {
                Some(Ok(ref record)) if record.offset.0 < first => {}
                Some(Ok(ref mut record)) if record.offset.0 < end => {
                    let share = |part: &[u8]| body.slice_ref(part);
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

fn failed(error: client::Error) -> Error {
    Error::new(codes::SYSTEM_ERROR, ClusterError::from(error))
}
