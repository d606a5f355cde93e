//! Top-N, and the deduplication that keeps the last row.
//!
//! Of a stream, only the top rows are stored, under their rank. Of a table, all rows are stored
//! under their sort keys, so that a deletion promotes the next. Each commit sends the ranks that
//! have changed. With a retention, a partition also has the time of its last row, under its own
//! key.
use super::{
    Context, Input, Outcome, closed_until,
    encoding::{
        Decoder, behind, from_sortable, key_of, sortable, write_bytes, write_number, write_order,
        write_row, write_sorted,
    },
    groups::{GROUP, Groups},
    queue::Queue,
    retention_clock, window_end,
};
use crate::{
    plan::{Operator, OperatorKind},
    topology::{Host, edges::Key, rows::Row},
};
use bytes::Bytes;
use schema::data::Value;
use std::sync::Arc;
use streams::{EventTimeOperator, Record};

pub(super) struct TopN {
    plan: Arc<Operator>,
    limit: usize,
    groups: Groups<Ranking>,
    /// The groups of windows, by their ends.
    windows: Queue,
    /// Has each partition once, at or before the time of its last row.
    expiry: Queue,
    host: Arc<Host>,
}

/// Each entry has the sort keys of a row of a stream, and the row.
struct Ranking {
    sent: Vec<Bytes>,
    current: Vec<Bytes>,
    timestamp: i64,
}

fn entry(order: &[u8], row: &[Value]) -> Bytes {
    let mut bytes = Vec::with_capacity(128);
    write_bytes(&mut bytes, order);
    write_row(&mut bytes, row);
    bytes.into()
}

fn rank_key(group: &[u8], index: usize) -> Bytes {
    let mut key = Vec::with_capacity(group.len() + 1);
    key.extend_from_slice(group);
    write_number(&mut key, index as i64);
    key.into()
}

fn last_time(context: &Context<'_, '_>, group: &[u8]) -> Outcome<Option<i64>> {
    context
        .get(group)?
        .map(|time| from_sortable(&time))
        .transpose()
}

/// Returns the latest time that the retention has passed.
fn expired_until(context: &mut Context<'_, '_>, plan: &Operator, host: &Host) -> Option<i64> {
    plan.retention_ms
        .map(|retention| retention_clock(context.watermark(), host) - 1 - retention)
}

fn stored_top(
    context: &mut Context<'_, '_>,
    plan: &Operator,
    group: &[u8],
    limit: usize,
) -> Outcome<Vec<Bytes>> {
    let mut top = Vec::new();
    if plan.reads_table {
        top.extend(
            context
                .scan(&Bytes::copy_from_slice(group), &behind(group), limit)?
                .into_iter()
                .map(|(_, entry)| entry),
        );
    }

    while !plan.reads_table
        && top.len() < limit
        && let Some(entry) = context.get(&rank_key(group, top.len()))?
    {
        top.push(entry);
    }

    context.hold(
        top.iter()
            .map(|entry| entry.len() + 2 * size_of::<Bytes>())
            .sum(),
    );
    Ok(top)
}

impl TopN {
    pub(super) fn new(plan: &Arc<Operator>, limit: usize, host: &Arc<Host>) -> Self {
        Self {
            plan: Arc::clone(plan),
            limit,
            groups: Groups::new(),
            windows: Queue::new(b'w'),
            expiry: Queue::new(b'e'),
            host: Arc::clone(host),
        }
    }

    fn write_groups(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        for (
            group,
            Ranking {
                sent,
                mut current,
                timestamp,
            },
        ) in self.groups.take()
        {
            if self.plan.reads_table {
                current = stored_top(context, &self.plan, &group, self.limit)?;
            }
            if self.plan.retention_ms.is_some() && !current.is_empty() {
                let last = last_time(context, &group)?;
                if last.is_none() {
                    self.expiry.push(context, timestamp, &group);
                }
                if last < Some(timestamp) {
                    context.put(&group, Some(sortable(timestamp).to_vec().into()))?;
                }
            }

            for (index, entry) in current
                .iter()
                .enumerate()
                .filter(|(index, entry)| sent.get(*index) != Some(entry))
            {
                if !self.plan.reads_table {
                    context.put(&rank_key(&group, index), Some(entry.clone()))?;
                }
                if self.plan.window.is_none() {
                    context.forward(self.result(entry, index, timestamp)?)?;
                }
            }

            for (index, entry) in sent.iter().enumerate().skip(current.len()) {
                context.forward(self.result(entry, index, timestamp)?.with_value(None))?;
            }
        }
        Ok(())
    }

    /// Deletes the partitions whose last row is not after a time, also from the result.
    fn expire(&mut self, context: &mut Context<'_, '_>, until: i64) -> Outcome {
        let now = context.watermark();
        for (_, group) in self.expiry.take_expired(context, until)? {
            self.write_groups(context)?;
            if let Some(last) = last_time(context, &group)?.filter(|last| *last > until) {
                self.expiry.push(context, last, &group);
                continue;
            }
            context.put(&group, None)?;
            for (index, entry) in stored_top(context, &self.plan, &group, self.limit)?
                .iter()
                .enumerate()
            {
                context.put(&rank_key(&group, index), None)?;
                context.forward(self.result(entry, index, now)?.with_value(None))?;
            }
        }
        Ok(())
    }

    fn result(
        &self,
        entry: &[u8],
        index: usize,
        timestamp: i64,
    ) -> Outcome<streams::StreamRecord<Key, Row>> {
        let mut decoder = Decoder(entry);
        decoder.bytes()?;
        let mut row = decoder.row_with(1)?;
        let last = row.len() - 1;
        Arc::make_mut(&mut row)[last] = Value::Int64(index as i64 + 1);
        let key = self.plan.is_table.then(|| Key {
            columns: key_columns(&self.plan, last)
                .map(|it| row[it].clone())
                .collect(),
            window: None,
        });
        Ok(Record::new(key, Some(row), timestamp))
    }
}

/// Returns the key columns of a result whose rank has this index.
pub(super) fn key_columns(plan: &Operator, rank: usize) -> impl Iterator<Item = usize> {
    let (row_key, has_rank) = match &plan.kind {
        OperatorKind::Rank(ranking) => (&ranking.row_key[..], false),
        kind => (
            &[][..],
            matches!(kind, OperatorKind::TopN(2..)) || plan.partition.is_empty(),
        ),
    };
    plan.partition
        .iter()
        .chain(row_key)
        .copied()
        .chain(has_rank.then_some(rank))
}

impl EventTimeOperator<Key, Input, Row> for TopN {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        let (plan, limit, Input { new, old, key, .. }) = (&*self.plan, self.limit, &record.value);
        for (row, is_new) in [(old, false), (new, true)] {
            let Some(row) = row else { continue };
            let end = window_end(plan, row);
            if end.is_some_and(|end| end <= closed_until(context, plan)) {
                return context.drop_late();
            }

            let mut bytes = key_of(GROUP, row, &plan.partition);
            let ranking = self.groups.get(context, &bytes, &mut |context| {
                let sent = stored_top(context, plan, &bytes, limit)?;
                Ok(Ranking {
                    current: sent.clone(),
                    sent,
                    timestamp: 0,
                })
            })?;

            if ranking.current.is_empty()
                && Some(record.timestamp) <= expired_until(context, plan, &self.host)
            {
                return context.drop_late();
            }

            if let Some(end) = end.filter(|_| ranking.current.is_empty()) {
                self.windows.push(context, end, &bytes);
            }
            ranking.timestamp = ranking.timestamp.max(record.timestamp);

            let group_length = bytes.len();
            write_order(&mut bytes, row, &plan.order);
            if let Some(key) = key {
                key.iter()
                    .for_each(|part| write_sorted(&mut bytes, part, false, false));
                context.put(&bytes.into(), is_new.then(|| entry(&[], row)))?;
                continue;
            }

            let order = &bytes[group_length..];
            let replaces_equal = matches!(plan.kind, OperatorKind::LastRow);
            let stays_ahead = |known: &Bytes| {
                Decoder(known)
                    .bytes()
                    .is_ok_and(|known| known < order || (known == order && !replaces_equal))
            };
            let index = ranking.current.partition_point(stays_ahead);

            if index < limit {
                ranking.current.insert(index, entry(order, row));
                let freed = ranking
                    .current
                    .drain(limit.min(ranking.current.len())..)
                    .map(|it| it.len())
                    .sum();
                context.hold(ranking.current[index].len().saturating_sub(freed));
            }
        }

        if context.has_caches() || plan.window.is_some() {
            Ok(())
        } else {
            self.write_groups(context)
        }
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        let until = closed_until(context, &self.plan);
        while let Some((end, group)) = self.windows.pop(context, until)? {
            self.write_groups(context)?;
            for (index, entry) in stored_top(context, &self.plan, &group, self.limit)?
                .iter()
                .enumerate()
            {
                context.put(&rank_key(&group, index), None)?;
                context.forward(self.result(entry, index, end)?)?;
            }
            if context.should_pause(self.limit) {
                break;
            }
        }

        if let Some(until) = expired_until(context, &self.plan, &self.host) {
            self.expire(context, until)?;
        }
        self.windows.first_time(context)
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        self.write_groups(context)?;
        self.expiry.flush(context)?;
        self.windows.flush(context)
    }
}
