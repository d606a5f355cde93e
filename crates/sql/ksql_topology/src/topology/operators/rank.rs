//! `RANK` and `DENSE_RANK` with a limit, over a table or over the rows of a window.
//!
//! Rows can share a rank, so a result has the key of its row. All rows are stored under their sort
//! keys.
use super::{
    Context, Input, Outcome, closed_until,
    encoding::{Decoder, behind, key_of, write_bytes, write_order, write_row, write_sorted},
    groups::{GROUP, Groups, delete_all},
    queue::Queue,
    top_n::key_columns,
    window_end,
};
use crate::{
    plan::{Operator, RankLimit},
    topology::{edges::Key, rows::Row},
};
use bytes::Bytes;
use schema::data::Value;
use std::{collections::HashMap, sync::Arc};
use streams::{EventTimeOperator, OperatorError, Record, StreamRecord};

/// The rows of a partition that are within the limit are in memory together.
const MAX_RANKED_ROWS: usize = 100_000;

pub(super) struct Rank {
    plan: Arc<Operator>,
    limit: RankLimit,
    groups: Groups<Group>,
    /// The groups of windows, by their ends.
    windows: Queue,
}

struct Group {
    /// The results of a table before its changes.
    sent: Vec<RankedRow>,
    timestamp: i64,
}

#[derive(PartialEq)]
struct RankedRow {
    /// The key of a table's row.
    identity: Bytes,
    rank: usize,
    row: Bytes,
}

/// Returns the rows of a group that are within the limit. An entry has the sort keys of a row, and
/// the row.
fn stored_top(
    context: &Context<'_, '_>,
    group: &[u8],
    limit: &RankLimit,
) -> Outcome<Vec<RankedRow>> {
    let mut from = Bytes::copy_from_slice(group);
    let end = behind(group);
    let mut top = Vec::new();
    let mut rank = 0;
    let mut last_order = Bytes::new();
    while top.len() <= MAX_RANKED_ROWS {
        let wanted = limit
            .max_rank
            .max(top.len())
            .min(MAX_RANKED_ROWS - top.len())
            + 1;
        let page = context.scan(&from, &end, wanted)?;

        for (key, entry) in &page {
            let mut decoder = Decoder(entry);
            let order = entry.slice_ref(decoder.bytes()?);
            if order != last_order {
                (rank, last_order) = (1 + if limit.is_dense { rank } else { top.len() }, order);
            }
            if rank > limit.max_rank {
                return Ok(top);
            }
            top.push(RankedRow {
                identity: key.slice(group.len() + last_order.len()..),
                rank,
                row: entry.slice_ref(decoder.0),
            });
        }

        let Some((last, _)) = page.get(wanted - 1) else {
            return Ok(top);
        };
        from = [&last[..], &[0]].concat().into();
    }

    Err(OperatorError::state(format!(
        "more than {MAX_RANKED_ROWS} rows of a partition have a rank up to {}; add a key to \
         ORDER BY, or use ROW_NUMBER",
        limit.max_rank
    )))
}

impl Rank {
    pub(super) fn new(plan: &Arc<Operator>, limit: RankLimit) -> Self {
        Self {
            plan: Arc::clone(plan),
            limit,
            groups: Groups::new(),
            windows: Queue::new(b'w'),
        }
    }

    fn result(&self, ranked: &RankedRow, timestamp: i64) -> Outcome<StreamRecord<Key, Row>> {
        let mut row = Decoder(&ranked.row).row_with(1)?;
        let last = row.len() - 1;
        Arc::make_mut(&mut row)[last] = Value::Int64(ranked.rank as i64);
        let key = self.plan.is_table.then(|| Key {
            columns: key_columns(&self.plan, last)
                .map(|it| row[it].clone())
                .collect(),
            window: None,
        });
        Ok(Record::new(key, Some(row), timestamp))
    }

    fn send_changes(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        for (group, Group { sent, timestamp }) in self
            .groups
            .take()
            .into_iter()
            .filter(|_| self.plan.reads_table)
        {
            let mut gone: HashMap<&[u8], &RankedRow> =
                sent.iter().map(|it| (&it.identity[..], it)).collect();
            for ranked in stored_top(context, &group, &self.limit)? {
                if gone.remove(&ranked.identity[..]) != Some(&ranked) {
                    context.forward(self.result(&ranked, timestamp)?)?;
                }
            }
            for ranked in sent.iter().filter(|it| gone.contains_key(&it.identity[..])) {
                context.forward(self.result(ranked, timestamp)?.with_value(None))?;
            }
        }
        Ok(())
    }
}

impl EventTimeOperator<Key, Input, Row> for Rank {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        let (
            plan,
            Input {
                new,
                old,
                key: row_key,
                ..
            },
        ) = (&*self.plan, &record.value);

        for (row, is_new) in [(old, false), (new, true)] {
            let Some(row) = row else { continue };
            let end = window_end(plan, row);
            if end.is_some_and(|end| end <= closed_until(context, plan)) {
                return context.drop_late();
            }

            let mut key = key_of(GROUP, row, &plan.partition);
            let group = self.groups.get(context, &key, &mut |context| {
                let sent = if end.is_none() {
                    stored_top(context, &key, &self.limit)?
                } else {
                    Vec::new()
                };
                context.hold(
                    sent.iter()
                        .map(|it| size_of::<RankedRow>() + it.identity.len() + it.row.len())
                        .sum(),
                );

                if let Some(end) = end
                    && context
                        .scan(&Bytes::copy_from_slice(&key), &behind(&key), 1)?
                        .is_empty()
                {
                    self.windows.push(context, end, &key);
                }
                Ok(Group { sent, timestamp: 0 })
            })?;
            group.timestamp = group.timestamp.max(record.timestamp);

            let group_length = key.len();
            let mut entry = Vec::new();
            write_order(&mut key, row, &plan.order);
            write_bytes(&mut entry, &key[group_length..]);
            write_row(&mut entry, row);
            match row_key {
                Some(parts) => parts
                    .iter()
                    .for_each(|part| write_sorted(&mut key, part, false, false)),
                None => key.extend(self.windows.next_number(context)?),
            }
            context.put(&key.into(), is_new.then(|| entry.into()))?;
        }

        if context.has_caches() {
            Ok(())
        } else {
            self.send_changes(context)
        }
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        let until = closed_until(context, &self.plan);
        while let Some((end, group)) = self.windows.pop(context, until)? {
            let top = stored_top(context, &group, &self.limit)?;
            top.iter()
                .try_for_each(|ranked| context.forward(self.result(ranked, end)?))?;
            delete_all(context, &group, &group)?;
            if context.should_pause(top.len()) {
                break;
            }
        }
        self.windows.first_time(context)
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        self.send_changes(context)?;
        self.windows.flush(context)
    }
}
