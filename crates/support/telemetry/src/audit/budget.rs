//! Pure: decides which events of one kind get a line.
//!
//! Within a minute, each source has a limit, so that one client cannot hide the others, and all
//! have a limit together. Only events that get a line are remembered, so the limits bound the
//! memory, too.
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    time::{Duration, Instant},
};

const WINDOW: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Write,
    /// The last line of its source in this minute.
    WriteLast,
    Skip,
}

/// The events of a minute that got no line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LeftOut {
    /// An equal event has a line.
    pub repeated: u64,
    pub over_limit: u64,
}

#[derive(Debug)]
pub(super) struct Budget {
    max_lines_per_source: u32,
    max_lines: u32,
    writes_repeats: bool,
    window_start: Option<Instant>,
    lines: u32,
    lines_by_source: BTreeMap<u64, u32>,
    written: BTreeSet<u64>,
    left_out: LeftOut,
    events: u64,
}

impl Budget {
    /// Equal events get one line a minute.
    pub(super) const fn without_repeats(max_lines_per_source: u32, max_lines: u32) -> Self {
        Self {
            max_lines_per_source,
            max_lines,
            writes_repeats: false,
            window_start: None,
            lines: 0,
            lines_by_source: BTreeMap::new(),
            written: BTreeSet::new(),
            left_out: LeftOut {
                repeated: 0,
                over_limit: 0,
            },
            events: 0,
        }
    }

    pub(super) const fn with_repeats(max_lines_per_source: u32, max_lines: u32) -> Self {
        let mut budget = Self::without_repeats(max_lines_per_source, max_lines);
        budget.writes_repeats = true;
        budget
    }

    /// All events since the start.
    pub(super) fn events(&self) -> u64 {
        self.events
    }

    /// Begins the next minute if it is time. Returns what was left out in the one that has ended.
    pub(super) fn advance(&mut self, now: Instant) -> Option<LeftOut> {
        if self
            .window_start
            .is_some_and(|start| now.saturating_duration_since(start) < WINDOW)
        {
            return None;
        }
        self.window_start = Some(now);
        self.lines = 0;
        self.lines_by_source.clear();
        self.written.clear();
        self.take_left_out()
    }

    /// Returns what was left out and is not reported yet.
    pub(super) fn take_left_out(&mut self) -> Option<LeftOut> {
        Some(mem::take(&mut self.left_out)).filter(|left_out| *left_out != LeftOut::default())
    }

    /// Returns whether this is the first event of a series in this minute. When too many series
    /// are known, every event of a further one counts as the first.
    pub(super) fn begin_series(&mut self, key: u64) -> bool {
        if self.written.len() < self.max_lines as usize {
            self.written.insert(key)
        } else {
            !self.written.contains(&key)
        }
    }

    /// Takes the hashes of who causes the event, and of all that its line would say.
    pub(super) fn admit(&mut self, source: u64, content: u64) -> Admission {
        self.events += 1;
        if self.written.contains(&content) {
            self.left_out.repeated += 1;
            return Admission::Skip;
        }

        let of_source = self
            .lines_by_source
            .get(&source)
            .map_or(1, |lines| lines + 1);
        if of_source > self.max_lines_per_source || self.lines >= self.max_lines {
            self.left_out.over_limit += 1;
            return Admission::Skip;
        }

        self.lines += 1;
        self.lines_by_source.insert(source, of_source);
        if !self.writes_repeats {
            self.written.insert(content);
        }

        match of_source == self.max_lines_per_source || self.lines == self.max_lines {
            true => Admission::WriteLast,
            false => Admission::Write,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Admission::*, *};

    #[test]
    fn a_flood_hides_no_other_source_and_is_counted() {
        let start = Instant::now();
        let mut budget = Budget::without_repeats(2, 4);
        assert_eq!(budget.advance(start), None);
        let events = [
            (1, 10),
            (1, 10),
            (1, 11),
            (1, 12),
            (2, 20),
            (3, 30),
            (4, 40),
        ];

        let admissions = events.map(|(source, content)| budget.admit(source, content));
        assert_eq!(
            admissions,
            [Write, Skip, WriteLast, Skip, Write, WriteLast, Skip]
        );
        (100..10_000).for_each(|source| assert_eq!(budget.admit(source, source), Skip));
        assert_eq!((budget.lines_by_source.len(), budget.written.len()), (3, 4));
        assert_eq!(budget.advance(start + WINDOW / 2), None);
        assert_eq!(
            budget.advance(start + WINDOW),
            Some(LeftOut {
                repeated: 1,
                over_limit: 9_902
            })
        );
        assert_eq!(budget.admit(1, 10), Write);
        assert_eq!(budget.events(), 9_908);
    }

    #[test]
    fn equal_changes_get_a_line_each() {
        let mut budget = Budget::with_repeats(9, 9);
        assert_eq!([budget.admit(1, 1), budget.admit(1, 1)], [Write, Write]);
    }
}
