//! Lists the folder of a log that opens, after finishing the renames that a crash has interrupted.
use super::recovery::{ListedFiles, SegmentFiles};
use crate::{
    Error,
    damaged_places::header_at,
    directory::Directory,
    fs::{self, Entry},
    names::{self, suffix},
    segment::Files,
};
use base::Offset;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// What lies in a log's folder.
pub(super) struct Listing {
    pub(super) segments: Vec<SegmentFiles>,
    /// Segments whose log is missing, though indexes of it are there.
    pub(super) orphans: Vec<Offset>,
    /// Offsets of the producer snapshots.
    pub(super) snapshots: BTreeSet<i64>,
    /// The segments that have a transaction index, also lost ones.
    pub(super) txn_indexes: BTreeSet<Offset>,
    entries: Vec<Entry>,
}

impl Listing {
    /// Returns the length of a file, if it is there.
    pub(super) fn length_of(&self, name: &str) -> Option<u64> {
        self.entries
            .iter()
            .find(|entry| entry.name == name)
            .map(|entry| entry.length)
    }

    pub(super) fn has_set_aside(&self) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.name.ends_with(suffix::SET_ASIDE))
    }
}

/// Lists a log's folder, and finishes what a crash left half done.
pub(super) fn list(files: &Files) -> Result<Listing, Error> {
    let folder = files.folder.read().clone();
    let directory = &files.directory;
    let list = || {
        directory
            .fs
            .list(&folder)
            .map_err(|error| directory.failed(&folder, &error))
    };
    let mut entries = list()?;

    if finish_swaps(directory, &folder, &entries)? {
        directory
            .fs
            .sync_folder(&folder)
            .map_err(|error| directory.fatal(&folder, &error))?;
        entries = list()?;
    }

    let mut segments = BTreeMap::new();
    let mut others = Vec::new();
    let mut snapshots = BTreeSet::new();
    for entry in entries.iter().filter(|entry| !entry.is_folder) {
        let Some((offset, kind)) = names::parse_file_name(&entry.name) else {
            continue;
        };
        let listed = ListedFiles {
            length: entry.length,
            modified_ms: entry.modified_ms,
        };

        match kind {
            suffix::LOG => {
                segments.insert(
                    offset,
                    SegmentFiles {
                        base: Offset(offset),
                        log: listed,
                        ..SegmentFiles::default()
                    },
                );
            }
            suffix::SNAPSHOT => drop(snapshots.insert(offset)),
            _ if suffix::OF_SEGMENT.contains(&kind) => others.push((offset, kind, listed)),
            _ => {}
        }
    }

    let mut orphans = BTreeSet::new();
    let mut txn_indexes = BTreeSet::new();
    for (offset, kind, listed) in others {
        if kind == suffix::TXN_INDEX {
            txn_indexes.insert(Offset(offset));
        }
        match (segments.get_mut(&offset), kind) {
            (Some(segment), suffix::INDEX) => segment.index = Some(listed),
            (Some(segment), suffix::TIME_INDEX) => segment.time_index = Some(listed),
            (Some(_), _) => {}
            (None, _) => drop(orphans.insert(Offset(offset))),
        }
    }

    let segments = segments.into_values().collect();
    let orphans = orphans.into_iter().collect();
    Ok(Listing {
        segments,
        orphans,
        snapshots,
        txn_indexes,
        entries,
    })
}

/// Removes unfinished files and finishes what compaction had decided: `.swap` files take the place
/// of the segments that they were made from. Returns whether anything changed.
fn finish_swaps(directory: &Directory, folder: &Path, entries: &[Entry]) -> Result<bool, Error> {
    let named = |end: &'static str| {
        entries
            .iter()
            .filter(move |entry| !entry.is_folder && entry.name.ends_with(end))
            .map(|entry| &entry.name)
    };
    let offset_of = |name: &String| names::parse_file_name(name).map(|(offset, _)| offset);

    // A segment that is split is replaced only if all its parts were finished.
    let first_unfinished = named(suffix::CLEANED)
        .filter_map(offset_of)
        .min()
        .unwrap_or(i64::MAX);
    let swaps: Vec<_> = named(suffix::SWAP)
        .filter(|name| offset_of(name).is_some())
        .collect();
    let (finished, invalid): (Vec<_>, Vec<_>) = swaps
        .into_iter()
        .partition(|name| offset_of(name).is_some_and(|offset| offset < first_unfinished));

    // The unfinished ones last: as long as there is one, the others are known to be invalid.
    let debris = named(suffix::DELETED)
        .chain(named(".tmp"))
        .chain(invalid)
        .chain(named(suffix::CLEANED));
    let mut changed = false;
    for name in debris {
        remove(directory, &folder.join(name))?;
        changed = true;
    }

    let replaced_range = swap_range(directory, folder, &finished)?;
    for entry in entries {
        let Some((offset, kind)) = names::parse_file_name(&entry.name) else {
            continue;
        };
        if suffix::OF_SEGMENT.contains(&kind) && replaced_range.contains(&offset) {
            remove(directory, &folder.join(&entry.name))?;
            changed = true;
        }
    }

    for name in finished {
        let from = folder.join(name);
        let to = folder.join(name.strip_suffix(suffix::SWAP).expect("it ends so"));
        directory
            .fs
            .rename(&from, &to)
            .map_err(|error| directory.failed(&from, &error))?;
        changed = true;
    }
    Ok(changed)
}

/// The base offsets of segments that swap files replace.
fn swap_range(
    directory: &Directory,
    folder: &Path,
    finished: &[&String],
) -> Result<std::ops::Range<i64>, Error> {
    // Nothing lies between them yet.
    let mut first = i64::MAX;
    let mut after = i64::MIN;
    for name in finished {
        let Some((base, kind)) = names::parse_file_name(name) else {
            continue;
        };
        if kind.strip_suffix(suffix::SWAP) != Some(suffix::LOG) {
            continue;
        }

        let path = folder.join(name);
        let failed = |error: std::io::Error| directory.failed(&path, &error);
        let file = directory
            .fs
            .open(&path, fs::Access::Existing)
            .map_err(failed)?;

        // The segment of the same name goes, also if nothing is left of its records.
        let mut at = 0_u32;
        let mut end = base + 1;
        while let Some(header) = header_at(&*file, at).map_err(failed)? {
            at = at.saturating_add(header.size_in_file());
            end = end.max(header.next_offset().0);
        }
        (first, after) = (first.min(base), after.max(end));
    }
    Ok(first..after)
}

pub(super) fn remove(directory: &Directory, path: &Path) -> Result<(), Error> {
    fs::remove_if_exists(&*directory.fs, path).map_err(|error| directory.failed(path, &error))
}
