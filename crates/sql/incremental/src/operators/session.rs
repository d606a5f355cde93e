//! `SESSION`: holds the rows of each session back until no further row can join it.
//!
//! An arriving row is only stored, so rows can come in any order, and sessions never need a merge.
//! Its timer is due when the watermark is more than the gap after it. All rows that could follow it
//! within the gap have arrived by then. If there is none, the row is the last of its session.
//!
//! With a gap of 10, and rows of one key at 0, 8 and 30:
//!
//! ```text
//! watermark    timer    next row within the gap    effect
//! 11           0        8                          notes that a session has begun at 0
//! 19           8        none                       emits the rows at 0 and 8, with (0, 8)
//! 41           30       none                       emits the row at 30, with (30, 30)
//! ```
//!
//! Each row is written, looked up and emitted once, however long its session is.
use super::{Context, Operator};
use crate::{
    Watermarks,
    change::{Change, bytes_of, decode_fields, encoded},
    host::{Error, Progress, Result, State},
    table::{Scan, Table, after, after_prefix, count_of, row_of, with_row},
    timers::Timers,
};
use query::{
    Value,
    algebra::{Frontier, Session, encode_key},
};

pub(super) struct Sessions {
    session: Session,
    /// A timer before it is due.
    frontier: Frontier,
    /// By their keys and their time. The prefix of one key is its *group*.
    rows: Table,
    /// Has the [`Beginning`] of each group's earliest session, once its first timer was due.
    beginnings: Table,
    /// One for each time of each group.
    timers: Timers,
    watermarks: Vec<Option<i64>>,
}

/// Where a session begins. This is a stored format.
struct Beginning {
    time: i64,
    /// No stored row of the session is before this key. It spares a scan the tombstones of the rows
    /// that were emitted already.
    key: Vec<u8>,
}

impl Sessions {
    pub(super) fn new(number: usize, session: Session, frontier: Frontier) -> Self {
        let [rows, beginnings, timers] = Table::of(number);
        Self {
            session,
            frontier,
            rows,
            beginnings,
            timers: Timers::new(timers),
            watermarks: Vec::new(),
        }
    }

    /// Handles the timer of a group's rows with one time.
    fn pass(&mut self, group: &[u8], time: i64, context: &mut Context<'_>) -> Result<()> {
        let beginning_key = self.beginnings.adopt(group);
        let stored = context.state.get(&beginning_key)?;
        let mut beginning = match &stored {
            Some(bytes) => Beginning::decode(bytes)?,
            None => Beginning {
                time,
                key: prefix_at(group, time),
            },
        };

        if self.has_successor(group, time, context.state)? {
            if stored.is_none() {
                context.state.put(&beginning_key, &beginning.encode())?;
            }
            return Ok(());
        }

        match emit_session(group, &mut beginning, time, context)? {
            Progress::Done if stored.is_none() => Ok(()),
            Progress::Done => context.state.delete(&beginning_key),
            Progress::Paused => {
                context.state.put(&beginning_key, &beginning.encode())?;
                self.timers.add(time, group, 1, context.state)
            }
        }
    }

    /// Whether a group has a later row within the gap.
    fn has_successor(&self, group: &[u8], time: i64, state: &mut dyn State) -> Result<bool> {
        // No interval leads from -infinity to another time.
        if time == i64::MIN {
            return Ok(false);
        }

        let reach = time.saturating_add(self.session.gap_micros);
        let [from, to] = [time, reach].map(|time| after_prefix(&prefix_at(group, time)));
        Ok(!state.scan(&from, &to, 1)?.is_empty())
    }
}

/// Emits and deletes the rows of a session. At a pause, `beginning` says where to go on.
fn emit_session(
    group: &[u8],
    beginning: &mut Beginning,
    last_time: i64,
    context: &mut Context<'_>,
) -> Result<Progress> {
    let end = after_prefix(&prefix_at(group, last_time));
    let mut rows = Scan::range(beginning.key.clone(), end);
    while let Some((key, copies)) = rows.next(context.state)? {
        let mut row = row_of(&key)?;
        row.extend([beginning.time, last_time].map(Value::Timestamp));
        context.emit(row, count_of(&copies)?);
        context.state.delete(&key)?;

        if context.is_full() {
            beginning.key = after(&key);
            return Ok(Progress::Paused);
        }
    }
    Ok(Progress::Done)
}

/// Returns the prefix of a group's rows with one time.
fn prefix_at(group: &[u8], time: i64) -> Vec<u8> {
    let mut prefix = group.to_vec();
    encode_key(&[Value::Timestamp(time)], &mut prefix);
    prefix
}

impl Beginning {
    fn encode(&self) -> Vec<u8> {
        encoded(&[
            Value::Int(self.time),
            Value::Bytes(self.key.as_slice().into()),
        ])
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        let [time, key] = decode_fields(bytes)?;
        Ok(Self {
            time: time.as_int(),
            key: bytes_of(&key).ok_or(Error::Corrupt("a session has no beginning"))?,
        })
    }
}

impl Operator for Sessions {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let group = self.rows.group(&change.row, &self.session.keys);
        let time = change.row[self.session.time].as_int();

        let key = with_row(prefix_at(&group, time), &change.row);
        context.state.add(&key, change.weight)?;
        self.timers
            .add(time, &group, change.weight, context.state)?;
        Ok(Progress::Done)
    }

    fn set_watermarks(&mut self, watermarks: &Watermarks) {
        self.watermarks.clone_from(&watermarks.times);
    }

    fn end_epoch(&mut self, _: i64, context: &mut Context<'_>) -> Result<Progress> {
        let Some(frontier) = self.frontier.at(&self.watermarks, context.evaluator) else {
            return Ok(Progress::Done);
        };

        while let Some(timer) = self.timers.pop_before(frontier, context.state)? {
            self.pass(&timer.subject, timer.time, context)?;
            if context.is_full() {
                return Ok(Progress::Paused);
            }
        }
        Ok(Progress::Done)
    }
}
