//! LAG and running aggregates. Rows wait for the watermark, and each partition takes them in the
//! order of time.
use super::{
    Context, Input, Make, Outcome,
    encoding::{Decoder, key_of, write_number},
    frames::FrameRows,
    functions::{Accumulator, Arguments, Function, GroupStore, Removal},
    groups::{GROUP, Groups, delete_all},
    queue::Queue,
    retention_clock,
    waiting::{WaitingRow, WaitingRows, send},
};
use crate::{
    eval::{Program, Scope, compile},
    plan::Operator,
    text::{Expression, Frame, SqlType},
    topology::{Result, TopologyBuilder, edges::Key, evaluator::Evaluator, rows::Row},
};
use schema::data::Value;
use std::{ops::Range, sync::Arc};
use streams::{EventTimeOperator, Record};

/// A frame of so many rows is cheaper to compute again than to keep in order.
const SMALL_FRAME: i64 = 16;

struct Definition {
    plan: Arc<Operator>,
    functions: Vec<(WindowFunction, Frame)>,
    arguments: Arguments,
    evaluator: Evaluator,
}

/// The numbers say where the first argument is.
enum WindowFunction {
    Lag(usize),
    FirstValue(usize),
    LastValue(usize),
    Rank,
    DenseRank,
    Aggregate(Box<Function>),
}

struct Over {
    definition: Arc<Definition>,
    rows: WaitingRows,
    partitions: Groups<Partition>,
    /// Has each partition once, at or before the time of its last row.
    expiry: Queue,
}

struct Partition {
    /// -1 without rows.
    last_time: i64,
    frames: Vec<FrameState>,
    rows: FrameRows,
}

struct FrameState {
    /// The number of the first row.
    start: i64,
    /// How many rows have left since the function has last started again.
    removed: i64,
    accumulator: Accumulator,
}

impl TopologyBuilder<'_> {
    /// Also returns the types of the results.
    pub(super) fn over_operator(
        &self,
        plan: &Arc<Operator>,
        (calls, frames): (&[Expression], &[Frame]),
        scope: &Scope<'_>,
    ) -> Result<(Make, Vec<SqlType>)> {
        let mut functions = Vec::new();
        let mut kinds = Vec::new();
        let mut arguments = Arguments::default();
        for (call, frame) in calls.iter().zip(frames) {
            let call = super::call_of(call)?;
            let function: fn(usize) -> WindowFunction = match call.name.as_str() {
                "LAG" => WindowFunction::Lag,
                "RANK" => |_| WindowFunction::Rank,
                "DENSE_RANK" => |_| WindowFunction::DenseRank,
                "FIRST_VALUE" => WindowFunction::FirstValue,
                "LAST_VALUE" => WindowFunction::LastValue,
                _ => {
                    let removal = match frame.preceding {
                        None => Removal::None,
                        Some(..SMALL_FRAME) if !frame.is_range => Removal::Restart,
                        Some(_) => Removal::Any,
                    };
                    let function = self.function(call, scope, removal, &mut arguments)?;
                    kinds.push(function.aggregation.result.clone());
                    functions.push((WindowFunction::Aggregate(Box::new(function)), *frame));
                    continue;
                }
            };

            let programs: Vec<Program> = call
                .arguments
                .iter()
                .map(|it| compile(it, scope))
                .collect::<Result<_>>()?;
            kinds.push(
                programs
                    .first()
                    .and_then(|it| it.kind.clone())
                    .unwrap_or(SqlType::String),
            );
            functions.push((function(arguments.add(programs).start), *frame));
        }

        let awaits_peers = !plan.order.is_empty() || frames.iter().any(|frame| frame.is_range);
        let definition = Arc::new(Definition {
            plan: Arc::clone(plan),
            functions,
            arguments,
            evaluator: self.evaluator_of(calls),
        });
        let make: Make = Box::new(move || {
            Box::new(Over {
                definition: Arc::clone(&definition),
                rows: WaitingRows::new(awaits_peers),
                partitions: Groups::new(),
                expiry: Queue::new(b'e'),
            })
        });
        Ok((make, kinds))
    }
}

impl Definition {
    fn empty(&self) -> Partition {
        let start = |(function, _): &(WindowFunction, Frame)| {
            let accumulator = if let WindowFunction::Aggregate(it) = function {
                it.start()
            } else {
                Accumulator::new(Value::Null)
            };
            FrameState {
                start: 0,
                removed: 0,
                accumulator,
            }
        };
        Partition {
            last_time: -1,
            frames: self.functions.iter().map(start).collect(),
            rows: FrameRows::default(),
        }
    }

    fn load(&self, context: &Context<'_, '_>, key: &[u8]) -> Outcome<Partition> {
        let Some(bytes) = context.get(key)? else {
            return Ok(self.empty());
        };
        let mut decoder = Decoder(&bytes);
        let last_time = decoder.number()?;
        let mut frames = Vec::with_capacity(self.functions.len());

        for _ in &self.functions {
            frames.push(FrameState {
                start: decoder.number()?,
                removed: decoder.number()?,
                accumulator: Accumulator::read(&mut decoder)?,
            });
        }

        Ok(Partition {
            last_time,
            frames,
            rows: FrameRows::read(&mut decoder)?,
        })
    }

    fn is_forgotten(&self, last_time: i64, time: i64) -> bool {
        self.plan
            .retention_ms
            .is_some_and(|retention| time - last_time > retention)
    }

    /// Adds rows with equal sort keys to their partition, and fills in their results.
    fn add(
        &self,
        store: &mut GroupStore<'_, '_, '_>,
        partition: &mut Partition,
        peers: &mut [WaitingRow],
    ) -> Outcome {
        let Partition {
            last_time: time,
            frames,
            rows,
        } = partition;
        let width = peers[0].value.len();
        let first = rows.end();

        for peer in &*peers {
            rows.push(
                self.arguments
                    .of(&peer.value, store.scratch)
                    .chain([Value::Int64(*time)])
                    .collect(),
            );
        }

        let mut first_needed = rows.end();
        for (((function, frame), state), column) in self
            .functions
            .iter()
            .zip(frames)
            .zip(width - self.functions.len()..)
        {
            let mut end = first;
            for together in peers.chunks_mut(if frame.is_range { usize::MAX } else { 1 }) {
                let added = end..end + together.len() as i64;
                end = added.end;
                let result = function.next(store, (*frame, *time), state, (rows, added))?;
                together
                    .iter_mut()
                    .for_each(|peer| Arc::make_mut(&mut peer.value)[column] = result.clone());
            }
            if frame.preceding.is_some() {
                first_needed = first_needed.min(state.start);
            }
        }
        rows.keep_from(store.context, store.key, first_needed)
    }
}

impl WindowFunction {
    /// Moves a frame on, so that it ends with the rows `added`, and returns their result.
    fn next(
        &self,
        store: &mut GroupStore<'_, '_, '_>,
        (frame, time): (Frame, i64),
        state: &mut FrameState,
        (rows, added): (&FrameRows, Range<i64>),
    ) -> Outcome<Value> {
        let old_start = state.start;
        let last = added.end - 1;
        match frame.preceding {
            Some(length) if frame.is_range => {
                while rows.get(store, state.start)?.last().and_then(Value::as_i64)
                    < Some(time - length)
                {
                    state.start += 1;
                }
            }
            Some(count) => state.start = (last - count).max(0),
            None => {}
        }

        let argument =
            |number: i64, index: usize| rows.get(store, number).map(|row| row[index].clone());
        let function = match self {
            Self::Lag(index) if Some(last) < frame.preceding => return argument(last, index + 1),
            Self::Lag(index) => return argument(state.start, *index),
            Self::LastValue(index) => return argument(last, *index),
            Self::FirstValue(index) => {
                if added.start == 0 || state.start > old_start {
                    state.accumulator.state = argument(state.start, *index)?;
                }
                return Ok(state.accumulator.state.clone());
            }
            Self::Rank => return Ok(Value::Int64(added.start + 1)),
            Self::DenseRank => {
                state.accumulator.state =
                    Value::Int64(state.accumulator.state.as_i64().unwrap_or(0) + 1);
                return Ok(state.accumulator.state.clone());
            }
            Self::Aggregate(function) => function,
        };

        let removed = old_start..state.start;
        let whole = state.start..added.end;
        state.removed += state.start - old_start;
        let apply = |store: &mut GroupStore<'_, '_, '_>,
                     accumulator: &mut Accumulator,
                     numbers: [Range<i64>; 2]| {
            for number in numbers.into_iter().flatten() {
                let row = rows.get(store, number)?;
                function.change(
                    store,
                    accumulator,
                    &row,
                    whole.contains(&number).then_some(number),
                )?;
            }
            function.result(store, accumulator)
        };

        // A list would lose the wrong one of equal values. Rounding errors add up until the
        // function starts again.
        let can_undo = function.aggregation.can_undo()
            && !matches!(function.aggregation.result, SqlType::Array(_));
        let has_drifted =
            function.is_inexact && state.removed + SMALL_FRAME >= whole.end - whole.start;
        if removed.is_empty() || function.has_entries() || (can_undo && !has_drifted) {
            let result = apply(store, &mut state.accumulator, [removed.clone(), added])?;
            let mut is_accurate = true;
            if function.is_inexact {
                for number in removed {
                    is_accurate &= !function.dominates(&rows.get(store, number)?, &result);
                }
            }
            if is_accurate {
                return Ok(result);
            }
        }

        (state.accumulator, state.removed) = (function.start(), 0);
        apply(store, &mut state.accumulator, [0..0, whole.clone()])
    }
}

impl Over {
    fn send_peers(
        &mut self,
        context: &mut Context<'_, '_>,
        peers: &mut Vec<WaitingRow>,
    ) -> Outcome {
        let (definition, Some(first)) = (&*self.definition, peers.first()) else {
            return Ok(());
        };
        let key = key_of(GROUP, &first.value, &definition.plan.partition);
        let time = first.timestamp;
        let partition = self
            .partitions
            .get(context, &key, &mut |context| definition.load(context, &key))?;

        if partition.last_time < 0 && definition.plan.retention_ms.is_some() {
            self.expiry.push(context, time, &key);
        } else if definition.is_forgotten(partition.last_time, time) {
            delete_all(context, &key, &key)?;
            *partition = definition.empty();
        }

        partition.last_time = time;
        definition.evaluator.run(|scratch| {
            definition.add(
                &mut GroupStore {
                    context,
                    scratch,
                    key: &key,
                },
                partition,
                peers,
            )
        })?;
        peers.drain(..).try_for_each(|peer| send(context, peer))
    }
}

impl EventTimeOperator<Key, Input, Row> for Over {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        let (definition, Some(row)) = (&*self.definition, &record.value.new) else {
            return Ok(());
        };
        let time = record.timestamp;
        let due = self.rows.due(context, &definition.plan);

        // A row behind the watermark is late only if it would have changed a result that was sent.
        if time <= due {
            let key = key_of(GROUP, row, &definition.plan.partition);
            let last_time = self
                .partitions
                .get(context, &key, &mut |context| definition.load(context, &key))?
                .last_time;
            if time < last_time + i64::from(self.rows.awaits_peers)
                || definition.is_forgotten(time, retention_clock(due, &definition.evaluator.host))
            {
                return context.drop_late();
            }
        }

        self.rows
            .push(context, &definition.plan, row, (time, &record.headers))
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        let due = self.rows.due(context, &self.definition.plan);
        let mut peers = Vec::<WaitingRow>::new();
        let has_range = self
            .definition
            .functions
            .iter()
            .any(|(_, frame)| frame.is_range);

        while let Some(row) = self
            .rows
            .pop(context, due, self.definition.functions.len())?
        {
            let has_peer = has_range && self.rows.has_peer(context, &row)?;
            peers.push(row);
            if has_peer {
                continue;
            }
            let count = peers.len();
            self.send_peers(context, &mut peers)?;
            if context.should_pause(count) {
                return self.rows.queue.first_time(context);
            }
        }

        let definition = &*self.definition;
        let now = retention_clock(due, &definition.evaluator.host);
        for (_, key) in self
            .expiry
            .take_expired(context, now - 1 - definition.plan.retention_ms.unwrap_or(0))?
        {
            let partition = self
                .partitions
                .get(context, &key, &mut |context| definition.load(context, &key))?;
            if definition.is_forgotten(partition.last_time, now) {
                delete_all(context, &key, &key)?;
                *partition = definition.empty();
            } else {
                self.expiry.push(context, partition.last_time, &key);
            }
        }
        self.rows.queue.first_time(context)
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        for (key, partition) in self
            .partitions
            .take()
            .into_iter()
            .filter(|(_, partition)| partition.last_time >= 0)
        {
            let mut bytes = Vec::with_capacity(128);
            write_number(&mut bytes, partition.last_time);
            for frame in &partition.frames {
                write_number(&mut bytes, frame.start);
                write_number(&mut bytes, frame.removed);
                frame.accumulator.write(&mut bytes);
            }
            partition.rows.write(context, &key, &mut bytes)?;
            context.put(&key, Some(bytes.into()))?;
        }

        self.rows.queue.flush(context)?;
        self.expiry.flush(context)
    }
}
