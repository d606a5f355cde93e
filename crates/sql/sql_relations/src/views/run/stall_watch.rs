//! Decides from a generation's commits whether it gets on with its input.
use sql_runtime::cluster::brokers::{Offsets, lag};
use std::time::{Duration, Instant};

/// A view that moves to another server, or waits for its turn, commits again within this time.
const STALL_TIME: Duration = Duration::from_secs(20);

/// A worker that begins again after each failure still commits a little of its time, before it reads.
const MIN_WORK_MICROS: i64 = 1_000_000;

/// What the rounds have seen of one generation.
#[derive(Default)]
pub(crate) struct StallWatch {
    /// The last ends that it had reached.
    pub reached: Offsets,
    /// The oldest ends that it has not reached, and when they were seen.
    unread: Option<(Offsets, Instant)>,
    /// Set while it has unread input: its last commit, and since when that is known.
    last_commit: Option<(Commit, Instant)>,
    /// When it was last seen with that commit.
    confirmed_at: Option<Instant>,
}

/// How far the workers were with their last commits.
pub(crate) struct Commit {
    pub offsets: Offsets,
    pub busy_micros: i64,
    /// A database's transaction becomes input only when it has ended, so its growth counts as work.
    pub captured_ends: Offsets,
}

impl Commit {
    /// A long step, such as the end of a large epoch, moves no offset, and shows only in the time.
    fn has_worked_since(&self, earlier: &Self) -> bool {
        self.offsets != earlier.offsets
            || self.captured_ends != earlier.captured_ends
            || self.busy_micros - earlier.busy_micros >= MIN_WORK_MICROS
    }
}

impl StallWatch {
    /// `commit` is `None` if the view may rightly stand still.
    pub(crate) fn observe(
        &mut self,
        ends: Offsets,
        offsets: &Offsets,
        commit: Option<Commit>,
        now: Instant,
    ) {
        if lag(offsets, &ends) == 0 {
            *self = Self {
                reached: ends,
                ..Self::default()
            };
            return;
        }

        self.unread.take_if(|(seen, _)| lag(offsets, seen) == 0);
        self.unread.get_or_insert((ends, now));

        self.confirmed_at = Some(now);
        let both = commit.as_ref().zip(self.last_commit.as_ref());
        if both.is_none_or(|(commit, (known, _))| commit.has_worked_since(known)) {
            self.last_commit = commit.map(|it| (it, now));
        }
    }

    /// Returns for how long, at least, it has had unread input.
    pub(crate) fn delay(&self, now: Instant) -> Option<Duration> {
        self.unread.as_ref().map(|(_, seen)| now - *seen)
    }

    /// Returns a sentence if it is stalled.
    pub(crate) fn reason(&self, now: Instant) -> Option<String> {
        let (_, since) = self.last_commit.as_ref()?;
        let seconds = (now - *since).as_secs();
        (self.confirmed_at? - *since >= STALL_TIME).then(|| {
            format!(
                "it has had input for {seconds} seconds, and has committed no work; the log of the \
                 server that runs it says why"
            )
        })
    }

    /// Forgets a stall, because a statement has just seen the view publish.
    pub(crate) fn note_progress(&mut self) {
        self.last_commit = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::TopicPartition;

    /// Takes the second, the end of the input and the committed offset of each round.
    fn is_stalled(rounds: &[(u64, i64, i64)]) -> bool {
        let at = |offset| Offsets::from([(TopicPartition::new("t", 0), offset)]);
        let start = Instant::now();
        let mut watch = StallWatch::default();
        for &(second, end, committed) in rounds {
            let commit = Commit {
                offsets: at(committed),
                busy_micros: second.cast_signed() * 1000,
                captured_ends: Offsets::new(),
            };
            let now = start + Duration::from_secs(second);
            watch.observe(at(end), &at(committed), Some(commit), now);
        }
        watch.reason(start + Duration::from_secs(3600)).is_some()
    }

    #[test]
    fn only_unread_input_without_any_commit_is_a_stall() {
        assert!(is_stalled(&[(0, 9, 5), (20, 12, 5)]));
        assert!(!is_stalled(&[(0, 9, 5), (19, 9, 5)]));
        assert!(!is_stalled(&[(0, 9, 5), (20, 12, 6)]));
        assert!(!is_stalled(&[(0, 5, 5), (60, 9, 5)]));
        assert!(!is_stalled(&[(0, 9, 5), (20, 9, 5), (25, 9, 9)]));
    }
}
