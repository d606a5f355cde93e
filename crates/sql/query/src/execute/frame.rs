//! The peers and the frame of a row in a window's partition.
//!
//! Peers are rows with equal sort keys. The frame is the range of rows that a window function reads
//! for the current row. An `index` counts the sorted rows of the partition from 0.
use super::{buffers::RowBuffer, sort::compare_keys};
use crate::{
    Error, Result, Value,
    error::error,
    syntax::tree::{Direction, Exclusion, Frame, FrameBound, FrameUnit},
};
use std::{cmp::Ordering, ops::Range, slice};

/// The rows of a frame: those before the excluded rows, the current row if only its peers are
/// excluded, and those after. Without an exclusion, all are in the first range.
pub(super) type FrameRows = [Range<usize>; 3];

/// One end of a frame.
#[derive(Clone, Copy)]
enum Edge {
    /// The first row of the frame.
    Start,
    /// The row after the last.
    End,
}

/// The sorted rows of one partition.
pub(super) struct Partition<'a> {
    rows: &'a RowBuffer,
    /// Where `rows` has the partition's rows, in sorted order.
    positions: &'a [usize],
    /// Where the sort keys start in a row.
    first_key: usize,
    order: &'a [Direction],
    /// The first row of each group of peers.
    group_starts: Vec<usize>,
}

impl<'a> Partition<'a> {
    pub(super) fn new(
        rows: &'a RowBuffer,
        positions: &'a [usize],
        first_key: usize,
        order: &'a [Direction],
    ) -> Self {
        let keys = |index: usize| &rows.row(positions[index])[first_key..][..order.len()];
        let group_starts = (0..positions.len())
            .filter(|index| *index == 0 || keys(*index) != keys(index - 1))
            .collect();
        Self {
            rows,
            positions,
            first_key,
            order,
            group_starts,
        }
    }

    pub(super) fn count(&self) -> usize {
        self.positions.len()
    }

    pub(super) fn row(&self, index: usize) -> &'a [Value] {
        self.rows.row(self.positions[index])
    }

    /// Returns the number of the group of peers that a row belongs to.
    pub(super) fn group(&self, index: usize) -> usize {
        self.group_starts.partition_point(|start| *start <= index) - 1
    }

    pub(super) fn peers(&self, index: usize) -> Range<usize> {
        let group = self.group(index);
        self.group_start(group)..self.group_start(group + 1)
    }

    fn group_start(&self, group: usize) -> usize {
        self.group_starts
            .get(group)
            .copied()
            .unwrap_or(self.count())
    }

    /// Returns the frame of a row.
    ///
    /// `offsets` belong to its two bounds. They are distances, but with `RANGE` they are values of
    /// the sort key.
    pub(super) fn frame(
        &self,
        index: usize,
        frame: Frame,
        offsets: [&Value; 2],
    ) -> Result<FrameRows> {
        let [start_offset, end_offset] = offsets;
        let start = self.edge(index, frame, Edge::Start, start_offset)?;
        let end = self.edge(index, frame, Edge::End, end_offset)?.max(start);

        let (excluded, kept) = match frame.exclusion {
            Exclusion::NoOthers => (end..end, 0..0),
            Exclusion::CurrentRow => (index..index + 1, 0..0),
            Exclusion::Group => (self.peers(index), 0..0),
            Exclusion::Ties => (self.peers(index), index..index + 1),
        };

        let within_frame = |range: Range<usize>| range.start.max(start)..range.end.min(end);
        Ok([start..excluded.start, kept, excluded.end..end].map(within_frame))
    }

    /// Returns the index at which the frame of a row starts or ends.
    fn edge(&self, index: usize, frame: Frame, edge: Edge, offset: &Value) -> Result<usize> {
        let [start_bound, end_bound] = frame.bounds;
        let bound = match edge {
            Edge::Start => start_bound,
            Edge::End => end_bound,
        };

        let distance = match bound {
            FrameBound::UnboundedPreceding => return Ok(0),
            FrameBound::UnboundedFollowing => return Ok(self.count()),
            FrameBound::CurrentRow => 0,
            _ if frame.unit == FrameUnit::Range => {
                return self.range_edge(index, edge, bound, offset);
            }
            FrameBound::Preceding => -checked_distance(offset)?,
            FrameBound::Following => checked_distance(offset)?,
        };

        Ok(match frame.unit {
            FrameUnit::Rows => self.rows_edge(index, edge, distance),
            FrameUnit::Groups | FrameUnit::Range => self.groups_edge(index, edge, distance),
        })
    }

    /// Returns the edge of the row that is `distance` rows after the current one.
    fn rows_edge(&self, index: usize, edge: Edge, distance: isize) -> usize {
        let current = match edge {
            Edge::Start => index,
            Edge::End => index + 1,
        };
        current.saturating_add_signed(distance).min(self.count())
    }

    /// Returns the edge of the group of peers that is `distance` groups after the current one.
    fn groups_edge(&self, index: usize, edge: Edge, distance: isize) -> usize {
        let current = match edge {
            Edge::Start => self.group(index),
            Edge::End => self.group(index) + 1,
        };
        self.group_start(current.saturating_add_signed(distance))
    }

    /// Returns the edge at which the sort key reaches `limit`, which is the current row's key plus
    /// or minus the offset.
    fn range_edge(
        &self,
        index: usize,
        edge: Edge,
        bound: FrameBound,
        limit: &Value,
    ) -> Result<usize> {
        // NULL has no distance to any value, so the bound reaches only the other NULLs.
        if self.row(index)[self.first_key].is_null() {
            return Ok(self.groups_edge(index, edge, 0));
        }
        if limit.is_null() {
            return Err(null_offset());
        }

        // A negative offset shows as a limit on the wrong side of the current row.
        let current = self.compare_key(self.positions[index], limit);
        let is_negative = match bound {
            FrameBound::Preceding => current.is_lt(),
            _ => current.is_gt(),
        };
        if is_negative {
            return Err(negative_offset());
        }

        // Rows that equal the limit belong to the frame at both edges.
        let is_before_edge = |order: Ordering| match edge {
            Edge::Start => order.is_lt(),
            Edge::End => order.is_le(),
        };
        Ok(self
            .positions
            .partition_point(|&position| is_before_edge(self.compare_key(position, limit))))
    }

    /// Compares the sort key of a row with a value, in the order of the window.
    fn compare_key(&self, position: usize, value: &Value) -> Ordering {
        let key = &self.rows.row(position)[self.first_key..];
        compare_keys(key, slice::from_ref(value), self.order)
    }
}

fn checked_distance(offset: &Value) -> Result<isize> {
    if offset.is_null() {
        return Err(null_offset());
    }
    if offset.as_int() < 0 {
        return Err(negative_offset());
    }
    Ok(offset.as_int() as isize)
}

fn null_offset() -> Error {
    error!(NULL_VALUE_NOT_ALLOWED, "frame offset must not be null")
}

fn negative_offset() -> Error {
    error!(INVALID_FRAME_SIZE, "frame offset must not be negative")
}
