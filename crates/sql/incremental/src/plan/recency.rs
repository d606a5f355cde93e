//! Tells whether a plan has no use for the old events of a stream, as with `t > now() - interval '1 hour'`.
//!
//! It follows an event whose time has some upper bound along each way from its scan. The plan ignores
//! the event if all ways end in a filter that rejects it, now and at each later time.
use super::{StepKind, ViewPlan};
use query::{
    Column, Type, Value,
    algebra::{ClockBound, JoinTiming, JoinType, Operation, RowEvaluator, RowLimits, Threshold},
};

/// After these 100 days, no bound falls below its present value.
const LOOKAHEAD_MICROS: i64 = 100 * 86_400_000_000;

/// Only times and numbers are computed.
const MAX_MEMORY_BYTES: usize = 1 << 20;

/// What is known about a column of such an event's rows. Any of them can also be NULL.
#[derive(Clone)]
enum Known {
    Nothing,
    AtMost(Value),
    True,
}

impl ViewPlan {
    /// Returns the position, among the columns that are read of a stream, of one by which the plan
    /// ignores the events that are old enough.
    pub fn recency_column(&self, source: usize) -> Option<usize> {
        let has_clock = self.0.layout.steps.iter().any(|step| {
            matches!(&step.kind, StepKind::Compute(Operation::Threshold(it)) if it.clock.is_some())
        });
        let stream = self.sources().get(source).filter(|_| has_clock)?;
        (0..stream.columns.len()).find(|position| self.follow(source, *position, 0, None))
    }

    /// Whether no row depends on the events of a stream that have at most `newest` in a column, from
    /// this time on. `newest` is as [`Value::as_int`] gives it.
    pub fn ignores_events(&self, source: usize, column: &Column, newest: i64, now_ms: i64) -> bool {
        let stream = &self.sources()[source];
        let position = stream.columns.iter().position(|it| {
            let own = &stream.table.columns[*it];
            (&own.name, own.kind) == (&column.name, column.kind)
        });
        position.is_some_and(|it| self.follow(source, it, newest, Some(now_ms * 1000)))
    }

    /// Without a time, each bound counts as passed.
    fn follow(&self, source: usize, position: usize, newest: i64, now_micros: Option<i64>) -> bool {
        let stream = &self.sources()[source];
        let newest = match stream.table.columns[stream.columns[position]].kind {
            _ if self.emits() || !stream.is_append_only => return false,
            Type::Timestamp | Type::TimestampTz => Value::Timestamp(newest),
            Type::Date => Value::Date(i32::try_from(newest).unwrap_or(i32::MAX)),
            Type::Int4 | Type::Int8 => Value::Int(newest),
            _ => return false,
        };
        let mut row = vec![Known::Nothing; stream.columns.len()];
        row[position] = Known::AtMost(newest);

        let mut walk = Walk {
            plan: self,
            evaluator: self.evaluator(RowLimits::of_memory(MAX_MEMORY_BYTES)),
            now_micros,
            remaining_steps: 10 * self.0.layout.steps.len(),
        };
        let scan = StepKind::Compute(Operation::Scan(source));
        let first = self.0.layout.steps.iter().position(|it| it.kind == scan);
        first.is_some_and(|step| walk.all_readers_drop(step, &row))
    }
}

struct Walk<'a> {
    plan: &'a ViewPlan,
    evaluator: RowEvaluator,
    now_micros: Option<i64>,
    /// Ways that part and meet again can be very many.
    remaining_steps: usize,
}

impl Walk<'_> {
    fn all_readers_drop(&mut self, step: usize, row: &[Known]) -> bool {
        let plan = self.plan;
        for (number, reader) in plan.0.layout.steps.iter().enumerate() {
            let ports = reader.inputs.iter().enumerate();
            for (port, _) in ports.filter(|(_, input)| **input == step) {
                if self.remaining_steps == 0 {
                    return false;
                }
                self.remaining_steps -= 1;
                if !self.drops(number, port, row) {
                    return false;
                }
            }
        }
        true
    }

    /// Whether a row that comes to a step has no effect on the result.
    fn drops(&mut self, number: usize, port: usize, row: &[Known]) -> bool {
        let plan = self.plan;
        let operation = match &plan.0.layout.steps[number].kind {
            StepKind::Compute(operation) => operation,
            StepKind::Exchange(_) => return self.all_readers_drop(number, row),
            _ => return false,
        };
        let bound_of = |column: usize| match &row[column] {
            Known::AtMost(value) => Some(value.clone()),
            Known::Nothing | Known::True => None,
        };

        let mut output = row.to_vec();
        match operation {
            Operation::Filter(conditions) => {
                let is_true = |column: usize| matches!(row[column], Known::True);
                if conditions.iter().any(|it| it.rejects_all(&is_true)) {
                    return true;
                }
            }
            Operation::Map(expressions) => {
                let known = expressions.iter().map(|it| match it.as_column() {
                    Some(column) => row[column].clone(),
                    None => (it.upper_bound(&bound_of, &mut self.evaluator))
                        .map_or(Known::Nothing, Known::AtMost),
                });
                output = known.collect();
            }
            Operation::Threshold(threshold) if port == 0 => {
                let newest = bound_of(threshold.column);
                if newest.is_some_and(|it| self.has_passed(threshold, &it)) {
                    output.push(Known::True);
                }
            }
            Operation::Expand(_) | Operation::Repeat(_) | Operation::Union => {}
            Operation::Join(join) if port == 0 && join.kind != JoinType::Full => {}
            // In any other join, the row would decide about the rows of the first input.
            Operation::Join(join)
                if join.kind == JoinType::Inner && join.timing == JoinTiming::Regular =>
            {
                output.splice(..0, vec![Known::Nothing; join.widths[0]]);
            }
            _ => return false,
        }

        output.resize(plan.width_of(number), Known::Nothing);
        self.all_readers_drop(number, &output)
    }

    /// Whether a threshold's bound is beyond a value for good.
    fn has_passed(&mut self, threshold: &Threshold, value: &Value) -> bool {
        let Some(clock) = &threshold.clock else {
            return false;
        };
        let Some(now_micros) = self.now_micros else {
            return true;
        };

        let coming = now_micros..=now_micros.saturating_add(LOOKAHEAD_MICROS);
        let bounds = ClockBound::new(clock, self.plan.zone())
            .and_then(|it| it.range(coming, &mut self.evaluator));
        bounds.is_ok_and(|it| !it.start().is_null() && value < it.start())
    }
}
