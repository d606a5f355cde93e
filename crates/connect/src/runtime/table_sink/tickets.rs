//! Pure: how far each table has got with the open `FLUSH`, `CHECK` and `REFRESH` requests.
//!
//! A request has one ticket for each of its tables, and is answered when all of them are done.

use super::{
    delivery::{EPOCH_BACKOFF, EPOCH_TIMEOUT, MIN_BACKOFF, NO_WHOLE_RESULT, REQUEST_RETRIES},
    session::{one_line, wait_for},
};
use crate::Error;
use connect_api::managed::{PendingRequest, TableAction, TableComparison};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

pub(super) type RequestId = u64;

pub(super) struct Tickets {
    /// How long `FLUSH` and `REFRESH` wait for a table that is locked.
    patience: Option<Duration>,
    next_id: RequestId,
    requests: BTreeMap<RequestId, Request>,
}

struct Request {
    pending: PendingRequest,
    tickets: BTreeMap<String, Ticket>,
}

struct Ticket {
    action: TableAction,
    stage: Stage,
    /// Only the attempts that begin after this count.
    since: Instant,
    next_attempt: Instant,
    failures: usize,
    /// When a view was first found within an epoch.
    unfinished_since: Option<Instant>,
}

impl Ticket {
    /// Counts a failure, and returns whether that ends the wait.
    fn gives_up(&mut self, error: &Error, patience: Option<Duration>, now: Instant) -> bool {
        let waits_for_lock = error.is_blocked()
            && self.action != TableAction::Check
            && patience.is_none_or(|limit| now < self.since + limit);

        // An outage fails many tables at once, which is one attempt.
        if now >= self.next_attempt {
            self.failures += usize::from(!waits_for_lock);
            self.next_attempt = now + MIN_BACKOFF;
        }
        !error.is_retriable() || self.failures > REQUEST_RETRIES
    }
}

#[derive(PartialEq)]
enum Stage {
    /// The table has not been told yet to send all rows.
    Refresh,
    /// It waits until the table takes part in a transaction of all tables.
    Arrival,
    /// It waits for a connection on which to read the table back.
    Turn,
    Comparison,
    Done(TableComparison),
}

impl Tickets {
    pub(super) fn new(patience: Option<Duration>) -> Self {
        Self {
            patience,
            next_id: 0,
            requests: BTreeMap::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn admit(
        &mut self,
        pending: PendingRequest,
        tables: &[String],
        now: Instant,
    ) -> RequestId {
        let action = pending.request.action;
        let ticket = || Ticket {
            action,
            stage: match action {
                TableAction::Refresh => Stage::Refresh,
                TableAction::Check | TableAction::Flush => Stage::Arrival,
            },
            since: now,
            next_attempt: now,
            failures: 0,
            unfinished_since: None,
        };
        let tickets = tables.iter().map(|it| (it.clone(), ticket())).collect();

        self.next_id += 1;
        self.requests
            .insert(self.next_id, Request { pending, tickets });
        self.next_id
    }

    /// Returns whether somebody has asked for all rows of a table since the last call.
    pub(super) fn take_refresh(&mut self, table: &str, now: Instant) -> bool {
        let mut is_requested = false;
        for ticket in self.at_stage(table, Stage::Refresh) {
            ticket.stage = Stage::Arrival;
            ticket.since = now;
            is_requested = true;
        }
        is_requested
    }

    /// Whether a table is due for an attempt, whatever its own backoff is.
    pub(super) fn wants(&self, table: &str, now: Instant) -> bool {
        let mut tickets = self
            .requests
            .values()
            .filter_map(|it| it.tickets.get(table));
        tickets.any(|it| it.stage == Stage::Arrival && it.next_attempt <= now)
    }

    pub(super) fn note_arrival(&mut self, table: &str) {
        for ticket in self.at_stage(table, Stage::Arrival) {
            ticket.stage = match ticket.action {
                TableAction::Check => Stage::Turn,
                _ => Stage::Done(TableComparison::new(table)),
            };
        }
    }

    /// Notes that a view is within an epoch.
    pub(super) fn note_unfinished(&mut self, table: &str, now: Instant) {
        for ticket in self.at_stage(table, Stage::Arrival) {
            ticket.next_attempt = now + EPOCH_BACKOFF;
            if now > *ticket.unfinished_since.get_or_insert(now) + EPOCH_TIMEOUT {
                ticket.stage = Stage::Done(failure(table, NO_WHOLE_RESULT.to_owned()));
            }
        }
    }

    pub(super) fn note_failure(
        &mut self,
        table: &str,
        error: &Error,
        began: Instant,
        now: Instant,
    ) {
        let patience = self.patience;
        for ticket in self.at_stage(table, Stage::Arrival) {
            if ticket.since <= began && ticket.gives_up(error, patience, now) {
                ticket.stage = Stage::Done(failure(table, one_line(error)));
            }
        }
    }

    /// Notes the failure of a table for all the others, which wait for it.
    pub(super) fn note_failure_of_awaited(
        &mut self,
        awaited: &str,
        error: &Error,
        began: Instant,
        now: Instant,
    ) {
        let patience = self.patience;
        let tickets = self.requests.values_mut().flat_map(|it| &mut it.tickets);
        for (table, ticket) in tickets {
            let is_waiting = table.as_str() != awaited && ticket.stage == Stage::Arrival;
            if is_waiting && ticket.since <= began && ticket.gives_up(error, patience, now) {
                let reason = format!("{}: {}", wait_for(awaited), one_line(error));
                ticket.stage = Stage::Done(failure(table, reason));
            }
        }
    }

    /// Returns the next table to read back. The caller must `complete` or `repeat` its ticket.
    pub(super) fn next_comparison(&mut self) -> Option<(RequestId, String)> {
        self.requests.iter_mut().find_map(|(id, request)| {
            let mut tickets = request.tickets.iter_mut();
            let (table, ticket) = tickets.find(|(_, it)| it.stage == Stage::Turn)?;
            ticket.stage = Stage::Comparison;
            Some((*id, table.clone()))
        })
    }

    /// Lets a ticket wait for its table again, which has left the transactions since its arrival.
    pub(super) fn repeat(&mut self, id: RequestId, table: &str) {
        self.set_stage(id, table, Stage::Arrival);
    }

    pub(super) fn complete(
        &mut self,
        id: RequestId,
        table: &str,
        outcome: Result<TableComparison, Error>,
    ) {
        let found = outcome.unwrap_or_else(|error| failure(table, one_line(&error)));
        self.set_stage(id, table, Stage::Done(found));
    }

    /// Removes the requests that are done, and returns their answers. These leave out the tables
    /// that the sink no longer has.
    pub(super) fn take_answers(
        &mut self,
        is_listed: impl Fn(&str) -> bool,
    ) -> Vec<(PendingRequest, Vec<TableComparison>)> {
        let is_done = |_: &RequestId, request: &mut Request| {
            request.tickets.retain(|table, _| is_listed(table));
            request
                .tickets
                .values()
                .all(|it| matches!(it.stage, Stage::Done(_)))
        };
        let result = |ticket: Ticket| match ticket.stage {
            Stage::Done(found) => Some(found),
            _ => None,
        };

        let done = self.requests.extract_if(.., is_done);
        done.map(|(_, it)| {
            (
                it.pending,
                it.tickets.into_values().filter_map(result).collect(),
            )
        })
        .collect()
    }

    fn set_stage(&mut self, id: RequestId, table: &str, stage: Stage) {
        let request = self.requests.get_mut(&id);
        if let Some(ticket) = request.and_then(|it| it.tickets.get_mut(table)) {
            ticket.stage = stage;
        }
    }

    fn at_stage(&mut self, table: &str, stage: Stage) -> impl Iterator<Item = &mut Ticket> {
        let tickets = self
            .requests
            .values_mut()
            .filter_map(move |it| it.tickets.get_mut(table));
        tickets.filter(move |it| it.stage == stage)
    }
}

fn failure(table: &str, reason: String) -> TableComparison {
    TableComparison {
        error: Some(reason),
        ..TableComparison::new(table)
    }
}
