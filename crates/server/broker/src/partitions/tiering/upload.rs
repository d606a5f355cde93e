//! Copies closed segments to the bucket. It begins at the tier's end, also within a segment, because replicas roll at different offsets.
use super::RemoteLog;
use crate::context::clock::unix_ms;
use base::Offset;
use std::sync::atomic::Ordering::Relaxed;
use storage::{Log, Read, SegmentFacts};
use tier::{BLOCK_BYTES, Entry, Error, Manifest, ObjectBuilder, Pending};

/// A commit follows the segment with which one of these is reached.
pub(super) const COMMIT_BYTES: u64 = 256 << 20;
const COMMIT_SEGMENTS: usize = 32;
const READ_BYTES: usize = 256 << 10;

impl RemoteLog {
    /// Uploads the first of these segments, and returns the manifest to commit.
    pub(super) fn upload<'a>(
        &'a self,
        is_last_copy: bool,
        base: &'a Manifest,
        segments: &'a [SegmentFacts],
    ) -> Pending<'a, Manifest> {
        Box::pin(async move {
            let mut manifest = base.clone();
            let mut from = base.end;
            for &segment in segments.iter().take(COMMIT_SEGMENTS) {
                while manifest.end < segment.end {
                    self.tiering.keep_pace(&self.tiering.copy_pace, 0).await;
                    let _memory = self.tiering.uploads.acquire().await;
                    let max_bytes = if self.tiering.is_slow() {
                        BLOCK_BYTES as u64
                    } else {
                        u64::MAX
                    };
                    let object;
                    (object, from) = self
                        .on_log(move |log| read_object(log, from, segment, max_bytes, is_last_copy))
                        .await?;
                    manifest.push(self.put(base, object).await?);
                }

                if manifest.size() - base.size() >= COMMIT_BYTES {
                    break;
                }
            }

            // The read may be what has found a loss.
            if self.log.has_gap() && !is_last_copy {
                return Err(Error::Conflict);
            }
            Ok(manifest)
        })
    }

    /// Adds an object without records, so that followers can begin at `offset`.
    pub(super) async fn upload_producers(
        &self,
        manifest: &mut Manifest,
        offset: Offset,
    ) -> Result<(), Error> {
        let mut object = ObjectBuilder::new(offset, unix_ms(), 0);
        object.producers = self
            .on_log(move |log| log.producer_snapshot_at(offset))
            .await?;
        let entry = self.put(manifest, object).await?;
        manifest.push(entry);
        Ok(())
    }

    pub(super) fn put<'a>(
        &'a self,
        base: &'a Manifest,
        object: ObjectBuilder,
    ) -> Pending<'a, Entry> {
        Box::pin(async move {
            self.counters.copy_requests.fetch_add(1, Relaxed);
            let entry = self.watched(self.archive.upload(base, object)).await?;
            self.counters.copy_bytes.fetch_add(entry.size, Relaxed);
            self.tiering
                .keep_pace(&self.tiering.copy_pace, entry.size)
                .await;
            Ok(entry)
        })
    }
}

/// Returns the next object of a segment, and where the one after it begins. Damage in the last copy is left out, as a hole.
fn read_object(
    log: &Log,
    from: Offset,
    segment: SegmentFacts,
    max_bytes: u64,
    is_last_copy: bool,
) -> Result<(ObjectBuilder, Offset), storage::Error> {
    if log.flushed_offset() < segment.end {
        log.flush()?;
    }
    let mut object = ObjectBuilder::new(from, segment.modified_ms, segment.size);
    let mut next = from;
    while next < segment.end && !object.is_full() && object.size() < max_bytes {
        match log.read(Read {
            from: next,
            max_bytes: READ_BYTES,
            upper_bound: segment.end,
            min_one_batch: true,
        }) {
            Ok(found) if found.size == 0 => object.offsets.end = segment.end,
            Ok(found) => object.push(&found.chunks),
            Err(storage::Error::Corrupt { .. }) if is_last_copy => {
                next = log.offset_after_damage(next)?.min(segment.end);
                break;
            }
            Err(error) => return Err(error),
        }
        next = object.offsets.end;
    }

    object.aborted = log.aborted_transactions(from, object.offsets.end)?;
    if object.offsets.end == segment.end {
        object.producers = log.producer_snapshot_at(segment.end)?;
    }
    Ok((object, next))
}
