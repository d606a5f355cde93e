//! Holds an epoch until the tables of its lookups have what their databases have committed.
//!
//! A program commits an order, and then sends its payment. So a request to the database's source
//! that is made after the payment was written also covers the order.
//!
//! A sink must emit each event that it has read, also if a migration has outdated its table. So it
//! asks before it reads, and an event that comes after a migration stays in its topic for the next
//! generation. A view asks afterwards, and so does a sink that must read to some offset.
use super::{
    control::Phase,
    event_time::Ends,
    report::Report,
    results::{Failure, FailureOrigin, failure_change},
};
use client::TopicPartition;
use query::SqlState;
use std::mem::take;
use streams::{InputRecord, WorkerInput};
use table::results::UNCONFIRMED_LOOKUPS;

/// How far the sources are with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatchUp {
    /// They have yet to respond.
    Pending,
    /// The same, but events must not wait any longer.
    Overdue,
    /// They have responded, but a migration has changed a column that the lookups read.
    Outdated,
    /// The tables have all that was committed before the request.
    Done,
}

/// Tells how far a request is. Dropping it cancels the request.
pub type CatchUpProgress = Box<dyn Fn() -> CatchUp + Send>;

/// Asks the sources of all databases in which a view looks rows up. It does not block.
pub type RequestCatchUp = Box<dyn Fn() -> CatchUpProgress + Send + Sync>;

#[derive(Default)]
enum Request {
    #[default]
    None,
    /// The worker reads nothing meanwhile, because the request would not cover it.
    Awaited(CatchUpProgress),
    /// No event waits until the sources have responded to it.
    Abandoned(CatchUpProgress),
}

/// A request for events that are still in their topics.
struct EarlyRequest {
    progress: CatchUpProgress,
    /// It covers the events before these.
    ends: Ends,
    began_ms: i64,
    /// How many events the report counts for it.
    reported_events: i64,
}

/// How far a sink is with the events that it has yet to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EarlyVerdict {
    /// It may read all that it has fetched.
    Covered,
    Wait,
    /// The same, and its report has changed.
    ReportWait,
    /// It may read them, and must then read the tables to their present ends.
    Confirmed,
}

/// A shorter wait is not worth a commit.
const REPORT_AFTER_MS: i64 = 1000;

/// What becomes of the events that were read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// None has needed a request.
    Covered,
    Wait,
    /// They go on once the tables are read to their present ends.
    Confirmed,
    /// They go on with tables that may lack rows.
    Unconfirmed,
}

#[derive(Default)]
pub(crate) struct LookupWait {
    request: Request,
    early_request: Option<EarlyRequest>,
    /// Where the topics ended in the last epoch, and so before the next request.
    pub listed_ends: Ends,
    /// The events before these need no further request. So a backlog is read at full speed.
    covered_ends: Ends,
    waiting_events: i64,
    unconfirmed_events: i64,
    /// The last acceptance that it has carried out, and the last one that a person has made.
    accepted_ms: i64,
    wanted_acceptance_ms: i64,
}

impl LookupWait {
    pub(crate) fn restore(&mut self, report: &Report, phase: Phase, accepted_ms: i64) {
        self.accepted_ms = report.lookups_accepted_ms;
        self.wanted_acceptance_ms = accepted_ms;
        self.unconfirmed_events = report.unconfirmed_lookups;

        // In any other phase, the report counts only events that are still in their topics.
        if phase == Phase::Reading {
            self.waiting_events = report.waiting_lookups;
        }
    }

    pub(crate) fn add_to(&self, report: &mut Report) {
        let unread_events = self.early_request.as_ref().map(|it| it.reported_events);
        report.waiting_lookups = self.waiting_events + unread_events.unwrap_or(0);
        report.unconfirmed_lookups = self.unconfirmed_events;
        report.lookups_accepted_ms = self.accepted_ms;
    }

    pub(crate) fn note_events(&mut self, at: &TopicPartition, records: &[InputRecord]) {
        assert!(
            !self.is_waiting(),
            "a worker reads no events while it awaits a request, which would not cover them"
        );

        let covered = self.covered_ends.get(at).copied().unwrap_or(0);
        self.waiting_events += records.iter().filter(|it| it.offset >= covered).count() as i64;
    }

    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.request, Request::Awaited(_))
    }

    /// Whether the next event of an input needs a request, for which it may still wait.
    pub(crate) fn is_uncovered(&self, input: &WorkerInput<'_>) -> bool {
        let covered = self.covered_ends.get(input.partition()).copied();
        !matches!(self.request, Request::Abandoned(_))
            && input
                .next_offset()
                .is_some_and(|it| it >= covered.unwrap_or(0))
    }

    /// Must be called between the epochs of a sink, with the inputs that have its events.
    pub(crate) fn poll_early(
        &mut self,
        request: &RequestCatchUp,
        inputs: &[&WorkerInput<'_>],
        now_ms: i64,
    ) -> EarlyVerdict {
        let uncovered = inputs.iter().filter(|it| self.is_uncovered(it));
        let events = uncovered.map(|it| it.waiting() as i64).sum::<i64>();
        let Some(mut early) = self.early_request.take() else {
            if events == 0 {
                return EarlyVerdict::Covered;
            }
            self.early_request = Some(self.request_early(request, inputs, now_ms));
            return EarlyVerdict::Wait;
        };

        match (early.progress)() {
            CatchUp::Done => {
                self.cover(early.ends);
                EarlyVerdict::Confirmed
            }
            CatchUp::Overdue => {
                self.request = Request::Abandoned(early.progress);
                EarlyVerdict::Covered
            }
            CatchUp::Pending | CatchUp::Outdated => {
                let is_long = now_ms - early.began_ms >= REPORT_AFTER_MS;
                let verdict = if is_long && early.reported_events != events {
                    early.reported_events = events;
                    EarlyVerdict::ReportWait
                } else {
                    EarlyVerdict::Wait
                };
                self.early_request = Some(early);
                verdict
            }
        }
    }

    fn request_early(
        &self,
        request: &RequestCatchUp,
        inputs: &[&WorkerInput<'_>],
        now_ms: i64,
    ) -> EarlyRequest {
        let mut ends = self.listed_ends.clone();
        for input in inputs {
            let end = ends.entry(input.partition().clone()).or_default();
            *end = input.waiting_end().unwrap_or(0).max(*end);
        }

        EarlyRequest {
            progress: request(),
            ends,
            began_ms: now_ms,
            reported_events: 0,
        }
    }

    fn cover(&mut self, ends: Ends) {
        for (at, end) in ends {
            let covered = self.covered_ends.entry(at).or_default();
            *covered = end.max(*covered);
        }
    }

    /// Must be called when an epoch's events are read, and again while it says to wait.
    /// `is_draining` says that a later generation waits for the end of this epoch.
    pub(crate) fn poll(&mut self, request: &RequestCatchUp, is_draining: bool) -> Verdict {
        if self.waiting_events == 0 {
            return Verdict::Covered;
        }

        let progress = match take(&mut self.request) {
            Request::Awaited(progress) => progress,
            Request::Abandoned(progress) if progress() != CatchUp::Done => {
                return self.abandon(progress);
            }
            Request::Abandoned(_) | Request::None => request(),
        };
        match progress() {
            CatchUp::Outdated if is_draining => self.abandon(progress),
            CatchUp::Pending | CatchUp::Outdated => {
                self.request = Request::Awaited(progress);
                Verdict::Wait
            }
            CatchUp::Overdue => self.abandon(progress),
            CatchUp::Done => {
                self.cover(self.listed_ends.clone());
                self.waiting_events = 0;
                Verdict::Confirmed
            }
        }
    }

    fn abandon(&mut self, progress: CatchUpProgress) -> Verdict {
        self.request = Request::Abandoned(progress);
        self.unconfirmed_events += take(&mut self.waiting_events);
        Verdict::Unconfirmed
    }

    /// Whether a person has accepted the unconfirmed events, and its readers are still warned.
    pub(crate) fn owes_acceptance(&self) -> bool {
        self.wanted_acceptance_ms > self.accepted_ms
    }

    /// Forgets the accepted events. Returns the change of the result that ends their warning.
    pub(crate) fn accept(&mut self, worker: u32) -> Option<Vec<u8>> {
        if !self.owes_acceptance() {
            return None;
        }

        self.accepted_ms = self.wanted_acceptance_ms;
        let count = take(&mut self.unconfirmed_events);
        (count > 0).then(|| failure_change(&warning_key(worker), None::<&Failure>))
    }

    /// Returns the change of the result that tells its readers of the unconfirmed events.
    pub(crate) fn warning(&self, worker: u32) -> Vec<u8> {
        let failure = Failure {
            code: SqlState::DATA_EXCEPTION.0.to_owned(),
            message: UNCONFIRMED_LOOKUPS.to_owned(),
            count: self.unconfirmed_events,
            is_warning: true,
        };
        failure_change(&warning_key(worker), Some(&failure))
    }
}

fn warning_key(worker: u32) -> Vec<u8> {
    FailureOrigin::SkippedRecords.key(format!("lookups/{worker}").as_bytes())
}
