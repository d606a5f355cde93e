//! Pure: decides whether the server's log is the one that an offset was read from.
//!
//! The system identifier and the timeline show another cluster and a promotion. A restored copy of
//! the files keeps both, but its slot is then behind the offset. So the log between slot and offset
//! is read again, and must end with the transaction that was read last.

use super::position::{parse_lsn, show_lsn};
use connect_api::record::Document;

const KEY: &str = "mainstem_history";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    pub(super) system: u64,
    /// 0 for a standby, whose timeline can change while it is read.
    pub(super) timeline: u64,
    /// A hash of the publication's name. Another publication has other transactions.
    pub(super) publication: u64,
    pub(super) last: LastCommit,
}

/// The last transaction of which anything was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LastCommit {
    pub(super) lsn: u64,
    /// Its time. 0 if there was no transaction since `lsn`.
    pub(super) micros: i64,
}

impl History {
    /// Returns `None` if the offset has no history, or if its position was set by hand.
    pub(super) fn of(offset: &Document, position: u64) -> Option<Self> {
        let numbers = offset
            .get(KEY)?
            .as_str()?
            .split(':')
            .map(|number| number.parse().ok());
        let [system, timeline, publication, lsn, micros, end] =
            numbers.collect::<Option<Vec<u64>>>()?[..]
        else {
            return None;
        };

        (end == position).then_some(Self {
            system,
            timeline,
            publication,
            last: LastCommit {
                lsn,
                micros: micros.cast_signed(),
            },
        })
    }

    pub(super) fn store(self, offset: &mut Document, position: u64) {
        let Self {
            system,
            timeline,
            publication,
            last: LastCommit { lsn, micros },
        } = self;
        if system != 0 {
            offset.insert(
                KEY.to_owned(),
                format!("{system}:{timeline}:{publication}:{lsn}:{micros}:{position}").into(),
            );
        }
    }

    /// Returns why a position is not in the past of a server on another timeline. `file` is the
    /// result of `TIMELINE_HISTORY`.
    pub(super) fn divergence(self, position: u64, file: &str) -> Option<String> {
        let timeline = self.timeline;
        let end = |line: &str| {
            let mut words = line.split_whitespace();
            words
                .next()
                .filter(|word| word.parse() == Ok(timeline))
                .and_then(|_| parse_lsn(words.next()?))
        };

        match file.lines().find_map(end) {
            Some(end) if end >= position => None,
            Some(end) => Some(format!(
                "the server has left the timeline {timeline} at {}, before the offset {}",
                show_lsn(end),
                show_lsn(position)
            )),
            None => Some(format!(
                "the offset is of the timeline {timeline}, which is not in the server's past"
            )),
        }
    }
}

/// Compares the transactions between the slot and the offset with the history.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replay {
    pub(super) from: u64,
    to: u64,
    last: LastCommit,
    awaits_last: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The message lies before the offset.
    Repeated,
    /// The history is the same, and this message is the first to be read.
    Verified,
    Diverged,
}

impl Replay {
    /// Returns `None` if there is nothing to compare.
    pub(super) fn new(from: u64, to: u64, last: LastCommit) -> Option<Self> {
        let awaits_last = last.micros != 0 && last.lsn >= from;
        (from < to || awaits_last).then_some(Self {
            from,
            to,
            last,
            awaits_last,
        })
    }

    pub(super) fn begin(&mut self, transaction: LastCommit) -> Verdict {
        let is_last = transaction == self.last;
        self.awaits_last &= !is_last;
        match transaction.lsn < self.to {
            true if is_last || transaction.lsn < self.last.lsn => Verdict::Repeated,
            false if !self.awaits_last => Verdict::Verified,
            _ => Verdict::Diverged,
        }
    }

    /// Takes a position before which all transactions have come.
    pub(super) fn reach(&self, lsn: u64) -> Verdict {
        match self.awaits_last {
            true if lsn > self.last.lsn => Verdict::Diverged,
            false if lsn >= self.to => Verdict::Verified,
            _ => Verdict::Repeated,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict::*, *};

    #[test]
    fn the_log_before_the_offset_must_end_with_the_last_transaction() {
        let commit = |(lsn, micros)| LastCommit { lsn, micros };
        let check = |last, log: &[(u64, i64)], expected| {
            let mut replay = Replay::new(10, 50, commit(last)).unwrap();
            let verdict = log
                .iter()
                .map(|it| replay.begin(commit(*it)))
                .find(|it| *it != Repeated);
            assert_eq!(
                verdict.unwrap_or(replay.reach(99)),
                expected,
                "{last:?} {log:?}"
            );
        };
        check((30, 7), &[(20, 1), (30, 7), (50, 8)], Verified);
        check((30, 7), &[(30, 8)], Diverged);
        check((30, 7), &[(20, 1)], Diverged);
        check((30, 7), &[(30, 7), (40, 8)], Diverged);
        check((5, 7), &[], Verified);
        check((30, 0), &[(20, 1)], Verified);
        check((30, 0), &[(30, 1)], Diverged);
        check((60, 7), &[(20, 1), (60, 7)], Verified);
        check((60, 7), &[(55, 1)], Diverged);
    }

    #[test]
    fn an_offset_must_lie_before_the_end_of_its_timeline() {
        let file =
            "1\t0/10\tno recovery target specified\n\n3\t0/20\tno recovery target specified\n";
        let holds = |(timeline, lsn)| {
            History {
                timeline,
                ..History::default()
            }
            .divergence(lsn, file)
            .is_none()
        };
        assert_eq!(
            [(1, 16), (1, 17), (2, 1), (3, 32)].map(holds),
            [true, false, false, true]
        );
    }
}
