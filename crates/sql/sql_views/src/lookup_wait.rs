//! Holds an epoch until the tables of its lookups have what their databases have committed.
//!
//! A program commits an order, and then sends its payment. So a request to the database's source
//! that is made after the payment was written also covers the order.
use super::{
    event_time::Ends,
    report::Report,
    results::{Failure, FailureOrigin, failure_change},
};
use client::TopicPartition;
use query::SqlState;
use std::mem::take;
use streams::InputRecord;
use table::results::UNCONFIRMED_LOOKUPS;

/// How far the sources are with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatchUp {
    /// They have yet to respond.
    Pending,
    /// The same, but events must not wait any longer.
    Overdue,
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
    pub(crate) fn restore(&mut self, report: &Report, accepted_ms: i64) {
        self.accepted_ms = report.lookups_accepted_ms;
        self.wanted_acceptance_ms = accepted_ms;
        self.waiting_events = report.waiting_lookups;
        self.unconfirmed_events = report.unconfirmed_lookups;
    }

    pub(crate) fn add_to(&self, report: &mut Report) {
        report.waiting_lookups = self.waiting_events;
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

    /// Must be called when an epoch's events are read, and again while it says to wait.
    pub(crate) fn poll(&mut self, request: &RequestCatchUp) -> Verdict {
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
            CatchUp::Pending => {
                self.request = Request::Awaited(progress);
                Verdict::Wait
            }
            CatchUp::Overdue => self.abandon(progress),
            CatchUp::Done => {
                self.covered_ends.clone_from(&self.listed_ends);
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
