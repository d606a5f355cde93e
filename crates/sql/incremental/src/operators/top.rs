//! `LIMIT`, `OFFSET` and `DISTINCT ON`.
//!
//! The first rows of a partition, its *head*, are stored in reverse order, and the others, its
//! *tail*, in order. So the two rows at the limit are each the first of a table, and a change moves
//! only those, however large the limit is.
use super::{Context, Operator};
use crate::{
    change::Change,
    host::{Error, Progress, Result, State},
    table::{Table, count_of, row_of, with_order, with_row},
};
use query::algebra::{Top, invert_key};

#[derive(Clone, Copy, PartialEq)]
enum Part {
    Head,
    Tail,
}

pub(super) struct TopOperator {
    top: Top,
    /// Without retractions no row ever leaves the tail, so that is not stored.
    is_append_only: bool,
    /// The number of rows in each head.
    sizes: Table,
    head: Table,
    tail: Table,
}

/// A row's place in the order of its partition.
struct Place<'a> {
    /// The partition's key in `sizes`.
    partition: &'a [u8],
    /// The sort keys and the row.
    rank: Vec<u8>,
}

impl TopOperator {
    pub(super) fn new(number: usize, top: Top, is_append_only: bool) -> Self {
        let [sizes, head, tail] = Table::of(number);
        Self {
            top,
            is_append_only,
            sizes,
            head,
            tail,
        }
    }

    fn prefix(&self, part: Part, partition: &[u8]) -> Vec<u8> {
        match part {
            Part::Head => self.head.adopt(partition),
            Part::Tail => self.tail.adopt(partition),
        }
    }

    fn key(&self, part: Part, place: &Place<'_>) -> Vec<u8> {
        let mut key = self.prefix(part, place.partition);
        key.extend(&place.rank);
        if part == Part::Head {
            invert_key(&mut key[place.partition.len()..]);
        }
        key
    }

    /// Returns the row of a part that is next to the limit, and its number of copies.
    fn edge<'a>(
        &self,
        part: Part,
        partition: &'a [u8],
        state: &mut dyn State,
    ) -> Result<Option<(Place<'a>, i64)>> {
        let Some((mut key, value)) = state.first(&self.prefix(part, partition))? else {
            return Ok(None);
        };
        let mut rank = key.split_off(partition.len());
        if part == Part::Head {
            invert_key(&mut rank);
        }
        Ok(Some((Place { partition, rank }, count_of(&value)?)))
    }

    /// Changes the copies of a row in one part, and emits that if the part is the output.
    fn add(
        &self,
        part: Part,
        place: &Place<'_>,
        weight: i64,
        context: &mut Context<'_>,
    ) -> Result<()> {
        if weight == 0 {
            return Ok(());
        }
        if part == Part::Head || !self.is_append_only {
            context.state.add(&self.key(part, place), weight)?;
        }
        if (part == Part::Tail) == self.top.is_offset {
            context.emit(row_of(&place.rank)?, weight);
        }
        Ok(())
    }

    /// Adds copies of a row, and returns how many of them have gone into free places of the head.
    fn insert(&self, place: &Place<'_>, copies: i64, context: &mut Context<'_>) -> Result<i64> {
        let free = copies.min(self.top.count - context.state.count(place.partition)?);
        let mut in_head = free;
        while in_head < copies
            && let Some((last, count)) = self.edge(Part::Head, place.partition, context.state)?
            && place.rank < last.rank
        {
            let moved = count.min(copies - in_head);
            self.add(Part::Head, &last, -moved, context)?;
            self.add(Part::Tail, &last, moved, context)?;
            in_head += moved;
        }

        self.add(Part::Head, place, in_head, context)?;
        self.add(Part::Tail, place, copies - in_head, context)?;
        Ok(free)
    }

    /// Removes copies of a row, and returns how many places of the head have become free.
    fn remove(&self, place: &Place<'_>, copies: i64, context: &mut Context<'_>) -> Result<i64> {
        if self.is_append_only {
            return Err(Error::Corrupt("a row of a stream is retracted"));
        }

        let in_tail = copies.min(context.state.count(&self.key(Part::Tail, place))?);
        let mut free = copies - in_tail;
        self.add(Part::Tail, place, -in_tail, context)?;
        self.add(Part::Head, place, -free, context)?;

        while free > 0
            && let Some((next, count)) = self.edge(Part::Tail, place.partition, context.state)?
        {
            let moved = count.min(free);
            self.add(Part::Tail, &next, -moved, context)?;
            self.add(Part::Head, &next, moved, context)?;
            free -= moved;
        }
        Ok(free)
    }
}

impl Operator for TopOperator {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let Change { row, weight, .. } = &*change;
        let place = Place {
            partition: &self.sizes.group(row, &self.top.partition),
            rank: with_row(with_order(Vec::new(), &self.top.order, row), row),
        };

        let growth = if *weight > 0 {
            self.insert(&place, *weight, context)?
        } else {
            -self.remove(&place, -weight, context)?
        };
        if growth != 0 {
            context.state.add(place.partition, growth)?;
        }
        Ok(Progress::Done)
    }
}
