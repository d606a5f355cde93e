//! Runs the expressions of a step with the clock and the processing log of their host.
use super::{FailedRows, Host, is_reading_state, rows::Row};
use crate::{
    eval::{LogEntry, OVER_BUDGET, Scratch, budget_bytes, cost},
    text::Expression,
};
use host::random_seed;
use std::{
    cell::{Cell, RefCell},
    sync::Arc,
};

/// How many budgets later steps may spend on all rows that table functions make of one.
const EXPLODED_BUDGETS: u64 = 8;
/// What each of these rows takes on its way to the sink, besides its values.
const ROW_BYTES: usize = 512;

thread_local! {
    static SCRATCH: RefCell<Option<Scratch>> = const { RefCell::new(None) };
    /// What the rows of table functions have taken outside of expressions. It wraps around.
    static COPIED_BYTES: Cell<u64> = const { Cell::new(0) };
}

/// Counts a row that a step after a table function has made without an expression.
pub(super) fn count_copy(row: &Row) {
    count_bytes(row.iter().map(cost).sum());
}

fn count_bytes(bytes: usize) {
    COPIED_BYTES.set(COPIED_BYTES.get().wrapping_add(bytes as u64));
}

/// Fails the record if the log has a fatal error. The operators of `streams` take closures that
/// cannot fail, and catch what unwinds.
#[cold]
pub(super) fn stop_if_fatal(scratch: &mut Scratch) {
    if let Some(error) = scratch.log.iter().find_map(LogEntry::fatal_error) {
        scratch.log.clear();
        std::panic::resume_unwind(Box::new(streams::BoxError::from(error)));
    }
}

#[derive(Clone)]
pub(super) struct Evaluator {
    pub host: Arc<Host>,
    /// Only functions can ask for the time. Reading it costs more than most expressions.
    reads_clock: bool,
    failed_rows: FailedRows,
}

impl Evaluator {
    pub(super) fn new<'a>(
        host: &Arc<Host>,
        expressions: impl IntoIterator<Item = &'a Expression>,
    ) -> Self {
        let has_call =
            |expression: &Expression| expression.any(&|part| matches!(part, Expression::Call(_)));
        Self {
            host: Arc::clone(host),
            reads_clock: expressions.into_iter().any(has_call),
            failed_rows: FailedRows::None,
        }
    }

    /// Lets some failures fail the row, so that the error policy gets its record.
    pub(super) fn failing(self, failed_rows: FailedRows) -> Self {
        Self {
            failed_rows,
            ..self
        }
    }

    /// Runs the expressions, and hands on what they logged.
    pub(super) fn run<R>(&self, run: impl FnOnce(&mut Scratch) -> R) -> R {
        SCRATCH.with_borrow_mut(|scratch| {
            let scratch =
                scratch.get_or_insert_with(|| Scratch::new((self.host.now)(), random_seed()));
            if self.reads_clock {
                scratch.now_ms = (self.host.now)();
            }
            let result = scratch.share_budget(run);
            if !scratch.log.is_empty() {
                self.report(scratch);
            }
            result
        })
    }

    /// Ends the rows of a table function once the later steps have built too much of them.
    pub(super) fn within_budget<I: Iterator>(
        &self,
        rows: I,
    ) -> impl Iterator<Item = I::Item> + use<I> {
        let spent = || {
            SCRATCH
                .with_borrow(|scratch| scratch.as_ref().map_or(0, Scratch::spent))
                .wrapping_add(COPIED_BYTES.get())
        };
        let limit = (budget_bytes() as u64).saturating_mul(EXPLODED_BUDGETS);
        let host = Arc::clone(&self.host);
        let before = spent();
        rows.take_while(move |_| {
            count_bytes(ROW_BYTES);
            let has_room = spent().wrapping_sub(before) <= limit;
            if !has_room {
                let message =
                    format!("The remaining rows of a table function are skipped: {OVER_BUDGET}");
                (host.log)(LogEntry {
                    message,
                    cause: OVER_BUDGET.to_owned(),
                });
            }
            has_room
        })
    }

    #[cold]
    fn report(&self, scratch: &mut Scratch) {
        let fails_row = match scratch.log.iter().find_map(LogEntry::fatal_error) {
            Some(_) => self.failed_rows != FailedRows::None && scratch.is_out_of_fuel(),
            None => self.failed_rows == FailedRows::All,
        };
        if fails_row
            && let Some(LogEntry { message, cause }) = std::mem::take(&mut scratch.log).pop()
        {
            let reason = if message.contains(&cause) {
                message
            } else {
                format!("{message}: {cause}")
            };
            std::panic::resume_unwind(Box::new(streams::BoxError::from(reason)));
        }

        stop_if_fatal(scratch);
        scratch
            .log
            .drain(..)
            .filter(|_| !is_reading_state())
            .for_each(&self.host.log);
    }
}

#[cfg(test)]
mod tests;
