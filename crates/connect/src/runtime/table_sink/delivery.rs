//! Brings the changes of one table to the target, in rounds that end at moments.
//!
//! A round aims at a moment, opens the table, reads up to that moment, and delivers. With a target
//! that has transactions, `together` takes those steps for several tables at once.

use super::{
    backlog::Backlog,
    comparison::Snapshot,
    inputs::{Input, Inputs},
    session::{Session, one_line, read_error},
    transaction::Part,
};
use crate::{Error, Result, runtime::task::Context};
use connect_api::{
    managed::{TableAction, TableComparison, TablePhase},
    table_sink::{CopyReason, JointTarget, TableTarget},
};
use host::clock::now_ms;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use table::{
    TableState,
    manifest::{Origin, Relation},
};
use tokio::time::sleep;

/// A table without changes has a round at most so often. It finds a target that was dropped.
const IDLE_INTERVAL: Duration = Duration::from_secs(15);
pub(super) const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// The same after a lock, which usually ends soon.
const MAX_LOCK_BACKOFF: Duration = Duration::from_secs(4);
/// How long a request waits for a view to end its epoch, and how often it looks.
pub(super) const EPOCH_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const EPOCH_BACKOFF: Duration = Duration::from_millis(100);
/// How often a request repeats a round that an outage has ended.
pub(super) const REQUEST_RETRIES: usize = 2;

pub(super) const NO_WHOLE_RESULT: &str =
    "the view has no whole result yet; run FLUSH, and try again";
const HIDDEN_DELETIONS: &str = "deletions from before the grant are not sent; if the target has \
    rows from that time, empty it and run REFRESH SINK";

pub(super) struct Delivery {
    pub relation: Relation,
    pub standing: Standing,
    /// When the last round ended. Without one, the next is due at once.
    pub last_round: Option<Instant>,
    /// Whether the last look has found nothing to deliver.
    pub is_caught_up: bool,
    /// How often the target has found it outdated since its last transaction.
    pub setbacks: u32,
    input: Option<Arc<Input>>,
    backlog: Option<Backlog>,
    last_commit: Option<Instant>,
    /// No bookmark that this task has accepted or written is later than this.
    known_until_ms: Option<i64>,
    retry: Option<Retry>,
    is_refresh_requested: bool,
}

/// Whether a table takes part in the transactions of the others, if the target has those.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Standing {
    /// It is not known yet whether the target has a copy of it.
    New,
    /// It must find its bookmark.
    Opening,
    /// It must send all its rows.
    Copying,
    Joined,
}

/// Where a round ends.
pub(super) struct Aim {
    input: Arc<Input>,
    /// The table at that moment. A view has its moments in its own log.
    state: Option<TableState>,
    visible_since_ms: Option<i64>,
}

impl Aim {
    fn rows(&self) -> Option<u64> {
        self.state.as_ref().map(|it| it.partition().rows)
    }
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
            standing: Standing::New,
            last_round: None,
            is_caught_up: false,
            setbacks: 0,
            input: None,
            backlog: None,
            last_commit: None,
            known_until_ms: None,
            retry: None,
            is_refresh_requested: false,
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

    /// Whether this is the name of its layout.
    pub(super) fn is_called(&self, name: &str) -> bool {
        self.input.as_ref().is_some_and(|it| it.layout.name == name)
    }

    pub(super) fn needs_copy(&self) -> bool {
        self.backlog.as_ref().is_none_or(|it| it.copy.is_some())
    }

    pub(super) fn is_staged(&self) -> bool {
        self.backlog.as_ref().is_some_and(Backlog::is_staged)
    }

    /// Gives up on the staged rows, if it has any, so that it is copied again.
    pub(super) fn discard_staged(&mut self) {
        self.backlog.take_if(|it| it.is_staged());
    }

    /// Whether it has failed, and has waited long enough since.
    pub(super) fn is_retry_due(&self) -> bool {
        let idle_time = self.last_round.map_or(Duration::MAX, |at| at.elapsed());
        matches!(self.retry, Some(Retry::After(backoff)) if idle_time >= backoff)
    }

    /// Returns the end of the moment that the target has, if a round has confirmed that.
    pub(super) fn settled_at(&self) -> Option<i64> {
        self.backlog.as_ref()?.settled_at
    }

    pub(super) fn snapshot(&self) -> Option<Snapshot> {
        Some(Snapshot {
            input: self.input.clone()?,
            end: self.settled_at()?,
        })
    }

    pub(super) fn join(&mut self) {
        self.standing = Standing::Joined;
        self.is_caught_up = false;
    }

    pub(super) fn reopen(&mut self) {
        self.standing = Standing::Opening;
        self.last_round = None;
    }

    pub(super) fn request_copy(&mut self) {
        self.standing = Standing::Copying;
        self.last_round = None;
    }

    pub(super) fn request_refresh(&mut self, session: &Session) {
        self.backlog = None;
        self.is_refresh_requested = true;
        session.update(&self.relation.name, |it| it.rounding = None);
    }

    /// Makes a round if one is due. Its error goes into the status.
    pub(super) async fn advance(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
        inputs: &mut Inputs,
    ) {
        match self.is_due(session, inputs).await {
            Ok(false) => {}
            Ok(true) => self.force_round(session, target, inputs).await,
            Err(error) => self.note(session, Some(&error)),
        }
        let upstream = inputs.upstream(&self.relation);
        session.update(&self.relation.name, |it| it.upstream = upstream);
    }

    pub(super) async fn force_round(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
        inputs: &mut Inputs,
    ) {
        let outcome = Box::pin(self.round(session, target, inputs)).await;
        self.note(session, outcome.as_ref().err());
    }

    pub(super) async fn answer(
        &mut self,
        action: TableAction,
        session: &Session,
        target: &mut dyn TableTarget,
        inputs: &mut Inputs,
    ) -> Result<TableComparison> {
        if action == TableAction::Refresh {
            self.request_refresh(session);
        }

        if action == TableAction::Check
            && let Some(reason) = inputs.upstream(&self.relation).error
        {
            return Err(Error::new(reason));
        }

        let began = Instant::now();
        let mut retries = 0;
        loop {
            let outcome = Box::pin(self.round(session, target, inputs)).await;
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
                return Err(Error::new(NO_WHOLE_RESULT));
            }
            sleep(EPOCH_BACKOFF).await;
        }

        let upstream = inputs.upstream(&self.relation);
        session.update(&self.relation.name, |it| it.upstream = upstream);
        match self.snapshot().filter(|_| action == TableAction::Check) {
            Some(snapshot) => Box::pin(snapshot.compare(session, target, None)).await,
            None => Ok(TableComparison::new(&self.relation.name)),
        }
    }

    pub(super) async fn is_due(&mut self, session: &Session, inputs: &mut Inputs) -> Result<bool> {
        let (input, backlog) = match (self.retry, &self.input, &self.backlog) {
            (Some(_), ..) => return Ok(self.is_retry_due()),
            (None, Some(input), Some(backlog)) => (input, backlog),
            _ => return Ok(true),
        };

        let state = inputs.state(&self.relation).await?;
        self.is_caught_up = input.describes(state.as_ref())
            && backlog.end(state.as_ref()).await? == backlog.feed.position();
        if self.is_caught_up {
            return Ok(false);
        }
        self.note_delay(session);
        Ok(self
            .last_commit
            .is_none_or(|at| at.elapsed() >= session.interval))
    }

    /// Finds out whether a joined table has changes, or must be opened again for other columns.
    pub(super) async fn look(&mut self, session: &Session, inputs: &mut Inputs) -> Result<()> {
        let state = inputs.state(&self.relation).await?;
        self.is_caught_up = false;
        match (&self.input, &self.backlog) {
            (Some(input), Some(backlog)) if input.describes(state.as_ref()) => {
                self.is_caught_up = Some(backlog.end(state.as_ref()).await?) == backlog.settled_at;
            }
            _ => self.reopen(),
        }
        if !self.is_caught_up {
            self.note_delay(session);
        }
        Ok(())
    }

    /// Returns whether the target has reached a moment. A view may be within an epoch.
    async fn round(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
        inputs: &mut Inputs,
    ) -> Result<bool> {
        let aim = self.aim(session, inputs).await?;
        self.open(session, target).await?;
        if !self.read(session, &aim).await? {
            return Ok(false);
        }

        Box::pin(self.deliver(session, target, &aim)).await?;
        self.finish(session, target, &aim);
        Ok(true)
    }

    /// Does the same for a table that needs a copy. If that replaces earlier rows, it is only
    /// staged, because readers must get it together with the changes of the other tables.
    pub(super) async fn copy(
        &mut self,
        session: &Session,
        target: &mut dyn JointTarget,
        aim: &Aim,
    ) -> Result<bool> {
        self.open(session, target).await?;
        if !self.read(session, aim).await? {
            return Ok(false);
        }
        let Some(backlog) = self.backlog.as_mut().filter(|it| it.copy.is_some()) else {
            return Ok(true);
        };

        Box::pin(backlog.send_all(session, target, &aim.input, aim.rows())).await?;
        if target.stage(&aim.input.layout).await? {
            backlog.mark_staged();
            self.is_refresh_requested = false;
            return Ok(true);
        }

        Box::pin(self.commit(session, target, aim)).await?;
        self.finish(session, target, aim);
        Ok(true)
    }

    pub(super) async fn aim(&mut self, session: &Session, inputs: &mut Inputs) -> Result<Aim> {
        let state = inputs.state(&self.relation).await?;
        // A target must not act on a former name that another table has taken since.
        let former_names = inputs.former_names_in_target(&self.relation);
        let is_current = |it: &Arc<Input>| {
            it.describes(state.as_ref()) && it.layout.former_names == former_names
        };

        let input = match self.input.take().filter(is_current) {
            Some(known) => known,
            None => {
                self.backlog = None;
                session.note_topic(&self.relation.topic);
                Arc::new(inputs.describe(&self.relation)?)
            }
        };

        self.input = Some(Arc::clone(&input));
        Ok(Aim {
            input,
            state,
            visible_since_ms: inputs.visible_since_ms(&self.relation),
        })
    }

    /// Gives the target the columns of the last aim, and lets the backlog begin at its bookmark.
    pub(super) async fn open(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
    ) -> Result<()> {
        let input = self.input.clone().expect("a round aims before it opens");
        let opened = target.open(&input.layout);
        let stored = Context::within(session.stall, "opening the table", opened).await?;

        for key in target.inexact_keys() {
            input.check_key(&key)?;
        }

        let mut required = input.required_columns().iter();
        if let Some(name) = required.find(|it| !target.has_column(it)) {
            return Err(Error::new(format!(
                "the copy would lack the generated column {name}, which PostgreSQL does not log; \
                 leave it out of the source with EXCEPT COLUMNS, compute it in a query, or in a \
                 database create the target's table with that column"
            )));
        }

        self.discard_staged();
        let mut backlog = match self.backlog.take().filter(|it| it.stored == stored) {
            Some(known) => known,
            None => {
                let copy = self.is_refresh_requested.then_some(CopyReason::Refresh);
                Box::pin(Backlog::begin(session, &input, stored, copy)).await?
            }
        };
        self.known_until_ms = backlog.check_writer(self.known_until_ms)?;
        if backlog.copy.is_some() && self.retry.is_none() {
            session.update(&input.name, |it| it.status.phase = TablePhase::Copying);
        }

        backlog.settled_at = None;
        self.backlog = Some(backlog);
        Ok(())
    }

    /// Returns whether it has reached a moment.
    pub(super) async fn read(&mut self, session: &Session, aim: &Aim) -> Result<bool> {
        let Some(mut backlog) = self.backlog.take() else {
            return Ok(false);
        };
        let state = aim.state.as_ref();
        Box::pin(backlog.read_visible(session, &aim.input, state, aim.visible_since_ms)).await?;

        let backlog = self.backlog.insert(backlog);
        session.update(&self.relation.name, |progress| {
            progress.behind_since_ms = match backlog.copy {
                Some(_) => progress.behind_since_ms.or(Some(now_ms())),
                None => backlog.feed.pending_since_ms(),
            };
        });

        let format = &aim.input.format;
        let is_at_moment = backlog.feed.is_at_moment(format).map_err(read_error)?;
        if is_at_moment {
            backlog.check_deletions()?;
        }
        Ok(is_at_moment)
    }

    async fn deliver(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
        aim: &Aim,
    ) -> Result<()> {
        let backlog = self
            .backlog
            .as_mut()
            .expect("a round reads before it delivers");
        if !backlog.needs_commit() {
            backlog.settle(None);
            return Ok(());
        }

        Box::pin(backlog.send_all(session, target, &aim.input, aim.rows())).await?;
        Box::pin(self.commit(session, target, aim)).await
    }

    async fn commit(
        &mut self,
        session: &Session,
        target: &mut dyn TableTarget,
        aim: &Aim,
    ) -> Result<()> {
        let backlog = self
            .backlog
            .as_mut()
            .expect("a round reads before it commits");
        let committed = backlog.commit(session, target, &aim.input).await;
        self.known_until_ms = self.known_until_ms.max(Some(now_ms()));
        committed?;

        self.last_commit = Some(Instant::now());
        self.is_refresh_requested = false;
        Ok(())
    }

    /// Returns its share in a transaction whose bookmarks have this time.
    pub(super) fn part(&mut self, time_ms: i64) -> Option<Part<'_>> {
        let backlog = self.backlog.as_mut()?;
        let next = backlog
            .needs_commit()
            .then(|| backlog.next_bookmark(time_ms));
        Some(Part {
            input: self.input.as_deref()?,
            backlog,
            known_until_ms: &mut self.known_until_ms,
            next,
        })
    }

    /// Shows that the target has reached an aim.
    pub(super) fn finish(&self, session: &Session, target: &dyn TableTarget, aim: &Aim) {
        let mut warnings = target.warnings(&aim.input.layout.name);
        if let Some(backlog) = &self.backlog {
            warnings.extend(backlog.feed.warning());
            warnings.extend(backlog.lacks_deletions.then(|| HIDDEN_DELETIONS.to_owned()));
        }

        session.update(&self.relation.name, |progress| {
            progress.behind_since_ms = None;
            progress.status.rows = aim.rows();
            progress.status.warnings = warnings;
        });
    }

    /// Notes that it has taken part in a transaction of all tables.
    pub(super) fn note_arrival(&mut self, session: &Session) {
        self.note(session, None);
        self.is_caught_up = true;
        self.setbacks = 0;
    }

    /// Notes how a round has ended.
    pub(super) fn note(&mut self, session: &Session, error: Option<&Error>) {
        self.last_round = Some(Instant::now());
        self.is_caught_up &= error.is_none();
        self.retry = error.map(|error| match self.retry {
            _ if !error.allows_restart() => Retry::OnRequest,
            Some(Retry::After(backoff)) if error.is_blocked() => {
                Retry::After((2 * backoff).min(MAX_LOCK_BACKOFF))
            }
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
        if reason.is_some() && session.update(name, |it| it.status.error.is_none()) {
            session.note_stop(name);
        }

        session.update(name, |progress| {
            progress.status.phase = match &self.backlog {
                _ if reason.is_some() => TablePhase::Stopped,
                Some(it) if it.copy.is_none() && !it.is_staged() => TablePhase::Following,
                _ => TablePhase::Copying,
            };
            progress.status.error = reason;
            progress.outage = error.filter(|it| it.is_retriable()).map(one_line);
            progress.obstacle = error.filter(|it| it.is_blocked()).map(one_line);
        });
    }

    fn note_delay(&self, session: &Session) {
        session.update(&self.relation.name, |progress| {
            progress.behind_since_ms.get_or_insert_with(now_ms);
        });
    }
}
