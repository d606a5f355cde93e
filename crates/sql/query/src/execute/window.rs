//! Computes window functions over sorted partitions.
//!
//! All input rows are buffered and sorted. A buffered row has the partition keys, the sort keys,
//! the inputs of each function, and the live columns.
use super::{
    Execution, Rows,
    buffers::RowBuffer,
    frame::{FrameRows, Partition},
    memory::Reservation,
};
use crate::{
    Result, Value,
    data::row_bytes,
    error::fail,
    functions::{Body, State, WindowFunction},
    plan::{Expr, Op, Plan, Slot},
    syntax::tree::{Direction, Exclusion, Frame},
};
use std::ops::Range;

// The positions of one function's inputs in a buffered row, relative to the first.
const FILTER: usize = 0;
const START_OFFSET: usize = 1;
const END_OFFSET: usize = 2;
const FIRST_ARGUMENT: usize = 3;

/// Computes one function for each row of one partition, in order.
struct Evaluator<'a> {
    partition: &'a Partition<'a>,
    call: &'a Expr,
    frame: Frame,
    /// Where a row has the filter, the two offsets and the arguments.
    first_input: usize,
    state: State,
    /// The rows that `state` holds.
    added: Range<usize>,
    memory: Reservation,
}

impl Execution {
    pub(super) fn window(&mut self, plan: &Plan) -> Result<Rows> {
        // All functions of one step have the same partitions and order.
        let (keys, order) = plan.exprs[0].window_keys();
        let live: Vec<_> = plan
            .live
            .iter()
            .copied()
            .filter(|slot| !plan.slots.contains(slot))
            .collect();
        let rows = self.buffer_window_input(plan, keys, &live)?;

        // Any order of the partition keys brings the rows of a partition together.
        let first_key = keys.len() - order.len();
        let mut directions = vec![Direction::default(); first_key];
        directions.extend_from_slice(order);
        let positions = self.sorted_positions(&rows, &directions)?;

        let partition_key = |position: &usize| &rows.row(*position)[..first_key];
        let mut results = RowBuffer::new(self.reservation());
        for members in positions.chunk_by(|a, b| partition_key(a) == partition_key(b)) {
            let partition = Partition::new(&rows, members, first_key, order);
            self.compute_partition(&plan.exprs, &partition, &mut |row| results.push(row?))?;
        }

        let slots = plan.slots.clone();
        let mut positions = positions.into_iter().enumerate();
        Ok(Box::new(move |run| {
            let Some((index, position)) = positions.next() else {
                return Ok(false);
            };
            let row = rows.row(position);
            run.write(&live, &row[row.len() - live.len()..])?;
            run.write(&slots, results.row(index))?;
            Ok(true)
        }))
    }

    /// Computes functions over the sorted rows of one partition, each of which has all slots.
    pub(super) fn window_over(
        &mut self,
        functions: &[Expr],
        sorted: &[&[Value]],
    ) -> Result<Vec<Result<Vec<Value>>>> {
        let (keys, order) = functions[0].window_keys();
        let mut rows = RowBuffer::new(self.reservation());
        for slots in sorted {
            (*slots).clone_into(&mut self.slots);
            let mut row = self.evaluate_all(keys)?;
            for function in functions {
                self.append_window_inputs(function, &mut row)?;
            }
            rows.push(&row)?;
        }

        let positions: Vec<_> = (0..rows.count()).collect();
        let partition = Partition::new(&rows, &positions, keys.len() - order.len(), order);
        let mut results = Vec::new();
        let mut memory = self.reservation();
        self.compute_partition(functions, &partition, &mut |row| {
            memory.grow(row.as_deref().map_or(0, row_bytes))?;
            results.push(row.map(<[Value]>::to_vec));
            Ok(())
        })?;
        Ok(results)
    }

    fn buffer_window_input(
        &mut self,
        plan: &Plan,
        keys: &[Expr],
        live: &[Slot],
    ) -> Result<RowBuffer> {
        let mut input = self.open(&plan.inputs[0], None)?;
        let mut rows = RowBuffer::new(self.reservation());

        while input(self)? {
            let mut row = self.evaluate_all(keys)?;
            for function in &plan.exprs {
                self.append_window_inputs(function, &mut row)?;
            }
            row.append(&mut self.read(live));
            rows.push(&row)?;
        }
        Ok(rows)
    }

    fn append_window_inputs(&mut self, function: &Expr, row: &mut Vec<Value>) -> Result<()> {
        let (call, clauses) = function
            .operands
            .split_first()
            .expect("a window function begins with its call");
        let first_input = row.len();
        row.append(&mut self.evaluate_all(&clauses[..FIRST_ARGUMENT])?);

        // The arguments of a row that `FILTER` rejects are not evaluated, because they may fail.
        if row[first_input + FILTER].is_true() {
            row.append(&mut self.evaluate_all(&call.operands)?);
        } else {
            row.resize(row.len() + call.operands.len(), Value::Null);
        }
        Ok(())
    }

    /// Calls `emit` for each row of the partition, with the value of each function or an error.
    fn compute_partition(
        &self,
        functions: &[Expr],
        partition: &Partition<'_>,
        emit: &mut dyn FnMut(Result<&[Value]>) -> Result<()>,
    ) -> Result<()> {
        let mut evaluators = Vec::new();
        let mut first_input = functions[0].window_keys().0.len();
        for expr in functions {
            let Op::Window { frame, .. } = &expr.op else {
                continue;
            };
            let call = &expr.operands[0];

            evaluators.push(Evaluator {
                partition,
                call,
                frame: *frame,
                first_input,
                state: State::default(),
                added: 0..0,
                memory: self.reservation(),
            });
            first_input += FIRST_ARGUMENT + call.operands.len();
        }

        let mut row = Vec::new();
        for index in 0..partition.count() {
            self.session.step()?;
            row.clear();
            let outcome: Result<()> = evaluators.iter_mut().try_for_each(|evaluator| {
                row.push(match evaluator.call.function().body {
                    Body::Window(function) => evaluator.value(function, index)?,
                    _ => evaluator.aggregate(self, index)?,
                });
                Ok(())
            });
            emit(outcome.map(|()| row.as_slice()))?;
        }
        Ok(())
    }
}

impl<'a> Evaluator<'a> {
    fn inputs(&self, index: usize) -> &'a [Value] {
        &self.partition.row(index)[self.first_input..]
    }

    fn arguments(&self, index: usize) -> &'a [Value] {
        &self.inputs(index)[FIRST_ARGUMENT..][..self.call.operands.len()]
    }

    fn frame(&self, index: usize) -> Result<FrameRows> {
        let inputs = self.inputs(index);
        let offsets = [&inputs[START_OFFSET], &inputs[END_OFFSET]];
        self.partition.frame(index, self.frame, offsets)
    }

    /// Computes an aggregate over the frame of a row.
    fn aggregate(&mut self, run: &Execution, index: usize) -> Result<Value> {
        let mut ranges = self.frame(index)?;
        let previous = std::mem::replace(&mut self.added, ranges[0].clone());

        // A frame that only grew at its end continues the state of the previous row. That keeps
        // running totals linear.
        if self.frame.exclusion == Exclusion::NoOthers
            && previous.start == self.added.start
            && previous.end <= self.added.end
        {
            ranges[0].start = previous.end;
        } else {
            self.state = State::default();
            self.memory = run.reservation();
        }

        for index in ranges.into_iter().flatten() {
            run.session.step()?;
            if self.inputs(index)[FILTER].is_true() {
                let bytes = self
                    .state
                    .add(&run.call(self.call, self.arguments(index)))
                    // No later frame may continue a state that lacks rows.
                    .inspect_err(|_| self.added.end = usize::MAX)?;
                self.memory.grow(bytes)?;
            }
        }
        self.state.result(&run.call(self.call, &[]))
    }

    /// Computes a function that is not an aggregate, such as `rank` or `lag`.
    fn value(&self, function: WindowFunction, index: usize) -> Result<Value> {
        let partition = self.partition;
        let count = self.partition.count();
        let arguments = self.arguments(index);

        let ordinal = |index: usize| Value::Int(index as i64 + 1);
        let value_at = |index: Option<usize>| index.map(|index| self.arguments(index)[0].clone());
        let frame = || self.frame(index).map(|ranges| ranges.into_iter().flatten());

        // The distance of `lag` and `lead`, or the n of `nth_value`. `first_value` uses the
        // default.
        let number = arguments.get(1).map_or(1, Value::as_int) as isize;
        let shifted = |distance: isize| {
            let other = index
                .checked_add_signed(distance)
                .filter(|other| *other < count);
            let default = arguments.get(2);
            Value::from(value_at(other).or_else(|| default.cloned()))
        };

        Ok(match function {
            _ if arguments.get(1).is_some_and(Value::is_null) => Value::Null,
            WindowFunction::RowNumber => ordinal(index),
            WindowFunction::Rank => ordinal(partition.peers(index).start),
            WindowFunction::DenseRank => ordinal(partition.group(index)),
            WindowFunction::PercentRank => {
                Value::Float(partition.peers(index).start as f64 / (count - 1).max(1) as f64)
            }
            WindowFunction::CumeDist => {
                Value::Float(partition.peers(index).end as f64 / count as f64)
            }
            WindowFunction::Ntile => match self.arguments(0)[0] {
                Value::Int(..=0) => {
                    fail!(
                        INVALID_ARGUMENT_FOR_NTILE,
                        "argument of ntile must be greater than zero"
                    )
                }
                Value::Int(buckets) => ordinal(bucket_of(index, count, buckets as usize)),
                _ => Value::Null,
            },
            WindowFunction::Lag => shifted(-number),
            WindowFunction::Lead => shifted(number),
            WindowFunction::NthValue if number <= 0 => {
                fail!(
                    INVALID_ARGUMENT_FOR_NTH_VALUE,
                    "argument of nth_value must be greater than zero"
                )
            }
            WindowFunction::NthValue => value_at(frame()?.nth(number as usize - 1)).into(),
            WindowFunction::LastValue => value_at(frame()?.next_back()).into(),
        })
    }
}

/// Returns the bucket of a row for `ntile`, from 0. If the rows do not divide evenly, the first
/// buckets get one more.
fn bucket_of(index: usize, row_count: usize, buckets: usize) -> usize {
    let size = row_count / buckets;
    let larger_buckets = row_count % buckets;

    if index < larger_buckets * (size + 1) {
        index / (size + 1)
    } else {
        (index - larger_buckets) / size
    }
}
