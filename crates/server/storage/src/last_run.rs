//! Which broker epoch wrote to a directory last, for as long as nothing of that can be lost.
//!
//! A process that was killed has lost nothing, because the system still has what it wrote. So the
//! next one can say for which registration its logs are complete, as after an orderly stop, and its
//! replicas may lead (KIP-966).
//!
//! The epoch is in a file, and counts while that file has a [mark in
//! memory](crate::fs::LogFile::mark). So a loss of power, an unmounted disk and a copy of the
//! directory end it. The mark is also taken back
//! - when the directory goes offline, because the system may have thrown away what the disk did not
//!   take;
//! - when recovery finds logs otherwise than a killed process leaves them.
//!
//! What the disk refuses when the system writes by itself, nobody is told until the next flush.
//! That is so for a process that goes on, too.
//!
//! A process that is killed between its registration and [`LastRun::begin`] leaves the epoch
//! before. The next one registers under the same number, so the controller takes it for that
//! process.
//!
//! The controller compares the epoch with the last registration, so it does not matter if another
//! program has used the directory since.
use crate::{
    fs::{self, Access, FileSystem, LogFile},
    names, properties,
};
use base::BrokerEpoch;
use parking_lot::Mutex;
use std::{
    io::{self, IoSlice},
    path::Path,
    sync::Arc,
};

/// The file stays open, so that the system does not forget it.
#[derive(Debug, Default)]
pub(crate) struct LastRun(Mutex<Option<Arc<dyn LogFile>>>);

impl LastRun {
    /// Finds what the last process has left.
    pub(crate) fn open(&self, fs: &dyn FileSystem, directory: &Path) {
        *self.0.lock() = fs
            .open(&directory.join(names::LAST_RUN), Access::Existing)
            .ok();
    }

    /// The epoch, if the system still has all that was written in it.
    pub(crate) fn epoch(&self) -> Option<BrokerEpoch> {
        let file = self.0.lock().clone().filter(|file| file.is_marked())?;
        let mut text = Vec::new();
        file.read_at(&mut text, 100, 0).ok()?;
        properties::decode_clean_shutdown(&String::from_utf8_lossy(&text))
    }

    /// From now on, this epoch writes here.
    pub(crate) fn begin(
        &self,
        fs: &dyn FileSystem,
        directory: &Path,
        epoch: BrokerEpoch,
    ) -> io::Result<()> {
        let path = directory.join(names::LAST_RUN);
        self.doubt();
        fs::remove_if_exists(fs, &path)?;
        let file = fs.open(&path, Access::Fresh)?;
        // Where every file has the mark, it says nothing.
        if file.is_marked() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let text = properties::encode_clean_shutdown(epoch);
        fs::write_all_at(&*file, &mut [IoSlice::new(text.as_bytes())], 0)?;
        file.mark(true)?;
        *self.0.lock() = Some(file);
        Ok(())
    }

    /// Something that was written here may be lost.
    pub(crate) fn doubt(&self) {
        if let Some(file) = self.0.lock().take() {
            // Without a mark there is nothing to take back.
            let _ = file.mark(false);
        }
    }
}

/// The epoch in which all directories were left. One that says nothing may have lost something.
pub(crate) fn common_epoch(
    mut epochs: impl Iterator<Item = Option<BrokerEpoch>>,
) -> Option<BrokerEpoch> {
    let first = epochs.next()??;
    epochs.all(|epoch| epoch == Some(first)).then_some(first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::MemoryFileSystem;

    const DIRECTORY: &str = "/logs";

    #[track_caller]
    fn check(fs: &MemoryFileSystem, expected: Option<i64>) {
        let last_run = LastRun::default();
        last_run.open(fs, Path::new(DIRECTORY));
        assert_eq!(last_run.epoch(), expected.map(BrokerEpoch));
    }

    #[test]
    fn the_epoch_counts_until_something_can_be_lost() {
        let fs = MemoryFileSystem::new();
        let directory = Path::new(DIRECTORY);
        fs.create_folder(directory).unwrap();
        fs.sync_folder(directory).unwrap();
        check(&fs, None);
        let last_run = LastRun::default();
        last_run.begin(&fs, directory, BrokerEpoch(1234)).unwrap();
        last_run.begin(&fs, directory, BrokerEpoch(7)).unwrap();
        check(&fs, Some(7));
        check(&fs.kill(), Some(7));
        fs::sync_file(&fs, &directory.join(names::LAST_RUN)).unwrap();
        fs.sync_folder(directory).unwrap();
        check(&fs.crash(1), None);
        last_run.doubt();
        check(&fs, None);
    }

    #[test]
    fn a_file_that_is_torn_says_nothing() {
        let fs = MemoryFileSystem::new();
        let path = Path::new(DIRECTORY).join(names::LAST_RUN);
        let text = properties::encode_clean_shutdown(BrokerEpoch(42));
        for length in 0..=text.len() {
            fs.plant(&path, text.as_bytes()[..length].to_vec());
            fs.open(&path, Access::Existing)
                .unwrap()
                .mark(true)
                .unwrap();
            check(&fs, (length == text.len()).then_some(42));
        }
    }

    #[test]
    fn all_directories_must_have_been_left_in_the_same_epoch() {
        for (epochs, expected) in [
            (&[Some(7)][..], Some(7)),
            (&[Some(7), Some(7)], Some(7)),
            (&[Some(7), Some(8)], None),
            (&[Some(7), None], None),
            (&[None, Some(7)], None),
            (&[None, None], None),
            (&[], None),
        ] {
            let found = common_epoch(epochs.iter().map(|epoch| epoch.map(BrokerEpoch)));
            assert_eq!(found, expected.map(BrokerEpoch), "{epochs:?}");
        }
    }
}
