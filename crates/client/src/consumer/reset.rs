//! Finds the position for a partition that has none, or whose position is not in the log.
use super::{
    OnOutOfRange,
    offsets::{End, Span, Start, bounds, look_up, out_of_range},
    position::Position,
    state::{JobResult, State},
};
use crate::{Admin, Error, TopicPartition, future::boxed};
use std::time::SystemTime;

impl State {
    /// Looks up the starts of these partitions in the background. Partitions that were moved
    /// meanwhile stay where they are.
    pub(super) fn begin(&mut self, partitions: Vec<(TopicPartition, Start)>) {
        self.begin_after(0, partitions);
    }

    /// As [`State::begin`], after this many failures. The pause grows with them.
    fn begin_after(&mut self, failures: u32, partitions: Vec<(TopicPartition, Start)>) {
        let numbered =
            |(at, start): (TopicPartition, Start)| Some((self.fetcher.number(&at)?, (at, start)));
        let (numbers, requested): (Vec<u64>, Vec<_>) =
            partitions.into_iter().filter_map(numbered).unzip();
        let admin = Admin::new(&self.cluster);
        let isolation = self.config.isolation;
        let backoff = self.cluster.config().backoff;
        self.jobs.spawn(boxed(async move {
            if failures > 0 {
                tokio::time::sleep(backoff.wait(failures, rand::random())).await;
            }
            let found = look_up(&admin, isolation, &requested, End::Never).await;
            let numbered = requested.into_iter().zip(numbers).zip(found);
            let found = numbered
                .map(|(((at, start), number), (_, span))| (at, start, number, span))
                .collect();
            JobResult::Starts { failures, found }
        }));
    }

    pub(super) fn take_starts(
        &mut self,
        failures: u32,
        found: Vec<(TopicPartition, Start, u64, Result<Span, Error>)>,
    ) {
        let mut again = Vec::new();
        for (at, start, number, span) in found {
            match span {
                Ok((first, _)) => self.seek_from(&at, number, first.into()),
                Err(_) if self.fetcher.number(&at) != Some(number) => {}
                Err(error) if is_transient(&error) => {
                    tracing::debug!(partition = %at, error = %crate::Chain(&error), "cannot look up where to begin");
                    again.push((at, start));
                }
                Err(error) => {
                    self.fetcher.halt(&at);
                    self.errors.push_back(error);
                }
            }
        }

        if !again.is_empty() {
            self.begin_after(failures + 1, again);
        }
    }

    /// Handles an offset that is not in the log. The broker did not say which offsets are.
    pub(super) fn out_of_range(&mut self, at: TopicPartition, number: u64, offset: i64) {
        let cluster = self.cluster.clone();
        let isolation = self.config.isolation;
        self.jobs.spawn(boxed(async move {
            let result = bounds(&Admin::new(&cluster), isolation, &at).await;
            JobResult::Bounds {
                at,
                number,
                offset,
                result,
            }
        }));
    }

    pub(super) fn take_bounds(
        &mut self,
        at: &TopicPartition,
        number: u64,
        offset: i64,
        bounds: Result<(i64, i64), Error>,
    ) {
        if self.fetcher.number(at) != Some(number) {
            return;
        }
        let (earliest, latest) = match bounds {
            Ok(bounds) => bounds,
            // The fetch is repeated, and then this request too.
            Err(error) if is_transient(&error) => return,
            Err(error) => return self.errors.push_back(error),
        };

        // The offset may have been written since the broker responded.
        if (earliest..=latest).contains(&offset) {
            return;
        }

        let reset = self.on_gap();
        if !matches!(reset, OnOutOfRange::Fail) {
            tracing::warn!(
                partition = %at, offset, earliest, latest, ?reset,
                "the position is not in the log, so unread records may be skipped; \
                 `auto.offset.reset=none` makes this an error"
            );
        }

        match reset {
            OnOutOfRange::Earliest | OnOutOfRange::LatestForNewGroup => {
                self.seek_from(at, number, earliest.into());
            }
            OnOutOfRange::Latest => self.seek_from(at, number, latest.into()),
            OnOutOfRange::ByDuration(_) => self.reset(at),
            OnOutOfRange::Fail => self.fail(at, out_of_range(at, offset, (earliest, latest))),
        }
    }

    /// Handles a truncated log. Continues where the log and the records that were read begin to
    /// differ, if that is known.
    pub(super) fn truncated(
        &mut self,
        at: &TopicPartition,
        number: u64,
        offset: i64,
        divergent: Option<Position>,
    ) {
        tracing::info!(partition = %at, offset, ?divergent, "the log was truncated before the position");
        match (self.on_gap(), divergent) {
            (OnOutOfRange::Fail, _) => {
                let divergent = divergent.map(|position| position.offset);
                self.fail(
                    at,
                    Error::LogTruncated {
                        partition: at.to_string(),
                        offset,
                        divergent,
                    },
                );
            }
            (_, Some(position)) => self.seek_from(at, number, position),
            (_, None) => self.reset(at),
        }
    }

    fn on_gap(&self) -> OnOutOfRange {
        if self.reports_gaps {
            OnOutOfRange::Fail
        } else {
            self.config.on_out_of_range
        }
    }

    /// Moves a partition as `auto.offset.reset` says, which is not `none`.
    fn reset(&mut self, at: &TopicPartition) {
        if let Some(start) = self.config.on_out_of_range.start(SystemTime::now()) {
            self.fetcher.clear_position(at);
            self.begin(vec![(at.clone(), start)]);
        }
    }

    /// Moves partitions again whose new position could not be looked up. The program was told why.
    pub(super) fn reset_halted(&mut self) {
        let is_readable = |at: &&TopicPartition| !self.is_unreadable(at);
        let halted: Vec<_> = self.fetcher.halted().filter(is_readable).cloned().collect();
        halted.iter().for_each(|at| self.reset(at));
    }

    /// Stops a partition. The program must choose a position.
    fn fail(&mut self, at: &TopicPartition, error: Error) {
        self.fetcher.halt(at);
        self.errors.push_back(error);
    }

    /// Moves a partition, unless it was moved since it had this number.
    pub(super) fn seek_from(&mut self, at: &TopicPartition, number: u64, position: Position) {
        if self.fetcher.seek_from(at, number, position) {
            self.forget(at);
        }
    }
}

/// Whether to ask the leader again. The topic or the partition may still be created.
fn is_transient(error: &Error) -> bool {
    let is_missing = matches!(
        error,
        Error::UnknownTopic(_) | Error::UnknownPartition { .. }
    );
    is_missing || error.is_retriable() || error.is_timeout()
}
