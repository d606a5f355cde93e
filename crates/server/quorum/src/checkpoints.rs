//! The files of metadata snapshots. Two are kept, and the log from the older one on: should the
//! newer be damaged, the older and the log say the same.
use crate::{
    disk,
    snapshot::{self, Snapshot},
};
use base::{ColdSort, LeaderEpoch, Offset};
use bytes::Bytes;
use host::files::FileSystem;
use metadata::MetadataImage;
use std::{
    io,
    path::{Path, PathBuf},
};

const SUFFIX: &str = ".checkpoint";
/// Added to the name of a damaged snapshot once the server does without it.
const DAMAGED: &str = ".damaged";
const KEPT: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SnapshotId {
    pub(crate) end_offset: Offset,
    pub(crate) epoch: LeaderEpoch,
}

impl SnapshotId {
    pub(crate) fn of(image: &MetadataImage) -> Self {
        Self {
            end_offset: image.next_offset(),
            epoch: image.epoch(),
        }
    }

    pub(crate) fn path(self, dir: &Path) -> PathBuf {
        dir.join(format!(
            "{:020}-{:010}{SUFFIX}",
            self.end_offset.0, self.epoch.0
        ))
    }

    fn parse(file_name: &str) -> Option<Self> {
        let (end_offset, epoch) = file_name.strip_suffix(SUFFIX)?.split_once('-')?;
        Some(Self {
            end_offset: Offset(end_offset.parse().ok()?),
            epoch: LeaderEpoch(epoch.parse().ok()?),
        })
    }
}

/// The snapshots of a folder.
#[derive(Debug, Default)]
pub(crate) struct LoadedSnapshots {
    /// The newest that is whole, and its file's contents.
    pub(crate) newest: Option<(Snapshot, Bytes)>,
    /// Where the one before it ends.
    pub(crate) older_end: Offset,
    /// Newer ones that cannot be read, and why.
    damaged: Vec<(PathBuf, String)>,
}

pub(crate) fn load(fs: &dyn FileSystem, dir: &Path) -> io::Result<LoadedSnapshots> {
    let mut loaded = LoadedSnapshots::default();
    for id in list(fs, dir)?.into_iter().rev() {
        if loaded.newest.is_some() {
            loaded.older_end = id.end_offset;
            break;
        }
        let path = id.path(dir);
        let contents = Bytes::from(fs.read(&path)?);
        match snapshot::decode(contents.clone()) {
            Ok(snapshot) if SnapshotId::of(&snapshot.image) == id => {
                loaded.newest = Some((snapshot, contents));
            }
            Ok(_) => loaded
                .damaged
                .push((path, "it is not what its name says".to_owned())),
            Err(error) => loaded.damaged.push((path, error.to_string())),
        }
    }
    Ok(loaded)
}

impl LoadedSnapshots {
    /// Adds to what the log lacks that a snapshot would have had it.
    pub(crate) fn explain(&self, error: io::Error) -> io::Error {
        let Some(damage) = self.damage() else {
            return error;
        };
        disk::invalid(format!(
            "{damage}, and what else is there cannot stand in for it: {error}"
        ))
    }

    /// Says what is wrong with the newest snapshot, if anything is.
    pub(crate) fn damage(&self) -> Option<String> {
        self.damaged
            .first()
            .map(|(path, why)| format!("{} is damaged ({why})", path.display()))
    }

    /// Renames the damaged ones, once it is known that the rest says everything.
    pub(crate) fn set_damaged_aside(&self, fs: &dyn FileSystem) {
        for (path, why) in &self.damaged {
            let mut aside = path.clone().into_os_string();
            aside.push(DAMAGED);
            let renamed = fs
                .rename(path, Path::new(&aside))
                .err()
                .map(|error| error.to_string());
            tracing::warn!(
                path = %path.display(), why, error = renamed,
                "a metadata snapshot is damaged; the one before it and the log have everything, \
                 and it is renamed to end in {DAMAGED}"
            );
        }
    }
}

/// A whole snapshot, whoever wrote it.
pub(crate) struct CompleteSnapshot {
    pub(crate) id: SnapshotId,
    pub(crate) contents: Bytes,
    /// It has no header of ours.
    pub(crate) is_of_another: bool,
}

pub(crate) fn newest_whole(
    fs: &dyn FileSystem,
    dir: &Path,
) -> io::Result<Option<CompleteSnapshot>> {
    for id in list(fs, dir)?.into_iter().rev() {
        let path = id.path(dir);
        let contents = Bytes::from(fs.read(&path)?);
        match snapshot::read_whole(contents.clone()) {
            Ok(reading) => {
                let is_of_another = reading.is_of_another();
                return Ok(Some(CompleteSnapshot {
                    id,
                    contents,
                    is_of_another,
                }));
            }
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "the metadata snapshot cannot be read");
            }
        }
    }
    Ok(None)
}

/// The newest snapshot, readable or not.
pub(crate) fn newest(fs: &dyn FileSystem, dir: &Path) -> io::Result<Option<SnapshotId>> {
    Ok(list(fs, dir)?.pop())
}

/// Whether there is a snapshot, readable or not.
pub(crate) fn exists(fs: &dyn FileSystem, dir: &Path) -> bool {
    list(fs, dir).is_ok_and(|ids| !ids.is_empty())
}

/// Writes the snapshot and, when it is durable, removes all but the newest two. Returns from where
/// on the log is still needed.
pub(crate) fn save(
    fs: &dyn FileSystem,
    dir: &Path,
    snapshot: &Snapshot,
    contents: &[u8],
) -> io::Result<Offset> {
    let path = SnapshotId::of(&snapshot.image).path(dir);
    disk::replace(fs, &path, &path.with_extension("checkpoint.part"), contents)?;
    let mut ids = list(fs, dir)?;
    let kept = ids.split_off(ids.len().saturating_sub(KEPT));
    for older in ids {
        let path = older.path(dir);
        if let Err(error) = fs.remove_file(&path) {
            tracing::warn!(path = %path.display(), %error, "an old metadata snapshot stays");
        }
    }
    Ok(if kept.len() < KEPT {
        Offset::ZERO
    } else {
        kept[0].end_offset
    })
}

fn list(fs: &dyn FileSystem, dir: &Path) -> io::Result<Vec<SnapshotId>> {
    let files = fs.list(dir)?;
    let mut ids: Vec<_> = files
        .iter()
        .filter_map(|file| SnapshotId::parse(&file.name))
        .collect();
    ids.cold_sort();
    Ok(ids)
}
