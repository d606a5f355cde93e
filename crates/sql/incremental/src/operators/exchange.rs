//! Sends rows to a later stage. Identical rows are summed first, and often cancel out.
//!
//! A message is the number of the exchange's step, as a varint, and then the row.
use super::{
    Context, Operator,
    group::{add_to_totals, arguments},
};
use crate::{
    ViewPlan,
    change::{BUFFER_BYTES, ByteMap, Change, ENTRY_BYTES, decode_row},
    host::{Error, Output, Progress, Result, State},
    ordered_rows::origin_partition,
    plan::{Route, Step, StepKind, partition_for},
};
use base::varint::{split_varint, write_varint};
use query::{
    Value,
    algebra::{Aggregation, Operation, Totals, encode_row},
};
use std::{mem::take, ops::Range};

/// The number that messages with errors have. The first step has no input, and so is no exchange.
pub(crate) const FAILURES: usize = 0;

/// A usual event fits into a message of this size.
const EVENT_BYTES: usize = 256;

/// Reads the number of the exchange from the front of a message.
pub(crate) fn split_address(message: &mut &[u8]) -> Option<usize> {
    usize::try_from(split_varint(message)?).ok()
}

pub(super) struct Exchange {
    number: usize,
    route: Route,
    stage: usize,
    partitions: u32,
    /// Whether its rows are events. Those hardly ever cancel out, so they skip the buffer.
    has_events: bool,
    buffer: ByteMap<Buffered>,
    buffer_bytes: usize,
}

struct Buffered {
    /// Keeps the order of arrival. Rows then reach the store in about the order of their keys.
    position: usize,
    partitions: Range<u32>,
    weight: i64,
}

impl Exchange {
    pub(super) fn new(plan: &ViewPlan, number: usize, route: Route) -> Result<Self> {
        Ok(Self {
            number,
            route,
            partitions: plan.partitions(),
            has_events: plan.has_origin(number),
            ..Self::for_failures(reader(plan, number)?.stage)
        })
    }

    pub(super) fn for_failures(stage: usize) -> Self {
        Self {
            number: FAILURES,
            route: Route::Hash(Vec::new()),
            stage,
            partitions: 1,
            has_events: false,
            buffer: ByteMap::default(),
            buffer_bytes: 0,
        }
    }

    fn message(&self, row: &[Value]) -> Vec<u8> {
        let mut message = Vec::with_capacity(if self.has_events {
            EVENT_BYTES
        } else {
            ENTRY_BYTES
        });
        write_varint(self.number as u64, &mut message);
        encode_row(row, &mut message);
        message
    }

    /// Sends a row at once.
    fn send_row(&self, row: &[Value], weight: i64, context: &mut Context<'_>) -> Result<()> {
        let message = self.message(row);
        context.work_bytes += message.len();
        let partitions = self.route.targets(row, self.partitions);
        self.send(message, partitions, weight, context)
    }

    fn send(
        &self,
        message: Vec<u8>,
        partitions: Range<u32>,
        weight: i64,
        context: &mut Context<'_>,
    ) -> Result<()> {
        for (row, partition) in std::iter::repeat_n(message, partitions.len()).zip(partitions) {
            context.sink.emit(Output::Send {
                stage: self.stage,
                partition,
                row,
                weight,
            })?;
        }
        Ok(())
    }
}

impl Route {
    /// Returns which of so many partitions get a row.
    fn targets(&self, row: &[Value], partitions: u32) -> Range<u32> {
        let partition = match self {
            Self::Broadcast => return 0..partitions,
            Self::Origin(_) if let Some(partition) = origin_partition(row) => {
                partition % partitions
            }
            Self::Hash(columns) | Self::Origin(columns) => partition_for(row, columns, partitions),
        };
        partition..partition + 1
    }
}

impl Operator for Exchange {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        if self.has_events {
            self.send_row(&change.row, change.weight, context)?;
            return Ok(Progress::Done);
        }

        let message = self.message(&change.row);
        let position = self.buffer.len();
        let buffered = self.buffer.entry(message).or_insert_with_key(|message| {
            let partitions = self.route.targets(&change.row, self.partitions);
            self.buffer_bytes += partitions.len() * (message.len() + ENTRY_BYTES);
            Buffered {
                position,
                partitions,
                weight: 0,
            }
        });
        buffered.weight += change.weight;

        if self.buffer_bytes > BUFFER_BYTES {
            context.work_bytes += self.buffer_bytes;
            self.flush(context)?;
        }
        Ok(Progress::Done)
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.buffer_bytes = 0;
        let mut messages = Vec::from_iter(take(&mut self.buffer));
        messages.retain(|(_, buffered)| buffered.weight != 0);
        messages.sort_unstable_by_key(|(_, buffered)| buffered.position);

        for (
            message,
            Buffered {
                partitions, weight, ..
            },
        ) in messages
        {
            self.send(message, partitions, weight, context)?;
        }
        Ok(())
    }

    fn save(&mut self, _: &mut dyn State) -> Result<()> {
        debug_assert!(
            self.buffer.is_empty(),
            "an exchange sends its rows before a commit, because it stores none"
        );
        Ok(())
    }
}

/// Sends one row for each group: its key, its number of rows, and the totals of each aggregate.
pub(super) struct PartialAggregate {
    aggregation: Aggregation,
    exchange: Exchange,
    groups: ByteMap<(i64, Vec<Totals>)>,
    group_bytes: usize,
    /// The key of the last row. It is copied only for a new group.
    key: Vec<u8>,
}

impl PartialAggregate {
    pub(super) fn new(plan: &ViewPlan, number: usize, key: &[usize]) -> Result<Self> {
        let StepKind::Compute(Operation::Aggregate(aggregation)) = &reader(plan, number)?.kind
        else {
            return Err(Error::UnreadablePlan(format!(
                "no aggregation reads step {number}"
            )));
        };
        Ok(Self {
            aggregation: aggregation.clone(),
            exchange: Exchange::new(plan, number, Route::Hash(key.to_vec()))?,
            groups: ByteMap::default(),
            group_bytes: 0,
            key: Vec::new(),
        })
    }
}

impl Operator for PartialAggregate {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let Aggregation {
            key_count,
            aggregates,
        } = &self.aggregation;
        self.key.clear();
        encode_row(&change.row[..*key_count], &mut self.key);
        let (count, totals) = if let Some(group) = self.groups.get_mut(&self.key) {
            group
        } else {
            self.group_bytes += self.key.len() + (1 + aggregates.len()) * ENTRY_BYTES;
            let group = self.groups.entry(self.key.clone());
            group.or_insert((0, vec![Totals::default(); aggregates.len()]))
        };

        *count += change.weight;
        for (aggregate, totals) in aggregates.iter().zip(totals) {
            if let Some(arguments) = arguments(aggregate, &change.row) {
                add_to_totals(totals, &aggregate.method, &arguments, change.weight)?;
            }
        }

        if self.group_bytes > BUFFER_BYTES {
            self.flush(context)?;
        }
        Ok(Progress::Done)
    }

    fn end_epoch(&mut self, _: i64, context: &mut Context<'_>) -> Result<Progress> {
        self.flush(context)?;

        // An idle view should not keep this memory.
        self.groups = ByteMap::default();
        Ok(Progress::Done)
    }

    fn collects_sums(&self) -> bool {
        true
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.group_bytes = 0;

        // The next batch has about as many groups, and should not grow its table from nothing.
        let next = ByteMap::with_capacity_and_hasher(self.groups.len(), <_>::default());
        for (key, (count, totals)) in std::mem::replace(&mut self.groups, next) {
            let mut row = decode_row(&key)?;
            row.push(Value::Int(count));
            row.extend(totals.iter().map(Totals::to_value));

            // No two of these rows are identical, so the exchange need not collect them.
            self.exchange.send_row(&row, 1, context)?;
        }
        Ok(())
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        debug_assert!(
            self.groups.is_empty(),
            "partial aggregates are sent before a commit, because they are not stored"
        );
        self.exchange.save(state)
    }
}

/// Returns the step that reads an exchange.
fn reader(plan: &ViewPlan, number: usize) -> Result<&Step> {
    let found = plan.0.layout.steps[number..]
        .iter()
        .find(|step| step.inputs.contains(&number));
    found.ok_or_else(|| Error::UnreadablePlan(format!("nothing reads step {number}")))
}
