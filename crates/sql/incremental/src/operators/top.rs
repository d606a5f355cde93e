//! `LIMIT`, `OFFSET` and `DISTINCT ON`.
//!
//! The first rows of a partition, its *head*, are stored in reverse order, and the others, its
//! *tail*, in order. So the two rows at the limit are each the first of a table, and a change moves
//! only those, however large the limit is.
//!
//! For `ORDER BY price LIMIT 3`, with each part in the order of its keys:
//!
//! ```text
//! change    head          tail          output
//!           30 20 10      40 50
//! +1 15     20 15 10      30 40 50      -1 30, +1 15
//! +1 45     20 15 10      30 40 45 50
//! -1 10     30 20 15      40 45 50      -1 10, +1 30
//! ```
//!
//! With `OFFSET`, the output is the changes of the tail instead.
mod best_rows;

pub(crate) use best_rows::has_best_rows;

use super::{Context, Operator};
use crate::{
    cache::CacheControl,
    change::{Change, decode_fields, encoded},
    host::{Error, Progress, Result, State},
    lower_bound::LowerBound,
    plan::GroupMatcher,
    table::{Scan, Table, after, after_prefix, count_of, row_of, with_order, with_row},
};
use best_rows::BestRows;
use query::{
    Value,
    algebra::{Top, invert_key},
};

const RETRACTED_EVENT: Error = Error::Corrupt("a row of a stream is retracted");

pub(super) struct TopOperator {
    top: Top,
    /// Without retractions no row ever leaves the tail, so that is not stored.
    is_append_only: bool,
    /// The size of each partition's head, and the lower bounds of the keys of both parts.
    partitions: Table,
    head: Table,
    tail: Table,
    /// Set if each partition keeps only one row. It then takes all insertions.
    best_rows: Option<BestRows>,
    /// The partitions that this epoch removes, and the key from which it looks for their rows.
    deletion: Option<(GroupMatcher, Vec<u8>)>,
}

struct Partition {
    head_size: i64,
    head: Part,
    tail: Part,
}

/// The head or the tail of one partition. A row's *rank* is its sort keys and then its bytes.
struct Part {
    prefix: Vec<u8>,
    lower_bound: LowerBound,
    is_reversed: bool,
    is_stored: bool,
    is_output: bool,
}

impl TopOperator {
    pub(super) fn new(number: usize, top: Top, is_append_only: bool) -> Self {
        let [partitions, head, tail] = Table::of(number);
        let best_rows = has_best_rows(&top, is_append_only).then(|| BestRows::new(head));
        Self {
            top,
            is_append_only,
            partitions,
            head,
            tail,
            best_rows,
            deletion: None,
        }
    }

    /// Retracts the rows of a partition of events, which has no tail, if its columns match.
    fn remove_if_matching(
        &self,
        key: &[u8],
        matcher: &mut GroupMatcher,
        context: &mut Context<'_>,
    ) -> Result<Progress> {
        let prefix = self.head.adopt(key);
        let mut rows = Scan::prefix(&prefix);
        while let Some((entry, copies)) = rows.next(context.state)? {
            let mut rank = entry[prefix.len()..].to_vec();
            invert_key(&mut rank);
            let mut row = row_of(&rank)?;
            if !matcher.matches(&mut row)? {
                return Ok(Progress::Done);
            }

            context.state.delete(&entry)?;
            context.emit(row, -count_of(&copies)?);
            if context.is_full() {
                return Ok(Progress::Paused);
            }
        }

        context.state.delete(key)?;
        Ok(Progress::Done)
    }

    fn partition(&self, key: &[u8], stored: Option<&[u8]>) -> Result<Partition> {
        let [size, head, tail] = stored
            .map(decode_fields::<3>)
            .transpose()?
            .unwrap_or_default();
        Ok(Partition {
            head_size: size.as_int(),
            head: Part {
                prefix: self.head.adopt(key),
                lower_bound: LowerBound::from_value(&head),
                is_reversed: true,
                is_stored: true,
                is_output: !self.top.is_offset,
            },
            tail: Part {
                prefix: self.tail.adopt(key),
                lower_bound: LowerBound::from_value(&tail),
                is_reversed: false,
                is_stored: !self.is_append_only,
                is_output: self.top.is_offset,
            },
        })
    }
}

impl Operator for TopOperator {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let Change { row, weight, .. } = &*change;
        let rank = with_row(with_order(Vec::new(), &self.top.order, row), row);
        let key = self.partitions.group(row, &self.top.partition);
        if let Some(best_rows) = &mut self.best_rows {
            match *weight {
                ..0 => return Err(RETRACTED_EVENT),
                0 => {}
                _ => best_rows.insert(key, rank, context)?,
            }
            return Ok(Progress::Done);
        }

        let stored = context.state.get(&key)?;
        let mut partition = self.partition(&key, stored.as_deref())?;

        match *weight {
            copies @ 0.. => partition.insert(&rank, copies, self.top.count, context)?,
            _ if self.is_append_only => return Err(RETRACTED_EVENT),
            weight => partition.remove(&rank, -weight, context)?,
        }

        match partition.encode() {
            entry if entry == stored => {}
            Some(entry) => context.state.put(&key, &entry)?,
            None => context.state.delete(&key)?,
        }
        Ok(Progress::Done)
    }

    fn set_deletion(&mut self, matcher: Option<GroupMatcher>) {
        self.deletion = matcher.map(|it| (it, self.partitions.prefix().to_vec()));
    }

    fn end_epoch(&mut self, _: i64, context: &mut Context<'_>) -> Result<Progress> {
        self.save(context.state)?;
        let Some((mut matcher, from)) = self.deletion.take() else {
            return Ok(Progress::Done);
        };
        if let Some(best_rows) = &mut self.best_rows {
            best_rows.cache.evict_all_clean();
        }

        let mut partitions = Scan::range(from, after_prefix(self.partitions.prefix()));
        while let Some((key, _)) = partitions.next(context.state)? {
            let next = if self.remove_if_matching(&key, &mut matcher, context)? == Progress::Paused
            {
                key
            } else if context.is_full() {
                after(&key)
            } else {
                continue;
            };

            self.deletion = Some((matcher, next));
            return Ok(Progress::Paused);
        }
        Ok(Progress::Done)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        match &mut self.best_rows {
            Some(best_rows) => best_rows.write(state),
            None => Ok(()),
        }
    }

    fn cache(&mut self) -> Option<&mut dyn CacheControl> {
        let best_rows = self.best_rows.as_mut()?;
        Some(&mut best_rows.cache)
    }
}

fn encode_partition(head_size: i64, head: &LowerBound, tail: &LowerBound) -> Vec<u8> {
    encoded(&[Value::Int(head_size), head.to_value(), tail.to_value()])
}

impl Partition {
    fn encode(&self) -> Option<Vec<u8>> {
        (self.head_size > 0).then(|| {
            encode_partition(
                self.head_size,
                &self.head.lower_bound,
                &self.tail.lower_bound,
            )
        })
    }

    fn insert(
        &mut self,
        rank: &[u8],
        copies: i64,
        limit: i64,
        context: &mut Context<'_>,
    ) -> Result<()> {
        let mut in_head = copies.min(limit - self.head_size);
        self.head_size += in_head;

        while in_head < copies
            && let Some((last, count)) = self.head.edge(context.state)?
            && rank < last.as_slice()
        {
            let moved = count.min(copies - in_head);
            self.head.add(&last, -moved, context)?;
            self.tail.add(&last, moved, context)?;
            in_head += moved;
        }

        // If the row has displaced all others, as with `DISTINCT ON`, no scan needs to find it.
        if in_head == self.head_size {
            self.head.lower_bound = LowerBound::default();
        }
        self.head.add(rank, in_head, context)?;
        self.tail.add(rank, copies - in_head, context)
    }

    fn remove(&mut self, rank: &[u8], copies: i64, context: &mut Context<'_>) -> Result<()> {
        let in_tail = copies.min(
            context
                .state
                .count(&[&self.tail.prefix[..], rank].concat())?,
        );
        let mut free = copies - in_tail;
        self.tail.add(rank, -in_tail, context)?;
        self.head.add(rank, -free, context)?;

        while free > 0
            && let Some((next, count)) = self.tail.edge(context.state)?
        {
            let moved = count.min(free);
            self.tail.add(&next, -moved, context)?;
            self.head.add(&next, moved, context)?;
            free -= moved;
        }
        self.head_size -= free;
        Ok(())
    }
}

impl Part {
    /// Turns a rank into a key without its prefix, or the other way round.
    fn oriented(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        if self.is_reversed {
            invert_key(&mut bytes);
        }
        bytes
    }

    /// Returns the rank of the row that is next to the limit, and its number of copies.
    fn edge(&mut self, state: &mut dyn State) -> Result<Option<(Vec<u8>, i64)>> {
        let Some((key, value)) = self.lower_bound.first(&self.prefix, state)? else {
            return Ok(None);
        };
        Ok(Some((self.oriented(key), count_of(&value)?)))
    }

    fn add(&mut self, rank: &[u8], weight: i64, context: &mut Context<'_>) -> Result<()> {
        if weight == 0 {
            return Ok(());
        }
        if self.is_stored {
            let key = self.oriented(rank.to_vec());
            context
                .state
                .add(&[&self.prefix[..], &key].concat(), weight)?;
            self.lower_bound.include(&key);
        }
        if self.is_output {
            context.emit(row_of(rank)?, weight);
        }
        Ok(())
    }
}
