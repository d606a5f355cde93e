//! Remembers that this disk is an old copy, until each of its logs agrees with its tier.
//!
//! The stamps show an old copy only until it is claimed, but a cut may wait for a person across
//! restarts. So two files in the metadata directory keep what a later run must know:
//!
//! - [`MARK_FILE`] says that the disk is old. It is written before the stamp that hides this.
//! - [`LOG_ENDS_FILE`] has the ends of the logs before the copy first ran. Its original has the
//!   same records up to there. A start without the bucket writes it too, as the disk may be old.
use base::{LeaderEpoch, Offset, TopicId};
use host::files::{self, FileSystem};
use parking_lot::Mutex;
use records::BatchHeader;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
};

const MARK_FILE: &str = "mainstem-tier-old-disk";
/// Has a line `TOPIC-ID PARTITION LEADER-EPOCH OFFSET` for each log.
const LOG_ENDS_FILE: &str = "mainstem-tier-log-ends";

type Key = (TopicId, i32);
/// The latest leader epoch and the log end offset of each partition.
pub(crate) type LogEnds = BTreeMap<Key, (LeaderEpoch, Offset)>;

#[derive(Debug, Default)]
pub(crate) struct OldDisk {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    age: Age,
    /// Whether this broker has stamped the bucket since the stamps last showed an old disk.
    is_stamped: bool,
    log_ends: LogEnds,
    /// The partitions whose logs were found to agree with their tiers.
    reconciled: BTreeSet<Key>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Age {
    #[default]
    Current,
    /// The broker has started without the bucket.
    Unknown,
    Old,
}

impl OldDisk {
    pub(crate) fn is_old(&self) -> bool {
        self.state.lock().age == Age::Old
    }

    /// Whether the disk may be old, and this log has not yet agreed with its tier.
    pub(crate) fn is_in_doubt(&self, key: Key) -> bool {
        let state = self.state.lock();
        state.age != Age::Current && !state.reconciled.contains(&key)
    }

    /// Whether the disk is old, and this log has not yet agreed with its tier.
    pub(crate) fn may_have_forked(&self, key: Key) -> bool {
        self.is_old() && self.is_in_doubt(key)
    }

    /// Whether the disk had this batch when it was copied.
    pub(crate) fn has_inherited(&self, key: Key, batch: &BatchHeader) -> bool {
        let log_end = self.state.lock().log_ends.get(&key).copied();
        log_end.is_some_and(|(epoch, end)| {
            batch.partition_leader_epoch <= epoch && batch.last_offset() < end
        })
    }

    pub(crate) fn note_start_without_bucket(&self) {
        let mut state = self.state.lock();
        state.age = state.age.max(Age::Unknown);
    }

    pub(crate) fn note_reconciled(&self, key: Key) {
        let mut state = self.state.lock();
        if state.age != Age::Current {
            state.reconciled.insert(key);
        }
    }

    pub(super) fn note_old(&self) {
        let mut state = self.state.lock();
        state.age = Age::Old;
        state.is_stamped = false;
        state.reconciled.clear();
    }

    pub(super) fn note_stamped(&self) {
        self.state.lock().is_stamped = true;
    }

    /// Reads the files of an earlier run. If there are none and the disk may be old, stores the
    /// present ends of the logs.
    pub(crate) fn load(
        &self,
        fs: &dyn FileSystem,
        folder: &Path,
        present_ends: impl FnOnce() -> LogEnds,
    ) -> io::Result<()> {
        let is_marked = files::exists(fs, &folder.join(MARK_FILE));
        if is_marked {
            self.note_old();
        }

        let path = folder.join(LOG_ENDS_FILE);
        if let Some(content) = files::read_if_exists(fs, &path)? {
            self.note_start_without_bucket();
            let text = String::from_utf8_lossy(&content);
            self.state.lock().log_ends = text.lines().filter_map(parse_line).collect();
            return Ok(());
        }

        // With only the mark, the copy has run before, so any of its records may be its own.
        if is_marked || self.state.lock().age == Age::Current {
            return Ok(());
        }

        let log_ends = present_ends();
        let lines: Vec<_> = log_ends
            .iter()
            .map(|((topic, index), (epoch, end))| format!("{topic} {index} {} {end}\n", epoch.0))
            .collect();
        self.state.lock().log_ends = log_ends;
        files::replace_file(fs, &path, lines.concat().as_bytes())
    }

    /// Forgets the doubt if the disk has proved current, or if all these partitions are reconciled.
    /// Returns whether the files must be removed.
    pub(super) fn settle(&self, tiered_partitions: impl FnOnce() -> Vec<Key>) -> bool {
        let mut state = self.state.lock();
        let is_settled = match state.age {
            _ if !state.is_stamped => false,
            Age::Current => false,
            Age::Unknown => true,
            Age::Old => tiered_partitions()
                .iter()
                .all(|key| state.reconciled.contains(key)),
        };
        if is_settled {
            *state = State::default();
        }
        is_settled
    }
}

pub(super) fn write_mark(fs: &dyn FileSystem, folder: &Path) -> io::Result<()> {
    let path = folder.join(MARK_FILE);
    match fs.find(&path)? {
        Some(_) => Ok(()),
        None => files::replace_file(fs, &path, &[]),
    }
}

pub(super) fn remove_files(fs: &dyn FileSystem, folder: &Path) -> io::Result<()> {
    for name in [MARK_FILE, LOG_ENDS_FILE] {
        files::remove_if_exists(fs, &folder.join(name))?;
        fs.sync_folder(folder)?;
    }
    Ok(())
}

fn parse_line(line: &str) -> Option<(Key, (LeaderEpoch, Offset))> {
    let mut words = line.split(' ');
    let key: Key = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    let epoch = LeaderEpoch(words.next()?.parse().ok()?);
    let end = Offset(words.next()?.parse().ok()?);
    Some((key, (epoch, end)))
}
