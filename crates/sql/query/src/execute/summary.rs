//! Keeps what `IN`, `ANY` and `ALL` need of the values of a subquery, however many there are.
use super::{
    Execution, Rows,
    buffers::RowBuffer,
    compare::{compare_rows, sorted_set},
    spill::{Access, BlockStore, FIND_STEPS, Sorter},
};
use crate::{
    Result, Value,
    data::ordered_key::encode_key,
    plan::{Comparison, Slot},
};
use std::slice::from_ref;

/// The values of a subquery that are too many for an array.
pub(super) struct LargeSet {
    /// In the order of [`set_key`].
    values: BlockStore,
    /// So many of the first are NULL, or have a NULL field.
    with_nulls: usize,
}

impl Execution {
    /// Reads the rows of a subquery for [`Summary::Set`](crate::plan::Summary::Set). Returns a
    /// sorted array, or NULL if the subquery now has a [`LargeSet`].
    pub(super) fn set_of(&mut self, query: usize, mut rows: Rows, slot: Slot) -> Result<Value> {
        let mut items = RowBuffer::new(self.reservation());
        while !self.should_spill(items.bytes()) {
            if !rows(self)? {
                return Ok(sorted_set(items.take_array().items()));
            }
            items.push(from_ref(&self.slots[slot]))?;
        }

        let mut sorter = Sorter::new(&self.session.memory);
        let mut with_nulls = 0;
        let mut add = |value: &Value| {
            with_nulls += usize::from(value.has_null());
            sorter.push(&set_key(value), from_ref(value))
        };
        for index in 0..items.count() {
            self.session.step()?;
            add(&items.row(index)[0])?;
        }
        drop(items);
        while self.next_or_close(&mut rows)? {
            add(&self.slots[slot])?;
        }

        let mut values = BlockStore::new(&self.session.memory, Access::ByKey);
        sorter
            .finish(&self.session)?
            .write_to(&mut values, &self.session)?;
        self.large_sets
            .insert(query, LargeSet { values, with_nulls });
        Ok(Value::Null)
    }

    /// Whether `value IN (...)` is true for a result of [`Self::set_of`].
    pub(super) fn set_contains(&self, query: usize, set: &Value, value: &Value) -> Result<bool> {
        if value.has_null() {
            return Ok(false);
        }
        if let Value::Array(items) = set {
            let position =
                items.binary_search_by(|item| (item.has_null(), item).cmp(&(false, value)));
            return Ok(position.is_ok());
        }

        self.session.steps(FIND_STEPS)?;
        self.memo.count_avoidable(query, FIND_STEPS as u64);
        Ok(self.large_sets[&query]
            .values
            .find(&set_key(value))?
            .is_some())
    }

    /// Computes `value IN (...)` for the last run of a subquery, which has left a [`LargeSet`].
    pub(super) fn is_in_large_set(&self, query: usize, value: &Value) -> Result<Value> {
        let LargeSet { values, with_nulls } = &self.large_sets[&query];
        if self.set_contains(query, &Value::Null, value)? {
            return Ok(Value::Bool(true));
        }

        // Without a match, the result is unknown if a NULL on either side could hide one.
        let candidates = if value.has_null() {
            values.count()
        } else {
            *with_nulls
        };
        for number in 0..candidates {
            self.session.step()?;
            let row = values.with_entry(number, |entry| entry.values())?;
            if compare_rows(Comparison::Equal, value, &row[0]).is_null() {
                return Ok(Value::Null);
            }
        }
        Ok(Value::Bool(false))
    }

    /// Reads the rows of a subquery for [`Summary::Extremes`](crate::plan::Summary::Extremes).
    pub(super) fn extremes_of(&mut self, mut rows: Rows, slot: Slot) -> Result<Value> {
        let mut least: Option<Value> = None;
        let mut greatest: Option<Value> = None;
        let mut null = None;

        while rows(self)? {
            let value = &self.slots[slot];
            if value.is_null() {
                null = Some(Value::Null);
                continue;
            }
            if least.as_ref().is_none_or(|least| value < least) {
                least = Some(value.detached());
            }
            if greatest.as_ref().is_none_or(|greatest| value > greatest) {
                greatest = Some(value.detached());
            }
        }
        Ok(Value::array(
            [least, greatest, null].into_iter().flatten().collect(),
        ))
    }
}

/// Returns a key that sorts the values with a NULL before all others.
fn set_key(value: &Value) -> Vec<u8> {
    let mut key = Vec::with_capacity(64);
    key.push(u8::from(!value.has_null()));
    encode_key(from_ref(value), &mut key);
    key
}
