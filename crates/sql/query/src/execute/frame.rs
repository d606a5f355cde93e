//! The peers and the frame of a row in a window's partition.
use super::{memory::RowBuffer, sort::compare_keys};
use crate::{
    Result, Value,
    error::fail,
    syntax::tree::{Direction, Exclusion, Frame, FrameBound, FrameUnit},
};
use std::ops::Range;

/// The sorted rows of one partition.
pub(super) struct Partition<'a> {
    rows: &'a RowBuffer,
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

    /// Returns the rows of a frame. Without an exclusion, all are in the first range.
    pub(super) fn frame(
        &self,
        index: usize,
        frame: Frame,
        offsets: &[Value],
    ) -> Result<[Range<usize>; 3]> {
        let start = self.edge(index, frame, 0, &offsets[0])?;
        let end = self.edge(index, frame, 1, &offsets[1])?.max(start);
        let (excluded, kept) = match frame.exclusion {
            Exclusion::NoOthers => (end..end, 0..0),
            Exclusion::CurrentRow => (index..index + 1, 0..0),
            Exclusion::Group => (self.peers(index), 0..0),
            Exclusion::Ties => (self.peers(index), index..index + 1),
        };
        Ok([start..excluded.start, kept, excluded.end..end]
            .map(|range| range.start.max(start)..range.end.min(end)))
    }

    /// Side 0 is the first row of the frame, and side 1 the row after its last.
    fn edge(&self, index: usize, frame: Frame, side: usize, offset: &Value) -> Result<usize> {
        let bound = frame.bounds[side];
        let key = &self.row(index)[self.first_key..];
        let sign = if bound == FrameBound::Preceding {
            -1
        } else {
            1
        };
        let offsets = std::slice::from_ref(offset);
        let is_range = frame.unit == FrameUnit::Range;
        let distance = match bound {
            FrameBound::UnboundedPreceding => return Ok(0),
            FrameBound::UnboundedFollowing => return Ok(self.count()),
            FrameBound::CurrentRow => 0,
            _ if is_range && key[0].is_null() => 0,
            _ if offset.is_null() => fail!(NULL_VALUE_NOT_ALLOWED, "frame offset must not be null"),
            _ if is_range && compare_keys(offsets, key, self.order) as isize != -sign => {
                let order = |position: usize| {
                    compare_keys(
                        &self.rows.row(position)[self.first_key..],
                        offsets,
                        self.order,
                    )
                };
                return Ok(self
                    .positions
                    .partition_point(|position| (order(*position) as isize) < side as isize));
            }
            _ if is_range || offset.as_int() < 0 => {
                fail!(INVALID_FRAME_SIZE, "frame offset must not be negative")
            }
            _ => sign * offset.as_int() as isize,
        };
        Ok(match frame.unit {
            FrameUnit::Rows => (index + side)
                .saturating_add_signed(distance)
                .min(self.count()),
            _ => self.group_start((self.group(index) + side).saturating_add_signed(distance)),
        })
    }
}
