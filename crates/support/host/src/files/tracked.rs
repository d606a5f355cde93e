//! Gives Windows the rule of Unix that an open file never hinders a change of names.
//!
//! NTFS renames and removes open files, but does not rename a folder that has one. That is what
//! stops Apache Kafka when a topic is deleted (KAFKA-1194). So the process keeps the path of each
//! open file. To rename a folder, it closes the files in it and opens them again, while their users
//! wait. A flush covers what was written before that, because it is for a file and not for a
//! handle.
//!
//! Callers must spell the path of a folder in the same way each time.
use super::{Access, LogFile, os::retry, plain::PlainFile, waiting};
use crate::system::files::literal_path;
use parking_lot::{Mutex, RwLock};
use std::{
    collections::BTreeMap,
    fs::{self, File, OpenOptions},
    io::{self, IoSlice},
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

/// Locked while a file is opened or a name changes, so that the paths are always true.
static TABLE: Mutex<Table> = Mutex::new(Table {
    files: BTreeMap::new(),
    next_number: 0,
    sweep_at: 0,
});

/// A path, and a number that tells the uses of one file apart.
type Key = (PathBuf, u64);

struct Table {
    files: BTreeMap<Key, Weak<TrackedFile>>,
    next_number: u64,
    /// The size at which the entries of closed files are removed.
    sweep_at: usize,
}

pub(super) fn open(
    path: &Path,
    options: &OpenOptions,
    access: Access,
) -> io::Result<Arc<dyn LogFile>> {
    let mut table = TABLE.lock();
    let handle = RwLock::new(Ok(PlainFile(options.open(literal_path(path))?)));
    let file = Arc::new(TrackedFile {
        handle,
        is_writable: access != Access::ReadOnly,
    });
    table.insert(path.to_owned(), &file);
    Ok(file)
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    TABLE.lock().rename(from, to)
}

/// Replaces an open file in two steps, for file systems such as exFAT that cannot do it in one.
pub(super) fn replace_open(from: &Path, to: &Path) -> io::Result<()> {
    let mut table = TABLE.lock();
    let aside = table
        .move_aside_if_open(to)?
        .ok_or(io::ErrorKind::ResourceBusy)?;
    if let Err(error) = table.rename(from, to) {
        return table.rename(&aside, to).and(Err(error));
    }
    table.remove_file(&aside)
}

pub(super) fn remove_file(path: &Path) -> io::Result<()> {
    let mut table = TABLE.lock();
    // On those file systems, a removed file keeps its name until it is closed.
    let aside = table.move_aside_if_open(path)?;
    table.remove_file(aside.as_deref().unwrap_or(path))
}

pub(super) fn remove_folder(folder: &Path) -> io::Result<()> {
    TABLE.lock().forget(folder);
    fs::remove_dir_all(literal_path(folder))
}

impl Table {
    fn insert(&mut self, path: PathBuf, file: &Arc<TrackedFile>) {
        if self.files.len() >= self.sweep_at {
            self.files.retain(|_, file| file.strong_count() > 0);
            self.sweep_at = 2 * self.files.len() + 16;
        }
        self.next_number += 1;
        self.files
            .insert((path, self.next_number), Arc::downgrade(file));
    }

    /// Returns the open files at or below a path.
    fn below(&self, path: &Path) -> Vec<(Key, Arc<TrackedFile>)> {
        let below = self
            .files
            .range((path.to_owned(), 0)..)
            .take_while(|((own, _), _)| own.starts_with(path));
        below
            .filter_map(|(key, file)| Some((key.clone(), file.upgrade()?)))
            .collect()
    }

    fn forget(&mut self, path: &Path) {
        for (key, _) in self.below(path) {
            self.files.remove(&key);
        }
    }

    fn remove_file(&mut self, path: &Path) -> io::Result<()> {
        fs::remove_file(literal_path(path))?;
        self.forget(path);
        Ok(())
    }

    fn move_aside_if_open(&mut self, path: &Path) -> io::Result<Option<PathBuf>> {
        let Some(((_, number), _)) = self
            .below(path)
            .into_iter()
            .find(|((own, _), _)| own == path)
        else {
            return Ok(None);
        };
        let aside = path.with_added_extension(format!("{number}.deleted"));
        self.rename(path, &aside)?;
        Ok(Some(aside))
    }

    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.rename_with(from, to, &|| {
            fs::rename(literal_path(from), literal_path(to))
        })
    }

    fn rename_with(
        &mut self,
        from: &Path,
        to: &Path,
        rename: &dyn Fn() -> io::Result<()>,
    ) -> io::Result<()> {
        let moved = |path: &Path| -> PathBuf {
            to.iter()
                .chain(path.iter().skip(from.iter().count()))
                .collect()
        };
        let files = self.below(from);
        let mut closed = Vec::new();
        for ((path, _), file) in files.iter().filter(|((path, _), _)| path != from) {
            let mut handle = file.handle.write();
            *handle = Err(io::ErrorKind::NotFound.into());
            closed.push((path, file.is_writable, handle));
        }

        let renamed = rename();
        for (path, is_writable, mut handle) in closed {
            let path = if renamed.is_ok() { &moved(path) } else { path };
            let open = || {
                File::options()
                    .read(true)
                    .write(is_writable)
                    .open(literal_path(path))
            };
            *handle = retry(&open).map(PlainFile);
        }

        renamed?;
        self.forget(from);
        self.forget(to);
        for ((path, _), file) in &files {
            self.insert(moved(path), file);
        }
        Ok(())
    }
}

#[derive(Debug)]
struct TrackedFile {
    /// An error if the file could not be opened again.
    handle: RwLock<io::Result<PlainFile>>,
    is_writable: bool,
}

impl TrackedFile {
    fn with<T>(&self, action: impl FnOnce(&PlainFile) -> io::Result<T>) -> io::Result<T> {
        match &*self.handle.read() {
            Ok(file) => action(file),
            Err(error) => Err(io::Error::other(format!(
                "cannot open it again after its folder was renamed: {error}"
            ))),
        }
    }
}

impl LogFile for TrackedFile {
    fn read_at(&self, buffer: &mut Vec<u8>, length: usize, position: u64) -> io::Result<()> {
        waiting::check_may_wait(length)?;
        self.with(|file| file.read_at(buffer, length, position))
    }

    fn read_into(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        waiting::check_may_wait(buffer.len())?;
        self.with(|file| file.read_into(buffer, position))
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        self.with(|file| file.write_at(buffers, position))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.with(|file| file.set_len(length))
    }

    fn reserve(&self, _position: u64, _length: u64) {}

    fn sync(&self) -> io::Result<()> {
        self.with(PlainFile::sync)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// Neither Linux nor Wine has this rule of NTFS, so the test asks the kernel what is open.
    #[test]
    fn no_file_is_open_while_its_folder_is_renamed() {
        let root = tempfile::tempdir().unwrap();
        let [a, b, c] = ["a", "b", "c"].map(|name| root.path().canonicalize().unwrap().join(name));
        let open_in = |folder: &Path| {
            let links = fs::read_dir("/proc/self/fd")
                .unwrap()
                .flat_map(|link| fs::read_link(link?.path()));
            links.filter(|path| path.starts_with(folder)).count()
        };
        fs::create_dir(&a).unwrap();

        let create = |name| {
            open(
                &a.join(name),
                File::options().write(true).create(true),
                Access::Kept,
            )
            .unwrap()
        };

        let _files = ["twice", "twice", "old"].map(create);
        rename(&a.join("old"), &a.join("new")).unwrap();
        for (from, to) in [(&a, &b), (&b, &c)] {
            let rename = || {
                assert_eq!(open_in(from), 0);
                fs::rename(from, to)
            };
            TABLE.lock().rename_with(from, to, &rename).unwrap();
            assert_eq!(open_in(to), 3);
        }
    }
}
