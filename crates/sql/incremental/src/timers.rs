//! Counted entries that wait until a frontier has passed their time. This is a stored format.
use crate::{
    host::{Error, Result, State},
    table::{Scan, Table, after, count_of},
};

const TIME_BYTES: usize = size_of::<i64>();

/// A key is the time, and then what the timer is for.
pub(crate) struct Timers {
    table: Table,
    /// No timer is before this key. It spares each scan the tombstones of the earlier ones.
    lower_bound: Vec<u8>,
    /// Reads the timers that are due, until it has returned the last.
    due: Option<Scan>,
}

impl Timers {
    pub(crate) fn new(table: Table) -> Self {
        Self {
            table,
            lower_bound: table.prefix().to_vec(),
            due: None,
        }
    }

    /// Changes the count of a timer. At 0 it is gone.
    pub(crate) fn add(
        &mut self,
        time: i64,
        subject: &[u8],
        weight: i64,
        state: &mut dyn State,
    ) -> Result<()> {
        let key = self.key(time, subject);
        state.add(&key, weight)?;

        self.due = None;
        if key < self.lower_bound {
            self.lower_bound = key;
        }
        Ok(())
    }

    /// Removes the first timer before a frontier, and returns its subject and its count. The
    /// frontier must stay the same until there is none.
    pub(crate) fn pop_before(
        &mut self,
        frontier: i64,
        state: &mut dyn State,
    ) -> Result<Option<(Vec<u8>, i64)>> {
        let end = self.key(frontier, &[]);
        let due = self
            .due
            .get_or_insert_with(|| Scan::range(self.lower_bound.clone(), end.clone()));
        let Some((key, value)) = due.next(state)? else {
            self.due = None;
            self.lower_bound = end;
            return Ok(None);
        };

        state.delete(&key)?;
        self.lower_bound = after(&key);
        let subject = (key.get(Table::PREFIX_BYTES + TIME_BYTES..))
            .ok_or(Error::Corrupt("a timer has no time"))?;
        Ok(Some((subject.to_vec(), count_of(&value)?)))
    }

    fn key(&self, time: i64, subject: &[u8]) -> Vec<u8> {
        // With the sign flipped, times before 1970 sort first.
        [
            self.table.prefix(),
            &(time ^ i64::MIN).to_be_bytes(),
            subject,
        ]
        .concat()
    }
}
