//! Brings the changes of one table to the target, in rounds that end at moments.

use super::{
    comparison,
    inputs::{Input, Inputs},
    records::RecordKind,
    session::{Session, one_line, read_error},
};
use crate::{Error, Result, runtime::task::Context};
use bytes::Bytes;
use connect_api::{
    managed::{TableAction, TableComparison, TablePhase},
    table_sink::{CopyMode, CopyReason, RowOperation},
};
use host::clock::now_ms;
use std::time::{Duration, Instant};
use table::{
    Loss, TableState,
    feed::{Bookmark, Feed, Selection},
    manifest::{Origin, Relation},
};
use tokio::time::sleep;

/// A table without changes has a round at most so often. It finds a target that was dropped.
const IDLE_INTERVAL: Duration = Duration::from_secs(15);
/// Its bookmark is renewed at this age, so that it never looks older than the log's tombstones.
const BOOKMARK_RENEWAL_MS: i64 = 6 * 3_600_000;
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// How long a request waits for a view to end its epoch, and how often it looks.
const EPOCH_TIMEOUT: Duration = Duration::from_secs(30);
const EPOCH_BACKOFF: Duration = Duration::from_millis(100);
/// How often a request repeats a round that an outage has ended.
const REQUEST_RETRIES: usize = 2;

const HIDDEN_DELETIONS: &str = "deletions from before the grant are not sent; if the target has \
    rows from that time, empty it and run REFRESH SINK";

pub(super) struct Delivery {
    pub relation: Relation,
    input: Option<Input>,
    backlog: Option<Backlog>,
    /// When the last round ended.
    last_round: Option<Instant>,
    last_commit: Option<Instant>,
    /// No bookmark that this task has accepted or written is later than this.
    known_until_ms: Option<i64>,
    retry: Option<Retry>,
    is_refresh_requested: bool,
    /// Whether the last look has found nothing to deliver.
    is_caught_up: bool,
}

/// What the target lacks.
struct Backlog {
    feed: Feed,
    /// What the target had stored when the feed began, or after the last round.
    stored: Option<String>,
    /// Set while the feed has all rows.
    copy: Option<CopyReason>,
    /// Whether the last delivery was merged into the target without some deletions.
    lacks_deletions: bool,
}

/// When a round follows one that has failed.
#[derive(Clone, Copy)]
enum Retry {
    After(Duration),
    OnRequest,
}

impl Delivery {
    pub(super) fn new(relation: Relation) -> Self {
        Self {
            relation,
            input: None,
            backlog: None,
            last_round: None,
            last_commit: None,
            known_until_ms: None,
            retry: None,
            is_refresh_requested: false,
            is_caught_up: false,
        }
    }

    /// Whether only a new moment in its journal can give it work.
    pub(super) fn is_at_rest(&self) -> bool {
        self.is_caught_up && matches!(self.relation.origin, Origin::Table { .. })
    }

    /// Returns the time of its last round, if it has no changes and its target is due for a look.
    pub(super) fn idle_since(&self, now: Instant) -> Option<Instant> {
        self.last_round
            .filter(|at| self.is_caught_up && now >= *at + IDLE_INTERVAL)
    }

    /// Makes a round if one is due. Its error goes into the status.
    pub(super) async fn advance(&mut self, session: &mut Session, inputs: &mut Inputs) {
        match self.is_due(session, inputs).await {
            Ok(false) => {}
            Ok(true) => self.force_round(session, inputs).await,
            Err(error) => self.note(session, Some(&error)),
        }
        session.table(&self.relation).upstream = inputs.upstream(&self.relation);
    }

    pub(super) async fn force_round(&mut self, session: &mut Session, inputs: &mut Inputs) {
        let outcome = Box::pin(self.round(session, inputs)).await;
        self.note(session, outcome.as_ref().err());
    }

    pub(super) async fn answer(
        &mut self,
        action: TableAction,
        session: &mut Session,
        inputs: &mut Inputs,
    ) -> Result<TableComparison> {
        if action == TableAction::Refresh {
            self.backlog = None;
            self.is_refresh_requested = true;
            session.table(&self.relation).rounding = None;
        }

        if action == TableAction::Check
            && let Some(reason) = inputs.upstream(&self.relation).error
        {
            return Err(Error::new(reason));
        }

        let began = Instant::now();
        let mut retries = 0;
        loop {
            let outcome = self.round(session, inputs).await;
            self.note(session, outcome.as_ref().err());
            if outcome.as_ref().is_err_and(Error::is_retriable) && retries < REQUEST_RETRIES {
                retries += 1;
                sleep(MIN_BACKOFF).await;
                continue;
            }
            if outcome? {
                break;
            }
            if began.elapsed() > EPOCH_TIMEOUT {
                return Err(Error::new(
                    "the view has no whole result yet; run FLUSH, and try again",
                ));
            }
            sleep(EPOCH_BACKOFF).await;
        }

        let upstream = inputs.upstream(&self.relation);
        session.table(&self.relation).upstream = upstream.clone();
        match (action, &self.input, &self.backlog) {
            (TableAction::Check, Some(input), Some(backlog)) => {
                let end = backlog.feed.position();
                let mut found = Box::pin(comparison::compare(session, input, end)).await?;
                // The target can equal a relation that is itself wrong.
                found.examples.extend(upstream.warnings);
                found
                    .examples
                    .extend(session.table(&self.relation).rounding.clone());
                Ok(found)
            }
            _ => Ok(TableComparison::new(&self.relation.name)),
        }
    }

    async fn is_due(&mut self, session: &mut Session, inputs: &mut Inputs) -> Result<bool> {
        let idle_time = self.last_round.map_or(Duration::MAX, |at| at.elapsed());
        let (input, backlog) = match (self.retry, &self.input, &self.backlog) {
            (Some(Retry::OnRequest), ..) => return Ok(false),
            (Some(Retry::After(backoff)), ..) => return Ok(idle_time >= backoff),
            (None, Some(input), Some(backlog)) => (input, backlog),
            _ => return Ok(true),
        };

        let state = inputs.state(&self.relation).await?;
        self.is_caught_up = input.describes(state.as_ref())
            && backlog.end(state.as_ref()).await? == backlog.feed.position();
        if self.is_caught_up {
            return Ok(false);
        }
        session
            .table(&self.relation)
            .behind_since_ms
            .get_or_insert_with(now_ms);
        Ok(self
            .last_commit
            .is_none_or(|at| at.elapsed() >= session.interval))
    }

    /// Returns whether the target has reached a moment. A view may be within an epoch.
    async fn round(&mut self, session: &mut Session, inputs: &mut Inputs) -> Result<bool> {
        let state = inputs.state(&self.relation).await?;
        let input = match self.input.take().filter(|it| it.describes(state.as_ref())) {
            Some(known) => known,
            None => {
                self.backlog = None;
                session.context.report_topic(&self.relation.topic);
                inputs.describe(&self.relation)?
            }
        };
        let input = &*self.input.insert(input);

        let stall = session.context.stall;
        let stored = Context::within(
            stall,
            "opening the table",
            session.target.open(&input.layout),
        )
        .await?;
        let mut backlog = match self.backlog.take().filter(|it| it.stored == stored) {
            Some(known) => known,
            None => {
                Box::pin(Backlog::begin(
                    session,
                    input,
                    stored,
                    self.is_refresh_requested.then_some(CopyReason::Refresh),
                ))
                .await?
            }
        };
        self.known_until_ms = backlog.check_writer(self.known_until_ms)?;
        if backlog.copy.is_some() && self.retry.is_none() {
            session.table(&self.relation).status.phase = TablePhase::Copying;
        }

        let visible_since_ms = inputs.visible_since_ms(&self.relation);
        Box::pin(backlog.read_visible(session, input, state.as_ref(), visible_since_ms)).await?;
        let backlog = self.backlog.insert(backlog);
        let progress = session.table(&self.relation);
        match backlog.copy {
            Some(_) => progress.behind_since_ms = progress.behind_since_ms.or(Some(now_ms())),
            None => progress.behind_since_ms = backlog.feed.pending_since_ms(),
        }
        if !backlog
            .feed
            .is_at_moment(&input.format)
            .map_err(read_error)?
        {
            return Ok(false);
        }

        let rows = state.as_ref().map(|it| it.partition().rows);
        if backlog.needs_commit() {
            let delivered = Box::pin(backlog.deliver(session, input, rows)).await;
            self.known_until_ms = self.known_until_ms.max(Some(now_ms()));
            delivered?;
            self.last_commit = Some(Instant::now());
            self.is_refresh_requested = false;
        }

        let mut warnings = session.target.warnings(&self.relation.name);
        warnings.extend(backlog.feed.warning());
        warnings.extend(backlog.lacks_deletions.then(|| HIDDEN_DELETIONS.to_owned()));
        let progress = session.table(&self.relation);
        progress.behind_since_ms = None;
        progress.status.rows = rows;
        progress.status.warnings = warnings;
        Ok(true)
    }

    /// Notes how a round has ended.
    fn note(&mut self, session: &mut Session, error: Option<&Error>) {
        self.last_round = Some(Instant::now());
        self.is_caught_up &= error.is_none();
        self.retry = error.map(|error| match self.retry {
            _ if !error.allows_restart() => Retry::OnRequest,
            Some(Retry::After(backoff)) => Retry::After((2 * backoff).min(MAX_BACKOFF)),
            _ => Retry::After(MIN_BACKOFF),
        });

        let name = &self.relation.name;
        let reason = error
            .filter(|it| !it.is_retriable())
            .map(|error| match self.retry {
                Some(Retry::OnRequest) => format!(
                    "{}; to send all rows again, run REFRESH SINK {} TABLE {}",
                    one_line(error),
                    session.name,
                    sql_values::quote_identifier(name)
                ),
                _ => one_line(error),
            });
        if reason.is_some() && session.table(&self.relation).status.error.is_none() {
            let task = &session.context.id;
            tracing::error!(%task, table = name, "the table has stopped; SHOW SINK says why");
        }

        let progress = session.table(&self.relation);
        progress.status.phase = match &self.backlog {
            _ if reason.is_some() => TablePhase::Stopped,
            Some(Backlog { copy: None, .. }) => TablePhase::Following,
            _ => TablePhase::Copying,
        };
        progress.status.error = reason;
        progress.outage = error.filter(|it| it.is_retriable()).map(one_line);
    }
}

impl Backlog {
    /// With a reason for a `copy`, the bookmark does not count.
    async fn begin(
        session: &mut Session,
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
        let feed = Feed::from_start(&session.cluster, &input.log, selection)
            .await
            .map_err(read_error)?;

        let mut backlog = Self {
            feed,
            stored,
            copy: None,
            lacks_deletions: false,
        };
        backlog.copy = match backlog.bookmark() {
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

    fn bookmark(&self) -> Option<Bookmark> {
        serde_json::from_str(self.stored.as_deref()?).ok()
    }

    /// Fails if the target has got a new bookmark from another history, because two copies of a
    /// cluster would replace each other's rows for ever. Returns the new `known_until_ms`.
    fn check_writer(&self, known_until_ms: Option<i64>) -> Result<Option<i64>> {
        let written_ms = self.bookmark().map(|it| it.time_ms);
        let is_new = known_until_ms.is_some() && written_ms > known_until_ms;
        if is_new && self.copy == Some(CopyReason::LostPosition) {
            let message =
                "another copy of this cluster writes the target too; drop one of the sinks";
            return Err(Error::new(message).without_restart());
        }
        Ok(known_until_ms.max(written_ms))
    }

    fn needs_commit(&self) -> bool {
        self.copy.is_some()
            || self.feed.pending_since_ms().is_some()
            || self
                .bookmark()
                .is_none_or(|it| now_ms() - it.time_ms > BOOKMARK_RENEWAL_MS)
    }

    async fn end(&self, state: Option<&TableState>) -> Result<i64> {
        match state {
            Some(table) => Ok(table.partition().end),
            None => self.feed.end().await.map_err(read_error),
        }
    }

    /// A grant gives no history, whatever bookmark its holder has put into the target.
    async fn read_visible(
        &mut self,
        session: &mut Session,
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
        session: &mut Session,
        input: &Input,
        state: Option<&TableState>,
    ) -> Result<bool> {
        self.feed.check_log().await.map_err(read_error)?;
        let end = self.end(state).await?;
        if end < self.feed.position() {
            return Err(Error::retriable(format!(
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

    /// `rows` is how many the table has at this moment, if its journal says so.
    async fn deliver(
        &mut self,
        session: &mut Session,
        input: &Input,
        rows: Option<u64>,
    ) -> Result<()> {
        let stall = session.context.stall;
        let mode = match self.copy {
            Some(reason) => {
                Context::within(
                    stall,
                    "the start of a copy",
                    session.target.begin_copy(&input.layout, reason),
                )
                .await?
            }
            None => CopyMode::Merge,
        };
        self.lacks_deletions = mode == CopyMode::Merge && self.feed.has_hidden_changes();
        if mode == CopyMode::Merge {
            self.send(session, input, RowOperation::Delete).await?;
        }

        // If compaction has removed rows of this moment, the next round has their successors.
        let sent = self.send(session, input, RowOperation::Upsert).await?;
        if self.copy.is_some() && rows.is_some_and(|rows| rows != sent) {
            return Err(read_error(Loss::Shortened(input.log.name.clone()).into()));
        }

        let bookmark = serde_json::json!(self.feed.bookmark(now_ms())).to_string();
        let began = Instant::now();
        // Swapping a large copy takes as long as it takes.
        let limit = stall.filter(|_| self.copy.is_none());
        let committed = Context::within(
            limit,
            "the commit",
            session.target.commit(&input.layout, &bookmark),
        )
        .await;
        session
            .context
            .metrics
            .committed(committed.is_ok(), began.elapsed());
        committed?;

        self.feed.mark_delivered();
        self.stored = Some(bookmark);
        self.copy = None;
        Ok(())
    }

    /// Returns how many rows it has sent.
    async fn send(
        &mut self,
        session: &mut Session,
        input: &Input,
        operation: RowOperation,
    ) -> Result<u64> {
        let next_page = match operation {
            RowOperation::Delete => Feed::next_deletions,
            RowOperation::Upsert => Feed::next_rows,
        };

        let mut sent = 0;
        let mut cursor = Bytes::new();
        while let Some(mut rows) =
            next_page(&mut self.feed, &input.format, &mut cursor).map_err(read_error)?
        {
            session.step().await?;
            let count = rows.len();
            if count == 0 {
                continue;
            }

            input.convert(session, &mut rows);
            let began = Instant::now();
            session.context.metrics.read.add(count as u64);
            Context::within(
                session.context.stall,
                "a write",
                session.target.write(&input.layout, operation, rows),
            )
            .await?;
            session.context.metrics.put(count, began.elapsed());

            sent += count as u64;
            if let Some(progress) = session
                .tables
                .get_mut(&input.layout.name)
                .filter(|_| self.copy.is_some())
            {
                progress.status.rows = Some(sent);
            }
        }
        Ok(sent)
    }
}
