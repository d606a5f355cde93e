//! Joins two streams by equal keys and any further condition.
//!
//! Each row searches the other side when it comes, so pairs never wait. A row without a partner
//! waits until the watermark has passed the last time at which it could get one.
//!
//! Rows of a side and a key that are near in time are stored as one block, under the side, the key,
//! their first time and a number. A row that waits for a partner has a block of its own.
use super::{
    Context, Horizon, Input, Outcome, closed_until,
    encoding::{Decoder, behind, damaged, key_of, sortable, write_bytes, write_number, write_row},
    groups::{Groups, PAGE},
    queue::Queue,
};
use crate::{
    plan::{JoinType, Operator, StreamJoin},
    topology::{
        edges::Key,
        evaluator::Evaluator,
        rows::{Filter, Row},
    },
};
use bytes::Bytes;
use schema::data::Value;
use std::{ops::RangeInclusive, sync::Arc};
use streams::{EventTimeOperator, Record};

const SIDES: [u8; 2] = *b"lr";
const MAX_CACHED_BLOCKS: usize = 8;
/// A block of this size takes no more rows.
const BLOCK_BYTES: usize = 1 << 10;

/// The first byte of a block: its row waits for a partner, or needs none any more, or was sent
/// without one.
const UNMATCHED: u8 = 0;
const SETTLED: u8 = 1;
const SENT_ALONE: u8 = 2;

pub(super) struct JoinDefinition {
    pub plan: Arc<Operator>,
    pub join: StreamJoin,
    pub condition: Option<Filter>,
    pub evaluator: Evaluator,
    /// The number of columns of each side.
    pub widths: [usize; 2],
}

pub(super) struct Join {
    definition: Arc<JoinDefinition>,
    /// Both have the keys of blocks, by the last time at which their rows can get a partner.
    unmatched: Queue,
    expiry: Queue,
    /// For each side, the last such time of a block that has expired.
    horizons: [Horizon; 2],
    /// The largest time of each side since the task was opened.
    latest: [i64; 2],
    /// Both sides of the keys that have had a row since the last commit, under the prefix of the
    /// left side.
    keys: Groups<[Side; 2]>,
    buffer: Vec<u8>,
}

#[derive(Default)]
struct Side {
    /// The rows that are not in the store yet.
    open: Option<Block>,
    stored: StoredBlocks,
}

/// Most joins have a side with few rows for each key, which need not be searched again for each
/// row.
#[derive(Default)]
enum StoredBlocks {
    #[default]
    Unknown,
    Few(Vec<(Bytes, Bytes)>),
    Many,
}

impl StoredBlocks {
    fn invalidate(&mut self) {
        if matches!(self, Self::Few(_)) {
            *self = Self::Unknown;
        }
    }
}

struct Block {
    first_time: i64,
    last_time: i64,
    /// The status, and then the time and the bytes of each row.
    bytes: Vec<u8>,
}

impl Block {
    fn new(status: u8, time: i64) -> Self {
        Self {
            first_time: time,
            last_time: time,
            bytes: vec![status],
        }
    }

    fn has_room(&self, time: i64, span: i64) -> bool {
        self.bytes.len() < BLOCK_BYTES
            && self.last_time.max(time) - self.first_time.min(time) <= span
    }

    fn push(&mut self, time: i64, row: &[u8]) {
        (self.first_time, self.last_time) = (self.first_time.min(time), self.last_time.max(time));
        write_number(&mut self.bytes, time);
        write_bytes(&mut self.bytes, row);
    }
}

/// The search of a row for its partners.
struct Probe<'a> {
    definition: &'a JoinDefinition,
    record: &'a Record<(), Input>,
    row: &'a [Value],
    times: RangeInclusive<i64>,
    has_partner: bool,
    /// Whether a partner was sent without one.
    is_late: bool,
}

fn side_of(key: &[u8]) -> usize {
    usize::from(key.starts_with(&SIDES[1..]))
}

fn with_status(status: u8, block: &[u8]) -> Bytes {
    [&[status], &block[1..]].concat().into()
}

fn joined(side: usize, own: &[Value], other: &[Value]) -> Row {
    let (left, right) = if side == 0 {
        (own, other)
    } else {
        (other, own)
    };
    left.iter().chain(right).cloned().collect()
}

impl JoinDefinition {
    /// Returns how far apart the rows of a block can be. Searches begin so much earlier, so it must
    /// never shrink.
    fn block_span(&self) -> i64 {
        let [Some(left), Some(right)] = self.join.reach_ms else {
            return 60_000;
        };
        (left + right).max(0)
    }

    fn send_alone(
        &self,
        context: &mut Context<'_, '_>,
        side: usize,
        row: &[Value],
        time: i64,
    ) -> Outcome {
        context.forward(Record::new(
            None,
            Some(joined(side, row, &vec![Value::Null; self.widths[1 - side]])),
            time,
        ))
    }
}

impl Probe<'_> {
    /// Sends the pairs with the rows of a block. Returns whether one of them has waited for that.
    fn in_block(&mut self, context: &mut Context<'_, '_>, block: &[u8]) -> Outcome<bool> {
        let (
            JoinDefinition {
                condition,
                evaluator,
                ..
            },
            record,
        ) = (self.definition, self.record);

        let (status, rows) = block.split_first().ok_or_else(damaged)?;
        let mut rows = Decoder(rows);
        let mut has_waited = false;
        while !rows.0.is_empty() {
            let time = rows.number()?;
            let other = rows.bytes()?;
            if !self.times.contains(&time) {
                continue;
            }

            let pair = joined(
                usize::from(record.value.is_right),
                self.row,
                &Decoder(other).row()?,
            );
            if condition
                .as_ref()
                .is_some_and(|it| !evaluator.run(|scratch| it.keeps(&pair, scratch)))
            {
                continue;
            }

            (self.has_partner, has_waited) = (true, *status == UNMATCHED);
            if *status == SENT_ALONE {
                self.is_late = true;
                continue;
            }

            let timestamp = time.max(record.timestamp);
            let headers = record.headers.clone();
            context.forward(Record {
                key: None,
                value: Some(pair),
                timestamp,
                headers,
            })?;
        }
        Ok(has_waited)
    }

    fn in_stored(
        &mut self,
        context: &mut Context<'_, '_>,
        blocks: &mut [(Bytes, Bytes)],
    ) -> Outcome {
        for (key, block) in blocks {
            if self.in_block(context, block)? {
                *block = with_status(SETTLED, block);
                context.put(key, Some(block.clone()))?;
            }
        }
        Ok(())
    }

    /// Sends the pairs with a side whose blocks have this prefix.
    fn in_side(
        &mut self,
        context: &mut Context<'_, '_>,
        prefix: &[u8],
        side: &mut Side,
    ) -> Outcome {
        if matches!(side.stored, StoredBlocks::Unknown) {
            let blocks = context.scan(
                &Bytes::copy_from_slice(prefix),
                &behind(prefix),
                MAX_CACHED_BLOCKS + 1,
            )?;
            side.stored = StoredBlocks::Many;
            if blocks.len() <= MAX_CACHED_BLOCKS {
                context.hold(
                    blocks
                        .iter()
                        .map(|(key, block)| key.len() + block.len())
                        .sum(),
                );
                side.stored = StoredBlocks::Few(blocks);
            }
        }

        if let StoredBlocks::Few(blocks) = &mut side.stored {
            self.in_stored(context, blocks)?;
        } else {
            let at = |time: i64| Bytes::from([prefix, &sortable(time)].concat());
            let mut from = at(self
                .times
                .start()
                .saturating_sub(self.definition.block_span()));
            let end = at(self.times.end().saturating_add(1));
            loop {
                let mut page = context.scan(&from, &end, PAGE)?;
                self.in_stored(context, &mut page)?;
                let Some((last, _)) = page.get(PAGE - 1) else {
                    break;
                };
                from = [&last[..], &[0]].concat().into();
            }
        }

        side.open
            .iter()
            .try_for_each(|block| self.in_block(context, &block.bytes).map(drop))
    }
}

impl Join {
    pub(super) fn new(definition: &Arc<JoinDefinition>) -> Self {
        Self {
            definition: Arc::clone(definition),
            unmatched: Queue::new(b'u'),
            expiry: Queue::new(b'e'),
            horizons: b"xy".map(Horizon::new),
            latest: [-1; 2],
            keys: Groups::new(),
            buffer: Vec::new(),
        }
    }

    /// Stores a block of a side. The prefix is that of either side.
    fn store(
        &mut self,
        context: &mut Context<'_, '_>,
        (side, prefix): (usize, &[u8]),
        block: Block,
    ) -> Outcome {
        let number = self.expiry.next_number(context)?;
        let key = [
            &SIDES[side..=side],
            &prefix[1..],
            &sortable(block.first_time),
            &number,
        ]
        .concat();
        if let Some(reach) = self.definition.join.reach_ms[side] {
            self.expiry.push(context, block.last_time + reach, &key);
            if block.bytes[0] == UNMATCHED {
                self.unmatched.push(context, block.last_time + reach, &key);
            }
        }
        context.put(&key.into(), Some(block.bytes.into()))
    }

    /// Stores the open blocks, and forgets what was read.
    fn write_keys(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        for (prefix, sides) in self.keys.take() {
            for (side, Side { open, .. }) in sides.into_iter().enumerate() {
                if let Some(block) = open {
                    self.store(context, (side, &prefix), block)?;
                }
            }
        }
        Ok(())
    }
}

impl EventTimeOperator<Key, Input, Row> for Join {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        let definition @ JoinDefinition { plan, join, .. } = &*self.definition;
        let Some(row) = &record.value.new else {
            return Ok(());
        };
        let side = usize::from(record.value.is_right);
        let time = record.timestamp;
        self.latest[side] = self.latest[side].max(time);
        let (columns, outer) = [
            (&plan.partition, JoinType::Left),
            (&join.right_key, JoinType::Right),
        ][side];
        let is_outer = [outer, JoinType::Outer].contains(&join.join_type);
        if columns.iter().any(|column| row[*column].is_null()) {
            return if is_outer {
                definition.send_alone(context, side, row, time)
            } else {
                Ok(())
            };
        }
        if time <= self.horizons[1 - side].get(context)? {
            return context.drop_late();
        }
        let mut prefix = key_of(SIDES[0], row, columns);
        let sides = self.keys.get(context, &prefix, &mut |_| {
            Ok([Side::default(), Side::default()])
        })?;
        let times = join.reach_ms[1 - side].map_or(i64::MIN, |reach| time - reach)
            ..=join.reach_ms[side].map_or(i64::MAX, |reach| time + reach);
        let mut probe = Probe {
            definition,
            record: &record,
            row,
            times,
            has_partner: false,
            is_late: false,
        };
        prefix[0] = SIDES[1 - side];
        probe.in_side(context, &prefix, &mut sides[1 - side])?;
        if probe.is_late {
            context.drop_late()?;
        }

        self.buffer.clear();
        write_row(&mut self.buffer, row);
        let Side { open, stored } = &mut sides[side];
        let complete = if is_outer && !probe.has_partner {
            let mut block = Block::new(UNMATCHED, time);
            block.push(time, &self.buffer);
            Some(block)
        } else {
            let full = open.take_if(|block| !block.has_room(time, definition.block_span()));
            context.hold(self.buffer.len() + size_of::<i64>());
            open.get_or_insert_with(|| Block::new(SETTLED, time))
                .push(time, &self.buffer);
            full
        };
        let Some(block) = complete else { return Ok(()) };
        stored.invalidate();
        self.store(context, (side, &prefix), block)
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        let definition @ JoinDefinition { plan, join, .. } = &*Arc::clone(&self.definition);
        self.write_keys(context)?;
        let until = closed_until(context, plan);
        let mut is_paused = false;
        while !is_paused && let Some((_, key)) = self.unmatched.pop(context, until)? {
            if let Some(block) = context
                .get(&key)?
                .filter(|block| block.starts_with(&[UNMATCHED]))
            {
                context.put(&key, Some(with_status(SENT_ALONE, &block)))?;
                let mut decoder = Decoder(&block[1..]);
                let time = decoder.number()?;
                let row = Decoder(decoder.bytes()?).row()?;
                definition.send_alone(context, side_of(&key), &row, time)?;
                is_paused = context.should_pause(1);
            }
        }

        if !is_paused {
            let passed = context.expiry_time(self.latest[0].min(self.latest[1]));
            let until = until.min(passed - 1 - join.lateness_ms);
            for (time, key) in self.expiry.take_expired(context, until)? {
                self.horizons[side_of(&key)].raise(context, time)?;
                context.put(&key, None)?;
            }
        }

        let longest = join.reach_ms.into_iter().flatten().max().unwrap_or(0);
        Ok(self
            .unmatched
            .first_time(context)?
            .map(|time| time - longest))
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        self.write_keys(context)?;
        self.horizons
            .iter_mut()
            .try_for_each(|horizon| horizon.flush(context))?;
        self.unmatched.flush(context)?;
        self.expiry.flush(context)
    }
}
