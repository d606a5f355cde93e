//! Parses the definition of a window, with its frame.
use super::{
    parser::Parser,
    tree::{Exclusion, Frame, FrameBound, FrameUnit, Node, Window},
};
use crate::{Result, error::fail};

const FRAME_UNITS: &[(&str, FrameUnit)] = &[
    ("rows", FrameUnit::Rows),
    ("range", FrameUnit::Range),
    ("groups", FrameUnit::Groups),
];

impl Parser<'_> {
    /// Reads `([name] [PARTITION BY ...] [ORDER BY ...] [frame])`.
    pub(super) fn window(&mut self) -> Result<Window> {
        let mut window = Window {
            at: self.at(),
            ..Window::default()
        };
        self.expect("(")?;
        if self.is_at_name() && !matches!(self.peek(0), "partition" | "rows" | "range" | "groups") {
            window.base = Some(self.advance());
        }
        if self.eat("partition by") {
            window.partition = self.list(Self::expression)?;
        }

        window.order = self.order_by()?;
        if let Some(unit) = self.choose(FRAME_UNITS) {
            window.frame = Some(self.frame(unit, &mut window.offsets)?);
        }

        self.expect(")")?;
        Ok(window)
    }

    /// Reads `start` or `BETWEEN start AND end`, and then the exclusion.
    fn frame(&mut self, unit: FrameUnit, offsets: &mut [Option<Node>; 2]) -> Result<Frame> {
        let [start_offset, end_offset] = offsets;
        let has_end = self.eat("between");
        let at = self.at();
        let start = self.frame_bound(start_offset)?;
        let mut end = FrameBound::CurrentRow;
        if has_end {
            self.expect("and")?;
            end = self.frame_bound(end_offset)?;
        }

        if start > end
            || start == FrameBound::UnboundedFollowing
            || end == FrameBound::UnboundedPreceding
        {
            fail!(WINDOWING_ERROR @ at, "a frame cannot start after its end");
        }

        let exclusion = self.choose(&[
            ("exclude current row", Exclusion::CurrentRow),
            ("exclude group", Exclusion::Group),
            ("exclude ties", Exclusion::Ties),
            ("exclude no others", Exclusion::NoOthers),
        ]);
        Ok(Frame {
            unit,
            bounds: [start, end],
            exclusion: exclusion.unwrap_or(Exclusion::NoOthers),
        })
    }

    /// Reads one bound, and stores the `n` of `n PRECEDING` or `n FOLLOWING` in `offset`.
    fn frame_bound(&mut self, offset: &mut Option<Node>) -> Result<FrameBound> {
        let fixed = [
            ("unbounded preceding", FrameBound::UnboundedPreceding),
            ("current row", FrameBound::CurrentRow),
            ("unbounded following", FrameBound::UnboundedFollowing),
        ];
        if let Some(bound) = self.choose(&fixed) {
            return Ok(bound);
        }

        *offset = Some(self.expression()?);
        self.choose(&[
            ("preceding", FrameBound::Preceding),
            ("following", FrameBound::Following),
        ])
        .ok_or_else(|| self.unexpected())
    }
}
