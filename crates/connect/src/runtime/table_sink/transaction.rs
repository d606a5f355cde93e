//! Writes what some tables have read in one transaction of the target.

use super::{backlog::Backlog, delivery::Delivery, inputs::Input, session::Session};
use crate::runtime::task::Context;
use bytes::Bytes;
use connect_api::table_sink::{JointTable, JointTarget, RowOperation, Setback, TargetTransaction};
use host::clock::now_ms;
use std::time::Instant;

/// All tables must be at a moment, and need no copy. Those without changes are only looked at.
/// Returns whether anything was written.
pub(super) async fn commit(
    session: &Session,
    target: &mut dyn JointTarget,
    deliveries: &mut [&mut Delivery],
) -> Result<bool, Setback> {
    let time_ms = now_ms();
    let mut parts = Vec::from_iter(deliveries.iter_mut().filter_map(|it| it.part(time_ms)));
    let has_writes = parts.iter().any(|it| it.next.is_some());

    let tables = Vec::from_iter(parts.iter().map(|part| JointTable {
        layout: &part.input.layout,
        stored: part.backlog.stored.as_deref(),
        next: part.next.as_deref(),
    }));
    let mut transaction = if tables.iter().any(|it| it.stored.is_none()) {
        // Swapping a large copy takes as long as it takes.
        target.begin(&tables).await?
    } else {
        within(session, "the start of a transaction", target.begin(&tables)).await?
    };

    for part in parts.iter_mut().filter(|it| it.next.is_some()) {
        // Only now is it certain that no other writer has stored a bookmark before this time.
        *part.known_until_ms = (*part.known_until_ms).max(Some(time_ms));
        Box::pin(part.send(session, &mut *transaction)).await?;
    }

    let began = Instant::now();
    let committed = within(session, "the commit", transaction.commit()).await;
    if has_writes {
        session
            .metrics
            .committed(committed.is_ok(), began.elapsed());
    }
    committed?;

    for part in parts {
        part.backlog.settle(part.next);
    }
    Ok(has_writes)
}

/// The share of one table in a transaction.
pub(super) struct Part<'a> {
    pub input: &'a Input,
    pub backlog: &'a mut Backlog,
    pub known_until_ms: &'a mut Option<i64>,
    /// Its new bookmark, if it needs one.
    pub next: Option<String>,
}

impl Part<'_> {
    async fn send(
        &mut self,
        session: &Session,
        transaction: &mut dyn TargetTransaction,
    ) -> Result<(), Setback> {
        use RowOperation::{Delete, Upsert};

        let layout = &self.input.layout;
        // Each step has the changes that it takes, and what the target does with their rows.
        let steps: &[_] = if transaction.needs_room(&layout.name) {
            &[(Delete, Delete), (Upsert, Delete), (Upsert, Upsert)]
        } else {
            &[(Delete, Delete), (Upsert, Upsert)]
        };

        for &(changes, operation) in steps {
            let mut cursor = Bytes::new();
            while let Some(rows) = self
                .backlog
                .next_page(session, self.input, changes, &mut cursor)
                .map_err(|error| Setback::Table(layout.name.clone(), error))?
            {
                // A pause takes effect afterwards, because the transaction holds locks.
                session.step_without_pause().await;

                let count = rows.len();
                let began = Instant::now();
                within(
                    session,
                    "a write",
                    transaction.write(layout, operation, rows),
                )
                .await?;
                if changes == operation {
                    session.count_rows(count, began);
                }
            }
        }
        Ok(())
    }
}

async fn within<T>(
    session: &Session,
    what: &str,
    call: impl Future<Output = Result<T, Setback>>,
) -> Result<T, Setback> {
    let outcome = Context::within(session.stall, what, async { Ok(call.await) }).await;
    outcome.map_err(Setback::Target)?
}
