//! What the index files of a log still say when it opens, held to the log itself.
use super::{RecoveredLog, Recovery, SegmentFiles};
use crate::{
    Error,
    batch_check::crc32c,
    damage::LastStop,
    damaged_places::{header_at, report},
    index::{self, Indexes, OffsetEntry, TimeEntry},
    log::listing::Listing,
    manifest::Manifest,
    names::suffix,
    open_files::FileKind,
    segment::{Active, Files, WrittenEntries, relative},
    txn_index::{self, IndexDigest, Trust},
};
use base::Offset;
use records::BatchHeader;

impl Recovery<'_> {
    /// Takes index entries below the recovery point, if the log agrees with the last of each.
    /// Returns the offset at which the batch starts that the last one leads to, if that is certain.
    pub(super) fn load_indexes(
        &mut self,
        active: &mut Active,
        found: &SegmentFiles,
        size: u32,
    ) -> Result<Option<Offset>, Error> {
        let base = active.base;
        self.check_listing(found);
        let limit = u32::try_from(self.recovery_point - base).unwrap_or(u32::MAX);
        let mut offsets: Vec<OffsetEntry> = self.decode(base, FileKind::Index)?;
        let mut times: Vec<TimeEntry> = self.decode(base, FileKind::TimeIndex)?;
        if size > 0 && !self.are_times_as_written(base, &times) {
            // That it is missing has been reported.
            if found.time_index.is_some() {
                self.report_index(base, FileKind::TimeIndex, 0);
            }
            return Ok(None);
        }

        offsets.retain(|entry| entry.relative_offset < limit);
        times.retain(|entry| entry.relative_offset < limit);
        if let Some(beyond) = offsets.last().filter(|last| last.position >= size) {
            self.note_indexed(base, beyond.relative_offset);
            let what = "the index knows of records beyond the end of the file";
            report(&self.files.path(base, suffix::LOG), u64::from(size), what);
            offsets.retain(|entry| entry.position < size);
        }

        // If the offset of the last indexed batch has changed, its neighbours tell it: the check
        // begins before it.
        if let [.., before, last] = offsets[..]
            && !self.ends_as_indexed(base, last)?
            && self.ends_as_indexed(base, before)?
        {
            self.note_indexed(base, last.relative_offset);
            offsets.pop();
        }

        let Some(last) = offsets.last().copied() else {
            return Ok(None);
        };

        // Where the log cannot be read, the entry is all that tells of what was there.
        let Some(header) = self.header_at(base, last.position)? else {
            self.note_indexed(base, last.relative_offset);
            return Ok(None);
        };

        if !(base..=base.plus(i64::from(last.relative_offset))).contains(&header.base_offset) {
            self.report_index(
                base,
                FileKind::Index,
                (offsets.len() - 1) * index::OFFSET_ENTRY,
            );
            return Ok(None);
        }

        times.retain(|entry| entry.relative_offset < relative(base, header.base_offset));
        let indexes = Indexes {
            largest: times.last().copied(),
            offsets,
            times,
            unindexed_bytes: 0,
        };

        if !self.knows_time(base, &indexes)? {
            self.report_index(
                base,
                FileKind::TimeIndex,
                (indexes.times.len() - 1) * index::TIME_ENTRY,
            );
            return Ok(None);
        }

        active.first_timestamp = self.header_at(base, 0)?.map(|header| header.max_timestamp);
        active.written = WrittenEntries {
            offsets: indexes.offsets.len(),
            times: indexes.times.len(),
        };
        (active.size, active.indexes) = (last.position, indexes);
        Ok(self
            .ends_as_indexed(base, last)?
            .then_some(header.base_offset))
    }

    /// Takes an offset for given out, of which only the index knows.
    fn note_indexed(&mut self, base: Offset, relative_offset: u32) {
        if self.confirmed_end.is_none() {
            self.given_out = self
                .given_out
                .max(base.plus(i64::from(relative_offset) + 1));
        }
    }

    /// Whether a time index has the entries that the manifest knows of.
    fn are_times_as_written(&self, base: Offset, times: &[TimeEntry]) -> bool {
        let expected = self
            .manifest
            .and_then(|manifest| manifest.segments.last().zip(manifest.last_times_checksum));
        expected
            .filter(|(last, _)| last.base == base)
            .is_none_or(|(last, checksum)| {
                times
                    .get(..last.time_entries)
                    .is_some_and(|times| crc32c(&index::encode(times)) == checksum)
            })
    }

    /// Kafka may make one entry for several batches, with the position of the first and the offset
    /// of the last.
    fn ends_as_indexed(&self, base: Offset, entry: OffsetEntry) -> Result<bool, Error> {
        let header = self.header_at(base, entry.position)?;
        let end = base.plus(i64::from(entry.relative_offset));
        Ok(header.is_some_and(|header| header.last_offset() == end))
    }

    /// The front part of an index file that can be one. Kafka fills the rest with zeros.
    fn decode<E: index::Entry>(&self, base: Offset, kind: FileKind) -> Result<Vec<E>, Error> {
        let path = self.files.path(base, kind.suffix());
        let content = self
            .files
            .directory
            .read_if_exists(&path)?
            .unwrap_or_default();
        let entries = index::decode(&content, u32::MAX);
        let used = entries.len() * E::SIZE;
        // What a crash leaves of an index may be torn.
        if self.stop.clean && content[used..].iter().any(|byte| *byte != 0) {
            self.report_index(base, kind, used);
        }
        Ok(entries)
    }

    pub(super) fn report_index(&self, base: Offset, kind: FileKind, position: usize) {
        let path = self.files.path(base, kind.suffix());
        report(
            &path,
            position as u64,
            "the index contradicts the log and is made anew",
        );
    }

    /// Whether the batch that has the greatest time has that time.
    fn knows_time(&self, base: Offset, indexes: &Indexes) -> Result<bool, Error> {
        let Some(largest) = indexes.largest else {
            return Ok(true);
        };
        let target = base.plus(i64::from(largest.relative_offset));
        let mut position = indexes.position_before(largest.relative_offset);
        while let Some(header) = self.header_at(base, position)? {
            if header.last_offset() >= target {
                return Ok(
                    header.base_offset <= target && header.max_timestamp == largest.timestamp
                );
            }
            match position.checked_add(header.size_in_file()) {
                Some(next) => position = next,
                None => break,
            }
        }
        Ok(false)
    }

    fn header_at(&self, base: Offset, position: u32) -> Result<Option<BatchHeader>, Error> {
        let file = self.files.log_file(base)?;
        header_at(&*file, position).map_err(|error| self.files.failed(base, FileKind::Log, &error))
    }
}

/// The check of the transaction indexes of a log that opens.
pub(in crate::log) struct TxnIndexCheck<'a> {
    pub(in crate::log) files: &'a Files,
    pub(in crate::log) listing: &'a Listing,
    pub(in crate::log) manifest: Option<&'a Manifest>,
    pub(in crate::log) stop: LastStop,
    /// The entries of markers from here on come from the batches.
    pub(in crate::log) trusted: Offset,
}

impl TxnIndexCheck<'_> {
    /// Gives each segment the digest of its index.
    pub(in crate::log) fn load(&self, log: &mut RecoveredLog) -> Result<(), Error> {
        for segment in log.closed.values() {
            *segment.txn_index.lock() = self.digest(segment.base)?;
            if self.manifest.is_some_and(|manifest| {
                manifest.may_be_stale(segment.base, u64::from(segment.size))
            }) {
                // It may have aborted records that compaction has removed together with their
                // entries.
                segment.txn_index.lock().trust = Trust::Outdated;
            }
        }
        log.active.txn_index = self.digest(log.active.base)?;
        Ok(())
    }

    fn digest(&self, base: Offset) -> Result<IndexDigest, Error> {
        let bytes = match self.listing.txn_indexes.contains(&base) {
            true => self.files.read_or_empty(base, suffix::TXN_INDEX)?,
            false => Vec::new(),
        };
        let entries = txn_index::decode(&bytes, base);
        let kept = entries.partition_point(|entry| entry.last_offset < self.trusted);
        let length = kept * txn_index::ENTRY;

        // Entries are written ahead of their markers, so that after the last trusted one there may
        // be anything.
        let is_malformed = kept == entries.len() && length < bytes.len();
        let trust = match self.manifest.and_then(|manifest| manifest.segment(base)) {
            _ if base >= self.trusted => Some(Trust::Proven),
            _ if planted::StorageBug::TransactionIndexTrusted.is_planted() => {
                (!is_malformed).then_some(Trust::Adopted)
            }
            Some(segment) => {
                let expected = segment.txn_index;
                (expected.matches(&bytes) && kept <= expected.entries as usize)
                    .then_some(expected.trust)
            }
            None => (!is_malformed && !self.has_lost_indexes(base)).then_some(Trust::Adopted),
        };

        if trust.is_none() && (self.stop.clean || self.stop.killed) {
            report(
                &self.files.path(base, suffix::TXN_INDEX),
                length as u64,
                txn_index::MADE_ANEW,
            );
        }

        let digest = IndexDigest::of(&bytes[..length], trust.unwrap_or(Trust::Outdated));
        if trust.is_some() && length < bytes.len() {
            self.files.trim_txn_index(base, digest.length())?;
        }
        Ok(digest)
    }

    /// Whether a segment has neither an offset index nor a transaction index. Whoever removes one
    /// usually removes all.
    fn has_lost_indexes(&self, base: Offset) -> bool {
        let segments = &self.listing.segments;
        let found = segments.binary_search_by_key(&base, |segment| segment.base);
        found.is_ok_and(|at| segments[at].index.is_none())
            && !self.listing.txn_indexes.contains(&base)
    }
}
