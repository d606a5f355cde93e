//! Pure: decides up to which row a table can be read, so that no row is missed that commits late.
//!
//! A transaction draws its id, or takes the time, before it commits. So a row can appear below rows
//! that were read already, and a query for what is greater than the last row never finds it. The
//! gate therefore first looks at the newest row that is visible. Every row that will ever appear
//! below it belongs to a transaction that is open now. When all of these have ended, the rows up to
//! that newest one are complete and can be read. `CREATE INDEX CONCURRENTLY` waits in the same way.
//!
//! PostgreSQL and InnoDB show which transactions are open. If the settings put a delay in their
//! place, a transaction that stays open for longer can be missed.
//!
//! A standby of PostgreSQL knows the transactions of its primary by their numbers, and each only
//! from its first change on. A transaction can have drawn an id a moment before. So the gate counts
//! all that show themselves during a delay.
//!
//! Not covered: ids that a program draws in one transaction and uses in a later one.

use crate::database::cell::Cell;
use std::{
    collections::BTreeSet,
    fmt,
    ops::Range,
    time::{Duration, Instant},
};

/// The transactions that are open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Transactions {
    /// The names that the database gives to them.
    Named(BTreeSet<String>),
    /// On a standby, the number of the oldest one, and the number that the next one will get. Those
    /// between them may be open.
    Numbered(Range<i64>),
}

impl Default for Transactions {
    fn default() -> Self {
        Self::Named(BTreeSet::new())
    }
}

impl fmt::Display for Transactions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(names) => f.write_str(
                &names
                    .iter()
                    .map(String::as_str)
                    .collect::<Vec<_>>()
                    .join(", "),
            ),
            Self::Numbered(numbers) => {
                write!(f, "transaction {} on the primary server", numbers.start)
            }
        }
    }
}

impl Transactions {
    fn is_empty(&self) -> bool {
        match self {
            Self::Named(names) => names.is_empty(),
            Self::Numbered(numbers) => numbers.is_empty(),
        }
    }

    /// Adds the transactions of the primary that have shown themselves since.
    fn add_later(&mut self, open: &Self) {
        if let (Self::Numbered(known), Self::Numbered(open)) = (self, open) {
            known.end = open.end;
        }
    }

    /// Removes those that have ended.
    fn keep_open(&mut self, open: &Self) {
        match (&mut *self, open) {
            (Self::Named(known), Self::Named(open)) => known.retain(|name| open.contains(name)),
            (Self::Numbered(known), Self::Numbered(open)) => {
                known.start = known.start.max(open.start);
            }
            // The standby has become a primary. The transactions of the one before have ended with
            // it.
            _ => *self = Self::default(),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Gate {
    waiting: Option<PendingRow>,
}

#[derive(Clone, Debug)]
struct PendingRow {
    newest: Cell,
    transactions: Transactions,
    until: Instant,
    since: Instant,
    /// Whether transactions that show themselves later do not count.
    is_complete: bool,
}

/// What to do next with a table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Next {
    /// Ask for the newest row and the open transactions.
    Look,
    /// Read up to this value.
    Read(Cell),
    /// Ask again which transactions are open, not before this time.
    Wait(Instant),
}

/// Time between two questions for the open transactions.
const STEP: Duration = Duration::from_millis(50);
const MAX_STEP: Duration = Duration::from_secs(1);

/// On a standby, the least time in which transactions must show themselves.
const STANDBY_DELAY: Duration = Duration::from_secs(1);

impl Gate {
    /// Records the newest value that is visible, and the transactions that were open after it had
    /// been read.
    pub(crate) fn look(&mut self, now: Instant, newest: Cell, open: Transactions, delay: Duration) {
        let delay = if matches!(open, Transactions::Numbered(_)) {
            delay.max(STANDBY_DELAY)
        } else {
            delay
        };
        let until = now + delay;
        self.waiting = Some(PendingRow {
            newest,
            transactions: open,
            until,
            since: now,
            is_complete: false,
        });
    }

    /// `open` has the transactions that are open now; it may have those of [`Gate::look`].
    pub(crate) fn next(&mut self, now: Instant, open: &Transactions) -> Next {
        let Some(waiting) = &mut self.waiting else {
            return Next::Look;
        };
        if !waiting.is_complete {
            waiting.transactions.add_later(open);
            waiting.is_complete = waiting.until <= now;
        }

        waiting.transactions.keep_open(open);
        if waiting.transactions.is_empty() && waiting.until <= now {
            let newest = waiting.newest.clone();
            self.waiting = None;
            return Next::Read(newest);
        }

        if waiting.transactions.is_empty() {
            return Next::Wait(waiting.until);
        }

        // Most transactions end at once; a long one is not asked for all the time.
        let step = ((now - waiting.since) / 4).clamp(STEP, MAX_STEP);
        Next::Wait((now + step).max(waiting.until))
    }

    /// Whether the gate waits for transactions, and has done so for this long.
    pub(crate) fn held_back(&self, now: Instant) -> Option<(Duration, &Transactions)> {
        let waiting = self
            .waiting
            .as_ref()
            .filter(|waiting| !waiting.transactions.is_empty())?;
        Some((now - waiting.since, &waiting.transactions))
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }
}

/// How long more rows may come with the same time as the newest one. Both times are in
/// microseconds.
///
/// Many columns have whole seconds, or milliseconds. Once such a row has been read, another one
/// with its time would never be.
pub(crate) fn rest_of_unit(newest: i64, now: i64) -> Duration {
    /// The clocks of the database and of this machine can differ by so much.
    const SKEW: i64 = 10_000_000;
    let unit = match newest {
        second if second % 1_000_000 == 0 => 1_000_000,
        milli if milli % 1_000 == 0 => 1_000,
        _ => 1,
    };
    if now.saturating_sub(newest) < SKEW {
        Duration::from_micros(unit)
    } else {
        Duration::ZERO
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_of_time_ends_before_its_rows_are_read() {
        let now = 1_800_000_000_000_000;
        for (newest, expected) in [
            (now, 1_000_000),
            (now - 1_000_000, 1_000_000),
            (now - 7_000, 1_000),
            (now - 7_001, 1),
            (now - 60_000_000, 0),
            (i64::MIN, 0),
        ] {
            assert_eq!(rest_of_unit(newest, now).as_micros(), expected, "{newest}");
        }
    }

    fn open(names: &[&str]) -> Transactions {
        Transactions::Named(names.iter().map(|name| (*name).to_owned()).collect())
    }

    /// Looks with these transactions open, and plays `(ms, open transactions)`. Returns when
    /// reading may begin.
    fn play(at_first: &[&str], delay_ms: u64, later: &[(u64, &[&str])]) -> Option<u64> {
        let start = Instant::now();
        let mut gate = Gate::default();
        assert_eq!(gate.next(start, &open(&[])), Next::Look);
        gate.look(
            start,
            Cell::Integer(6),
            open(at_first),
            Duration::from_millis(delay_ms),
        );
        let reads = |(ms, names): &&(u64, &[&str])| {
            gate.next(start + Duration::from_millis(*ms), &open(names))
                == Next::Read(Cell::Integer(6))
        };
        later.iter().find(reads).map(|(ms, _)| *ms)
    }

    #[test]
    fn rows_are_held_back_until_earlier_transactions_have_ended() {
        assert_eq!(play(&[], 0, &[(0, &[])]), Some(0));
        assert_eq!(
            play(&["3/7"], 0, &[(0, &["3/7"]), (50, &["3/7"]), (100, &[])]),
            Some(100)
        );
        assert_eq!(
            play(&["3/7"], 0, &[(0, &["3/7"]), (50, &["3/8", "4/1"])]),
            Some(50),
            "newer ones do not count"
        );
        assert_eq!(
            play(&["3/7", "4/1"], 0, &[(0, &["3/7", "4/1"]), (50, &["4/1"])]),
            None
        );
        assert_eq!(play(&["3/7"], 0, &[(50, &[]), (100, &["3/7"])]), Some(50));
    }

    #[test]
    fn rows_are_held_back_for_the_delay() {
        assert_eq!(play(&[], 80, &[(0, &[]), (79, &[]), (80, &[])]), Some(80));
        assert_eq!(play(&["3/7"], 80, &[(50, &[]), (100, &[])]), Some(100));
    }

    #[test]
    fn a_standby_knows_transactions_by_their_numbers() {
        let start = Instant::now();
        let check = |at_first: Range<i64>, later: &[(u64, Range<i64>)], expected: Option<u64>| {
            let mut gate = Gate::default();
            gate.look(
                start,
                Cell::Integer(6),
                Transactions::Numbered(at_first),
                Duration::ZERO,
            );

            let reads = |(ms, open): &&(u64, Range<i64>)| {
                let open = Transactions::Numbered(open.clone());
                gate.next(start + Duration::from_millis(*ms), &open) == Next::Read(Cell::Integer(6))
            };
            assert_eq!(
                later.iter().find(reads).map(|(ms, _)| *ms),
                expected,
                "{later:?}"
            );
        };
        check(7..7, &[(0, 7..7), (999, 7..7), (1000, 7..7)], Some(1000));
        check(
            7..9,
            &[(0, 7..9), (1000, 7..9), (2000, 8..12), (3000, 9..12)],
            Some(3000),
        );

        // One that showed itself during the delay counts, and later ones do not.
        check(
            7..7,
            &[(0, 7..7), (1000, 7..8), (2000, 7..9), (3000, 8..9)],
            Some(3000),
        );

        let mut gate = Gate::default();
        gate.look(
            start,
            Cell::Integer(6),
            Transactions::Numbered(7..9),
            Duration::ZERO,
        );

        let promoted = gate.next(start + Duration::from_secs(1), &open(&["3/7"]));
        assert_eq!(promoted, Next::Read(Cell::Integer(6)));
    }

    #[test]
    fn questions_become_rarer() {
        let start = Instant::now();
        let mut gate = Gate::default();
        gate.look(start, Cell::Null, open(&["3/7"]), Duration::ZERO);
        let mut wait = |ms: u64| match gate.next(start + Duration::from_millis(ms), &open(&["3/7"]))
        {
            Next::Wait(at) => at - start - Duration::from_millis(ms),
            other => panic!("{other:?}"),
        };
        assert_eq!(
            [wait(0), wait(2_000), wait(60_000)],
            [50, 500, 1_000].map(Duration::from_millis)
        );

        let held_back = gate
            .held_back(start + Duration::from_secs(9))
            .map(|(time, _)| time);
        assert_eq!(held_back, Some(Duration::from_secs(9)));
    }
}
