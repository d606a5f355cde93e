//! Pure: holds the rows of a transaction back until its end, and leaves out those that it rolls
//! back.
//!
//! The server logs such rows if the transaction has also done something that it cannot undo. A
//! rollback that is carried out here is hidden from the reader. So the reader sees one only if its
//! rows have left the buffer already.

use super::{log::Header, statement::Query};
use std::collections::{HashMap, VecDeque};

const MAX_BYTES: usize = 8 << 20;
/// About what an event takes beside its body.
const OVERHEAD: usize = 512;
const COMMIT: u8 = 16;
/// An event that is left out gets this type. It stays, because an offset counts the events of its
/// transaction.
const IGNORABLE: u8 = 28;

pub(super) struct Lookahead<E> {
    /// `binlog.buffer.size`
    min_events: usize,
    events: VecDeque<(Header, E)>,
    bytes: usize,
    /// The number of the first of `events`.
    first: u64,
    is_holding: bool,
    /// The number of the transaction's last event with rows that has left.
    last_released: Option<u64>,
    savepoints: HashMap<String, u64>,
}

fn has_rows(header: &Header) -> bool {
    matches!(header.kind, 23..=25 | 30..=32)
}

fn savepoint(name: &[u8]) -> String {
    String::from_utf8_lossy(name)
        .trim_matches(['`', '"'])
        .to_lowercase()
}

impl<E> Lookahead<E> {
    pub(super) fn new(min_events: usize) -> Self {
        Self {
            min_events,
            events: VecDeque::new(),
            bytes: 0,
            first: 0,
            is_holding: false,
            last_released: None,
            savepoints: HashMap::new(),
        }
    }

    /// Adds the next event of the log. It is called only while none is ready.
    pub(super) fn push(&mut self, mut header: Header, event: E, body: fn(&E) -> &[u8]) {
        // The server writes these statements itself, always in this form.
        let sql = Query::read(header.kind, body(&event)).map_or(&[][..], |query| query.sql);
        if let Some(name) = sql.strip_prefix(b"SAVEPOINT ") {
            self.savepoints
                .insert(savepoint(name), self.first + self.events.len() as u64);
        } else if let Some(name) = sql.strip_prefix(b"ROLLBACK TO ") {
            if self
                .savepoints
                .get(&savepoint(name))
                .copied()
                .is_some_and(|number| self.undo(number))
            {
                header.kind = IGNORABLE;
            }
        } else if sql == b"ROLLBACK" && self.undo(0) {
            header.kind = COMMIT;
        }

        self.is_holding |= has_rows(&header);
        if matches!(sql, b"COMMIT" | b"ROLLBACK")
            || matches!(header.kind, 4 | COMMIT | 33 | 34 | 38 | 42 | 162)
        {
            (self.is_holding, self.last_released) = (false, None);
            self.savepoints.clear();
        }

        self.bytes += header.size as usize + OVERHEAD;
        self.events.push_back((header, event));
    }

    /// Leaves out the rows from an event on. Returns whether all of them were still here.
    fn undo(&mut self, from: u64) -> bool {
        let kept = usize::try_from(from.saturating_sub(self.first)).unwrap_or(usize::MAX);
        for (header, _) in self
            .events
            .iter_mut()
            .skip(kept)
            .filter(|(header, _)| has_rows(header))
        {
            header.kind = IGNORABLE;
        }
        self.last_released.is_none_or(|last| last < from)
    }

    pub(super) fn is_ready(&self) -> bool {
        !self.events.is_empty()
            && (!self.is_holding || self.bytes > MAX_BYTES && self.events.len() > self.min_events)
    }

    pub(super) fn pop(&mut self) -> Option<(Header, E)> {
        let (header, event) = if self.is_ready() {
            self.events.pop_front()?
        } else {
            return None;
        };
        if self.is_holding && has_rows(&header) {
            self.last_released = Some(self.first);
        }
        self.first += 1;
        self.bytes -= header.size as usize + OVERHEAD;
        Some((header, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollback_is_hidden_only_with_all_of_its_rows() {
        let check = |min_events, log: &str, expected: &[u8]| {
            let mut lookahead = Lookahead::new(min_events);
            let mut kinds = Vec::new();
            for sql in log.split(';') {
                let (kind, size) = if sql == "rows" { (30, 3 << 20) } else { (2, 0) };
                lookahead.push(
                    Header {
                        kind,
                        size,
                        ..Header::default()
                    },
                    [&[0; 14], sql.as_bytes()].concat(),
                    Vec::as_slice,
                );
                kinds.extend(std::iter::from_fn(|| lookahead.pop()).map(|(header, _)| header.kind));
            }
            assert_eq!(kinds, expected, "{log}");
        };
        check(0, "BEGIN;rows", &[2]);
        check(0, "rows;COMMIT;rows;ROLLBACK", &[30, 2, 28, 16]);
        check(
            0,
            "rows;rows;SAVEPOINT `a`;rows;ROLLBACK TO `A`;COMMIT",
            &[30, 30, 2, 28, 28, 2],
        );
        check(0, "rows;rows;rows;ROLLBACK", &[30, 28, 28, 2]);
        check(9, "rows;rows;rows;ROLLBACK", &[28, 28, 28, 16]);
    }
}
