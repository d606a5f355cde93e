//! The changes of one table that its target lacks.

use super::{
    inputs::Input,
    records::RecordKind,
    session::{Session, read_error},
};
use crate::{Error, Result, runtime::task::Context};
use bytes::Bytes;
use connect_api::table_sink::{CopyMode, CopyReason, RowOperation, TableTarget, TargetRow};
use host::clock::now_ms;
use std::time::Instant;
use table::{
    Loss, TableState,
    feed::{Bookmark, Feed, Selection},
};

/// A bookmark is renewed at this age, so that it never looks older than the log's tombstones.
const BOOKMARK_RENEWAL_MS: i64 = 6 * 3_600_000;

pub(super) struct Backlog {
    pub feed: Feed,
    /// What the target had stored when the feed began, or after the last round.
    pub stored: Option<String>,
    /// Set while the feed has all rows.
    pub copy: Option<CopyReason>,
    /// Whether the last delivery was merged into the target without some deletions.
    pub lacks_deletions: bool,
    /// The end of the moment at which the last round has left the target.
    pub settled_at: Option<i64>,
}

impl Backlog {
    /// With a reason for a `copy`, the bookmark does not count.
    pub(super) async fn begin(
        session: &Session,
        input: &Input,
        stored: Option<String>,
        copy: Option<CopyReason>,
    ) -> Result<Self> {
        let selection = match session.record_kind {
            Some(RecordKind::Alerts) => Selection::NewRows,
            // The key of a view's row means nothing to a reader of events.
            Some(RecordKind::Events) if input.format.is_view() => Selection::ChangesWithOldRows,
            _ => Selection::Changes,
        };
        let mut feed = Feed::from_start(&session.cluster, &input.log, selection)
            .await
            .map_err(read_error)?;
        if let Some(key) = &input.chosen_key {
            feed.choose_key(key.clone());
        }

        let mut backlog = Self {
            feed,
            stored,
            copy: None,
            lacks_deletions: false,
            settled_at: None,
        };
        backlog.copy = match backlog.bookmark() {
            Some(bookmark) if input.chosen_key.is_some() => {
                Box::pin(backlog.resume_shared(input, &bookmark, copy)).await?
            }
            _ if copy.is_some() => copy,
            None => Some(CopyReason::NoBookmark),
            Some(bookmark) => {
                let resumed = backlog
                    .feed
                    .resume(&bookmark, &input.format, now_ms())
                    .await;
                (!resumed.map_err(read_error)?).then_some(CopyReason::LostPosition)
            }
        };
        Ok(backlog)
    }

    /// A copy removes no row from a table that others write too, so it also needs the deletions
    /// since the bookmark. Returns the reason for a copy, if there is one.
    async fn resume_shared(
        &mut self,
        input: &Input,
        bookmark: &Bookmark,
        requested: Option<CopyReason>,
    ) -> Result<Option<CopyReason>> {
        let resumed = self.feed.resume(bookmark, &input.format, now_ms()).await;
        let needed = if resumed.map_err(read_error)? {
            (!self.feed.is_complete(bookmark)).then_some(CopyReason::NoBookmark)
        } else {
            Some(CopyReason::LostPosition)
        };

        let copy = requested.or(needed);
        if copy.is_some() {
            self.feed.resend_rows();
        }
        Ok(copy)
    }

    fn bookmark(&self) -> Option<Bookmark> {
        serde_json::from_str(self.stored.as_deref()?).ok()
    }

    /// Fails if the target has got a new bookmark from another history, because two copies of a
    /// cluster would replace each other's rows for ever. Returns the new `known_until_ms`.
    pub(super) fn check_writer(&self, known_until_ms: Option<i64>) -> Result<Option<i64>> {
        let written_ms = self.bookmark().map(|it| it.time_ms);
        let is_new = known_until_ms.is_some() && written_ms > known_until_ms;
        if is_new && self.copy == Some(CopyReason::LostPosition) {
            let message =
                "another copy of this cluster writes the target too; drop one of the sinks";
            return Err(Error::new(message).without_restart());
        }
        Ok(known_until_ms.max(written_ms))
    }

    /// Fails if a row that has left could stay in a shared table, until a person asks for a copy.
    /// The feed must be at a moment.
    pub(super) fn check_deletions(&self) -> Result<()> {
        if self.feed.has_unknown_deletions() && self.copy != Some(CopyReason::Refresh) {
            let message = "rows may have left while the sink was off, and their keys are no longer \
                           known; delete those in the target that the sink's input no longer has";
            return Err(Error::new(message).without_restart());
        }
        Ok(())
    }

    /// Whether the target has the rows of a copy, and shows them with the next transaction.
    pub(super) fn is_staged(&self) -> bool {
        self.stored.is_none() && self.copy.is_none()
    }

    /// From now on, the feed has the changes that follow the staged rows.
    pub(super) fn mark_staged(&mut self) {
        self.feed.mark_delivered();
        self.stored = None;
        self.copy = None;
    }

    pub(super) fn needs_commit(&self) -> bool {
        self.copy.is_some()
            || self.feed.pending_since_ms().is_some()
            || self
                .bookmark()
                .is_none_or(|it| now_ms() - it.time_ms > BOOKMARK_RENEWAL_MS)
    }

    pub(super) async fn end(&self, state: Option<&TableState>) -> Result<i64> {
        match state {
            Some(table) => Ok(table.partition().end),
            None => self.feed.end().await.map_err(read_error),
        }
    }

    /// A grant gives no history, whatever bookmark its holder has put into the target.
    pub(super) async fn read_visible(
        &mut self,
        session: &Session,
        input: &Input,
        state: Option<&TableState>,
        since_ms: Option<i64>,
    ) -> Result<()> {
        loop {
            self.feed.hide_history_before(since_ms);
            if !self.read(session, input, state).await? {
                *self = Self::begin(session, input, self.stored.take(), self.copy).await?;
                continue;
            }
            if self.copy.is_some() || !self.feed.has_hidden_changes() {
                return Ok(());
            }

            let copy = Some(CopyReason::LostPosition);
            *self = Self::begin(session, input, self.stored.take(), copy).await?;
        }
    }

    /// Returns `false` if the feed has waited for too long, so that a new one must take over.
    async fn read(
        &mut self,
        session: &Session,
        input: &Input,
        state: Option<&TableState>,
    ) -> Result<bool> {
        self.feed.check_log().await.map_err(read_error)?;
        let end = self.end(state).await?;
        if end < self.feed.position() {
            return Err(Error::blocked(format!(
                "the target is ahead of the last moment of {}",
                input.layout.name
            )));
        }

        loop {
            match self.feed.read(&input.format, end).await {
                Ok(true) => {}
                Ok(false) => return Ok(true),
                Err(table::Error::ExpiredChanges) => return Ok(false),
                Err(error) => return Err(read_error(error)),
            }
            session.step().await?;
        }
    }

    /// Returns the bookmark of a target that has all its changes.
    pub(super) fn next_bookmark(&self, time_ms: i64) -> String {
        serde_json::json!(self.feed.bookmark(time_ms)).to_string()
    }

    /// Notes that the target has all its changes, and perhaps a new bookmark.
    pub(super) fn settle(&mut self, committed: Option<String>) {
        self.settled_at = Some(self.feed.position());
        if committed.is_some() {
            self.feed.mark_delivered();
            self.stored = committed;
            self.copy = None;
        }
    }

    /// Returns some deleted or some new rows as the target gets them, or `None` after the last.
    pub(super) fn next_page(
        &mut self,
        session: &Session,
        input: &Input,
        operation: RowOperation,
        cursor: &mut Bytes,
    ) -> Result<Option<Vec<TargetRow>>> {
        let page = match operation {
            RowOperation::Delete => self.feed.next_deletions(&input.format, cursor),
            RowOperation::Upsert => self.feed.next_rows(&input.format, cursor),
        };
        let mut page = page.map_err(read_error)?;
        if let Some(rows) = &mut page {
            input.convert(session, rows)?;
        }
        Ok(page)
    }

    /// Sends all that the target lacks. `rows` is how many the table has at this moment, if its
    /// journal says so.
    pub(super) async fn send_all(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
        input: &Input,
        rows: Option<u64>,
    ) -> Result<()> {
        let mode = match self.copy {
            Some(reason) => {
                let begun = target.begin_copy(&input.layout, reason);
                Context::within(session.stall, "the start of a copy", begun).await?
            }
            None => CopyMode::Merge,
        };
        if let Some(opening) = self.feed.opening_bookmark(now_ms()) {
            let bookmark = serde_json::json!(opening).to_string();
            let committed = target.commit(&input.layout, &bookmark);
            Context::within(session.stall, "the start of a copy", committed).await?;
        }
        self.lacks_deletions = mode == CopyMode::Merge && self.feed.has_hidden_changes();
        if mode == CopyMode::Merge {
            self.send(session, target, input, RowOperation::Delete)
                .await?;
        }

        // If compaction has removed rows of this moment, the next round has their successors.
        let sent = self
            .send(session, target, input, RowOperation::Upsert)
            .await?;
        if self.copy.is_some() && rows.is_some_and(|rows| rows != sent) {
            return Err(read_error(Loss::Shortened(input.log.name.clone()).into()));
        }
        Ok(())
    }

    /// Ends a round whose rows were sent.
    pub(super) async fn commit(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
        input: &Input,
    ) -> Result<()> {
        let bookmark = self.next_bookmark(now_ms());
        let began = Instant::now();
        // Committing a large copy takes as long as it takes.
        let limit = session.stall.filter(|_| self.copy.is_none());
        let committed =
            Context::within(limit, "the commit", target.commit(&input.layout, &bookmark)).await;
        session
            .metrics
            .committed(committed.is_ok(), began.elapsed());
        committed?;

        self.settle(Some(bookmark));
        Ok(())
    }

    /// Returns how many rows it has sent.
    async fn send(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
        input: &Input,
        operation: RowOperation,
    ) -> Result<u64> {
        let mut sent = 0;
        let mut cursor = Bytes::new();
        while let Some(rows) = self.next_page(session, input, operation, &mut cursor)? {
            session.step().await?;
            let count = rows.len();
            if count == 0 {
                continue;
            }

            let began = Instant::now();
            let written = target.write(&input.layout, operation, rows);
            Context::within(session.stall, "a write", written).await?;
            session.count_rows(count, began);

            sent += count as u64;
            if self.copy.is_some() {
                session.update(&input.name, |it| it.status.rows = Some(sent));
            }
        }
        Ok(sent)
    }
}
