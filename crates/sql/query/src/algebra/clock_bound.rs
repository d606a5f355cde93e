//! Finds the values that a bound such as `now() - interval '1 month'` takes during some time.
//!
//! A bound is a chain of steps, each with one operand that depends on the time. A step grows with
//! that operand, except at a few *jumps*. Local time falls when summer time ends. One month before
//! March 29, 30 and 31 is February 28, so that bound falls by a day at each of these midnights.
use super::{Expression, RowEvaluator};
use crate::{
    Interval, Result, Type, Value, Zone,
    data::calendar::DAY,
    plan::{Expr, Op},
};
use std::ops::RangeInclusive;

/// A step keeps the order of two operands that are at least this far apart.
const MAX_DISORDER: i64 = 7 * DAY;

/// The [clock of a threshold](super::Threshold::clock), taken apart into its steps.
#[derive(Debug)]
pub struct ClockBound(Vec<Step>);

/// A function of one time.
#[derive(Debug)]
pub(super) struct Step {
    /// Its only column is the result of the step before, or the time.
    expression: Expression,
    jumps: Jumps,
}

/// Where a step can jump.
#[derive(Debug)]
enum Jumps {
    Nowhere,
    /// At the transitions of a zone. The operand is an instant.
    ToLocal(Zone),
    /// At the same, but the operand is a local time.
    ToInstant(Zone),
    /// Wherever the months or the days of an interval change their length.
    Shift(Interval, Zone),
}

impl ClockBound {
    /// Takes a bound apart. `zone` is that of its view.
    pub fn new(Expression(bound): &Expression, zone: &Zone) -> Result<Self> {
        let is_variable = |operand: &Expr| !matches!(operand.op, Op::Constant(_));
        let mut steps = Vec::new();
        let mut rest = bound.clone();
        while let Some(index) = rest.operands.iter().position(is_variable) {
            let column = Expr::column(0, rest.operands[index].kind);
            let inner = std::mem::replace(&mut rest.operands[index], column);
            steps.push(Step::new(rest, index, zone)?);
            rest = inner;
        }

        // `localtimestamp` and `current_date` are casts of the time.
        if rest.kind != Type::TimestampTz {
            let time = Expr::column(0, Type::TimestampTz);
            steps.push(Step::new(
                Expr::new(Op::Cast, vec![time], rest.kind),
                0,
                zone,
            )?);
        }
        steps.reverse();
        Ok(Self(steps))
    }

    /// Returns a range with all values of the bound during a time, which is in microseconds. For a
    /// single moment, both its ends are the value.
    pub fn range(
        &self,
        time: RangeInclusive<i64>,
        evaluator: &mut RowEvaluator,
    ) -> Result<RangeInclusive<Value>> {
        let mut range = Value::Timestamp(*time.start())..=Value::Timestamp(*time.end());
        for step in &self.0 {
            range = step.range(&range, evaluator)?;
        }
        Ok(range)
    }

    /// Returns the first of some times at which the bound can differ from that at their start.
    /// If it stays the same, that is their end.
    pub fn next_change(&self, times: RangeInclusive<i64>, evaluator: &mut RowEvaluator) -> i64 {
        let start = *times.start();
        first_time(times, |end| {
            !self
                .range(start..=end, evaluator)
                .is_ok_and(|it| it.start() == it.end())
        })
    }
}

impl Step {
    /// Takes a function whose only operand that is not constant is column 0.
    pub(super) fn of(Expression(function): &Expression, zone: &Zone) -> Option<Self> {
        let variable = function
            .operands
            .iter()
            .position(|it| it.slot().is_some())?;
        Self::new(function.clone(), variable, zone).ok()
    }

    /// Returns its least result for all operands from `first` on.
    pub(super) fn least_result(&self, first: i64, evaluator: &mut RowEvaluator) -> Option<Value> {
        let operands = Value::Timestamp(first)..=Value::Timestamp(first.checked_add(MAX_DISORDER)?);
        Some(self.range(&operands, evaluator).ok()?.start().clone())
    }

    /// Returns the first of some operands whose result reaches `bound`. The last one must do so.
    pub(super) fn least_operand(
        &self,
        operands: RangeInclusive<i64>,
        bound: &Value,
        evaluator: &mut RowEvaluator,
    ) -> i64 {
        let first = *operands.start();
        first_time(operands, |last| {
            let results = self.range(
                &(Value::Timestamp(first)..=Value::Timestamp(last)),
                evaluator,
            );
            !results.is_ok_and(|it| it.end() < bound)
        })
    }

    fn new(expr: Expr, variable: usize, zone: &Zone) -> Result<Self> {
        Ok(Self {
            jumps: Jumps::of(&expr, variable, zone)?,
            expression: Expression(expr),
        })
    }

    fn range(
        &self,
        operands: &RangeInclusive<Value>,
        evaluator: &mut RowEvaluator,
    ) -> Result<RangeInclusive<Value>> {
        let mut compute = |operand: Value| -> Result<Value> {
            evaluator.value(&self.expression, &mut vec![operand])
        };
        let mut lowest = compute(operands.start().clone())?;
        let mut highest = compute(operands.end().clone())?;

        if let (&Value::Timestamp(first), &Value::Timestamp(last)) =
            (operands.start(), operands.end())
        {
            for jump in self
                .jumps
                .between(first, last.min(first.saturating_add(MAX_DISORDER)))?
            {
                lowest = lowest.min(compute(Value::Timestamp(jump))?);
            }
            for jump in self
                .jumps
                .between(first.max(last.saturating_sub(MAX_DISORDER)), last)?
            {
                highest = highest.max(compute(Value::Timestamp(jump - 1))?);
            }
        }
        Ok(lowest..=highest)
    }
}

impl Jumps {
    fn of(expr: &Expr, variable: usize, view_zone: &Zone) -> Result<Self> {
        let name = match &expr.op {
            Op::Call(function) => function.name.as_str(),
            _ => "",
        };
        let constants = Vec::from_iter(expr.operands.iter().filter_map(
            |operand| match &operand.op {
                Op::Constant(value) => Some(value),
                _ => None,
            },
        ));

        let operand = expr.operands[variable].kind;
        let zone = match (name, constants.as_slice()) {
            ("timezone", [Value::Text(zone)]) | ("date_trunc", [_, Value::Text(zone)]) => {
                Zone::in_query(zone.as_str())?
            }
            _ if [operand, expr.kind].contains(&Type::TimestampTz) => view_zone.clone(),
            _ => Zone::utc(),
        };

        Ok(match (name, constants.as_slice()) {
            ("+", [Value::Interval(interval)]) => Self::Shift(*interval, zone),
            ("-", [Value::Interval(interval)]) => Self::Shift(interval.negated()?, zone),
            _ if operand == Type::TimestampTz => Self::ToLocal(zone),
            _ if expr.kind == Type::TimestampTz => Self::ToInstant(zone),
            _ => Self::Nowhere,
        })
    }

    /// Returns the jumps with `first < jump <= last`. The step need not fall at each of them.
    fn between(&self, first: i64, last: i64) -> Result<Vec<i64>> {
        let mut jumps = Vec::new();
        let mut operand = first;
        while operand < last
            && let Some(distance) = self.distance_to_next(operand)?
            && distance <= last - operand
        {
            operand += distance;
            jumps.push(operand);
        }
        Ok(jumps)
    }

    fn distance_to_next(&self, operand: i64) -> Result<Option<i64>> {
        Ok(match self {
            Self::Nowhere => None,
            Self::ToLocal(zone) => zone.until_transition(operand),
            Self::ToInstant(zone) => zone.until_local_transition(operand),
            Self::Shift(interval, zone) => until_length_changes(*interval, operand, zone)?,
        })
    }
}

/// Finds by bisection from when on a test holds. Returns the last time if it never does.
fn first_time(times: RangeInclusive<i64>, mut holds: impl FnMut(i64) -> bool) -> i64 {
    let (mut early, mut late) = times.into_inner();
    while early < late {
        let middle = early + (late - early) / 2;
        if holds(middle) {
            late = middle;
        } else {
            early = middle + 1;
        }
    }
    late
}

/// Follows [`Interval::add_to`], which adds the months and then the days, each in local time.
fn until_length_changes(interval: Interval, mut instant: i64, zone: &Zone) -> Result<Option<i64>> {
    let mut distances = Vec::new();
    if interval.months != 0 {
        distances.push(DAY - zone.to_local(instant).rem_euclid(DAY));
    }

    for (months, days) in [(interval.months, 0), (0, interval.days)] {
        let part = Interval {
            months,
            days,
            micros: 0,
        };
        if part != Interval::default() {
            let local = part.add_to(zone.to_local(instant), &Zone::utc())?;
            distances.extend(zone.until_transition(instant));
            distances.extend(zone.until_local_transition(local));
            instant = zone.to_instant(local);
        }
    }
    Ok(distances.into_iter().min())
}
