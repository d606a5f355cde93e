//! Reads the rows of a view. Its query has ksqlDB's dialect, which runs it as a pull query.
//!
//! The thread of the statement polls that query, so that it takes turns and counts its input as any
//! scan does.
use super::Execution;
use crate::adhoc::guest::{GuestTable, ViewRows};
use postgres_wire::Database as _;
use query::{Error, Result, Scan, SqlState, Value};
use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll},
};

pub(super) struct ViewScan {
    execution: Arc<Execution>,
    table: Arc<GuestTable>,
    rows: Box<dyn ViewRows>,
    /// The unreadable records that have been counted.
    skipped: u64,
}

impl ViewScan {
    pub(super) fn open(table: Arc<GuestTable>, execution: Arc<Execution>) -> Result<Self> {
        let warnings = execution.control.warnings.clone();
        let started = execution.wait(pin!(
            table.reader.read_view(execution.read_request(), warnings)
        ))?;
        let Some(rows) = started else {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("the view {} has just changed; try again", table.table.name),
            ));
        };

        Ok(Self {
            execution,
            table,
            rows,
            skipped: 0,
        })
    }

    fn poll_row(&mut self, context: &mut Context<'_>, row: &mut [Value]) -> Poll<Result<bool>> {
        if self.rows.needs_work() {
            self.execution.check_interrupt()?;
            let read_bytes = self.rows.work(context);
            self.count_skipped();
            self.execution.count_read(read_bytes)?;
        }
        self.rows.poll_row(context, row)
    }

    fn count_skipped(&mut self) {
        let total = self.rows.unreadable_count();
        let count = total - self.skipped;
        self.skipped = total;

        if count > 0 {
            let reason = || {
                format!(
                    "in the view {}, and the processing log says why",
                    self.table.table.name
                )
            };
            self.execution
                .runner
                .counters
                .skipped_records
                .fetch_add(count, Relaxed);
            self.execution.control.count_skipped(count, &reason);
        }
    }
}

impl Scan for ViewScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        let execution = Arc::clone(&self.execution);
        execution.wait(pin!(poll_fn(|context| self.poll_row(context, row).map(Ok))))?
    }
}
