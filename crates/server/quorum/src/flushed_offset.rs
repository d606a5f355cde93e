//! Up to which offset the metadata log is on the disk: the file `flushed-offset` beside it.
//!
//! It tells damage from the torn end of a write. What lies below the offset was flushed, so a crash
//! cannot have torn it, and a log that ends before it has lost something. The file is written after
//! each flush of the log, in place and without a flush of its own: a kill leaves the newest offset
//! there and a loss of power perhaps an older one, and both are true.
use base::Offset;
use host::files::{self, Access, FileSystem, LogFile};
use std::{
    io::{self, IoSlice},
    path::{Path, PathBuf},
    sync::Arc,
};

pub(crate) const FILE_NAME: &str = "flushed-offset";

/// `None` if nobody wrote it, or if it is damaged itself: the log must then speak for itself.
pub(crate) fn read(fs: &dyn FileSystem, dir: &Path) -> io::Result<Option<Offset>> {
    let path = dir.join(FILE_NAME);
    let Some(contents) = files::read_if_exists(fs, &path)? else {
        return Ok(None);
    };
    let offset = parse(&contents);
    // A loss of power leaves a new file empty or with zeros.
    let is_written = contents.iter().any(|byte| *byte != 0);
    if offset.is_none() && is_written {
        tracing::warn!(path = %path.display(), "the file is damaged; it is written anew");
    }
    Ok(offset)
}

/// The number stands there twice, so that a damaged one is not believed.
fn format(offset: Offset) -> String {
    format!("{0:020} {0:020}\n", offset.0)
}

fn parse(contents: &[u8]) -> Option<Offset> {
    let (first, second) = std::str::from_utf8(contents)
        .ok()?
        .trim_end()
        .split_once(' ')?;
    let offset = first.parse().ok().map(Offset)?;
    (first == second).then_some(offset)
}

/// Writes the file. What cannot be written now is written the next time: an older offset is true as
/// well.
pub(crate) struct FlushedOffset {
    fs: Arc<dyn FileSystem>,
    path: PathBuf,
    file: Option<Arc<dyn LogFile>>,
}

impl FlushedOffset {
    pub(crate) fn new(fs: Arc<dyn FileSystem>, dir: &Path) -> Self {
        Self {
            fs,
            path: dir.join(FILE_NAME),
            file: None,
        }
    }

    pub(crate) fn set(&mut self, offset: Offset) {
        if let Err(error) = self.write(offset) {
            self.file = None;
            tracing::debug!(path = %self.path.display(), %error, "the flushed offset is written later");
        }
    }

    fn write(&mut self, offset: Offset) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            closed => closed.insert(self.fs.open(&self.path, Access::Kept)?),
        };
        files::write_all_at(&**file, &mut [IoSlice::new(format(offset).as_bytes())], 0)
    }

    /// An orderly stop leaves the newest offset on the disk.
    pub(crate) fn sync(&self) {
        if let Some(Err(error)) = self.file.as_ref().map(|file| file.sync()) {
            tracing::warn!(path = %self.path.display(), %error, "the flushed offset may be an older one");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use host::files::OsFileSystem;

    #[test]
    fn no_damaged_offset_is_believed() {
        let dir = tempfile::tempdir().unwrap();
        let fs = Arc::new(OsFileSystem);
        assert_eq!(read(&*fs, dir.path()).unwrap(), None);
        let mut flushed = FlushedOffset::new(fs.clone(), dir.path());
        for offset in [7, 100, 5] {
            flushed.set(Offset(offset));
            assert_eq!(read(&*fs, dir.path()).unwrap(), Some(Offset(offset)));
        }

        let whole = format(Offset(57)).into_bytes();
        for byte in 0..whole.len() {
            for bit in 0..8 {
                let mut damaged = whole.clone();
                damaged[byte] ^= 1 << bit;
                assert!(
                    parse(&damaged).is_none_or(|offset| offset == Offset(57)),
                    "byte {byte} bit {bit}"
                );
            }
            assert!(
                parse(&whole[..byte]).is_none_or(|offset| offset == Offset(57)),
                "cut at {byte}"
            );
        }
    }
}
