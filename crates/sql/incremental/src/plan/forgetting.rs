//! Tells whether the watermarks have freed all that a sink has stored of some old events.
//!
//! It follows an event whose time has an upper bound along each way from its scan. Each operator that
//! stores it, or a row that is made of it, must have a deadline that has passed.
use super::{Step, StepKind, ViewPlan};
use query::{
    Value,
    algebra::{
        Deadline, Expiry, ExpiryScope, Expression, Join, JoinTiming, Operation, RowEvaluator,
        RowLimits,
    },
};

/// Only times are computed.
const MAX_MEMORY_BYTES: usize = 1 << 20;

/// The highest value of each column of such rows, as far as it is known.
type Bounds = Vec<Option<Value>>;

impl ViewPlan {
    /// Returns the position, among the columns that are read of a stream, of the time that the
    /// workers note. An edit can then tell whether deleted events were still needed.
    pub fn noted_time_column(&self, source: usize) -> Option<usize> {
        if !self.emits() {
            return self.recency_column(source);
        }
        let time = self.sources().get(source)?.event_time;
        time.filter(|_| self.remembers(source))
    }

    /// Whether its state has nothing of the events of a stream up to a time. `watermarks` has one
    /// for each source.
    pub fn has_forgotten(
        &self,
        source: usize,
        newest_micros: i64,
        watermarks: &[Option<i64>],
    ) -> bool {
        let Some(position) = self.sources()[source].event_time else {
            return false;
        };
        let mut bounds = vec![None; position + usize::from(self.takes_origins(source))];
        bounds.push(Some(Value::Timestamp(newest_micros)));

        let steps = &self.0.layout.steps;
        let mut walk = Walk {
            plan: self,
            watermarks,
            evaluator: self.evaluator(RowLimits::of_memory(MAX_MEMORY_BYTES)),
            remaining_steps: 10 * steps.len(),
        };
        let scan = StepKind::Compute(Operation::Scan(source));
        let mut scans = (0..steps.len()).filter(|it| steps[*it].kind == scan);
        scans.all(|step| walk.all_readers_forget(step, &bounds))
    }
}

struct Walk<'a> {
    plan: &'a ViewPlan,
    watermarks: &'a [Option<i64>],
    evaluator: RowEvaluator,
    /// Ways that part and meet again can be very many.
    remaining_steps: usize,
}

impl Walk<'_> {
    fn all_readers_forget(&mut self, step: usize, bounds: &Bounds) -> bool {
        let plan = self.plan;
        for (number, reader) in plan.0.layout.steps.iter().enumerate() {
            let ports = reader.inputs.iter().enumerate();
            for (port, _) in ports.filter(|(_, input)| **input == step) {
                if self.remaining_steps == 0 {
                    return false;
                }
                self.remaining_steps -= 1;

                let output = self.output_if_forgotten(reader, port, bounds);
                if !output.is_some_and(|it| self.all_readers_forget(number, &it)) {
                    return false;
                }
            }
        }
        true
    }

    /// Returns the bounds of what a step makes of the rows, unless it may still store them.
    fn output_if_forgotten(&mut self, step: &Step, port: usize, input: &Bounds) -> Option<Bounds> {
        let StepKind::Compute(operation) = &step.kind else {
            return Some(input.clone());
        };

        match operation {
            Operation::Filter(_) | Operation::Repeat(_) | Operation::Union => Some(input.clone()),
            Operation::Map(expressions) => {
                let bounds = expressions.iter().map(|it| self.bound_of(it, input));
                Some(bounds.collect())
            }
            Operation::Expand(calls) => {
                let mut output = input.clone();
                output.resize(self.width_of(step.inputs[0]), None);
                if let [series] = &calls[..] {
                    let end = series.series_end();
                    output.push(end.and_then(|it| self.bound_of(&it, input)));
                }
                Some(output)
            }
            Operation::Join(join) => {
                let is_forgotten = match join.timing {
                    JoinTiming::Lookup => port == 0,
                    JoinTiming::Regular | JoinTiming::UntilExpiry => {
                        self.has_expired(step, input, |scope| match scope {
                            ExpiryScope::Group(_) => true,
                            ExpiryScope::Row(side) => *side == port,
                        })
                    }
                    // The nearest partner can be of any age.
                    JoinTiming::AsOf => false,
                };
                is_forgotten.then(|| joined(join, port, input))
            }
            Operation::Aggregate(aggregation) => {
                let key = input.iter().take(aggregation.key_count).cloned();
                self.has_expired(step, input, is_group)
                    .then(|| key.collect())
            }
            Operation::Top(_) | Operation::Window(_) => self
                .has_expired(step, input, is_group)
                .then(|| input.clone()),
            Operation::Close(_) => self
                .has_expired(step, input, |_| true)
                .then(|| input.clone()),
            // A session can have begun at any time.
            _ => None,
        }
    }

    /// Also counts the origin, which a scan has before the columns of its source.
    fn width_of(&self, number: usize) -> usize {
        let steps = &self.plan.0.layout.steps;
        let mut first = number;
        loop {
            match &steps[first].kind {
                StepKind::Compute(Operation::Scan(_)) => {
                    return self.plan.width_of(number) + usize::from(self.plan.has_origin(first));
                }
                StepKind::Compute(
                    Operation::Map(_)
                    | Operation::Join(_)
                    | Operation::Aggregate(_)
                    | Operation::OneRow
                    | Operation::Clock(_),
                ) => return self.plan.width_of(number),
                _ => first = steps[first].inputs[0],
            }
        }
    }

    fn has_expired(
        &mut self,
        step: &Step,
        input: &Bounds,
        covers_rows: impl Fn(&ExpiryScope) -> bool,
    ) -> bool {
        step.expiries.iter().any(|Expiry { scope, deadlines }| {
            covers_rows(scope) && deadlines.iter().all(|it| self.has_passed(it, input))
        })
    }

    fn has_passed(&mut self, deadline: &Deadline, input: &Bounds) -> bool {
        let newest = self.bound_of(&deadline.time, input);
        let frontier = deadline.frontier.at(self.watermarks, &mut self.evaluator);
        newest
            .zip(frontier)
            .is_some_and(|(newest, frontier)| newest.as_int() < frontier)
    }

    fn bound_of(&mut self, expression: &Expression, input: &Bounds) -> Option<Value> {
        let of_column = |column: usize| input.get(column).cloned().flatten();
        expression.upper_bound(&of_column, &mut self.evaluator)
    }
}

fn is_group(scope: &ExpiryScope) -> bool {
    matches!(scope, ExpiryScope::Group(_))
}

/// Returns the bounds of the pairs that the rows of one side are in.
fn joined(join: &Join, port: usize, input: &Bounds) -> Bounds {
    let starts = [0, join.widths[0]];
    let mut output = vec![None; join.widths[0] + join.widths[1]];
    for (column, bound) in output[starts[port]..].iter_mut().zip(input) {
        column.clone_from(bound);
    }

    if let Some(interval) = join.interval
        && let Some(Some(Value::Timestamp(time))) = input.get(interval.columns[port])
    {
        let other = 1 - port;
        let newest = *interval.partner_times(port, *time).end();
        output[starts[other] + interval.columns[other]] = Some(Value::Timestamp(newest));
    }
    output
}
