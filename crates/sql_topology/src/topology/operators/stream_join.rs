//! Joins two streams by equal keys and any further condition.
//!
//! Each row is stored under its side, its key, its time and a number, and searches the other side when it comes. So pairs never
//! wait. A row without a partner waits until the watermark has passed the last time at which it could get one.
use super::{
    Context, Horizon, Input, Outcome, closed_until,
    encoding::{Decoder, behind, damaged, from_sortable, key_of, sortable, write_row},
    groups::PAGE,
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
use std::{collections::HashMap, sync::Arc};
use streams::{EventTimeOperator, Record};

const SIDES: [u8; 2] = [b'l', b'r'];
const MAX_CACHED_ROWS: usize = 8;
/// What an entry of the cache takes besides its bytes.
const CACHE_OVERHEAD: usize = 150;

/// The first byte of a stored row: it waits for a partner, or needs none any more, or was sent without one.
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
    /// Both have the keys of rows, by the last time at which these can get a partner.
    unmatched: Queue,
    expiry: Queue,
    /// For each side, the last such time of a row that has expired.
    horizons: [Horizon; 2],
    /// All entries of a side and a key that was searched since the last commit, if they are few. Most joins have such a side.
    cache: HashMap<Vec<u8>, Option<Entries>>,
}

type Entries = Arc<[(Bytes, Bytes)]>;

fn time_in(key: &[u8]) -> Outcome<i64> {
    from_sortable(key.last_chunk::<16>().ok_or_else(damaged)?)
}

fn with_status(status: u8, entry: &[u8]) -> Bytes {
    [&[status], &entry[1..]].concat().into()
}

fn joined(side: usize, own: &[Value], other: &[Value]) -> Row {
    let (left, right) = if side == 0 { (own, other) } else { (other, own) };
    left.iter().chain(right).cloned().collect()
}

impl Join {
    pub(super) fn new(definition: &Arc<JoinDefinition>) -> Self {
        Self {
            definition: Arc::clone(definition),
            unmatched: Queue::new(b'u'),
            expiry: Queue::new(b'e'),
            horizons: [b'x', b'y'].map(Horizon::new),
            cache: HashMap::new(),
        }
    }

    fn send_alone(&self, context: &mut Context<'_, '_>, side: usize, row: &[Value], time: i64) -> Outcome {
        context.forward(Record::new(
            None,
            Some(joined(side, row, &vec![Value::Null; self.definition.widths[1 - side]])),
            time,
        ))
    }

    fn cached(&mut self, context: &mut Context<'_, '_>, prefix: &[u8]) -> Outcome<Option<Entries>> {
        if let Some(known) = self.cache.get(prefix) {
            return Ok(known.clone());
        }
        let entries = context.scan(&Bytes::copy_from_slice(prefix), &behind(prefix), MAX_CACHED_ROWS + 1)?;
        context.hold(CACHE_OVERHEAD + entries.iter().map(|(key, row)| key.len() + row.len()).sum::<usize>());
        // Those of the store would keep its whole blocks in memory.
        let copy = |(key, row): &(Bytes, Bytes)| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(row));
        let entries: Option<Entries> =
            (entries.len() <= MAX_CACHED_ROWS).then(|| entries.iter().map(copy).collect());
        self.cache.insert(prefix.to_vec(), entries.clone());
        Ok(entries)
    }

    fn put(&mut self, context: &mut Context<'_, '_>, key: &Bytes, entry: Option<Bytes>) -> Outcome {
        let (prefix, _) = key.split_last_chunk::<16>().ok_or_else(damaged)?;
        if self.cache.get(prefix).is_some_and(Option::is_some) {
            self.cache.remove(prefix);
        }
        context.put(key, entry)
    }

    /// Sends the pairs of a row with the stored rows whose keys have this prefix. Returns whether it has a partner.
    fn send_pairs(
        &mut self,
        context: &mut Context<'_, '_>,
        prefix: &[u8],
        row: &[Value],
        record: &Record<(), Input>,
    ) -> Outcome<bool> {
        let JoinDefinition { join, condition, evaluator, .. } = &*Arc::clone(&self.definition);
        let (side, time) = (usize::from(record.value.is_right), record.timestamp);
        let at = |time: i64| Bytes::from([prefix, &sortable(time)].concat());
        let mut from = at(join.reach_ms[1 - side].map_or(i64::MIN, |reach| time - reach));
        let end = at(join.reach_ms[side].map_or(i64::MAX, |reach| time + reach + 1));
        let (mut has_partner, mut is_late) = (false, false);
        loop {
            let page = match self.cached(context, prefix)? {
                Some(all) => all,
                None => context.scan(&from, &end, PAGE)?.into(),
            };
            for (key, entry) in page.iter().filter(|(key, _)| from <= *key && *key < end) {
                let (status, other) = entry.split_first().ok_or_else(damaged)?;
                let pair = joined(side, row, &Decoder(other).row()?);
                if condition.as_ref().is_some_and(|it| !evaluator.run(|scratch| it.keeps(&pair, scratch))) {
                    continue;
                }
                (has_partner, is_late) = (true, is_late || *status == SENT_ALONE);
                if *status == UNMATCHED {
                    self.put(context, key, Some(with_status(SETTLED, entry)))?;
                }
                if *status != SENT_ALONE {
                    context.forward(Record {
                        key: None,
                        value: Some(pair),
                        timestamp: time.max(time_in(key)?),
                        headers: record.headers.clone(),
                    })?;
                }
            }
            let Some((last, _)) = page.get(PAGE - 1) else { break };
            from = [&last[..], &[0]].concat().into();
        }
        if is_late {
            context.drop_late()?;
        }
        Ok(has_partner)
    }
}

impl EventTimeOperator<Key, Input, Row> for Join {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        let JoinDefinition { plan, join, .. } = &*Arc::clone(&self.definition);
        let Some(row) = &record.value.new else {
            return Ok(());
        };
        let (side, time) = (usize::from(record.value.is_right), record.timestamp);
        let (columns, outer) = [(&plan.partition, JoinType::Left), (&join.right_key, JoinType::Right)][side];
        let is_outer = [outer, JoinType::Outer].contains(&join.join_type);
        if columns.iter().any(|column| row[*column].is_null()) {
            return if is_outer { self.send_alone(context, side, row, time) } else { Ok(()) };
        }
        if time <= self.horizons[1 - side].get(context)? {
            return context.drop_late();
        }
        let mut key = key_of(SIDES[1 - side], row, columns);
        let waits = !self.send_pairs(context, &key, row, &record)? && is_outer;
        key[0] = SIDES[side];
        key.extend(sortable(time));
        key.extend(self.expiry.next_number(context)?);
        if let Some(reach) = join.reach_ms[side] {
            self.expiry.push(context, time + reach, &key);
            if waits {
                self.unmatched.push(context, time + reach, &key);
            }
        }
        let mut entry = Vec::with_capacity(128);
        entry.push(if waits { UNMATCHED } else { SETTLED });
        write_row(&mut entry, row);
        self.put(context, &key.into(), Some(entry.into()))
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        let JoinDefinition { plan, join, .. } = &*Arc::clone(&self.definition);
        let (until, side_of) =
            (closed_until(context, plan), |key: &[u8]| usize::from(key.starts_with(&SIDES[1..])));
        while let Some((_, key)) = self.unmatched.pop(context, until)? {
            if let Some(entry) = context.get(&key)?.filter(|entry| entry.starts_with(&[UNMATCHED])) {
                self.put(context, &key, Some(with_status(SENT_ALONE, &entry)))?;
                self.send_alone(context, side_of(&key), &Decoder(&entry[1..]).row()?, time_in(&key)?)?;
            }
        }
        let until = until.min(context.watermark() - 1 - join.lateness_ms);
        for (time, key) in self.expiry.take_expired(context, until)? {
            self.horizons[side_of(&key)].raise(context, time)?;
            self.put(context, &key, None)?;
        }
        let longest = join.reach_ms.into_iter().flatten().max().unwrap_or(0);
        Ok(self.unmatched.first_time(context)?.map(|time| time - longest))
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        self.cache = HashMap::new();
        self.horizons.iter_mut().try_for_each(|horizon| horizon.flush(context))?;
        self.unmatched.flush(context)?;
        self.expiry.flush(context)
    }
}
