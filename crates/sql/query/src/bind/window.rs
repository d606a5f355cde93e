//! Binds the window of a window function.
use super::{
    Binder,
    coercion::{require_comparable, without_padding},
    placement::{forbid_rows, forbid_windows},
};
use crate::{
    Result, Type, Value,
    data::cast,
    error::fail,
    plan::{Expr, Op},
    syntax::tree::{Exclusion, Frame, FrameBound, FrameUnit, Node, SortKey, Window},
};

pub(super) const DEFAULT_FRAME: Frame = Frame {
    unit: FrameUnit::Range,
    bounds: [FrameBound::UnboundedPreceding, FrameBound::CurrentRow],
    exclusion: Exclusion::NoOthers,
};

/// The clauses of a window, including the inherited ones.
struct Clauses<'a> {
    partition: &'a [Node],
    order: &'a [SortKey],
    /// The window whose frame applies.
    frame_owner: &'a Window,
}

/// Combines a window with the named windows that it extends.
fn inherit<'a>(window: &'a Window, named: &'a [(String, Window)]) -> Result<Clauses<'a>> {
    let Some(name) = &window.base else {
        return Ok(Clauses {
            partition: &window.partition,
            order: &window.order,
            frame_owner: window,
        });
    };
    let Some(index) = named.iter().position(|(known, _)| known == name) else {
        fail!(UNDEFINED_OBJECT @ window.at, "window \"{name}\" does not exist")
    };

    // A named window can extend only earlier ones, which rules out cycles.
    let (_, base) = &named[index];
    let mut clauses = inherit(base, &named[..index])?;

    let has_order = !window.order.is_empty();
    let inherits_frame = clauses.frame_owner.frame.is_some();
    if !window.partition.is_empty()
        || (has_order && !clauses.order.is_empty())
        || (inherits_frame && (has_order || window.frame.is_some()))
    {
        fail!(WINDOWING_ERROR @ window.at, "cannot override the clauses of window \"{name}\"");
    }

    if has_order {
        clauses.order = &window.order;
    }
    if !inherits_frame {
        clauses.frame_owner = window;
    }
    Ok(clauses)
}

impl<'a> Binder<'a> {
    /// Binds `call FILTER (...) OVER window`. [`Op::Window`] describes the operands of the result.
    pub(super) fn window(&mut self, call: Expr, filter: Expr, window: &'a Window) -> Result<Expr> {
        // Without the names, a window cannot refer to itself.
        let named = std::mem::take(&mut self.windows);
        let clauses = inherit(window, named)?;
        let window = clauses.frame_owner;
        let (mut keys, order) = self.sort_keys(clauses.order)?;
        let partition = self.expressions(clauses.partition)?;
        require_comparable(&partition)?;
        self.check_equality(&partition)?;

        let frame = window.frame.unwrap_or(DEFAULT_FRAME);
        if frame.unit == FrameUnit::Groups && keys.is_empty() {
            fail!(WINDOWING_ERROR @ window.at, "GROUPS mode requires an ORDER BY clause");
        }

        let mut operands = vec![call, filter];
        for (offset, bound) in window.offsets.iter().zip(frame.bounds) {
            operands.push(match (offset, frame.unit, keys.as_mut_slice()) {
                (None, ..) => Expr::constant(Value::Null, Type::Int8),
                (Some(offset), FrameUnit::Range, [key]) => {
                    // In descending order, the preceding rows have greater keys.
                    let is_greater = (bound == FrameBound::Preceding) == order[0].is_descending;
                    let operator = if is_greater { "+" } else { "-" };
                    self.range_edge(key, operator, offset)?
                }
                (_, FrameUnit::Range, _) => {
                    fail!(
                        WINDOWING_ERROR @ window.at,
                        "RANGE with an offset requires exactly one ORDER BY column"
                    )
                }
                (Some(offset), ..) => self.row_count(Some(offset), "ROWS")?,
            });
        }

        self.windows = named;
        operands.extend(partition.into_iter().map(without_padding));
        for key in keys {
            operands.push(without_padding(self.sort_key(key)?));
        }
        for operand in &operands {
            forbid_windows(operand, "window functions")?;
            forbid_rows(operand, "window functions")?;
        }

        let expr = operands[0].stand_in(Op::Window { frame, order });
        Ok(Expr { operands, ..expr })
    }

    /// Returns the key plus or minus an offset. The key gets a type in which that neither overflows
    /// nor wraps.
    fn range_edge(&mut self, key: &mut Expr, operator: &str, offset: &'a Node) -> Result<Expr> {
        let mut offset = self.offset_expression(offset, "RANGE")?;
        let (key_kind, offset_kind) = match key.kind {
            Type::Int2 | Type::Int4 | Type::Int8 => (Type::Numeric, Type::Int8),
            Type::Numeric => (Type::Numeric, Type::Numeric),
            Type::Float4 | Type::Float8 => (Type::Float8, Type::Float8),
            Type::Date | Type::Timestamp => (Type::Timestamp, Type::Interval),
            Type::TimestampTz => (Type::TimestampTz, Type::Interval),
            Type::Time | Type::Interval => (Type::Interval, Type::Interval),
            kind => {
                fail!(
                    FEATURE_NOT_SUPPORTED @ offset.at,
                    "RANGE with an offset is not supported for column type {kind}"
                )
            }
        };

        if !cast::is_implicit(offset.kind, offset_kind) {
            fail!(
                FEATURE_NOT_SUPPORTED @ offset.at,
                "RANGE is not supported for column type {} and offset type {}",
                key.kind,
                offset.kind
            );
        }
        self.coerce(key, key_kind)?;
        self.coerce(&mut offset, offset_kind)?;

        let operands = vec![self.copy(key)?, offset];
        self.operator(operator, operands)
    }
}
