//! Keeps a drained file for later entries. Its blocks are written already, so it needs no zeros,
//! which would double the bytes that go to the disk.
//!
//! The file gets a new name, and with it a new marker. No reader takes its old bytes for entries
//! then, so the rename does what a removal would. It happens at the same step of a drain, and the
//! file takes entries only when the new name is durable.
use super::{FileName, OpenFile, WriteAheadLog, has_room};
use crate::{directory::Directory, fs::SECTOR_BYTES};

/// A file with fewer bytes of entries is removed, so an idle directory has none.
const MIN_BYTES: u64 = 64 << 10;

impl WriteAheadLog {
    pub(super) fn is_worth_keeping(&self, directory: &Directory, file: &OpenFile) -> bool {
        file.end >= MIN_BYTES.min(self.file_bytes) && has_room(directory)
    }

    /// Empties a file whose segments are synced. After a failure, the caller removes the file.
    pub(super) fn rename_to_spare(
        &self,
        directory: &Directory,
        drained: OpenFile,
    ) -> Option<OpenFile> {
        // Otherwise the bytes of deleted records could stay beyond the entries for good.
        let length = drained.end.next_multiple_of(SECTOR_BYTES as u64);
        drained.file.set_len(length).ok()?;

        let name = self.next_name(&mut self.writer.lock());
        let path = |name: FileName| name.path_in(&directory.path);
        directory.fs.rename(&path(drained.name), &path(name)).ok()?;
        Some(OpenFile::without_entries(name, drained.file, length))
    }

    /// Lets a file whose new name is durable take entries. They must come in the order of the
    /// files' numbers, so if a file was created meanwhile, this one is left to the next drain.
    pub(super) fn offer_spare(&self, spare: OpenFile) {
        let mut writer = self.writer.lock();
        if writer.next_number == spare.name.number + 1 {
            writer.spare = Some(spare);
        }
    }
}
