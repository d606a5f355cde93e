//! Computes window functions over sorted partitions.
//!
//! A kept row has the partition keys, the sort keys, the inputs of each function, and the live
//! columns.
use super::{
    Execution, Rows,
    frame::Partition,
    memory::{Reservation, RowBuffer},
};
use crate::{
    Result, Value,
    error::fail,
    functions::{Body, State, WindowFunction},
    plan::{Expr, Op, Plan},
    syntax::tree::{Direction, Exclusion, Frame},
};
use std::ops::Range;

/// One function over one partition.
struct Pass<'a> {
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
        let (keys, order) = plan.exprs[0].window_keys();
        let live: Vec<_> = plan
            .live
            .iter()
            .copied()
            .filter(|slot| !plan.slots.contains(slot))
            .collect();
        let mut input = self.open(&plan.inputs[0], None)?;
        let mut rows = RowBuffer::new(self.reservation());

        while input(self)? {
            let mut row = self.evaluate_all(keys)?;
            for Expr { operands, .. } in &plan.exprs {
                row.append(&mut self.evaluate_all(&operands[1..4])?);
                let arguments = &operands[0].operands;
                let is_wanted = row[row.len() - 3].is_true();
                row.append(&mut if is_wanted {
                    self.evaluate_all(arguments)?
                } else {
                    vec![Value::Null; arguments.len()]
                });
            }
            row.append(&mut self.read(&live));
            rows.push(&row)?;
        }

        let first_key = keys.len() - order.len();
        let positions = self.sorted_positions(
            &rows,
            &[&vec![Direction::default(); first_key][..], order].concat(),
        )?;
        let mut results = RowBuffer::new(self.reservation());

        for positions in positions
            .chunk_by(|left, right| rows.row(*left)[..first_key] == rows.row(*right)[..first_key])
        {
            self.compute_partition(
                plan,
                &Partition::new(&rows, positions, first_key, order),
                &mut results,
            )?;
        }

        let slots = plan.slots.clone();
        let mut positions = positions.into_iter().enumerate();
        Ok(Box::new(move |run| {
            let Some((index, position)) = positions.next() else {
                return Ok(false);
            };
            let row = rows.row(position);
            run.write(&live, &row[row.len() - live.len()..])?;
            run.write(&slots, results.row(index)).map(|()| true)
        }))
    }

    fn compute_partition(
        &self,
        plan: &Plan,
        partition: &Partition<'_>,
        results: &mut RowBuffer,
    ) -> Result<()> {
        let mut passes = Vec::new();
        let mut first_input = plan.exprs[0].window_keys().0.len();
        for expr in &plan.exprs {
            let (Op::Window { frame, .. }, call) = (&expr.op, &expr.operands[0]) else {
                continue;
            };
            passes.push(Pass {
                partition,
                call,
                frame: *frame,
                first_input,
                state: State::default(),
                added: 0..0,
                memory: self.reservation(),
            });
            first_input += 3 + call.operands.len();
        }

        let mut row = Vec::new();
        for index in 0..partition.count() {
            self.session.step()?;
            row.clear();
            for pass in &mut passes {
                row.push(match pass.call.function().body {
                    Body::Window(function) => pass.value(function, index)?,
                    _ => pass.aggregate(self, index)?,
                });
            }
            results.push(&row)?;
        }
        Ok(())
    }
}

impl<'a> Pass<'a> {
    fn arguments(&self, index: usize) -> &'a [Value] {
        &self.partition.row(index)[self.first_input + 3..][..self.call.operands.len()]
    }

    fn frame(&self, index: usize) -> Result<[Range<usize>; 3]> {
        self.partition.frame(
            index,
            self.frame,
            &self.partition.row(index)[self.first_input + 1..],
        )
    }

    /// A frame that only grew at its end continues the state of the previous row.
    fn aggregate(&mut self, run: &Execution, index: usize) -> Result<Value> {
        let mut ranges = self.frame(index)?;
        let previous = std::mem::replace(&mut self.added, ranges[0].clone());
        if self.frame.exclusion == Exclusion::NoOthers
            && previous.start == self.added.start
            && previous.end <= self.added.end
        {
            ranges[0].start = previous.end;
        } else {
            (self.state, self.memory) = (State::default(), run.reservation());
        }

        for index in ranges.into_iter().flatten() {
            run.session.step()?;
            if self.partition.row(index)[self.first_input].is_true() {
                let bytes = self
                    .state
                    .add(&run.call(self.call, self.arguments(index)))?;
                self.memory.grow(bytes)?;
            }
        }
        self.state.result(&run.call(self.call, &[]))
    }

    fn value(&self, function: WindowFunction, index: usize) -> Result<Value> {
        let partition = self.partition;
        let count = self.partition.count();
        let arguments = self.arguments(index);
        let ordinal = |index: usize| Value::Int(index as i64 + 1);
        let value_at = |index: Option<usize>| index.map(|index| self.arguments(index)[0].clone());
        let frame = || self.frame(index).map(|ranges| ranges.into_iter().flatten());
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
                Value::Int(buckets) => {
                    let size = count / buckets as usize;
                    let larger = count % buckets as usize;
                    ordinal(if index < larger * (size + 1) {
                        index / (size + 1)
                    } else {
                        (index - larger) / size
                    })
                }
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
