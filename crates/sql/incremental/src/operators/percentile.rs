//! Percentiles of large groups, at the cost of the rows that change.
//!
//! The values of a group are stored in order. A *cursor* is the key of a value that the last result
//! needed, and the number of rows before it. A change only corrects these numbers. It moves a
//! percentile by at most one row, so the next result lies near a cursor.
use super::Context;
use crate::{
    cache::HeapSize,
    change::{ENTRY_BYTES, Row, bytes_of},
    host::{Entry, Error, Result, State},
    table::{Scan, after_prefix, count_of, row_of},
};
use query::{Value, algebra::Percentile};
use std::collections::BTreeMap;

const MISCOUNTED: Error = Error::Corrupt("a group has fewer values than it has counted");

/// What a group knows of the values of one percentile. It can be derived from those at any time.
#[derive(Clone, Default)]
pub(super) struct Ranks {
    /// The number of rows without a NULL argument. No others count anywhere.
    count: i64,
    /// One for each of the [positions](Percentile::positions) of the last result.
    cursors: Vec<Cursor>,
}

/// A place among the values. The default is their start.
#[derive(Clone, Default)]
struct Cursor {
    /// Without the prefix of the values. Its row may be gone.
    key: Vec<u8>,
    rows_before: i64,
}

impl Ranks {
    /// Counts the values with a prefix.
    pub(super) fn of(prefix: &[u8], context: &mut Context<'_>) -> Result<Self> {
        let mut ranks = Self::default();
        let mut scan = Scan::prefix(prefix);
        while let Some(entry) = scan.next(context.state)? {
            context.work_bytes += entry.0.len();
            ranks.count += counted_row(&entry)?.1;
        }
        Ok(ranks)
    }

    /// Takes note of a change of the value with this key.
    pub(super) fn add(&mut self, key: &[u8], arguments: &[Value], weight: i64) {
        if arguments.iter().any(Value::is_null) {
            return;
        }

        self.count += weight;
        for cursor in self.cursors.iter_mut().filter(|it| *key < *it.key) {
            cursor.rows_before += weight;
        }
    }

    /// Computes the aggregate, and leaves a cursor at each value that it has needed.
    pub(super) fn result(
        &mut self,
        function: Percentile<'_>,
        prefix: &[u8],
        state: &mut dyn State,
    ) -> Result<query::Result<Value>> {
        let earlier = std::mem::take(&mut self.cursors);
        if self.count == 0 {
            return Ok(Ok(Value::Null));
        }

        // Each row has the fraction as its first argument, so any of them tells it.
        let start = earlier.first().cloned().unwrap_or_default();
        let (mut last, mut row) =
            start.seek(start.rows_before.min(self.count - 1), prefix, state)?;
        let fraction = row.swap_remove(0);

        let count = usize::try_from(self.count).map_err(|_| MISCOUNTED)?;
        let mut values = BTreeMap::new();
        for (number, position) in function.positions(&fraction, count).into_iter().enumerate() {
            let start = earlier.get(number).unwrap_or(&last);
            let (cursor, mut row) = start.seek(position as i64, prefix, state)?;
            values.insert(position, row.pop().into());
            self.cursors.push(cursor.clone());
            last = cursor;
        }
        Ok(function.result(&fraction, count, &values))
    }

    pub(super) fn to_value(&self) -> Value {
        let mut fields = vec![Value::Int(self.count)];
        for Cursor { key, rows_before } in &self.cursors {
            fields.extend([
                Value::Bytes(key.as_slice().into()),
                Value::Int(*rows_before),
            ]);
        }
        Value::array(fields)
    }

    pub(super) fn from_value(value: &Value) -> Option<Self> {
        let (count, cursors) = value.items().split_first()?;
        let cursor = |[key, rows_before]: &[Value; 2]| {
            Some(Cursor {
                key: bytes_of(key)?,
                rows_before: rows_before.as_int(),
            })
        };
        Some(Self {
            count: count.as_int(),
            cursors: cursors
                .as_chunks::<2>()
                .0
                .iter()
                .map(cursor)
                .collect::<Option<_>>()?,
        })
    }
}

impl HeapSize for Ranks {
    fn heap_bytes(&self) -> usize {
        let cursors = self.cursors.iter();
        cursors.map(|it| ENTRY_BYTES + it.key.capacity()).sum()
    }
}

impl Cursor {
    /// Returns a cursor at the row that has so many before it, and the arguments of that row.
    fn seek(&self, position: i64, prefix: &[u8], state: &mut dyn State) -> Result<(Self, Row)> {
        let own_key = [prefix, &self.key].concat();
        let is_ahead = position >= self.rows_before;
        let mut scan = if is_ahead {
            Scan::range(own_key, after_prefix(prefix))
        } else {
            Scan::range(prefix.to_vec(), own_key).backward()
        };

        let mut positions = self.rows_before..self.rows_before;
        while let Some(entry) = scan.next(state)? {
            let (row, copies) = counted_row(&entry)?;
            positions = if is_ahead {
                positions.end..positions.end + copies
            } else {
                positions.start - copies..positions.start
            };

            if positions.contains(&position) {
                let key = entry.0[prefix.len()..].to_vec();
                let rows_before = positions.start;
                return Ok((Self { key, rows_before }, row));
            }
        }
        Err(MISCOUNTED)
    }
}

/// Returns the arguments in an entry, and for how many rows they count.
fn counted_row((key, value): &Entry) -> Result<(Row, i64)> {
    let row = row_of(key)?;
    let copies = if row.iter().any(Value::is_null) {
        0
    } else {
        count_of(value)?
    };
    Ok((row, copies))
}
