//! A value for each offset, kept as runs, so that a million offsets with one value cost one entry.

use base::Offset;
use std::{collections::BTreeMap, ops::Range};

/// Runs do not overlap, and two that touch have different values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RangeMap<V> {
    /// The end and the value of each run, by its start.
    runs: BTreeMap<Offset, (Offset, V)>,
}

impl<V> Default for RangeMap<V> {
    fn default() -> Self {
        Self {
            runs: BTreeMap::new(),
        }
    }
}

impl<V: Clone + Eq> RangeMap<V> {
    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Range<Offset>, &V)> {
        self.runs
            .iter()
            .map(|(start, (end, value))| (*start..*end, value))
    }

    /// Returns the runs that overlap `range`, cut to it.
    pub(super) fn within(&self, range: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &V)> {
        let first = self
            .runs
            .range(..=range.start)
            .next_back()
            .map_or(range.start, |(start, _)| *start);
        let runs = self
            .runs
            .range(first..)
            .take_while(move |(start, _)| **start < range.end);
        runs.map(move |(start, (end, value))| (range.start.max(*start)..range.end.min(*end), value))
            .filter(|(run, _)| !run.is_empty())
    }

    pub(super) fn set(&mut self, range: Range<Offset>, value: V) {
        let Range { mut start, mut end } = range;
        if start >= end {
            return;
        }

        self.split_at(start);
        self.split_at(end);
        while let Some((&covered, _)) = self.runs.range(start..end).next() {
            self.runs.remove(&covered);
        }

        if let Some((next_end, _)) = self.runs.get(&end).filter(|(_, next)| *next == value) {
            let next = std::mem::replace(&mut end, *next_end);
            self.runs.remove(&next);
        }

        if let Some((previous_start, (previous_end, previous))) =
            self.runs.range(..start).next_back()
            && *previous_end == start
            && *previous == value
        {
            start = *previous_start;
        }
        self.runs.insert(start, (end, value));
    }

    /// Gives each offset in `range` the greater of `value` and the one that it has.
    pub(super) fn raise(&mut self, range: Range<Offset>, value: V)
    where
        V: Ord,
    {
        let greater = self.within(range.clone()).filter(|(_, old)| **old > value);
        let greater: Vec<_> = greater.map(|(run, old)| (run, old.clone())).collect();
        self.set(range, value);
        for (run, old) in greater {
            self.set(run, old);
        }
    }

    pub(super) fn remove_below(&mut self, offset: Offset) {
        self.split_at(offset);
        while let Some(entry) = self
            .runs
            .first_entry()
            .filter(|entry| *entry.key() < offset)
        {
            entry.remove();
        }
    }

    pub(super) fn remove_from(&mut self, offset: Offset) {
        self.split_at(offset);
        self.runs.split_off(&offset);
    }

    fn split_at(&mut self, offset: Offset) {
        if let Some((_, (end, value))) = self.runs.range_mut(..offset).next_back()
            && *end > offset
        {
            let rest = (std::mem::replace(end, offset), value.clone());
            self.runs.insert(offset, rest);
        }
    }
}
