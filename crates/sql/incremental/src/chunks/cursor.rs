//! Reads several runs as one, for scans and merges.
use super::{
    DAMAGED,
    block::Version,
    run::{BlockId, Chunks, Run, SharedBlock},
};
use crate::host::Result;
use serde::{Deserialize, Serialize};
use std::{cmp::Ordering, ops::Range};

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Forward,
    Backward,
}

impl Direction {
    /// The lesser key is the one that comes first.
    pub(super) fn compare(self, one: &[u8], other: &[u8]) -> Ordering {
        match self {
            Self::Forward => one.cmp(other),
            Self::Backward => other.cmp(one),
        }
    }
}

/// A version in a run, or its end. The default is its start.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Position {
    block: BlockId,
    index: usize,
}

struct Cursor<'a> {
    run: &'a Run,
    position: Position,
    /// `None` once it has left the run.
    block: Option<SharedBlock>,
}

impl<'a> Cursor<'a> {
    /// Starts at the first key of a range in some direction, or else beyond the range.
    fn seek(
        run: &'a Run,
        keys: &Range<&[u8]>,
        direction: Direction,
        chunks: &mut Chunks<'_>,
    ) -> Result<Self> {
        let key = match direction {
            Direction::Forward => keys.start,
            Direction::Backward => keys.end,
        };
        let (id, block) = run.find_block(key, chunks)?;
        let index = block
            .as_ref()
            .map_or(0, |it| it.chunk.partition_point(|own| own < key));

        let mut cursor = Self {
            run,
            position: Position { block: id, index },
            block,
        };
        match direction {
            Direction::Forward => cursor.leave_finished_block(chunks)?,
            Direction::Backward => cursor.step_back(chunks)?,
        }
        Ok(cursor)
    }

    fn current(&self) -> Option<Version<'_>> {
        self.block.as_ref()?.chunk.get(self.position.index)
    }

    fn step_forward(&mut self, chunks: &mut Chunks<'_>) -> Result<()> {
        self.position.index += 1;
        self.leave_finished_block(chunks)
    }

    fn leave_finished_block(&mut self, chunks: &mut Chunks<'_>) -> Result<()> {
        if let Some(block) = &self.block
            && self.position.index == block.chunk.len()
        {
            let block = self.run.block_after(self.position.block);
            self.position = Position { block, index: 0 };
            self.block = self.run.block(block, chunks)?;
        }
        Ok(())
    }

    fn step_back(&mut self, chunks: &mut Chunks<'_>) -> Result<()> {
        if self.position.index > 0 {
            self.position.index -= 1;
        } else if let Some(id) = self.run.block_before(self.position.block) {
            let block = self.run.block(id, chunks)?.ok_or(DAMAGED)?;
            self.position = Position {
                block: id,
                index: block.chunk.len() - 1,
            };
            self.block = Some(block);
        } else {
            self.block = None;
        }
        Ok(())
    }
}

/// Yields one version for each key of some neighbouring runs.
pub(super) struct MergedRuns<'a> {
    /// That of the oldest run comes first.
    cursors: Vec<Cursor<'a>>,
    /// The cursors that have a version, by their keys and then from the newest. The first is last.
    order: Vec<usize>,
    /// How many of them are at the current key.
    ties: usize,
    direction: Direction,
}

impl<'a> MergedRuns<'a> {
    /// Starts a scan. What it yields beyond the range of keys is incomplete.
    pub(super) fn seek(
        runs: &'a [Run],
        keys: &Range<&[u8]>,
        direction: Direction,
        chunks: &mut Chunks<'_>,
    ) -> Result<Self> {
        let mut cursors = Vec::new();
        for run in runs {
            let cursor = Cursor::seek(run, keys, direction, chunks)?;
            if cursor.current().is_some_and(|it| keys.contains(&it.key)) {
                cursors.push(cursor);
            }
        }
        Ok(Self::new(cursors, direction))
    }

    /// Goes forward from the result of [`Self::positions`].
    pub(super) fn resume(
        runs: &'a [Run],
        positions: &[Position],
        chunks: &mut Chunks<'_>,
    ) -> Result<Self> {
        let mut cursors = Vec::new();
        for (run, &position) in runs.iter().zip(positions) {
            let block = run.block(position.block, chunks)?;
            cursors.push(Cursor {
                run,
                position,
                block,
            });
        }
        Ok(Self::new(cursors, Direction::Forward))
    }

    fn new(cursors: Vec<Cursor<'a>>, direction: Direction) -> Self {
        let mut merged = Self {
            cursors,
            order: Vec::new(),
            ties: 0,
            direction,
        };
        for cursor in 0..merged.cursors.len() {
            merged.enqueue(cursor);
        }
        merged.count_ties();
        merged
    }

    pub(super) fn positions(&self) -> Vec<Position> {
        self.cursors.iter().map(|it| it.position).collect()
    }

    /// Returns the newest value of the current key. It hides what the oldest version has hidden.
    pub(super) fn current(&self) -> Option<Version<'_>> {
        let mut newest = self.cursors[*self.order.last()?].current()?;
        if self.ties > 1 {
            let oldest = self.order[self.order.len() - self.ties];
            newest.hides_older = self.cursors[oldest].current()?.hides_older;
        }
        Some(newest)
    }

    /// Moves on to the next key.
    pub(super) fn advance(&mut self, chunks: &mut Chunks<'_>) -> Result<()> {
        for _ in 0..self.ties {
            let cursor = self.order.pop().ok_or(DAMAGED)?;
            match self.direction {
                Direction::Forward => self.cursors[cursor].step_forward(chunks)?,
                Direction::Backward => self.cursors[cursor].step_back(chunks)?,
            }
            self.enqueue(cursor);
        }
        self.count_ties();
        Ok(())
    }

    /// Neighbouring keys are often in one run, so the search begins at the first cursor.
    fn enqueue(&mut self, cursor: usize) {
        let Some(own) = self.cursors[cursor].current() else {
            return;
        };
        let comes_later = |other: &usize| {
            let by_key = self.direction.compare(own.key, self.key_of(*other));
            by_key.then(other.cmp(&cursor)).is_lt()
        };
        let place = self
            .order
            .iter()
            .rposition(comes_later)
            .map_or(0, |it| it + 1);
        self.order.insert(place, cursor);
    }

    fn count_ties(&mut self) {
        let mut keys = self.order.iter().rev().map(|it| self.key_of(*it));
        self.ties = keys
            .next()
            .map_or(0, |first| 1 + keys.take_while(|key| *key == first).count());
    }

    fn key_of(&self, cursor: usize) -> &[u8] {
        self.cursors[cursor].current().map_or(&[], |it| it.key)
    }
}
