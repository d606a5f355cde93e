//! Window functions.
//!
//! At the end of an epoch, the functions are computed over a *segment* of rows before and after its
//! changes, and the difference is emitted. The segment is the whole partition, unless the functions
//! have a bounded reach. Then it has only the rows near a change, as many as that reach requires. The
//! results at its edges are wrong, but they are the same both times, and so cancel out.
//!
//! `lag(x) OVER (ORDER BY x)` has a reach of 1. When 35 is inserted:
//!
//! ```text
//! x              10    20    30    35    40    50    60    70
//! segment              └──────────────────────────────┘
//! lag before           NULL  20          30    40    50
//! lag after            NULL  20    30    35    40    50
//! output                           +1 (35, 30)
//!                                        -1 (40, 30), +1 (40, 35)
//! ```
use super::{Context, Operator};
use crate::{
    change::{BUFFER_BYTES, Change, ENTRY_BYTES, Row, consolidate},
    host::{Error, Progress, Result, State},
    pending::Pending,
    table::{
        Scan, Table, after, after_prefix, changed_count, count_of, row_of, with_order, with_row,
    },
};
use query::algebra::{Window, invert_key, row_bytes};
use std::{collections::BTreeMap, iter::repeat_n};

pub(super) struct WindowOperator {
    window: Window,
    rows: Table,
    /// With a bounded reach, the same rows in reverse order, to find the preceding neighbours.
    reversed: Table,
    changes: Pending,
}

/// Neighbouring rows of one partition, by their keys.
#[derive(Default)]
struct Segment {
    members: BTreeMap<Vec<u8>, Member>,
    bytes: usize,
}

struct Member {
    row: Row,
    copies_before: i64,
    copies_after: i64,
}

impl Segment {
    /// Adds a row with its stored copies, unless the segment has it.
    fn add(&mut self, key: Vec<u8>, copies: i64, context: &Context<'_>) -> Result<&mut Member> {
        let row = row_of(&key)?;
        self.bytes += key.len() + row_bytes(&row) + ENTRY_BYTES;
        context
            .evaluator
            .check_memory(self.bytes)
            .map_err(Error::Limit)?;

        let member = Member {
            row,
            copies_before: copies,
            copies_after: copies,
        };
        Ok(self.members.entry(key).or_insert(member))
    }
}

impl WindowOperator {
    pub(super) fn open(number: usize, window: Window, state: &mut dyn State) -> Result<Self> {
        let [rows, reversed, changes] = Table::of(number);
        Ok(Self {
            window,
            rows,
            reversed,
            changes: Pending::open(changes, state)?,
        })
    }

    /// Reads the rows that a change of `key` affects or needs. Also returns the key up to which the
    /// segment serves for further changes.
    fn load(
        &self,
        partition: &[u8],
        key: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(Segment, Vec<u8>)> {
        let mut segment = Segment::default();
        let end = after_prefix(partition);
        let Some(reach) = self.window.reach else {
            let mut scan = Scan::prefix(partition);
            while let Some((key, value)) = scan.next(context.state)? {
                segment.add(key, count_of(&value)?, context)?;
            }
            return Ok((segment, end));
        };

        // Both scans begin with the row itself, if it is stored.
        let reversed_end = after_prefix(&self.reversed.adopt(partition));
        for (key, value) in context.state.scan(
            &mirror(key, partition, self.reversed),
            &reversed_end,
            reach + 1,
        )? {
            segment.add(
                mirror(&key, partition, self.rows),
                count_of(&value)?,
                context,
            )?;
        }

        // Twice the reach lets the changes of nearby rows share the segment.
        let following = context.state.scan(key, &end, 2 * reach + 1)?;
        let end = if following.len() > 2 * reach {
            after(&following[reach].0)
        } else {
            end
        };
        for (key, value) in following {
            segment.add(key, count_of(&value)?, context)?;
        }
        Ok((segment, end))
    }

    /// Applies a change, and the next ones that fall into the same segment.
    fn update_segment(
        &mut self,
        first: Vec<u8>,
        weight: i64,
        context: &mut Context<'_>,
    ) -> Result<Segment> {
        let partition = self.rows.group(&row_of(&first)?, &self.window.partition);
        let (mut segment, end) = self.load(&partition, &self.rows.adopt(&first), context)?;
        let max_bytes = segment.bytes + BUFFER_BYTES;

        // The end of the only partition lies beyond the table, and has no counterpart in another.
        let changes = self.changes.table();
        let end = if end.starts_with(self.rows.prefix()) {
            changes.adopt(&end)
        } else {
            after_prefix(changes.prefix())
        };

        let mut next = Some((first, weight));
        while let Some((key, weight)) = next {
            let key = self.rows.adopt(&key);
            let member = segment.add(key.clone(), 0, context)?;
            member.copies_after = changed_count(member.copies_before, weight)?;
            context.state.set_count(&key, member.copies_after)?;

            if self.window.reach.is_some() {
                context.state.set_count(
                    &mirror(&key, &partition, self.reversed),
                    member.copies_after,
                )?;
                if segment.bytes > max_bytes {
                    break;
                }
            }
            next = self.changes.pop_before(&end, context.state)?;
        }
        Ok(segment)
    }

    /// Returns the values of the functions for each copy of each row.
    fn compute(
        &self,
        segment: &Segment,
        copies: fn(&Member) -> i64,
        context: &mut Context<'_>,
    ) -> Result<Vec<query::Result<Row>>> {
        let mut rows = Vec::new();
        for member in segment.members.values() {
            let count = copies(member) as usize;
            let bytes = (rows.len() + count).saturating_mul(ENTRY_BYTES);
            context
                .evaluator
                .check_memory(bytes)
                .map_err(Error::Limit)?;
            rows.extend(repeat_n(member.row.as_slice(), count));
        }
        context
            .evaluator
            .window(&self.window.functions, &rows)
            .map_err(Error::Limit)
    }

    fn emit_difference(&self, segment: &Segment, context: &mut Context<'_>) -> Result<()> {
        let mut before = self
            .compute(segment, |member| member.copies_before, context)?
            .into_iter();
        let mut after = self
            .compute(segment, |member| member.copies_after, context)?
            .into_iter();

        for member in segment.members.values() {
            let old = before
                .by_ref()
                .take(member.copies_before as usize)
                .map(|result| (result, -1));
            let new = after
                .by_ref()
                .take(member.copies_after as usize)
                .map(|result| (result, 1));

            let mut changes = Vec::new();
            for (result, weight) in old.chain(new) {
                changes.extend(
                    context
                        .check(result, &member.row, weight)?
                        .map(|values| Change::new(values, weight)),
                );
            }
            consolidate(&mut changes);
            for Change {
                row: values,
                weight,
                ..
            } in changes
            {
                context.emit([&member.row[..], &values].concat(), weight);
            }
        }
        Ok(())
    }
}

impl Operator for WindowOperator {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let partition = self
            .changes
            .table()
            .group(&change.row, &self.window.partition);
        let key = with_row(
            with_order(partition, &self.window.order, &change.row),
            &change.row,
        );
        self.changes.add(key, change.weight, context.state)?;
        Ok(Progress::Done)
    }

    fn end_epoch(&mut self, _: i64, context: &mut Context<'_>) -> Result<Progress> {
        while let Some((key, weight)) = self.changes.pop(context.state)? {
            let segment = self.update_segment(key, weight, context)?;
            self.emit_difference(&segment, context)?;

            context.work_bytes += segment.bytes;
            if context.is_full() {
                return Ok(Progress::Paused);
            }
        }
        Ok(Progress::Done)
    }

    fn stored_key(&self, Change { row, .. }: &Change) -> Vec<u8> {
        let partition = self.rows.group(row, &self.window.partition);
        with_row(with_order(partition, &self.window.order, row), row)
    }

    fn forget(&mut self, key: &[u8], state: &mut dyn State) -> Result<()> {
        let Some(reach) = self.window.reach else {
            return state.delete(key);
        };

        // Later rows still need their neighbours, so each row that expires frees an earlier one.
        let partition = self.rows.group(&row_of(key)?, &self.window.partition);
        if let Some((beyond, _)) = state
            .scan_backward(&partition, &after(key), reach + 1)?
            .get(reach)
        {
            state.delete(beyond)?;
            state.delete(&mirror(beyond, &partition, self.reversed))?;
        }
        Ok(())
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.changes.save(state)
    }
}

/// Returns the key of a row in the table with the opposite order.
fn mirror(key: &[u8], partition: &[u8], table: Table) -> Vec<u8> {
    let mut key = table.adopt(key);
    invert_key(&mut key[partition.len()..]);
    key
}
