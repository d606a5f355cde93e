//! Making the log durable: its bytes, for those who wait for them; and all that a restart needs, to
//! move the recovery point.
use super::{Log, manifest::SyncMode};
use crate::{
    Error, FlushCallback,
    epochs::LeaderEpochs,
    fs,
    index::Indexes,
    names::{self, suffix},
    open_files::FileKind,
    pacing::IN_FLIGHT_BYTES,
    policy, producer_snapshot,
    segment::{Active, WrittenEntries},
};
use base::Offset;
use std::{
    path::PathBuf,
    sync::atomic::Ordering::{AcqRel, Acquire, Release},
    time::Instant,
};

/// All that must be on the disk before the recovery point is `end`, as it was at one moment.
pub(super) struct Checkpoint {
    pub(super) end: Offset,
    pub(super) active: Offset,
    pub(super) indexes: Indexes,
    pub(super) written: WrittenEntries,
    /// Files beside the log of segments that were closed since.
    pub(super) unsynced: Vec<(Offset, &'static str)>,
    pub(super) epochs: Option<LeaderEpochs>,
    /// Encoded, if there is none at this offset yet.
    pub(super) snapshot: Option<Vec<u8>>,
}

/// A place between two batches.
#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentPosition {
    pub(super) base: Offset,
    pub(super) position: u32,
}

impl SegmentPosition {
    pub(super) fn end_of(active: &Active) -> Self {
        Self {
            base: active.base,
            position: active.size,
        }
    }
}

/// The segments with records that may not be on the disk, and where the log ended when they were
/// listed.
pub(super) struct UnsyncedSegments {
    bases: Vec<Offset>,
    end: Offset,
    end_position: SegmentPosition,
}

impl Log {
    /// Runs `done` once everything below `up_to` is on the disk.
    pub fn request_flush(&self, up_to: Offset, done: FlushCallback) {
        if let Err(error) = self.directory().check() {
            return done(Err(error));
        }
        if up_to <= self.flushed_offset() {
            return done(Ok(()));
        }
        match self.this.upgrade() {
            Some(this) => self.files.directory.flusher().flush(this, up_to, done),
            None => done(Err(Error::Closed(self.partition.clone()))),
        }
    }

    /// Has the recovery point moved in the background.
    pub(crate) fn request_checkpoint(&self) {
        if let Some(this) = self.this.upgrade() {
            self.files.directory.flusher().checkpoint([this]);
        }
    }

    pub(crate) fn check_flushed(&self, up_to: Offset) -> Result<(), Error> {
        let end = self.flushed_offset();
        if up_to <= end {
            return Ok(());
        }
        // It was truncated before it was durable.
        Err(Error::OffsetOutOfRange {
            requested: up_to,
            start: self.log_start_offset(),
            end,
        })
    }

    /// Whether `flush.ms` has passed since the oldest append that may not be on the disk.
    pub(crate) fn is_flush_due(&self, now_ms: i64) -> bool {
        let limit = policy::millis(self.config.read().flush_ms);
        let since = self.writer.lock().unflushed_since_ms;
        since.is_some_and(|since| now_ms.saturating_sub(since) >= limit)
    }

    /// Makes the batches durable.
    pub(crate) fn flush_data(&self) -> Result<(), Error> {
        let mut state = self.flush_lock.lock();
        self.check_usable()?;
        self.sync_data(&mut state)
    }

    /// Makes the batches durable that were appended under earlier settings, and the folder of a log
    /// that is still empty.
    pub(crate) fn flush_acknowledged(&self) -> Result<(), Error> {
        // An append reads the settings under this lock.
        drop(self.writer.lock());
        self.flush_data()
    }

    /// Makes everything durable and moves the recovery point to the log end offset.
    pub fn flush(&self) -> Result<(), Error> {
        // The cleaner and the tier come here with whole segments.
        if self.unwritten_bytes() > IN_FLIGHT_BYTES {
            self.write_back(1)?;
        }

        let mut state = self.flush_lock.lock();
        let (since_ms, checkpoint) = {
            let mut writer = self.writer.lock();
            self.check_usable()?;
            self.void_checkpoint();
            (writer.unflushed_bytes, writer.unflushed_messages) = (0, 0);
            (writer.unflushed_since_ms.take(), self.checkpoint(&writer))
        };
        let written = self
            .sync_data(&mut state)
            .and_then(|()| self.write_checkpoint(checkpoint));
        if written.is_err() {
            // There may be room for it later.
            let mut writer = self.writer.lock();
            writer.unflushed_since_ms = since_ms.or(writer.unflushed_since_ms);
        }
        written
    }

    /// Syncs the segments if records below `end` are durable only in the write-ahead log. That
    /// forgets a segment whose file is gone, and after a loss of power the file can be there again.
    pub(super) fn sync_flushed(
        &self,
        state: &mut super::FlushState,
        end: Offset,
    ) -> Result<(), Error> {
        if self.synced_offset() < self.flushed_offset().min(end) {
            self.sync_data(state)
        } else {
            Ok(())
        }
    }

    pub(super) fn synced_offset(&self) -> Offset {
        Offset(self.offsets.synced.load(Acquire))
    }

    pub(super) fn sync_data(&self, state: &mut super::FlushState) -> Result<(), Error> {
        // Before the names, so that these include every segment that it has.
        let unsynced = self.unsynced();
        if self.offsets.folder_unsynced.swap(false, AcqRel)
            && let Err(error) = self.sync_names(state)
        {
            self.offsets.folder_unsynced.store(true, Release);
            return Err(error);
        }
        self.sync_segments(unsynced)
    }

    pub(super) fn unsynced(&self) -> UnsyncedSegments {
        let synced = self.synced_offset();
        let view = self.view.read();
        let closed = view
            .closed
            .values()
            .rev()
            .take_while(|segment| segment.end > synced);
        UnsyncedSegments {
            bases: closed
                .map(|segment| segment.base)
                .chain([view.active.base])
                .collect(),
            end: self.log_end_offset(),
            end_position: SegmentPosition::end_of(&view.active),
        }
    }

    pub(super) fn sync_segments(&self, unsynced: UnsyncedSegments) -> Result<(), Error> {
        self.sync_segments_by(unsynced, |file| file.sync())
    }

    pub(super) fn sync_segments_by(
        &self,
        unsynced: UnsyncedSegments,
        sync: impl Fn(&dyn fs::LogFile) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        let UnsyncedSegments {
            bases,
            end,
            end_position,
        } = unsynced;
        if end != self.synced_offset() {
            let begun = Instant::now();
            self.sync_each(&bases, sync)?;
            self.directory().flushed(begun.elapsed());
            self.offsets.synced.store(end.0, Release);
            *self.written_back.lock() = Some(end_position);
        }

        self.set_flushed(end, end_position);
        Ok(())
    }

    /// Takes note that a barrier has covered these segments, unless a write of one has failed. The
    /// caller holds the flush lock. Producers may have had more flushed since they were listed.
    pub(super) fn confirm_segments(&self, covered: &UnsyncedSegments) -> Result<(), Error> {
        if covered.end > self.synced_offset() {
            self.sync_each(&covered.bases, |file| file.check_written())?;
            self.offsets.synced.store(covered.end.0, Release);
        }
        if covered.end > self.flushed_offset() {
            self.set_flushed(covered.end, covered.end_position);
        }
        Ok(())
    }

    fn sync_each(
        &self,
        bases: &[Offset],
        sync: impl Fn(&dyn fs::LogFile) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        for &base in bases {
            let Some(file) = self.files.log_file_if_exists(base)? else {
                continue;
            };
            sync(&*file).map_err(|error| {
                self.directory()
                    .fatal(&self.files.path(base, suffix::LOG), &error)
            })?;
        }

        // A write-back in the background may have been told of a failure in place of this sync.
        self.directory().check()
    }

    pub(super) fn set_flushed(&self, end: Offset, position: SegmentPosition) {
        *self.flushed_position.lock() = Some(position);
        self.offsets.flushed.store(end.0, Release);
    }

    /// What was created since the last time.
    fn sync_names(&self, state: &mut super::FlushState) -> Result<(), Error> {
        let directory = self.directory();
        if state.topic_id_unsynced {
            let path = self.files.named(names::PARTITION_METADATA);
            fs::sync_file(&*directory.fs, &path)
                .map_err(|error| directory.failed_to_sync(&path, &error))?;
            state.topic_id_unsynced = false;
        }
        self.sync_folder()?;
        if state.new_folder {
            directory.sync_new_folder(self.number())?;
            state.new_folder = false;
        }
        Ok(())
    }

    pub(super) fn sync_folder(&self) -> Result<(), Error> {
        let folder = self.files.folder.read().clone();
        let directory = self.directory();
        directory
            .fs
            .sync_folder(&folder)
            .map_err(|error| directory.failed_to_sync(&folder, &error))
    }

    pub(super) fn checkpoint(&self, writer: &super::Writer) -> Checkpoint {
        let end = self.log_end_offset();
        let snapshot = (!writer.snapshots.contains(&end.0) && end > self.log_start_offset())
            .then(|| producer_snapshot::encode(&self.producers.lock()));
        let recovery_point = self.recovery_point();
        let mut view = self.view.write();
        view.active.indexes.add_largest_time();

        let mut unsynced = Vec::new();
        for segment in view
            .closed
            .values()
            .rev()
            .take_while(|segment| segment.end > recovery_point)
        {
            unsynced.extend([
                (segment.base, suffix::INDEX),
                (segment.base, suffix::TIME_INDEX),
            ]);
            unsynced.extend((segment.txn_bytes() > 0).then_some((segment.base, suffix::TXN_INDEX)));
        }

        let has_new_markers = view.active.txn_index.length() > 0 && end > recovery_point;
        unsynced.extend(has_new_markers.then_some((view.active.base, suffix::TXN_INDEX)));

        // A roll, or a checkpoint that is void now, has written it without a sync.
        let has_new_snapshot = end > recovery_point && writer.snapshots.contains(&end.0);
        unsynced.extend(has_new_snapshot.then_some((end, suffix::SNAPSHOT)));
        Checkpoint {
            end,
            active: view.active.base,
            indexes: view.active.indexes.clone(),
            written: view.active.written,
            unsynced,
            epochs: view.epochs_unwritten.then(|| view.epochs.clone()),
            snapshot,
        }
    }

    /// Writes what is not in the files yet, so that a log that has not changed costs nothing.
    fn write_checkpoint(&self, checkpoint: Checkpoint) -> Result<(), Error> {
        let Checkpoint {
            end,
            active,
            indexes,
            written,
            unsynced,
            epochs,
            snapshot,
        } = checkpoint;

        let directory = self.directory();
        let mut has_new_names = !unsynced.is_empty();
        if indexes.offsets.len() > written.offsets || indexes.times.len() > written.times {
            has_new_names = true;
            let written = self.files.write_indexes(active, &indexes, written)?;
            for kind in [FileKind::Index, FileKind::TimeIndex] {
                let path = self.files.path(active, kind.suffix());
                let synced = self.files.open(active, kind).and_then(|file| file.sync());
                synced.map_err(|error| directory.failed_to_sync(&path, &error))?;
            }
            let mut view = self.view.write();
            if view.active.base == active {
                view.active.written = written;
            }
        }

        for (base, kind) in unsynced {
            directory.sync_if_exists(&self.files.path(base, kind))?;
        }
        if let Some(epochs) = epochs {
            self.write_changed_epochs(&epochs, end)?;
        }

        if let Some(snapshot) = snapshot {
            has_new_names = true;
            let path = self.files.path(end, suffix::SNAPSHOT);
            fs::write_file(&*directory.fs, &path, &snapshot)
                .map_err(|error| directory.failed(&path, &error))?;
            self.writer.lock().snapshots.insert(end.0);
        }

        if has_new_names {
            self.sync_folder()?;
        }
        self.write_manifest(end, SyncMode::Now)?;
        self.set_recovery_point(end);
        self.remove_passed_snapshots(end);
        Ok(())
    }

    /// Writes the same files for a log that is closed, and syncs none. Returns whether the epochs
    /// are among them, which then have their temporary name.
    pub(super) fn write_checkpoint_unsynced(
        &self,
        writer: &mut super::Writer,
    ) -> Result<bool, Error> {
        let Checkpoint {
            end,
            active,
            indexes,
            written,
            epochs,
            snapshot,
            ..
        } = self.checkpoint(writer);

        let written = self.files.write_indexes(active, &indexes, written)?;
        self.view.write().active.written = written;
        if let Some(snapshot) = snapshot {
            let directory = self.directory();
            let path = self.files.path(end, suffix::SNAPSHOT);
            fs::write_unsynced(&*directory.fs, &path, &snapshot)
                .map_err(|error| directory.failed(&path, &error))?;
            writer.snapshots.insert(end.0);
        }

        match epochs {
            Some(epochs) => Ok(self.write_temporary_epochs(epochs, end)?.is_some()),
            None => Ok(false),
        }
    }

    /// Writes the epochs that have records under a temporary name and without a sync, if their file
    /// says otherwise. Returns that path.
    pub(super) fn write_temporary_epochs(
        &self,
        epochs: LeaderEpochs,
        end: Offset,
    ) -> Result<Option<PathBuf>, Error> {
        let (epochs, _) = self.epochs_with_records(epochs, end);
        if self.file_has_epochs(&epochs)? {
            return Ok(None);
        }

        let directory = self.directory();
        let path = fs::temporary_path(&self.files.named(names::LEADER_EPOCHS));
        fs::write_unsynced(&*directory.fs, &path, epochs.encode().as_bytes())
            .map_err(|error| directory.failed(&path, &error))?;
        Ok(Some(path))
    }

    /// Gives that file its name, once it is durable.
    pub(super) fn rename_temporary_epochs(&self) -> Result<(), Error> {
        let directory = self.directory();
        let path = self.files.named(names::LEADER_EPOCHS);
        let renamed = directory.fs.rename(&fs::temporary_path(&path), &path);
        renamed.map_err(|error| directory.failed(&path, &error))
    }

    pub(super) fn set_recovery_point(&self, end: Offset) {
        self.offsets.recovery_point.store(end.0, Release);
        self.directory().note_recovery_point(&self.partition, end);
    }

    /// Writes the epochs that have records, if the file says otherwise. Each start of a server
    /// begins a new epoch in every log; where nothing is appended, that is nothing to remember.
    fn write_changed_epochs(&self, epochs: &LeaderEpochs, end: Offset) -> Result<(), Error> {
        let (with_records, _) = self.epochs_with_records(epochs.clone(), end);
        if !self.file_has_epochs(&with_records)? {
            self.write_epochs(&with_records)?;
        }
        self.note_epochs_written(epochs, end);
        Ok(())
    }

    pub(super) fn note_epochs_written(&self, epochs: &LeaderEpochs, end: Offset) {
        let (_, has_empty) = self.epochs_with_records(epochs.clone(), end);
        let mut view = self.view.write();
        // Unless they changed while they were written.
        view.epochs_unwritten = has_empty || view.epochs != *epochs;
    }

    /// Also returns whether any were left out.
    fn epochs_with_records(&self, mut epochs: LeaderEpochs, end: Offset) -> (LeaderEpochs, bool) {
        // Where records were deleted, the first epoch also tells where the log starts.
        let tells_start = self.log_start_offset() > self.first_segment();
        let has_empty = !tells_start && epochs.truncate_end(end);
        (epochs, has_empty)
    }

    fn file_has_epochs(&self, epochs: &LeaderEpochs) -> Result<bool, Error> {
        let path = self.files.named(names::LEADER_EPOCHS);
        let present = self.directory().read_if_exists(&path)?;
        Ok(match present {
            Some(present) => present == epochs.encode().as_bytes(),
            None => *epochs == LeaderEpochs::default(),
        })
    }

    /// Between the starts of segments, only the latest snapshot is of use.
    pub(super) fn remove_passed_snapshots(&self, latest: Offset) {
        let mut writer = self.writer.lock();
        let bases: Vec<i64> = {
            let view = self.view.read();
            view.closed
                .keys()
                .chain([&view.active.base])
                .map(|base| base.0)
                .collect()
        };

        let passed: Vec<_> = writer
            .snapshots
            .range(..latest.0)
            .filter(|offset| !bases.contains(offset))
            .copied()
            .collect();
        writer.snapshots.retain(|offset| !passed.contains(offset));

        // A removal can wait for the disk, and appends must not.
        drop(writer);
        for offset in passed {
            self.remove_snapshot(Offset(offset));
        }
    }

    pub(super) fn remove_snapshot(&self, offset: Offset) {
        let path = self.files.path(offset, suffix::SNAPSHOT);
        if let Err(error) = fs::remove_if_exists(&*self.directory().fs, &path) {
            tracing::warn!(path = %path.display(), %error, "could not remove");
        }
    }
}
