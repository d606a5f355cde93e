//! Pure: the entries of a windowed store that are in memory: those that have changed since the last
//! commit, and those that were read since the commit before.
//!
//! The entries of one key in one segment are a group. A group knows from which time on it has all
//! entries. Records mostly come in the order of time, so most of them are answered from here, also
//! when the response is that there is nothing.
//!
//! Not here: the backend. The caller reads it, and tells the group what was found.

use super::{Cause, CompactKey, KeyMap, KeyRange};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    ops::RangeInclusive,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// What follows the key: start and number of a window, or end and start of a session. The order is
/// that of the bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Suffix(pub(super) u64, pub(super) u64);

impl Suffix {
    pub(crate) const fn window(start: i64, sequence: i32) -> Self {
        Self(start.cast_unsigned(), sequence.cast_unsigned() as u64)
    }

    pub(crate) fn session(start: i64, end: i64) -> Self {
        Self(end.cast_unsigned(), start.cast_unsigned())
    }

    /// The time by which the entry is kept: the start of a window, or the end of a session.
    pub(crate) fn time(self) -> i64 {
        self.0.cast_signed()
    }

    /// The start of a session.
    pub(crate) fn session_start(self) -> i64 {
        self.1.cast_signed()
    }
}

/// Memory for entries that were read, which all stores of an application share.
#[derive(Debug)]
pub(super) struct ReadCacheBudget {
    taken: Arc<AtomicU64>,
    limit: u64,
    own: u64,
}

impl ReadCacheBudget {
    pub(super) fn new(taken: &Arc<AtomicU64>, limit: u64) -> Self {
        Self {
            taken: Arc::clone(taken),
            limit,
            own: 0,
        }
    }

    /// Takes some bytes. Returns whether there were that many.
    pub(super) fn take(&mut self, bytes: usize) -> bool {
        let bytes = bytes as u64;
        let before = self.taken.fetch_add(bytes, Ordering::Relaxed);
        if before.saturating_add(bytes) > self.limit {
            self.taken.fetch_sub(bytes, Ordering::Relaxed);
            return false;
        }
        self.own += bytes;
        true
    }

    pub(super) fn give_back(&mut self) {
        self.taken
            .fetch_sub(std::mem::take(&mut self.own), Ordering::Relaxed);
    }
}

impl Drop for ReadCacheBudget {
    fn drop(&mut self) {
        self.give_back();
    }
}

/// A change of a cached store that was not sent on yet.
#[derive(Debug)]
pub(super) struct UnsentChange {
    /// Its place in the order of changes.
    revision: u64,
    /// The value that was sent on last.
    pub(super) old: Option<Bytes>,
    pub(super) cause: Cause,
}

/// An entry with a change that was not sent on yet.
pub(super) struct UnsentEntry {
    pub(super) key: CompactKey,
    pub(super) suffix: Suffix,
    pub(super) new: Option<Bytes>,
    pub(super) unsent: UnsentChange,
}

#[derive(Debug)]
struct Entry {
    suffix: Suffix,
    value: Option<Bytes>,
    /// Whether the next commit writes it.
    is_changed: bool,
    /// Whether the backend may have a value, so that a deletion must be written.
    is_below: bool,
    unsent: Option<Box<UnsentChange>>,
}

impl Entry {
    fn read(suffix: Suffix, value: Option<Bytes>) -> Self {
        Self {
            suffix,
            is_below: value.is_some(),
            value,
            is_changed: false,
            unsent: None,
        }
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// Times are never negative where ranges are read.
const LAST: u64 = i64::MAX.cast_unsigned();
const NEVER: u64 = u64::MAX;
/// What a group takes besides its entries, roughly.
const GROUP_SIZE: usize = 200;
/// What a change takes besides its key and values, roughly: an entry, and often a group of its own.
const CHANGE_SIZE: usize = 400;

#[derive(Debug)]
struct Group {
    /// By suffix.
    entries: Vec<Entry>,
    /// All entries from this time on are here.
    complete_from: u64,
    /// The earliest time that was read since the last commit.
    read_from: u64,
}

impl Default for Group {
    fn default() -> Self {
        Self {
            entries: Vec::new(),
            complete_from: NEVER,
            read_from: NEVER,
        }
    }
}

impl Group {
    fn find(&self, suffix: Suffix) -> Result<usize, usize> {
        match self.entries.last() {
            Some(last) if last.suffix >= suffix => self
                .entries
                .binary_search_by(|entry| entry.suffix.cmp(&suffix)),
            _ => Err(self.entries.len()),
        }
    }

    fn has_all(&self, time: u64) -> bool {
        (self.complete_from..=LAST).contains(&time)
    }

    /// The value of an entry. `None` if only the backend knows.
    fn get(&self, suffix: Suffix) -> Option<Option<&Bytes>> {
        match self.find(suffix) {
            Ok(at) => Some(self.entries[at].value.as_ref()),
            Err(_) => self.has_all(suffix.0).then_some(None),
        }
    }

    fn range(&self, times: &RangeInclusive<u64>) -> &[Entry] {
        let from = self
            .entries
            .partition_point(|entry| entry.suffix.0 < *times.start());
        let rest = &self.entries[from..];
        // Most ranges reach to the last entry.
        match rest.last() {
            Some(last) if last.suffix.0 > *times.end() => {
                &rest[..rest.partition_point(|entry| entry.suffix.0 <= *times.end())]
            }
            _ => rest,
        }
    }

    /// Gives what has changed to the commit. A group that nobody reads keeps nothing.
    fn take_changes(&mut self, mut write: impl FnMut(Suffix, Option<Bytes>)) {
        if self.read_from == NEVER {
            let changed = self.entries.drain(..).filter(|entry| entry.is_changed);
            return changed.for_each(|entry| write(entry.suffix, entry.value));
        }
        for entry in self.entries.iter_mut().filter(|entry| entry.is_changed) {
            write(entry.suffix, entry.value.clone());
            entry.is_changed = false;
            entry.is_below = entry.value.is_some();
        }
    }

    /// Forgets what was not read since the last commit. Returns whether anything is left.
    fn forget(&mut self) -> bool {
        let from = std::mem::replace(&mut self.read_from, NEVER);
        self.entries
            .retain(|entry| entry.suffix.0 >= from && entry.value.is_some());
        self.complete_from = self.complete_from.max(from);
        self.complete_from != NEVER || !self.entries.is_empty()
    }

    fn size(&self) -> usize {
        GROUP_SIZE + self.entries.iter().map(Entry::size).sum::<usize>()
    }
}

/// The entries of a windowed store that are in memory.
#[derive(Debug)]
pub(super) struct Groups {
    segments: BTreeMap<u64, KeyMap<Group>>,
    changed: usize,
    changed_bytes: usize,
    unsent: usize,
    next_revision: u64,
    room: ReadCacheBudget,
}

impl Groups {
    pub(super) fn new(room: ReadCacheBudget) -> Self {
        Self {
            segments: BTreeMap::new(),
            changed: 0,
            changed_bytes: 0,
            unsent: 0,
            next_revision: 0,
            room,
        }
    }

    /// How many entries the next commit writes.
    pub(super) fn changed(&self) -> usize {
        self.changed
    }

    /// The memory that they take.
    pub(super) fn changed_bytes(&self) -> usize {
        self.changed_bytes
    }

    /// Calls `visit` with segment, key, suffix and value of each change of these keys, in no order.
    pub(super) fn changes(
        &self,
        keys: &KeyRange,
        mut visit: impl FnMut(u64, &[u8], Suffix, Option<&Bytes>),
    ) {
        for (segment, groups) in &self.segments {
            let mut visit_group = |(key, group): (&CompactKey, &Group)| {
                for entry in group.entries.iter().filter(|entry| entry.is_changed) {
                    visit(*segment, key, entry.suffix, entry.value.as_ref());
                }
            };
            match keys.only_key() {
                Some(key) => groups
                    .get_key_value(&key[..])
                    .into_iter()
                    .for_each(&mut visit_group),
                None => groups
                    .iter()
                    .filter(|(key, _)| keys.contains(key))
                    .for_each(&mut visit_group),
            }
        }
    }

    pub(super) fn clear(&mut self) {
        self.segments.clear();
        self.room.give_back();
        (self.changed, self.changed_bytes, self.unsent) = (0, 0, 0);
    }

    /// The value of an entry. `None` if only the backend knows.
    pub(super) fn get(&self, segment: u64, key: &[u8], suffix: Suffix) -> Option<Option<&Bytes>> {
        self.segments.get(&segment)?.get(key)?.get(suffix)
    }

    /// The same, and the entry stays here after the next commit.
    pub(super) fn read(
        &mut self,
        segment: u64,
        key: &[u8],
        suffix: Suffix,
    ) -> Option<Option<&Bytes>> {
        let group = self.segments.get_mut(&segment)?.get_mut(key)?;
        group.read_from = group.read_from.min(suffix.0);
        group.get(suffix)
    }

    fn group(&mut self, segment: u64, key: &[u8]) -> &mut Group {
        let groups = self.segments.entry(segment).or_default();
        groups.entry(key.into()).or_default()
    }

    /// Takes over an entry that was read from the backend.
    pub(super) fn note(&mut self, segment: u64, key: &[u8], suffix: Suffix, value: Option<Bytes>) {
        let entry = Entry::read(suffix, value);
        if !self.room.take(GROUP_SIZE + key.len() + entry.size()) {
            return;
        }
        let group = self.group(segment, key);
        group.read_from = group.read_from.min(suffix.0);
        if let Err(at) = group.find(suffix) {
            group.entries.insert(at, entry);
        }
    }

    /// Sets or deletes an entry. A cached store says why, and what the entry was if `get` does not
    /// know it.
    pub(super) fn put(
        &mut self,
        segment: u64,
        key: &[u8],
        suffix: Suffix,
        value: Option<Bytes>,
        unsent: Option<(Option<Bytes>, Cause)>,
    ) {
        let revision = self.next_revision;
        self.next_revision += 1;

        // Unlike `group`, this does not copy a known key.
        let groups = self.segments.entry(segment).or_default();
        let group = match groups.get_mut(key) {
            Some(group) => group,
            None => groups.entry(key.into()).or_default(),
        };
        let has_all = group.has_all(suffix.0);
        let at = group.find(suffix).unwrap_or_else(|at| {
            let old = unsent.as_ref().and_then(|(old, _)| old.clone());
            // Without a look into the backend it may have one.
            let is_below = if unsent.is_some() {
                old.is_some()
            } else {
                !has_all
            };
            group.entries.insert(
                at,
                Entry {
                    is_below,
                    ..Entry::read(suffix, old)
                },
            );
            at
        });

        let entry = &mut group.entries[at];
        let before = (entry.is_changed, entry.unsent.is_some());
        let length = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        let (added, freed) = match (entry.is_changed, &unsent) {
            (true, _) => (length(&value), length(&entry.value)),
            // A cached store keeps the old value until it has sent the change on.
            (false, Some(_)) => (
                CHANGE_SIZE + key.len() + length(&value) + length(&entry.value),
                0,
            ),
            (false, None) => (CHANGE_SIZE + key.len() + length(&value), 0),
        };

        let added = added + unsent.as_ref().map_or(0, |(_, cause)| cause.size());
        let freed = freed
            + entry
                .unsent
                .as_ref()
                .map_or(0, |unsent| unsent.cause.size());
        let old = std::mem::replace(&mut entry.value, value);

        if let Some((_, cause)) = unsent {
            match &mut entry.unsent {
                Some(unsent) => (unsent.revision, unsent.cause) = (revision, cause),
                None => {
                    entry.unsent = Some(Box::new(UnsentChange {
                        revision,
                        old,
                        cause,
                    }));
                }
            }
        }

        // Nobody has heard of an entry that comes and goes between two commits.
        let is_known = entry
            .unsent
            .as_ref()
            .is_some_and(|unsent| unsent.old.is_some());
        let is_gone = entry.value.is_none() && !entry.is_below && !is_known;
        entry.is_changed = !is_gone;
        if is_gone {
            entry.unsent = None;
        }

        let after = (entry.is_changed, entry.unsent.is_some());
        if is_gone && has_all {
            group.entries.remove(at);
        }

        self.changed_bytes = (self.changed_bytes + added).saturating_sub(freed);
        self.changed = self.changed + usize::from(after.0) - usize::from(before.0);
        self.unsent = self.unsent + usize::from(after.1) - usize::from(before.1);
    }

    /// The entries of a key in a range of times. `None` if only the backend has all of them.
    pub(super) fn range(
        &mut self,
        segment: u64,
        key: &[u8],
        times: &RangeInclusive<u64>,
    ) -> Option<impl Iterator<Item = (Suffix, Bytes)>> {
        let group = self.segments.get_mut(&segment)?.get_mut(key)?;
        if !group.has_all(*times.start()) {
            return None;
        }
        group.read_from = group.read_from.min(*times.start());
        Some(
            group
                .range(times)
                .iter()
                .filter_map(|entry| Some((entry.suffix, entry.value.clone()?))),
        )
    }

    /// Takes over all entries of a key that the backend has from a time on, if there is room for
    /// them.
    pub(super) fn complete(
        &mut self,
        segment: u64,
        key: &[u8],
        from: u64,
        below: &[(Suffix, Bytes)],
    ) {
        let size: usize = below
            .iter()
            .map(|(_, value)| size_of::<Entry>() + value.len())
            .sum();
        if !self.room.take(GROUP_SIZE + key.len() + size) {
            return;
        }

        let group = self.group(segment, key);
        let first = group.entries.partition_point(|entry| entry.suffix.0 < from);
        let mut known = group.entries.split_off(first).into_iter().peekable();
        let mut below = below.iter().peekable();

        // Both are in order.
        loop {
            let next_below = below.peek().map(|(suffix, _)| *suffix);
            match known.peek().map(|entry| entry.suffix) {
                Some(suffix) if next_below.is_none_or(|below| suffix <= below) => {
                    let is_below = next_below == Some(suffix);
                    if is_below {
                        below.next();
                    }
                    group
                        .entries
                        .extend(known.next().map(|entry| Entry { is_below, ..entry }));
                }
                _ => match below.next() {
                    Some((suffix, value)) => {
                        group
                            .entries
                            .push(Entry::read(*suffix, Some(value.clone())));
                    }
                    None => break,
                },
            }
        }

        group.complete_from = group.complete_from.min(from);
        group.read_from = group.read_from.min(from);
    }

    /// The entries of a key in a range of times, out of those that the backend has and the changes
    /// here.
    pub(super) fn over(
        &self,
        segment: u64,
        key: &[u8],
        times: &RangeInclusive<u64>,
        below: Vec<(Suffix, Bytes)>,
    ) -> Vec<(Suffix, Bytes)> {
        let group = self
            .segments
            .get(&segment)
            .and_then(|groups| groups.get(key));
        let Some(changes) = group
            .map(|group| group.range(times))
            .filter(|changes| !changes.is_empty())
        else {
            return below;
        };

        let mut all: BTreeMap<Suffix, Option<Bytes>> = below
            .into_iter()
            .map(|(suffix, value)| (suffix, Some(value)))
            .collect();
        all.extend(
            changes
                .iter()
                .map(|entry| (entry.suffix, entry.value.clone())),
        );
        all.into_iter()
            .filter_map(|(suffix, value)| Some((suffix, value?)))
            .collect()
    }

    /// Takes the changes that a cached store has not sent on, in the order in which they were made.
    pub(super) fn take_unsent(&mut self) -> Vec<UnsentEntry> {
        let mut sending = Vec::with_capacity(self.unsent);
        if std::mem::take(&mut self.unsent) == 0 {
            return sending;
        }

        for (key, group) in self.segments.values_mut().flatten() {
            for entry in &mut group.entries {
                if let Some(unsent) = entry.unsent.take() {
                    let key = key.clone();
                    let new = entry.value.clone();
                    sending.push(UnsentEntry {
                        key,
                        suffix: entry.suffix,
                        new,
                        unsent: *unsent,
                    });
                }
            }
        }

        sending.sort_by_cached_key(|sending| sending.unsent.revision);
        sending
    }

    /// Gives the changes of all segments from `first` on to the commit, by segment and key, and
    /// forgets what nobody has read since the last one.
    pub(super) fn take_changes(
        &mut self,
        first: u64,
        mut write: impl FnMut(u64, &[u8], Suffix, Option<Bytes>),
    ) {
        self.segments = self.segments.split_off(&first);
        self.room.give_back();
        (self.changed, self.changed_bytes, self.unsent) = (0, 0, 0);
        let room = &mut self.room;
        self.segments.retain(|segment, groups| {
            let mut sorted: Vec<(&[u8], &mut Group)> = groups
                .iter_mut()
                .map(|(key, group)| (&**key, group))
                .collect();
            sorted.sort_unstable_by_key(|(key, _)| *key);
            for (key, group) in sorted {
                group.take_changes(|suffix, value| write(*segment, key, suffix, value));
            }
            groups.retain(|key, group| group.forget() && room.take(key.len() + group.size()));
            // A segment that is no longer written to must not keep the table of its busiest time.
            if groups.len() < groups.capacity() / 8 {
                groups.shrink_to_fit();
            }
            !groups.is_empty()
        });
    }
}
