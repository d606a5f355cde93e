//! Follows a watermark through expressions.
//!
//! The *frontier* of a column is a lower bound of its values in all changes that later epochs bring.
//! For the time of a source, that is its watermark. A function that keeps the order of times turns
//! the frontier of its argument into that of its result.
use super::{Expression, RowEvaluator, Rules, clock_bound::Step};
use crate::{
    Interval, Type, Value, Zone,
    plan::{Expr, Op},
};
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

const DAY_MICROS: i64 = 86_400_000_000;

/// Each join can double the terms. A column with more has no frontier.
const MAX_TERMS: usize = 64;

/// Says how to compute a frontier from the watermarks. It is the least of its terms.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Frontier(Vec<Term>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Term {
    source: usize,
    transforms: Vec<Transform>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Transform {
    /// Adds a number of microseconds in this range. Months and local days vary in length.
    Shift { min: i64, max: i64 },
    /// Rounds column 0 down.
    Truncate(Expression),
    /// Gives column 0 another type.
    Cast(Expression),
    /// Adds months or local days to column 0, by the calendar.
    Add(Addition),
    /// Goes from a result of that back to its argument.
    Undo(Addition),
    /// Converts or rounds column 0 by the rules of a time zone.
    Zoned(Expression),
}

/// A function that adds between `min` and `max` microseconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Addition {
    function: Expression,
    min: i64,
    max: i64,
}

/// How a plan deals with months and time zones.
#[derive(Clone, Copy)]
pub(super) struct Calendar<'a> {
    zone: &'a Zone,
    /// The plans of earlier releases keep a margin of days instead, and know only the view's zone.
    is_exact: bool,
}

impl<'a> Calendar<'a> {
    pub(super) fn new(zone: &'a Zone, rules: Rules) -> Self {
        Self {
            zone,
            is_exact: rules >= Rules::SmallState,
        }
    }

    /// Whether it belongs to a plan of [`Rules::SmallState`], which finds further frontiers.
    pub(super) fn has_latest_rules(self) -> bool {
        self.is_exact
    }
}

impl Frontier {
    pub(super) fn of_source(source: usize) -> Self {
        Self(vec![Term {
            source,
            transforms: Vec::new(),
        }])
    }

    pub(super) fn then(mut self, transforms: &[Transform]) -> Self {
        for term in &mut self.0 {
            term.transforms.extend_from_slice(transforms);
        }
        self
    }

    /// Whether both are always the same distance apart, as those of a window's start and end are.
    pub fn moves_with(&self, other: &Self) -> bool {
        let is_fixed_shift =
            |it: &mut Transform| matches!(it, Transform::Shift { min, max } if min == max);
        let unshifted = |frontier: &Self| {
            let mut terms = frontier.0.clone();
            for term in &mut terms {
                while term.transforms.pop_if(is_fixed_shift).is_some() {}
            }
            terms
        };
        unshifted(self) == unshifted(other)
    }

    /// Returns its parts that follow the watermark of one source, each as a frontier of its own.
    pub fn parts_for(&self, source: usize) -> impl Iterator<Item = Self> {
        let terms = self.0.iter().filter(move |term| term.source == source);
        terms.map(|term| Self(vec![term.clone()]))
    }

    pub(super) fn least(mut self, other: &Self) -> Option<Self> {
        for term in &other.0 {
            if !self.0.contains(term) {
                self.0.push(term.clone());
            }
        }
        (self.0.len() <= MAX_TERMS).then_some(self)
    }

    /// Whether it does not depend on the lengths of months and days.
    pub(super) fn is_exact(&self) -> bool {
        let mut transforms = self.0.iter().flat_map(|term| &term.transforms);
        !transforms.any(|it| it.shift().is_some_and(|(min, max)| min != max))
    }

    /// Returns its value, as [`Value::as_int`] would, once all its sources have a watermark.
    pub fn at(&self, watermarks: &[Option<i64>], evaluator: &mut RowEvaluator) -> Option<i64> {
        let mut least = i64::MAX;
        for term in &self.0 {
            let mut bound = Value::Timestamp((*watermarks.get(term.source)?)?);
            for transform in &term.transforms {
                bound = transform.lower_bound(bound, evaluator)?;
            }
            least = least.min(bound.as_int());
        }
        Some(least)
    }
}

impl Transform {
    /// Returns the least and the most microseconds that it adds, if it does nothing else.
    fn shift(&self) -> Option<(i64, i64)> {
        match self {
            Self::Shift { min, max } | Self::Add(Addition { min, max, .. }) => Some((*min, *max)),
            Self::Undo(Addition { min, max, .. }) => max.checked_neg().zip(min.checked_neg()),
            Self::Truncate(_) | Self::Cast(_) | Self::Zoned(_) => None,
        }
    }

    /// Returns the least result for all arguments from `bound` on.
    fn lower_bound(&self, bound: Value, evaluator: &mut RowEvaluator) -> Option<Value> {
        let function = match self {
            Self::Shift { min, .. } => {
                return bound.as_int().checked_add(*min).map(Value::Timestamp);
            }
            Self::Add(Addition { function, .. }) | Self::Zoned(function) => {
                return Step::of(function, evaluator.zone())?
                    .least_result(bound.as_int(), evaluator);
            }
            Self::Undo(Addition { function, min, max }) => {
                let time = bound.as_int();
                let candidates = time.checked_sub(*max)?..=time.checked_sub(*min)?;
                let step = Step::of(function, evaluator.zone())?;
                return Some(Value::Timestamp(
                    step.least_operand(candidates, &bound, evaluator),
                ));
            }
            Self::Truncate(function) | Self::Cast(function) => std::slice::from_ref(function),
        };

        // Local time falls back when summer time ends, and can take the result along.
        let transition = match bound {
            Value::Timestamp(time) => (evaluator.zone().until_transition(time))
                .map(|distance| Value::Timestamp(time.saturating_add(distance))),
            _ => None,
        };
        let results = (transition.into_iter().chain([bound]))
            .map(|argument| evaluator.values(function, &mut vec![argument]).ok()?.pop());
        results.min()?
    }
}

/// An expression that keeps the order of one column's times.
pub(super) struct Monotone {
    pub column: usize,
    pub transforms: Vec<Transform>,
}

impl Monotone {
    /// The expression's constants must be folded.
    pub(super) fn of(expr: &Expr, calendar: Calendar<'_>) -> Option<Self> {
        if let Some(column) = expr.slot() {
            return Some(Self {
                column,
                transforms: Vec::new(),
            });
        }

        let is_constant = |it: &Expr| matches!(&it.op, Op::Constant(value) if !value.is_null());
        let mut variables = (0..expr.operands.len()).filter(|it| !is_constant(&expr.operands[*it]));
        let (Some(variable), None) = (variables.next(), variables.next()) else {
            return None;
        };

        let transform = transform_of(expr, variable, calendar)?;
        let mut monotone = Self::of(&expr.operands[variable], calendar)?;
        monotone.transforms.push(transform);
        Some(monotone)
    }

    /// Returns the microseconds that it adds to its column, if it does nothing else.
    pub(super) fn total_shift(&self) -> Option<RangeInclusive<i64>> {
        let mut total = 0..=0;
        for transform in &self.transforms {
            let (min, max) = transform.shift()?;
            total = min.checked_add(*total.start())?..=max.checked_add(*total.end())?;
        }
        Some(total)
    }

    /// Returns what turns a lower bound of the expression into one of its column.
    pub(super) fn inverse(&self) -> Option<Vec<Transform>> {
        let mut inverse = Vec::new();
        for transform in &self.transforms {
            match transform {
                Transform::Shift { min, max } => inverse.push(Transform::Shift {
                    min: max.checked_neg()?,
                    max: min.checked_neg()?,
                }),
                Transform::Truncate(_) => {}
                Transform::Add(addition) => inverse.push(Transform::Undo(addition.clone())),
                Transform::Cast(_) | Transform::Undo(_) | Transform::Zoned(_) => return None,
            }
        }

        // Plain shifts commute, and stored plans have them in this order.
        if inverse.iter().any(|it| matches!(it, Transform::Undo(_))) {
            inverse.reverse();
        }
        Some(inverse)
    }
}

/// Returns what an operation does to its only operand that is not constant.
fn transform_of(expr: &Expr, variable: usize, calendar: Calendar<'_>) -> Option<Transform> {
    let from = expr.operands[variable].kind;
    let is_timestamp = |kind| matches!(kind, Type::Timestamp | Type::TimestampTz);
    let is_local =
        expr.kind == Type::TimestampTz && calendar.zone.until_transition(i64::MIN).is_some();
    let function = || {
        let mut function = expr.clone();
        function.operands[variable].replace(Op::Column(0));
        Expression(function)
    };
    let zoned = || calendar.is_exact.then(|| Transform::Zoned(function()));
    let add = |interval| {
        let (min, max) = lengths(interval, is_local)?;
        Some(if min != max && calendar.is_exact {
            Transform::Add(Addition {
                function: function(),
                min,
                max,
            })
        } else {
            Transform::Shift { min, max }
        })
    };

    match &expr.op {
        // A local time that summer time skips becomes a later instant than the next valid one.
        Op::Cast if expr.modifier < 0 && is_local && from == Type::Timestamp => zoned(),
        Op::Cast if expr.modifier < 0 => {
            let keeps_order = [from, expr.kind]
                .into_iter()
                .all(|it| it == Type::Date || is_timestamp(it));
            keeps_order.then(|| Transform::Cast(function()))
        }
        Op::Call(call) if is_timestamp(from) && is_timestamp(expr.kind) => {
            match (call.name.as_str(), variable, expr.operands.len()) {
                ("date_bin", 1, 3) | ("date_trunc", 1, 2) => Some(Transform::Truncate(function())),
                ("timezone", 1, 2) | ("date_trunc", 1, 3) => zoned(),
                ("+", _, 2) => add(interval_of(&expr.operands[1 - variable])?),
                ("-", 0, 2) => add(interval_of(&expr.operands[1])?.negated().ok()?),
                _ => None,
            }
        }
        _ => None,
    }
}

pub(super) fn interval_of(expr: &Expr) -> Option<Interval> {
    match expr.op {
        Op::Constant(Value::Interval(interval)) => Some(interval),
        _ => None,
    }
}

/// Returns the least and the most microseconds that an interval can have.
fn lengths(interval: Interval, is_local: bool) -> Option<(i64, i64)> {
    // The span counts 30 days for a month. A zone has skipped a whole day before.
    let follows_zone = is_local && (interval.months, interval.days) != (0, 0);
    let margin_days = 2 * i128::from(interval.months).abs() + 2 * i128::from(follows_zone);
    let margin = margin_days * i128::from(DAY_MICROS);

    let min = i64::try_from(interval.span() - margin).ok()?;
    let max = i64::try_from(interval.span() + margin).ok()?;
    Some((min, max))
}
