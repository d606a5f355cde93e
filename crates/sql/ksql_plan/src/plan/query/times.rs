//! Which columns of a stream follow its event time, so that watermarks tell something about them.
use super::Result;
use crate::{
    plan::{JoinType, Operator, OperatorKind, Step},
    text::{Arithmetic, Error, Expression, WindowShape, parse_window},
};

/// Sums of a few such lengths and a timestamp do not overflow.
pub(super) const MAX_LENGTH_MS: i64 = 1 << 52;

/// A column whose value is at a bounded distance from the timestamp of its record.
#[derive(Clone)]
pub(super) struct TimeColumn {
    pub name: String,
    /// The least and the largest distance, in milliseconds.
    pub earliest: i64,
    pub latest: i64,
    /// Set for a bound that tells one window from all others. The bounds of one window have the
    /// same number.
    pub window: Option<usize>,
}

impl TimeColumn {
    fn new(name: &str, (earliest, latest): (i64, i64), window: Option<&Step>) -> Self {
        Self {
            name: name.to_owned(),
            earliest,
            latest,
            window: window.map(|step| std::ptr::from_ref(step).addr()),
        }
    }

    pub(super) fn is_event_time(&self) -> bool {
        (self.earliest, self.latest) == (0, 0)
    }

    fn named(self, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..self
        }
    }
}

/// Returns how an expression follows the event time: it is such a column, plus or minus a constant.
pub(super) fn time_of(expression: &Expression, times: &[TimeColumn]) -> Option<TimeColumn> {
    let length = |it: &Expression| integer(it).or_else(|| it.interval_ms());
    let (base, shift) = match expression {
        Expression::Column { name, .. } => {
            return times.iter().find(|time| time.name == *name).cloned();
        }
        Expression::Arithmetic {
            operator: Arithmetic::Add,
            left,
            right,
            ..
        } => match length(right) {
            Some(shift) => (&**left, shift),
            None => (&**right, length(left)?),
        },
        Expression::Arithmetic {
            operator: Arithmetic::Subtract,
            left,
            right,
            ..
        } => (&**left, length(right)?.checked_neg()?),
        Expression::Call(call) => match (call.name.as_str(), &call.arguments[..]) {
            ("FROM_UNIXTIME" | "UNIX_TIMESTAMP" | "AS_VALUE", [time]) => (time, 0),
            ("TIMESTAMPADD", [Expression::Unit(unit), count, time]) => {
                (time, integer(count)?.checked_mul(unit.milliseconds())?)
            }
            ("TIMESTAMPSUB", [Expression::Unit(unit), count, time]) => {
                (time, integer(count)?.checked_mul(-unit.milliseconds())?)
            }
            _ => return None,
        },
        _ => return None,
    };

    let time = time_of(base, times)?;
    let shifted = |distance: i64| {
        distance
            .checked_add(shift)
            .filter(|sum| (-MAX_LENGTH_MS..=MAX_LENGTH_MS).contains(sum))
    };
    Some(TimeColumn {
        earliest: shifted(time.earliest)?,
        latest: shifted(time.latest)?,
        ..time
    })
}

/// Returns the value of an integer literal.
pub(super) fn integer(expression: &Expression) -> Option<i64> {
    match expression {
        Expression::Integer(number) => Some(i64::from(*number)),
        Expression::Bigint(number) => Some(*number),
        Expression::Sign {
            negative: true,
            value,
        } => integer(value)?.checked_neg(),
        _ => None,
    }
}

pub(super) fn is_event_time(expression: &Expression, step: &Step) -> bool {
    time_of(expression, &time_columns(step)).is_some_and(|time| time.is_event_time())
}

pub(super) fn is_processing_time(expression: &Expression) -> bool {
    matches!(expression, Expression::Call(call) if call.name == "PROCTIME" && call.arguments.is_empty())
}

pub(super) fn needs_event_time<T>(what: &str, found: &Expression) -> Result<T> {
    Err(Error::new(format!(
        "{what} needs the event time of a stream, which {found} is not."
    ))
    .advise(
        "Use ROWTIME, or the BIGINT or TIMESTAMP column that the stream names in WITH \
         (TIMESTAMP='column').",
    ))
}

/// Returns the time columns of a step. Those of a windowed table hold for its final results.
pub(super) fn time_columns(step: &Step) -> Vec<TimeColumn> {
    if let Some((operator, expressions)) = step.operator() {
        return of_operator(step, &operator, expressions).unwrap_or_default();
    }
    match step {
        Step::StreamSource(it) => {
            let declared = it
                .timestamp_column
                .iter()
                .filter(|it| it.format.is_none())
                .map(|it| it.column.as_str());
            declared
                .chain(["ROWTIME"])
                .map(|name| TimeColumn::new(name, (0, 0), None))
                .collect()
        }
        Step::StreamSelect(it) | Step::TableSelect(it) => {
            let times = time_columns(&it.source);
            it.select_expressions
                .iter()
                .filter_map(|it| Some(time_of(&it.expression, &times)?.named(&it.name)))
                .collect()
        }
        _ if let Some((left, right)) = step.union_inputs() => {
            let others = time_columns(right);
            let merged = |time: TimeColumn| {
                let other = others.iter().find(|other| other.name == time.name)?;
                let is_same = (time.earliest, time.latest) == (other.earliest, other.latest);
                let window = time.window.filter(|_| is_same && other.window.is_some());
                Some(TimeColumn {
                    earliest: time.earliest.min(other.earliest),
                    latest: time.latest.max(other.latest),
                    window,
                    ..time
                })
            };
            time_columns(left).into_iter().filter_map(merged).collect()
        }
        Step::StreamStreamJoin(it) => of_join(
            step,
            it.join_type,
            [it.after_millis, it.before_millis].map(|it| Some(it.milliseconds.abs())),
        ),
        Step::StreamWindowedAggregate(it) => {
            let bound = |name, distance| TimeColumn::new(name, (distance, distance), Some(step));
            match it
                .window_expression
                .as_deref()
                .and_then(|text| parse_window(text).ok())
                .map(|it| it.shape)
            {
                Some(WindowShape::Tumbling { size } | WindowShape::Hopping { size, .. }) => {
                    vec![
                        bound("WINDOWSTART", 1 - size.milliseconds()),
                        bound("WINDOWEND", 1),
                    ]
                }
                _ => vec![bound("WINDOWEND", 0)],
            }
        }
        Step::StreamFilter(_)
        | Step::TableFilter(_)
        | Step::StreamFlatMap(_)
        | Step::StreamSelectKey(_)
        | Step::StreamTableJoin(_)
        | Step::TableSuppress(_) => time_columns(step.inputs()[0]),
        _ => Vec::new(),
    }
}

/// A joined row has the later of two timestamps. A side that can be absent has no times.
fn of_join(step: &Step, kind: JoinType, reach_ms: [Option<i64>; 2]) -> Vec<TimeColumn> {
    let mut times = Vec::new();
    for ((side, reach), outer) in step
        .operands()
        .into_iter()
        .zip(reach_ms)
        .zip([JoinType::Left, JoinType::Right])
    {
        if let Some(reach) = reach.filter(|_| kind == JoinType::Inner || kind == outer) {
            let delayed = |time: TimeColumn| TimeColumn {
                earliest: time.earliest.saturating_sub(reach.max(0)),
                ..time
            };
            times.extend(time_columns(side).into_iter().map(delayed));
        }
    }
    times
}

fn of_operator(
    step: &Step,
    operator: &Operator,
    expressions: &[Expression],
) -> Option<Vec<TimeColumn>> {
    if let OperatorKind::StreamJoin(join) = &operator.kind {
        return Some(of_join(step, join.join_type, join.reach_ms));
    }
    if operator.is_table {
        return None;
    }

    let input = step.operands()[0];
    let mut times = time_columns(input);
    if let (OperatorKind::Windows(windows), [start, end, last]) =
        (&operator.kind, &operator.outputs[..])
    {
        let time = time_of(expressions.first()?, &times)?;
        let from = |least: i64| {
            (
                time.earliest + least,
                time.latest + least + windows.size - 1,
            )
        };
        times.push(TimeColumn::new(
            start,
            from(1 - windows.size),
            (!windows.is_cumulative).then_some(step),
        ));
        times.extend([
            TimeColumn::new(end, from(1), Some(step)),
            TimeColumn::new(last, from(0), Some(step)),
        ]);
    }

    let (Some((bound, _)), Step::StreamSelect(input)) = (operator.window, input) else {
        return Some(times);
    };

    // The results get the last timestamp that a row of their window can have.
    let column = |index: usize| Expression::column(&input.select_expressions[index].name);
    let bound = time_of(&column(bound), &times)?;
    for time in &mut times {
        if time.window == bound.window {
            time.latest = time.earliest;
        } else {
            time.earliest -= bound.latest - bound.earliest;
        }
    }

    if !matches!(operator.kind, OperatorKind::Aggregate) {
        return Some(times);
    }
    let keys = operator.partition.iter().zip(&operator.outputs);
    Some(
        keys.filter_map(|(index, name)| Some(time_of(&column(*index), &times)?.named(name)))
            .collect(),
    )
}

/// Whether all rows of a step have waited for a grace period already.
pub(super) fn has_waited(step: &Step) -> bool {
    match step {
        Step::TableSuppress(_) => true,
        _ if step
            .operator()
            .is_some_and(|(operator, _)| operator.waits()) =>
        {
            true
        }
        Step::StreamTableJoin(it) if step.union_inputs().is_none() => has_waited(&it.left_source),
        _ => step.as_source().is_none() && step.inputs().into_iter().all(has_waited),
    }
}
