//! Reads the rows of a view. Its query has ksqlDB's dialect, so the engine runs it as a pull query.
//!
//! The thread of the statement polls that query, so that it takes turns and counts its input as any
//! scan does.
use super::Execution;
use crate::adhoc::tables::{SourceTable, select_all};
use postgres_wire::{Database as _, codes};
use query::{Error, Result, Scan, SqlState, Value};
use sql_plan::postgres::KsqlValue;
use sql_runtime::{
    request::reply::{Item, Rows},
    runtime::inline::{InlineQuery, InlineSlot},
};
use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll},
};

pub(super) struct ViewScan {
    execution: Arc<Execution>,
    table: Arc<SourceTable>,
    rows: Rows,
    query: InlineQuery,
    /// The unreadable records that have been counted.
    skipped: u64,
}

impl ViewScan {
    pub(super) fn open(table: Arc<SourceTable>, execution: Arc<Execution>) -> Result<Self> {
        let text = select_all(&table.source.name);
        let slot = InlineSlot::default();
        let start = execution.runner.ksql.select_view(
            &execution.access,
            &text,
            &execution.session,
            slot.clone(),
            execution.control.warnings.clone(),
        );
        let rows = execution.wait(pin!(start))?;

        let query = slot
            .0
            .lock()
            .take()
            .expect("a SELECT that has started is in its caller's slot");

        if rows.schema.as_ref() != Some(&table.source.schema) {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("the view {} has just changed; try again", table.table.name),
            ));
        }

        Ok(Self {
            execution,
            table,
            rows,
            query,
            skipped: 0,
        })
    }

    fn poll_item(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Item>>> {
        if self.rows.items.is_empty()
            && let Some(future) = &mut self.query.future
        {
            self.execution.check_interrupt()?;
            if future.as_mut().poll(context).is_ready() {
                self.query.future = None;
            }
            self.count_skipped();
            self.execution
                .count_read(self.query.read_bytes.swap(0, Relaxed))?;
        }
        self.rows.items.poll_recv(context).map(Ok)
    }

    fn count_skipped(&mut self) {
        let total = self.query.observer.unreadable_count();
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
        let item = execution.wait(pin!(poll_fn(|context| self.poll_item(context).map(Ok))))??;
        match item {
            Some(Item::Row(found)) => {
                for ((slot, value), column) in row
                    .iter_mut()
                    .zip(found.columns)
                    .zip(&self.table.source.schema.0)
                {
                    *slot = Value::from_sql(value, &column.kind);
                }
                Ok(true)
            }
            Some(Item::Failed(reason)) => Err(Error::new(codes::SYSTEM_ERROR, reason)),
            Some(Item::Final(_)) => Ok(false),
            _ => Err(Error::new(
                SqlState::QUERY_CANCELED,
                "the server has ended the query of a view",
            )),
        }
    }
}
