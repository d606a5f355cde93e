//! Reads batches of a partition for a share group, and says which of them have records to deliver.
use crate::{
    context::read_threads::on_read_thread,
    partitions::{partition::Partition, tiering::TierRecords},
};
use base::{CollectOrdered, Offset};
use bytes::Bytes;
use group::share::locks::BatchSpan;
use records::{Batches, RecordBatch};
use std::{collections::BTreeMap, sync::Arc, task::Poll};
use storage::{Error, Read, RecordLocation, fs::cached_only};
use wire::RecordBytes;

/// The batches of one read.
#[derive(Debug, Default)]
pub(super) struct Piece {
    pub spans: Vec<BatchSpan>,
    pub batches: Vec<RecordBatch>,
    pub size: usize,
}

/// How far a group may read.
pub(super) fn upper_bound(partition: &Partition, read_committed: bool) -> Offset {
    let high_watermark = partition.high_watermark();
    if read_committed {
        partition.log.last_stable_offset().min(high_watermark)
    } else {
        high_watermark
    }
}

pub(super) async fn read(
    partition: &Arc<Partition>,
    read: Read,
    read_committed: bool,
) -> Result<Piece, Error> {
    match (
        read_local(partition, read, read_committed).await,
        partition.remote(),
    ) {
        (Err(Error::OffsetOutOfRange { start, .. }), Some(remote)) if read.from < start => {
            piece_of(remote.read(read).await?, read_committed)
        }
        (piece, _) => piece,
    }
}

/// The same without waiting for a remote tier. The partition's waiters are woken when its records
/// have come.
pub(super) async fn read_available(
    partition: &Arc<Partition>,
    read: Read,
    read_committed: bool,
) -> Result<Piece, Error> {
    match (
        read_local(partition, read, read_committed).await,
        partition.remote(),
    ) {
        (Err(Error::OffsetOutOfRange { start, .. }), Some(remote)) if read.from < start => {
            match remote.try_read(read)? {
                Poll::Ready(found) => piece_of(found, read_committed),
                Poll::Pending => Ok(Piece::default()),
            }
        }
        (piece, _) => piece,
    }
}

async fn read_local(
    partition: &Arc<Partition>,
    read: Read,
    read_committed: bool,
) -> Result<Piece, Error> {
    without_blocking(partition, move |partition| {
        read_piece(partition, read, read_committed)
    })
    .await
}

/// Whether this read would leave records behind, and how many bytes it would return. Nothing is
/// copied.
pub(super) async fn measure(
    partition: &Arc<Partition>,
    read: Read,
) -> Result<(bool, usize), Error> {
    let (next_offset, size) =
        match without_blocking(partition, move |partition| partition.log.find(read)).await? {
            RecordLocation::Memory(found) => (found.next_offset, found.size),
            RecordLocation::File(found) => (found.next_offset(), found.len()),
        };
    Ok((size > 0 && next_offset < read.upper_bound, size))
}

/// Works on this thread if the data is in memory, and otherwise on one that may wait for the disk.
async fn without_blocking<T: Send + 'static>(
    partition: &Arc<Partition>,
    work: impl Fn(&Partition) -> T + Send + 'static,
) -> T {
    if let Some(done) = cached_only(|| work(partition)) {
        return done;
    }
    let partition = partition.clone();
    on_read_thread(move || work(&partition)).await
}

fn read_piece(partition: &Partition, read: Read, read_committed: bool) -> Result<Piece, Error> {
    let log = &partition.log;
    // Compaction removes aborted records together with what the log tells about them.
    let (mut found, aborted) = log.read_together(|| {
        let found = log.read(read)?;
        let aborted = read_committed
            .then(|| log.aborted_transactions(read.from, found.next_offset))
            .transpose()?;
        Ok::<_, Error>((found, aborted.unwrap_or_default()))
    })?;
    // The last records may be gone. If no other replica is about to lead with them, the group goes
    // past their offsets.
    if found.size == 0 && read.min_one_batch && !(log.has_gap() && partition.has_others_in_sync()) {
        found = log.cover_gap(read)?.unwrap_or_default();
    }
    piece_of((found, aborted), read_committed)
}

fn piece_of((found, aborted): TierRecords, read_committed: bool) -> Result<Piece, Error> {
    let aborted: BTreeMap<_, _> = aborted
        .iter()
        .filter(|_| read_committed)
        .map(|aborted| {
            (
                (aborted.producer_id.0, aborted.first_offset),
                aborted.last_offset,
            )
        })
        .collect_map();

    let is_aborted = |batch: &RecordBatch| {
        let of_producer =
            (batch.producer_id.0, Offset::ZERO)..=(batch.producer_id.0, batch.base_offset);
        batch.is_transactional()
            && aborted
                .range(of_producer)
                .next_back()
                .is_some_and(|(_, end)| batch.base_offset < *end)
    };

    let mut piece = Piece {
        size: found.size,
        ..Piece::default()
    };
    for batch in Batches::new(
        found
            .chunks
            .into_iter()
            .collect::<RecordBytes>()
            .into_bytes(),
    ) {
        let batch = batch.map_err(|error| Error::InvalidBatch(Arc::new(error)))?;
        let is_deliverable = !batch.is_control() && batch.record_count > 0 && !is_aborted(&batch);
        piece.spans.push(BatchSpan {
            offsets: batch.base_offset..batch.next_offset(),
            is_deliverable,
        });
        piece.batches.push(batch);
    }
    Ok(piece)
}

impl Piece {
    /// Adds some of the batches to a response. A small part is copied, so that it does not keep the
    /// whole piece in memory.
    pub(super) fn add_to(self, records: &mut RecordBytes, is_wanted: impl Fn(&BatchSpan) -> bool) {
        let wanted = self
            .batches
            .into_iter()
            .zip(&self.spans)
            .filter(|(_, span)| is_wanted(span));
        let wanted: Vec<Bytes> = wanted.map(|(batch, _)| batch.into_bytes()).collect();
        let size: usize = wanted.iter().map(Bytes::len).sum();
        if size >= self.size / 2 {
            records.extend(wanted);
        } else if size > 0 {
            records.push(Bytes::from(wanted.concat()));
        }
    }
}
