//! Finds out whether two copies of a disk have written different records in the same leader epoch.
//!
//! Each copy counts epochs by itself, so equal epochs prove nothing there. The header of a batch
//! does, because it has the checksum and the times of its records. Compaction changes the
//! checksum, but keeps the offsets and the producer.
use super::{RemoteLog, Tiering};
use crate::partitions::Key;
use base::{LeaderEpoch, Offset};
use records::BatchHeader;
use storage::{FetchedRecords, Log, Read};
use tier::{Archive, Error, Manifest, Walk};

/// What the tier has in place of a local batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    /// The same batch, or the tier does not cover its offsets.
    NoConflict,
    /// Another batch.
    Forked,
    /// Compaction or retention has left nothing to compare.
    Removed,
}

impl Tiering {
    /// Whether the tier must count as another history than the log with this batch.
    pub(super) async fn has_forked(
        &self,
        key: Key,
        manifest: &Manifest,
        local: Option<BatchHeader>,
    ) -> Result<bool, Error> {
        let old_disk = &self.guard.old_disk;
        let Some(local) = local.filter(|_| old_disk.may_have_forked(key)) else {
            return Ok(false);
        };

        let archive = self.archive(key);
        Ok(match compare(&archive, manifest, local).await? {
            Comparison::NoConflict => false,
            Comparison::Forked => true,
            // Local records that count as tiered are deleted, so a person decides in case of doubt.
            Comparison::Removed => !old_disk.has_inherited(key, &local),
        })
    }
}

impl RemoteLog {
    /// Returns up to where the tier has the same records as this log.
    pub(super) async fn common_end(&self, manifest: &Manifest) -> Result<Offset, Error> {
        let log = &self.log;
        let tiering = &self.tiering;
        let end = manifest.common_end(&log.leader_epochs(), log.log_end_offset());
        if end <= log.log_start_offset() {
            return Ok(end);
        }

        // The bucket may have been away at the start. It need not take writes, but the stamps must
        // have been read.
        let old_disk = &tiering.guard.old_disk;
        let is_checked = tiering.store.check_guard().await.is_ok();
        if !is_checked && !old_disk.is_old() && old_disk.is_in_doubt(self.key) {
            tiering.guard.inspect().await?;
        }
        if !old_disk.may_have_forked(self.key) {
            return Ok(end);
        }

        let last_batch = self.on_log(move |log| Ok(last_header(log, end))).await?;
        match tiering.has_forked(self.key, manifest, last_batch).await {
            Ok(true) => Ok(log.log_start_offset()),
            // A lost object is uploaded again.
            Ok(false) | Err(Error::Damaged(_)) => Ok(end),
            Err(error) => Err(error),
        }
    }

    /// Whether a follower's log agrees with the tier. On an old disk, a manifest with the leader's
    /// epoch does not prove that, because the original may have written it.
    pub(super) async fn agrees_with_tier(&self, leader_epoch: LeaderEpoch) -> Result<bool, Error> {
        let old_disk = &self.tiering.guard.old_disk;
        let Some(manifest) = self.load_manifest().await? else {
            old_disk.note_reconciled(self.key);
            return Ok(true);
        };
        if manifest.leader_epoch != leader_epoch {
            return Ok(false);
        }

        let log_end = self.log.log_end_offset();
        let common_end = self.common_end(&manifest).await?;
        if common_end >= manifest.end {
            old_disk.note_reconciled(self.key);
        }
        Ok(common_end >= manifest.end.min(log_end))
    }
}

/// Returns the header of the batch with the offset before `end`, if the disk has it.
pub(super) fn last_header(log: &Log, end: Offset) -> Option<BatchHeader> {
    if end <= log.log_start_offset() {
        return None;
    }
    first_header(
        &log.read(one_batch(end.plus(-1), log.log_end_offset()))
            .ok()?,
    )
}

/// Compares a local batch with what the tier has at its offsets.
async fn compare(
    archive: &Archive,
    manifest: &Manifest,
    local: BatchHeader,
) -> Result<Comparison, Error> {
    if local.last_offset() < manifest.start && !manifest.entries.is_empty() {
        return Ok(Comparison::Removed);
    }
    if !(manifest.start..manifest.end).contains(&local.base_offset) {
        return Ok(Comparison::NoConflict);
    }

    let remote = remote_header(archive, manifest, local.base_offset).await?;
    if local.base_offset < manifest.clean_end {
        return Ok(compare_compacted(&local, remote));
    }
    Ok(match remote {
        Some(remote) if remote != local => Comparison::Forked,
        _ => Comparison::NoConflict,
    })
}

fn compare_compacted(local: &BatchHeader, remote: Option<BatchHeader>) -> Comparison {
    match remote.filter(|remote| remote.base_offset <= local.last_offset()) {
        Some(remote) if have_same_origin(local, &remote) => Comparison::NoConflict,
        Some(_) => Comparison::Forked,
        None => Comparison::Removed,
    }
}

/// Whether compaction can have made both headers from one batch.
fn have_same_origin(local: &BatchHeader, remote: &BatchHeader) -> bool {
    let offsets = |it: &BatchHeader| (it.base_offset, it.last_offset_delta);
    let producer = |it: &BatchHeader| (it.producer_id, it.producer_epoch, it.base_sequence);
    if offsets(local) != offsets(remote) || producer(local) != producer(remote) {
        return false;
    }

    // A delete horizon replaces the base timestamp (KIP-534), and an emptied batch has none.
    let has_horizon = local.delete_horizon().is_some() || remote.delete_horizon().is_some();
    if local.record_count != remote.record_count {
        let is_emptied = local.record_count == 0 || remote.record_count == 0;
        has_horizon || is_emptied || local.base_timestamp == remote.base_timestamp
    } else if has_horizon {
        local.max_timestamp == remote.max_timestamp
    } else {
        local.crc == remote.crc
    }
}

/// Returns the header of the first batch from an offset on, in the object that covers the offset.
async fn remote_header(
    archive: &Archive,
    manifest: &Manifest,
    offset: Offset,
) -> Result<Option<BatchHeader>, Error> {
    let mut walk = Walk::new(&manifest.entries, offset);
    let Some(entry) = archive
        .next_object(&mut walk)
        .await?
        .filter(|entry| entry.start <= offset)
    else {
        return Ok(None);
    };
    let index = archive.index(&entry).await?;
    let Some(block) = index.blocks_from(offset).first() else {
        return Ok(None);
    };

    let found = archive
        .block(&entry, block)
        .await?
        .read(one_batch(offset, entry.end));
    Ok(first_header(&found))
}

fn one_batch(from: Offset, upper_bound: Offset) -> Read {
    Read {
        from,
        max_bytes: 1,
        upper_bound,
        min_one_batch: true,
    }
}

fn first_header(found: &FetchedRecords) -> Option<BatchHeader> {
    let bytes: Vec<u8> = found.chunks.concat();
    BatchHeader::read(&bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::{
        Comparison::{Forked, NoConflict, Removed},
        *,
    };
    use records::{BatchBuilder, Compression, NewRecord, RecordBatch, retain_records};

    /// Returns a batch of three records.
    fn batch(base_offset: i64, time_ms: i64) -> RecordBatch {
        let mut builder = BatchBuilder::new(Compression::None).base_offset(Offset(base_offset));
        for timestamp in time_ms..time_ms + 3 {
            let record = NewRecord {
                timestamp,
                key: Some(b"key"),
                value: None,
                headers: &[],
            };
            builder.append(&record).unwrap();
        }
        RecordBatch::parse(builder.build()).unwrap()
    }

    /// Compacts `remote` to the records at these indexes, and compares `batch(10, 100)` with it.
    #[track_caller]
    fn check(remote: &RecordBatch, kept: &[i32], horizon: Option<i64>, expected: Comparison) {
        let keep = |index: i32| kept.contains(&index);
        let compacted =
            retain_records(remote.header(), remote.body_slice(), 1 << 20, horizon, keep).unwrap();
        let found = compare_compacted(batch(10, 100).header(), Some(*compacted.header()));
        assert_eq!(found, expected);
    }

    #[test]
    fn compaction_is_no_fork() {
        for horizon in [None, Some(900)] {
            check(&batch(10, 100), &[0, 1, 2], horizon, NoConflict);
            check(&batch(10, 100), &[1], horizon, NoConflict);
            check(&batch(13, 100), &[1], horizon, Removed);
        }
    }

    #[test]
    fn a_fork_shows_after_compaction() {
        check(&batch(8, 100), &[1], None, Forked);
        check(&batch(12, 100), &[1], Some(900), Forked);
        check(&batch(10, 200), &[1], None, Forked);
        check(&batch(10, 200), &[0, 1, 2], None, Forked);
        check(&batch(10, 200), &[0, 1, 2], Some(900), Forked);
    }
}
