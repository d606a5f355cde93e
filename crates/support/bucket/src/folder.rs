//! A folder that behaves like a bucket. Several processes may share it.
use crate::Object;
use host::files::{self, Access, FileSystem};
use std::{
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::UNIX_EPOCH,
};

/// The end of the name of a file that is still being written.
const UNFINISHED: &str = ".unfinished";
/// The age at which such a file counts as left by a crash.
const MAX_UNFINISHED_MS: i64 = 24 * 3600 * 1000;

#[derive(Debug)]
pub(crate) struct Folder {
    pub files: Arc<dyn FileSystem>,
    pub root: PathBuf,
}

impl Folder {
    /// A missing root is an outage, such as a lost mount. It must not look like a missing object.
    pub(crate) fn check_root(&self) -> io::Result<()> {
        match files::is_folder(&*self.files, &self.root)? {
            true => Ok(()),
            false => Err(io::Error::other("the folder is gone")),
        }
    }

    /// Creates a folder durably.
    pub(crate) fn make(&self, folder: &Path) -> io::Result<()> {
        let Some(parent) = folder.parent() else {
            return Ok(());
        };
        if !files::is_folder(&*self.files, folder)? {
            self.make(parent)?;
            self.files.create_folder(folder)?;
            self.files.sync_folder(parent)?;
        }
        Ok(())
    }

    pub(crate) fn write(&self, key: &str, content: &[u8], may_replace: bool) -> io::Result<()> {
        let files = &*self.files;
        let path = self.root.join(key);
        let parent = path.parent().unwrap_or(&self.root);
        self.check_root()?;
        self.make(parent)?;
        let unfinished = parent.join(format!("{}{UNFINISHED}", uuid::Uuid::new_v4().simple()));
        files::write_file(files, &unfinished, content)
            .and_then(|()| match may_replace {
                true => files.rename(&unfinished, &path),
                false => files.rename_if_absent(&unfinished, &path),
            })
            .inspect_err(|_| drop(files.remove_file(&unfinished)))?;
        files.sync_folder(parent)
    }

    pub(crate) fn read(&self, key: &str, range: Option<&Range<u64>>) -> io::Result<Vec<u8>> {
        let path = self.root.join(key);
        let Some(&Range { start, end }) = range else {
            return self.files.read(&path);
        };
        let length = end.saturating_sub(start) as usize;
        let mut content = Vec::with_capacity(length);
        self.files
            .open(&path, Access::ReadOnly)?
            .read_at(&mut content, length, start)?;
        Ok(content)
    }

    pub(crate) fn list(&self, folder: &str, found: &mut Vec<Object>) -> io::Result<()> {
        let entries = match self.files.list(&self.root.join(folder)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return self.check_root(),
            entries => entries?,
        };
        let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
        for entry in entries {
            let path = if folder.is_empty() {
                entry.name
            } else {
                format!("{folder}/{}", entry.name)
            };
            if entry.is_folder {
                self.list(&path, found)?;
            } else if !path.ends_with(UNFINISHED) {
                found.push(Object {
                    path,
                    size: entry.length,
                    modified_ms: entry.modified_ms,
                    e_tag: None,
                });
            } else if now_ms - entry.modified_ms > MAX_UNFINISHED_MS {
                // A reader may lack the right to do that.
                let _ = self.files.remove_file(&self.root.join(path));
            }
        }
        Ok(())
    }
}
