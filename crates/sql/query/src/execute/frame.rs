//! The peers and the frame of a row in a window's partition.
//!
//! Peers are rows with equal sort keys. The frame is the range of rows that a window function reads
//! for the current row. An `index` counts the sorted rows of the partition from 0.
use super::{
    Memory,
    sort::compare_keys,
    spill::{RowStore, partition_point},
};
use crate::{
    Error, Result, Value,
    error::error,
    syntax::tree::{Direction, Exclusion, Frame, FrameBound, FrameUnit},
};
use std::{borrow::Cow, cmp::Ordering, ops::Range, slice, sync::Arc};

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
    /// Each row ends with the number of its group of peers.
    rows: RowStore,
    /// Where the sort keys start in a row.
    first_key: usize,
    order: &'a [Direction],
    /// The first row of each group of peers but the first.
    group_starts: RowStore,
}

impl<'a> Partition<'a> {
    /// Reads the rows of a partition, which must come in order.
    pub(super) fn read(
        memory: &Arc<Memory>,
        first_key: usize,
        order: &'a [Direction],
        next_row: &mut dyn FnMut() -> Result<Option<Vec<Value>>>,
    ) -> Result<Self> {
        let mut rows = RowStore::new(memory);
        let mut group_starts = RowStore::new(memory);
        let mut previous: Option<Vec<Value>> = None;
        let keys = first_key..first_key + order.len();

        while let Some(mut row) = next_row()? {
            if previous.is_some_and(|previous| previous[keys.clone()] != row[keys.clone()]) {
                group_starts.push(&[Value::Int(rows.count() as i64)])?;
            }
            row.push(Value::Int(group_starts.count() as i64));
            rows.push(&row)?;
            previous = Some(row);
        }

        rows.finish()?;
        group_starts.finish()?;
        Ok(Self {
            rows,
            first_key,
            order,
            group_starts,
        })
    }

    pub(super) fn into_rows(self) -> RowStore {
        self.rows
    }

    pub(super) fn count(&self) -> usize {
        self.rows.count()
    }

    pub(super) fn row(&self, index: usize) -> Result<Cow<'_, [Value]>> {
        self.rows.row(index)
    }

    /// Returns the number of the group of peers that a row belongs to.
    pub(super) fn group(&self, index: usize) -> Result<usize> {
        Ok(self.row(index)?.last().map_or(0, Value::as_int) as usize)
    }

    pub(super) fn peers(&self, index: usize) -> Result<Range<usize>> {
        let group = self.group(index)?;
        Ok(self.group_start(group)?..self.group_start(group + 1)?)
    }

    fn group_start(&self, group: usize) -> Result<usize> {
        Ok(match group {
            0 => 0,
            _ if group > self.group_starts.count() => self.count(),
            _ => self.group_starts.row(group - 1)?[0].as_int() as usize,
        })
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
            Exclusion::Group => (self.peers(index)?, 0..0),
            Exclusion::Ties => (self.peers(index)?, index..index + 1),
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
            FrameUnit::Groups | FrameUnit::Range => self.groups_edge(index, edge, distance)?,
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
    fn groups_edge(&self, index: usize, edge: Edge, distance: isize) -> Result<usize> {
        let current = match edge {
            Edge::Start => self.group(index)?,
            Edge::End => self.group(index)? + 1,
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
        if self.row(index)?[self.first_key].is_null() {
            return self.groups_edge(index, edge, 0);
        }
        if limit.is_null() {
            return Err(null_offset());
        }

        // A negative offset shows as a limit on the wrong side of the current row.
        let current = self.compare_key(index, limit)?;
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
        self.search_around(index, &|other| {
            self.compare_key(other, limit).map(is_before_edge)
        })
    }

    /// Returns the first row for which `is_before` is false. It looks near `index` first, because
    /// distant rows may be in a file.
    fn search_around(
        &self,
        index: usize,
        is_before: &dyn Fn(usize) -> Result<bool>,
    ) -> Result<usize> {
        let mut range = index..index + 1;
        while range.start > 0 && !is_before(range.start)? {
            range = range.start.saturating_sub(2 * range.len())..range.start + 1;
        }
        while range.end < self.count() && is_before(range.end - 1)? {
            range = range.end..self.count().min(range.end + 2 * range.len());
        }
        partition_point(range, is_before)
    }

    /// Compares the sort key of a row with a value, in the order of the window.
    fn compare_key(&self, index: usize, value: &Value) -> Result<Ordering> {
        let row = self.row(index)?;
        Ok(compare_keys(
            &row[self.first_key..],
            slice::from_ref(value),
            self.order,
        ))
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
