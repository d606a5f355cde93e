//! `FLUSH`, `CHECK` and `REFRESH`. Each is answered when readers see a moment after its arrival.

use super::{Capture, within, write_failure};
use crate::cdc::names::TableId;
use connect_api::{
    Error, Result,
    managed::{PendingRequest, TableAction, TableComparison},
};
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct OpenRequests(Vec<OpenRequest>);

struct OpenRequest {
    pending: PendingRequest,
    /// The tables that no snapshot has read for it yet.
    unread: BTreeSet<TableId>,
    found: Vec<TableComparison>,
}

impl OpenRequests {
    pub(super) fn wants(&self, id: &TableId) -> bool {
        self.0.iter().any(|it| it.unread.contains(id))
    }

    pub(super) fn refreshes(&self, id: &TableId) -> bool {
        self.0
            .iter()
            .any(|it| it.pending.request.action == TableAction::Refresh && it.unread.contains(id))
    }

    pub(super) fn note(&mut self, id: &TableId, found: &TableComparison) {
        for request in &mut self.0 {
            if request.unread.remove(id) {
                request.found.push(found.clone());
            }
        }
    }

    pub(super) fn fail(self, error: &Error) {
        for request in self.0 {
            request.pending.answer(Err(Error::new(error.to_string())));
        }
    }
}

impl Capture<'_> {
    pub(super) async fn take_requests(&mut self) -> Result<()> {
        // All requests share the mark. If each new one moved it, the log might never reach it.
        if !self.requests.0.is_empty() || self.context.requests.lock().await.is_empty() {
            return Ok(());
        }

        // A check is about the tables as readers get them, so migrations are followed first.
        self.review_catalog().await?;
        if self.needs_snapshot() {
            return Ok(());
        }

        let requests = self.context.requests.clone();
        while let Ok(pending) = requests.lock().await.try_recv() {
            self.take_request(pending);
        }
        if self.requests.0.len() > 1 {
            // The later ones may have come after the review.
            self.review_catalog().await?;
        }
        within(self.query_timeout(), self.database.mark_end()).await
    }

    pub(super) fn take_request(&mut self, pending: PendingRequest) {
        let request = &pending.request;
        let mut unread = BTreeSet::new();
        for (id, table) in &mut self.tables {
            if request.action != TableAction::Flush
                && request.table.as_ref().is_none_or(|it| *it == table.name)
            {
                unread.insert(id.clone());
                if request.action == TableAction::Refresh {
                    table.make_stale("REFRESH asks for it");
                }
            }
        }

        if let Some(name) = request
            .table
            .as_ref()
            .filter(|_| unread.is_empty() && request.action != TableAction::Flush)
        {
            let message = format!("the source {} has no table {name}", self.source().name);
            return pending.answer(Err(Error::new(message)));
        }
        self.requests.0.push(OpenRequest {
            pending,
            unread,
            found: Vec::new(),
        });
    }

    /// Must be called when all that was read is published.
    pub(super) async fn answer_requests(&mut self) -> Result<()> {
        if self.requests.0.is_empty() || !self.database.is_at_mark() {
            return Ok(());
        }

        self.writer.until_visible().await.map_err(write_failure)?;
        for request in self.requests.0.drain(..) {
            request.pending.answer(Ok(request.found));
        }
        Ok(())
    }
}
