//! Tells a server of the commits that other servers have made to a journal, from its end alone.
//!
//! The server's [`Writer`](crate::Writer) reports the offsets that it fills. So the journal must be
//! read only if it ends after those, and a server that is alone reads it once after its start.
use crate::{
    Moment, Result, TopicIdentity,
    journal::MOMENT_AND_MARKER,
    log::{JournalTail, Log},
};
use client::Cluster;
use std::{
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// What a server knows of the commits to a journal that it has not made itself.
#[derive(Debug)]
pub struct ForeignCommits {
    journal: Log,
    state: Mutex<State>,
}

/// A moment, and where it is in its journal.
#[derive(Debug)]
pub struct LoggedMoment {
    /// The offset of its record.
    pub offset: i64,
    /// The moment.
    pub moment: Moment,
}

#[derive(Debug, Default)]
struct State {
    /// The highest last stable offset that a broker has reported.
    listed_end: i64,
    /// Each commit before this offset is the server's own, or is part of `latest`.
    known_end: i64,
    latest: Option<Arc<LoggedMoment>>,
}

impl ForeignCommits {
    pub(crate) fn new(cluster: &Cluster, journal: &TopicIdentity) -> Self {
        Self {
            journal: Log::new(cluster, journal),
            state: Mutex::default(),
        }
    }

    /// Returns the topic of the journal.
    pub fn journal(&self) -> &TopicIdentity {
        &self.journal.topic
    }

    /// Takes note of the journal's last stable offset.
    pub fn note_end(&self, end: i64) {
        let mut state = self.state();
        state.listed_end = state.listed_end.max(end);
    }

    /// Returns a moment that has all foreign commits before the noted end, if there are any.
    pub async fn latest(&self) -> Result<Option<Arc<LoggedMoment>>> {
        let unknown = self.state().unknown_offsets();
        let found = self.last_moment_in(&unknown).await;

        let mut state = self.state();
        match found {
            Ok(found) => state.note_read(unknown.end, found),
            Err(error) => {
                // The journal may have become shorter.
                state.listed_end = 0;
                return Err(error);
            }
        }
        Ok(state.latest.clone())
    }

    /// Must be called before the commit, so that no reader takes it for a foreign one.
    pub(crate) fn note_own(&self, read_until: i64, moment_offset: i64) {
        self.state().note_own(read_until, moment_offset);
    }

    /// Searches from the end, where only aborted transactions can follow the last moment.
    async fn last_moment_in(&self, offsets: &Range<i64>) -> Result<Option<LoggedMoment>> {
        let mut end = offsets.end;
        let mut length = MOMENT_AND_MARKER;
        while end > offsets.start {
            let start = offsets.start.max(end - length);
            let mut tail = JournalTail {
                position: start,
                moment_offset: -1,
                ..JournalTail::default()
            };
            Box::pin(tail.read(&self.journal, end)).await?;
            if tail.moment_offset >= 0 {
                return Ok(Some(LoggedMoment {
                    offset: tail.moment_offset,
                    moment: tail.moment,
                }));
            }

            end = start;
            length *= 8;
        }
        Ok(None)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn unknown_offsets(&self) -> Range<i64> {
        self.known_end..self.listed_end
    }

    /// A writer that has read the journal up to some offset would have been fenced by any later commit.
    fn note_own(&mut self, read_until: i64, moment_offset: i64) {
        if read_until <= self.known_end {
            self.known_end = self.known_end.max(moment_offset + MOMENT_AND_MARKER);
        }
    }

    /// Several readers can search at once, and finish in any order.
    fn note_read(&mut self, end: i64, found: Option<LoggedMoment>) {
        self.known_end = self.known_end.max(end);

        let known_offset = self.latest.as_ref().map(|it| it.offset);
        if let Some(found) = found.filter(|it| Some(it.offset) > known_offset) {
            self.latest = Some(Arc::new(found));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_commits_of_others_must_be_read() {
        let mut state = State::default();
        state.note_own(0, 1);
        state.note_own(2, 3);
        state.listed_end = 5;
        assert!(state.unknown_offsets().is_empty());

        // Another server has filled the offsets 5 and 6, which a later own commit must not hide.
        state.note_own(7, 7);
        state.listed_end = 9;
        assert_eq!(state.unknown_offsets(), 5..9);

        state.note_read(9, None);
        state.note_own(8, 9);
        state.listed_end = 11;
        assert!(state.unknown_offsets().is_empty());
    }
}
