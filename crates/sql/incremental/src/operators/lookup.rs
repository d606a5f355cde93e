//! Pairs each row of a stream with the present rows of a table, once. Only the table is stored.
//!
//! The stream's rows wait for the end of their epoch, because only then is the table in a state
//! that it really had.
use super::{Context, Operator};
use crate::{
    Watermarks,
    change::{Change, Cursor, bytes_of, decode_fields, encoded, multiply},
    host::{Progress, Result, State},
    pending::Pending,
    table::{Scan, Table, after, after_prefix, count_of, row_of, with_row},
};
use query::{
    Value,
    algebra::{Join, JoinType},
};

const LEFT: usize = 0;

pub(super) struct Lookup {
    join: Join,
    key_columns: [Vec<usize>; 2],
    partners: Table,
    /// The left rows of this epoch, in the order of their keys.
    waiting: Pending,
    /// The key under which a row with many partners is stored during a pause.
    paused: Table,
    is_held: bool,
}

impl Lookup {
    pub(super) fn open(number: usize, join: Join, state: &mut dyn State) -> Result<Self> {
        let [partners, waiting, paused] = Table::of(number);
        Ok(Self {
            key_columns: [0, 1].map(|side| join.key_columns(side)),
            join,
            partners,
            waiting: Pending::open(waiting, state)?,
            paused,
            is_held: false,
        })
    }

    fn pair(&self, mut left: Change, context: &mut Context<'_>) -> Result<()> {
        let group = self.partners.group(&left.row, &self.key_columns[LEFT]);
        let end = after_prefix(&group);
        let mut partners = Scan::range(group.max(left.cursor.key.clone()), end);

        while let Some((key, value)) = partners.next(context.state)? {
            let weight = multiply(left.weight, count_of(&value)?)?;
            let mut pair = [&left.row[..], &row_of(&key)?].concat();
            let is_match = context
                .evaluator
                .satisfies(&self.join.conditions, &mut pair);
            if context.check(is_match, &pair, weight)? == Some(true) {
                left.cursor.count += 1;
                context.emit(pair, weight);
            }

            if context.is_full() {
                left.cursor.key = after(&key);
                return self.pause(left, context.state);
            }
        }

        if left.cursor.count == 0 && self.join.kind == JoinType::Left {
            left.row.resize(self.join.widths.iter().sum(), Value::Null);
            context.emit(left.row, left.weight);
        }
        Ok(())
    }

    fn pause(&self, left: Change, state: &mut dyn State) -> Result<()> {
        let fields = [
            Value::array(left.row),
            Value::Int(left.weight),
            Value::Bytes(left.cursor.key.as_slice().into()),
            Value::Int(left.cursor.count),
        ];
        state.put(self.paused.prefix(), &encoded(&fields))
    }

    fn take_paused(&self, state: &mut dyn State) -> Result<Option<Change>> {
        let Some(stored) = state.get(self.paused.prefix())? else {
            return Ok(None);
        };
        state.delete(self.paused.prefix())?;

        let [row, weight, key, matches] = decode_fields(&stored)?;
        Ok(Some(Change {
            cursor: Cursor {
                key: bytes_of(&key).unwrap_or_default(),
                count: matches.as_int(),
            },
            ..Change::new(row.items().to_vec(), weight.as_int())
        }))
    }
}

impl Operator for Lookup {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let Change {
            row, weight, port, ..
        } = &*change;
        let key_in = |table: Table| with_row(table.group(row, &self.key_columns[*port]), row);

        if *port == LEFT {
            let key = key_in(self.waiting.table());
            self.waiting.add(key, *weight, context.state)?;
        } else if !self.join.has_null_key(*port, row) {
            context.state.add(&key_in(self.partners), *weight)?;
        }
        Ok(Progress::Done)
    }

    fn set_watermarks(&mut self, watermarks: &Watermarks) {
        self.is_held = watermarks.holds_lookups;
    }

    fn end_epoch(&mut self, _: i64, context: &mut Context<'_>) -> Result<Progress> {
        if self.is_held {
            return Ok(Progress::Done);
        }

        if let Some(left) = self.take_paused(context.state)? {
            self.pair(left, context)?;
        }
        while !context.is_full() {
            let Some((key, copies)) = self.waiting.pop(context.state)? else {
                return Ok(Progress::Done);
            };
            self.pair(Change::new(row_of(&key)?, copies), context)?;
        }
        Ok(Progress::Paused)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.waiting.save(state)
    }
}
