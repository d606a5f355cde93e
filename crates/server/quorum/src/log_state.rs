//! What is known in memory of the metadata log: of every entry its term, offset and place in the
//! files, and the newest entries whole.
//!
//! It runs ahead of the disk, and decides without touching it: where the next batch goes, which
//! files may go, and what is cut.
use crate::{
    entry,
    log_store::Anchor,
    raft_types::{Entry, LogId, Vote, log_id},
    segments::Segment,
};
use base::{NodeId, Offset};
use std::collections::VecDeque;

/// Entries kept whole in memory, apart from those that are not flushed yet. Only the newest are
/// ever asked for, by who applies them.
const CACHE_BYTES: usize = 32 << 10;
/// What an entry and each of its records take in memory besides their bytes, roughly.
const ENTRY_OVERHEAD: usize = 256;

/// When a segment is closed and the next begun.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RollAt {
    pub(crate) bytes: u64,
    pub(crate) age_ms: i64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryLocation {
    pub(crate) term: u64,
    pub(crate) base_offset: Offset,
    pub(crate) segment: Offset,
    pub(crate) position: u64,
    pub(crate) size: usize,
}

/// Files that a purge leaves without a use.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PurgedFiles {
    /// The oldest, which no snapshot needs any more.
    Oldest(Vec<Offset>),
    /// All there were: a snapshot of another controller has taken the place of the log.
    All(Vec<Offset>),
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) vote: Option<Vote>,
    pub(crate) last_purged: Option<LogId>,
    pub(crate) places: VecDeque<EntryLocation>,
    /// Sum of the sizes of `places`.
    pub(crate) bytes: u64,
    /// The newest entries; the last of them is the last of `places`.
    cache: VecDeque<(Entry, usize)>,
    cache_bytes: usize,
    /// Index after the last one that is on disk.
    pub(crate) flushed: u64,
    pub(crate) next_offset: Offset,
    /// Every file there is, also those that only an older snapshot needs.
    pub(crate) segments: VecDeque<Segment>,
    /// When the last segment got its first batch.
    pub(crate) segment_begun_ms: i64,
    /// Whether the newest snapshot holds all that the last segment had: the sooner it is closed,
    /// the sooner it can go.
    pub(crate) segment_is_in_snapshot: bool,
    /// Whether the last segment ends before `next_offset`, so that nothing can be appended to it.
    pub(crate) segment_is_behind: bool,
    /// Whether it is decided already that the next batch goes into the last segment.
    segment_is_chosen: bool,
    /// The older of the snapshots that are kept ends here. Files are kept from here on, should the
    /// newer be damaged.
    pub(crate) keep_from: Offset,
    /// Where a snapshot ends that came from another controller.
    pub(crate) installed: Option<Anchor>,
}

impl State {
    /// Without entries, behind what a snapshot holds.
    pub(crate) fn from(
        vote: Option<Vote>,
        last_purged: Option<LogId>,
        next_offset: Offset,
    ) -> Self {
        Self {
            vote,
            last_purged,
            next_offset,
            ..Self::default()
        }
    }

    pub(crate) fn first_index(&self) -> u64 {
        self.last_purged.map_or(0, |id| id.index + 1)
    }

    pub(crate) fn next_index(&self) -> u64 {
        self.first_index() + self.places.len() as u64
    }

    pub(crate) fn place(&self, index: u64) -> Option<&EntryLocation> {
        self.places
            .get(usize::try_from(index.checked_sub(self.first_index())?).ok()?)
    }

    /// The offset of the first entry that is not only in a snapshot.
    pub(crate) fn start_offset(&self) -> Offset {
        self.places
            .front()
            .map_or(self.next_offset, |first| first.base_offset)
    }

    /// Who leads, or is a candidate, by the vote of this voter.
    pub(crate) fn leader(&self) -> NodeId {
        self.vote
            .map_or(NodeId::NONE, |vote| vote.leader_id.voted_for.id)
    }

    /// The index of the entry that holds this offset.
    pub(crate) fn index_at(&self, offset: Offset) -> Option<u64> {
        let behind = self
            .places
            .partition_point(|place| place.base_offset <= offset) as u64;
        (behind > 0 && offset < self.next_offset).then(|| self.first_index() + behind - 1)
    }

    /// The newest epoch up to `epoch`, and the offset after its last record. `None` where only a
    /// snapshot could tell.
    pub(crate) fn end_of_epoch(&self, epoch: u64) -> Option<(u64, Offset)> {
        let behind = self.places.partition_point(|place| place.term <= epoch);
        let end = self
            .places
            .get(behind)
            .map_or(self.next_offset, |next| next.base_offset);
        let before = match behind.checked_sub(1) {
            Some(last) => self.places[last].term,
            None => self.last_purged?.leader_id.term,
        };
        (before <= epoch).then_some((before, end))
    }

    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        match self.places.back() {
            Some(place) => Some(log_id(place.term, self.next_index() - 1)),
            None => self.last_purged,
        }
    }

    pub(crate) fn cached(&self, index: u64) -> Option<&Entry> {
        let first = self.next_index() - self.cache.len() as u64;
        self.cache
            .get(usize::try_from(index.checked_sub(first)?).ok()?)
            .map(|(entry, _)| entry)
    }

    /// Whether a batch of this size begins a segment.
    pub(crate) fn wants_segment(&self, size: u64, roll_at: RollAt, now_ms: i64) -> bool {
        let Some(last) = self.segments.back() else {
            return true;
        };
        if self.segment_is_behind || (last.size == 0 && last.base_offset != self.next_offset) {
            return true;
        }
        let is_large = last.size + size > roll_at.bytes;
        let is_old = now_ms.saturating_sub(self.segment_begun_ms) >= roll_at.age_ms;
        last.size > 0
            && !self.segment_is_chosen
            && (is_large || is_old || self.segment_is_in_snapshot)
    }

    /// Whether the last segment can take a batch, wanted or not.
    pub(crate) fn can_stay(&self) -> bool {
        !self.segments.is_empty() && !self.segment_is_behind
    }

    /// Decides where the next batch goes: into a new segment or into the last one.
    pub(crate) fn choose_segment(&mut self, is_new: bool) {
        if is_new {
            self.begin_segment();
        }
        self.segment_is_chosen = true;
    }

    fn begin_segment(&mut self) {
        self.segments.push_back(Segment {
            base_offset: self.next_offset,
            size: 0,
        });
        self.segment_is_behind = false;
    }

    /// Gives the batch its place behind the others.
    pub(crate) fn push(
        &mut self,
        entry: Entry,
        size: usize,
        roll_at: RollAt,
        now_ms: i64,
    ) -> EntryLocation {
        if self.wants_segment(size as u64, roll_at, now_ms) {
            self.begin_segment();
        }
        self.segment_is_chosen = false;
        if self
            .segments
            .back()
            .is_some_and(|segment| segment.size == 0)
        {
            (self.segment_begun_ms, self.segment_is_in_snapshot) = (now_ms, false);
        }

        let segment = self
            .segments
            .back_mut()
            .expect("begun above if there was none");
        let place = EntryLocation {
            term: entry.log_id.leader_id.term,
            base_offset: self.next_offset,
            segment: segment.base_offset,
            position: segment.size,
            size,
        };
        segment.size += size as u64;
        self.add(entry, place);
        place
    }

    /// Takes note of an entry that has its place.
    pub(crate) fn add(&mut self, entry: Entry, place: EntryLocation) {
        self.next_offset = place.base_offset.plus(entry::record_count(&entry));
        self.places.push_back(place);
        self.bytes += place.size as u64;
        let cached = place.size + ENTRY_OVERHEAD * (1 + entry::value_count(&entry));
        self.cache_bytes += cached;
        self.cache.push_back((entry, cached));
    }

    /// The newest entry stays: it has yet to be applied.
    pub(crate) fn shrink_cache(&mut self) {
        while self.cache_bytes > CACHE_BYTES && self.cache.len() > 1 {
            match self.cache.front() {
                Some((oldest, size)) if oldest.log_id.index < self.flushed => {
                    self.cache_bytes -= size;
                    self.cache.pop_front();
                }
                _ => return,
            }
        }
    }

    /// Drops entries from `next_index` on. Says which files go and which is cut.
    pub(crate) fn truncate(&mut self, next_index: u64) -> (Vec<Offset>, Option<(Offset, u64)>) {
        let keep =
            usize::try_from(next_index.saturating_sub(self.first_index())).unwrap_or(usize::MAX);
        let Some(first_dropped) = self.places.get(keep).copied() else {
            return (Vec::new(), None);
        };

        let dropped = self.places.len() - keep;
        self.bytes -= self
            .places
            .drain(keep..)
            .map(|place| place.size as u64)
            .sum::<u64>();
        for _ in 0..dropped.min(self.cache.len()) {
            self.cache_bytes -= self.cache.pop_back().map_or(0, |(_, size)| size);
        }

        self.next_offset = first_dropped.base_offset;
        self.flushed = self.flushed.min(next_index);
        let mut removed = Vec::new();
        while self
            .segments
            .back()
            .is_some_and(|segment| segment.base_offset > first_dropped.segment)
        {
            removed.extend(self.segments.pop_back().map(|segment| segment.base_offset));
        }

        removed.reverse();
        let last = self
            .segments
            .back_mut()
            .expect("the segment of the first dropped entry is there");
        last.size = first_dropped.position;
        (removed, Some((last.base_offset, last.size)))
    }

    /// Finds out whether a snapshot reaches into the last segment, or holds all of it.
    pub(crate) fn look_at_last_segment(&mut self) {
        let last = self.segments.back().map(|segment| segment.base_offset);
        let first = self.places.front();
        self.segment_is_in_snapshot =
            first.is_none_or(|first| Some(first.segment) == last && first.position > 0);
    }

    /// Drops entries up to `id`, which a snapshot holds. Says which files may go.
    pub(crate) fn purge(&mut self, id: LogId) -> PurgedFiles {
        let count = (id.index + 1).saturating_sub(self.first_index());
        let count = usize::try_from(count)
            .unwrap_or(usize::MAX)
            .min(self.places.len());
        self.bytes -= self
            .places
            .drain(..count)
            .map(|place| place.size as u64)
            .sum::<u64>();
        while self.cache.len() > self.places.len() {
            self.cache_bytes -= self.cache.pop_front().map_or(0, |(_, size)| size);
        }

        self.last_purged = Some(id);
        if let Some(installed) = self
            .installed
            .take_if(|installed| installed.last_log_id == id)
            && self.places.is_empty()
        {
            // The snapshot came from another controller, and this log never had what it holds. What
            // it had instead may reach beyond the offset at which it goes on.
            self.next_offset = installed.end_offset;
            self.flushed = self.next_index();
            return PurgedFiles::All(
                self.segments
                    .drain(..)
                    .map(|segment| segment.base_offset)
                    .collect(),
            );
        }

        self.look_at_last_segment();
        let mut removed = Vec::new();
        while self
            .segments
            .get(1)
            .is_some_and(|next| next.base_offset <= self.keep_from)
        {
            removed.extend(self.segments.pop_front().map(|segment| segment.base_offset));
        }
        PurgedFiles::Oldest(removed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::{EntryPayload, MetadataBatch};
    use bytes::Bytes;
    use openraft::entry::RaftEntry as _;

    /// However much is changed, memory has the newest entries only, and by what they take there.
    fn push(state: &mut State, term: u64, records: usize) {
        let records = vec![Bytes::from_static(b"a"); records];
        let payload = EntryPayload::Normal(MetadataBatch {
            records,
            ..MetadataBatch::default()
        });
        let entry = Entry::new(log_id(term, state.next_index()), payload);
        state.push(
            entry,
            100,
            RollAt {
                bytes: 1 << 30,
                age_ms: i64::MAX,
            },
            0,
        );
    }

    #[test]
    fn offsets_and_epochs_are_found() {
        let mut state = State::default();
        assert_eq!(
            (state.index_at(Offset::ZERO), state.end_of_epoch(0)),
            (None, None)
        );
        for (term, records) in [(1, 2), (1, 1), (4, 3)] {
            push(&mut state, term, records);
        }

        let indexes = (0..7)
            .map(|offset| state.index_at(Offset(offset)))
            .collect::<Vec<_>>();
        assert_eq!(
            indexes,
            [Some(0), Some(0), Some(1), Some(2), Some(2), Some(2), None]
        );

        let end_of =
            |state: &State, epoch| state.end_of_epoch(epoch).map(|(epoch, end)| (epoch, end.0));
        let ends = [0, 1, 3, 4, 9].map(|epoch| end_of(&state, epoch));
        assert_eq!(
            ends,
            [None, Some((1, 3)), Some((1, 3)), Some((4, 6)), Some((4, 6))]
        );
        state.purge(log_id(1, 1));
        assert_eq!(
            (state.start_offset(), state.index_at(Offset(2))),
            (Offset(3), None)
        );
        assert_eq!(
            [0, 1, 4].map(|epoch| end_of(&state, epoch)),
            [None, Some((1, 3)), Some((4, 6))]
        );
    }

    #[test]
    fn the_log_goes_on_behind_a_snapshot_of_another_controller() {
        let mut state = State::default();
        push(&mut state, 1, 2);
        let id = log_id(3, 50);
        state.installed = Some(Anchor {
            last_log_id: id,
            end_offset: Offset(99),
        });
        assert_eq!(state.purge(id), PurgedFiles::All(vec![Offset::ZERO]));
        assert_eq!(
            (state.next_index(), state.next_offset, state.start_offset()),
            (51, Offset(99), Offset(99))
        );
        push(&mut state, 3, 1);
        assert_eq!(state.place(51).unwrap().segment, Offset(99), "a new file");
    }

    #[test]
    fn flushed_entries_leave_memory() {
        let mut state = State::default();
        for index in 0..2000 {
            let records = vec![Bytes::from_static(b"a small record"); 3];
            let payload = EntryPayload::Normal(MetadataBatch {
                records,
                ..MetadataBatch::default()
            });
            let entry = Entry::new(log_id(1, index), payload);
            state.push(
                entry,
                100,
                RollAt {
                    bytes: 1 << 30,
                    age_ms: i64::MAX,
                },
                0,
            );
            state.flushed = index + 1;
            state.shrink_cache();
        }

        assert!(
            state.cache.len() <= CACHE_BYTES / ENTRY_OVERHEAD,
            "{}",
            state.cache.len()
        );
        assert!(state.cached(1999).is_some() && state.cached(0).is_none());
        assert_eq!(state.places.len(), 2000);
    }
}
