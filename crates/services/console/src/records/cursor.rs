//! Pure: the offsets that a search has not read yet. The browser keeps them, so the server keeps
//! nothing between requests.
use crate::error::Error;
use base::CollectOrdered;
use std::{collections::BTreeMap, fmt, ops::Range, str::FromStr};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// From low offsets to high ones.
    Forward,
    Backward,
}

/// A range of offsets for each partition. None is empty. As text, it is `PARTITION_START_END` with
/// dots between.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor(BTreeMap<i32, Range<i64>>);

impl Cursor {
    pub(super) fn set(&mut self, partition: i32, range: Range<i64>) {
        match range.is_empty() {
            true => self.0.remove(&partition),
            false => self.0.insert(partition, range),
        };
    }

    pub(super) fn get(&self, partition: i32) -> Option<Range<i64>> {
        self.0.get(&partition).cloned()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (i32, Range<i64>)> {
        self.0
            .iter()
            .map(|(partition, range)| (*partition, range.clone()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of offsets.
    pub(super) fn len(&self) -> i64 {
        self.0
            .values()
            .fold(0, |sum, range| sum.saturating_add(range.end - range.start))
    }

    /// Returns the next `width` offsets of each partition.
    pub(super) fn window(&self, direction: Direction, width: i64) -> Self {
        let next = |range: Range<i64>| match direction {
            Direction::Forward => range.start..range.end.min(range.start.saturating_add(width)),
            Direction::Backward => range.start.max(range.end - width)..range.end,
        };
        Self(
            self.iter()
                .map(|(partition, range)| (partition, next(range)))
                .collect_map(),
        )
    }

    /// Returns what remains after a window.
    pub(super) fn beyond(&self, direction: Direction, window: &Self) -> Self {
        let mut rest = self.clone();
        rest.advance(direction, window);
        rest
    }

    /// Removes what was read from the near end of each range.
    pub(super) fn advance(&mut self, direction: Direction, read: &Self) {
        for (partition, read) in read.iter() {
            let Some(range) = self.get(partition) else {
                continue;
            };
            match direction {
                Direction::Forward => self.set(partition, read.end..range.end),
                Direction::Backward => self.set(partition, range.start..read.start),
            }
        }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (partition, range)) in self.0.iter().enumerate() {
            write!(
                f,
                "{}{partition}_{}_{}",
                if index == 0 { "" } else { "." },
                range.start,
                range.end
            )?;
        }
        Ok(())
    }
}

impl FromStr for Cursor {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let mut cursor = Self::default();
        for part in text.split_terminator('.') {
            let numbers = part
                .split('_')
                .map(|number| number.parse::<i64>().ok().filter(|it| *it >= 0));
            let parsed = match numbers.collect::<Vec<_>>()[..] {
                [Some(partition), Some(start), Some(end)] => {
                    i32::try_from(partition).ok().zip(Some(start..end))
                }
                _ => None,
            };
            let (partition, range) = parsed
                .ok_or_else(|| Error::bad_request(format!("`{part}` is not a part of a cursor")))?;
            cursor.set(partition, range);
        }
        Ok(cursor)
    }
}
