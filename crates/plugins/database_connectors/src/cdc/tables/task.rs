//! The task of a source. Its work is one long future, which each poll of the worker drives on.

use super::{
    Source,
    capture::Capture,
    guard::Guard,
    settings::{self, quoted},
    slots::SlotWatch,
    status::{Failure, SharedStatus},
};
use crate::cdc::{flavor::Flavor, settings::Settings};
use client::ByteCount;
use connect_api::{
    Error, Result,
    config_def::Config,
    connector::{SourceTask, Step},
    managed::{PendingRequest, Requests, TableAction},
    progress::{Progress, SILENCE_TIMEOUT},
    record::SourceRecord,
    status::WaitKind,
};
use serde_json::json;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use table::source::{FlushScope, SourceWriter};
use tokio::{
    sync::{Mutex, mpsc},
    task::JoinSet,
    time::{sleep, timeout},
};

/// The status is at most this old.
const POLL_TIME: Duration = Duration::from_millis(300);
const FIRST_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// An outage of this length is urgent.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// The member of a stored position that has a gap in the log, in place of an offset.
pub(super) const LOSS: &str = "loss";

pub(in crate::cdc) struct Task {
    context: Context,
    work: Option<Step<'static, !>>,
    /// Ends the guard when the task is dropped.
    guarding: JoinSet<!>,
    slots: Option<SlotWatch>,
    /// Ends the watch when the task is dropped.
    watching: JoinSet<!>,
    /// Tells the readers of a pause.
    pausing: JoinSet<()>,
    is_preview: bool,
}

/// What outlives an attempt.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) settings: Arc<Settings>,
    pub(super) status: SharedStatus,
    pub(super) guard: Guard,
    pub(super) requests: Arc<Mutex<Requests>>,
    /// It doubles after each timeout, because a server is also silent while it skips much log.
    pub(super) silence_timeout: Duration,
}

/// Why an attempt has ended.
enum Setback {
    /// The log lacks changes, for this reason.
    Loss(String),
    Outage,
}

impl Task {
    pub(in crate::cdc) fn new(config: &Config, flavor: Flavor) -> Result<Self> {
        let context = Context {
            settings: Arc::new(settings::read(config, flavor)?),
            status: SharedStatus::default(),
            guard: Guard::default(),
            requests: Arc::new(mpsc::channel(1).1.into()),
            silence_timeout: SILENCE_TIMEOUT,
        };
        Ok(Self {
            context,
            work: None,
            guarding: JoinSet::new(),
            slots: None,
            watching: JoinSet::new(),
            pausing: JoinSet::new(),
            is_preview: false,
        })
    }

    /// Returns the watch over PostgreSQL's slots, if this call has started it.
    fn start_slot_watch(&mut self) -> Option<SlotWatch> {
        let settings = &self.context.settings;
        if self.is_preview || self.slots.is_some() || settings.flavor != Flavor::Postgres {
            return None;
        }
        let watch = self.slots.insert(SlotWatch::default());
        self.watching.spawn(watch.clone().run(Arc::clone(settings)));
        Some(watch.clone())
    }

    fn start_guard(&mut self) {
        let Context {
            settings, guard, ..
        } = &self.context;
        let has_publication =
            settings.flavor == Flavor::Postgres && Source::of(settings).owns_publication;
        if has_publication && self.guarding.is_empty() {
            self.guarding.spawn(guard.clone().run(Arc::clone(settings)));
        }
    }
}

impl SourceTask for Task {
    fn serve_requests(&mut self, requests: Requests) {
        self.context.requests = Arc::new(requests.into());
    }

    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async {
            // The first poll does nothing else, so `CREATE SOURCE` finds its result in the status.
            if let Some(watch) = self.start_slot_watch() {
                watch.refresh(&self.context.settings).await;
            } else if !self.is_preview {
                // Its writer would fence that of the capture.
                self.pausing.shutdown().await;
                self.start_guard();
                let work = self
                    .work
                    .get_or_insert_with(|| Box::pin(self.context.clone().keep_running()));
                let Err(_elapsed) = timeout(POLL_TIME, work).await;
            }
            Ok(Vec::new())
        })
    }

    fn progress(&self) -> Progress {
        let mut progress = self.context.status.lock().progress();
        self.context.settings.report.add_to(&mut progress);
        if let Some(slots) = &self.slots {
            slots.add_to(&mut progress);
        }
        progress
    }

    fn waits_for(&self) -> Option<String> {
        let status = self.context.status.lock();
        match &status.failure {
            Some(failure) => Some(format!("another attempt: {}", failure.message)),
            None => self.context.settings.report.wait(),
        }
    }

    fn wait_kind(&self) -> Option<WaitKind> {
        let has_failed = self.context.status.lock().failure.is_some();
        has_failed.then_some(WaitKind::Retry)
    }

    fn paused(&mut self) {
        self.work = None;
        self.context.settings.report.set_wait(None);
        self.start_slot_watch();
        if self.pausing.is_empty() {
            self.pausing
                .spawn(announce_pause(Arc::clone(&self.context.settings)));
        }
    }

    fn will_be_shown(&mut self) {
        self.is_preview = true;
    }

    fn is_at_end(&self) -> bool {
        self.is_preview
    }
}

impl Context {
    /// Any error can end when somebody mends the database, so the task never gives up.
    async fn keep_running(mut self) -> ! {
        let mut backoff = FIRST_BACKOFF;
        let mut last_failure = None;
        loop {
            let Err(error) = Box::pin(self.attempt(last_failure.take())).await;
            let message = error.trace().replace("\nCaused by", "");
            if self.status.lock().failure.is_none() {
                backoff = FIRST_BACKOFF;
            }

            let is_retriable = error.is_retriable();
            last_failure = Some(if error.loss_id().is_some() {
                Setback::Loss(error.to_string())
            } else {
                let message = message + &self.advice(error);
                let grace = if is_retriable {
                    OUTAGE_TIMEOUT
                } else {
                    Duration::ZERO
                };
                self.note_failure(&message, grace);
                if backoff == MAX_BACKOFF || !is_retriable {
                    self.refuse_requests(&message).await;
                }
                Setback::Outage
            });
            sleep(backoff).await;
            backoff = MAX_BACKOFF.min(backoff * 2);
        }
    }

    async fn attempt(&mut self, last_failure: Option<Setback>) -> Result<!> {
        let mut writer = open_writer(&self.settings).await?;
        let name = Source::of(&self.settings).name.clone();
        if let Some(Setback::Loss(loss)) = &last_failure {
            writer.amend_position(json!({ LOSS: loss }));
        }

        let mut refresh = None;
        if let Some(loss) = writer.position()[LOSS].as_str() {
            let message = format!(
                "the source {name} has stopped, because changes are lost: {loss}. To make its \
                 tables equal to the database as it is now, run: REFRESH SOURCE {name};"
            );
            writer.hold(message.clone()).await.map_err(write_failure)?;
            self.note_failure(&message, Duration::ZERO);
            refresh = Some(self.await_refresh(&message).await);
        } else if last_failure.is_some() {
            let message = format!("the rows may be out of date; SHOW SOURCE {name} says why");
            writer.hold(message).await.map_err(write_failure)?;
        }

        Box::pin(Capture::run(self, writer, refresh)).await
    }

    /// Names the statement that helps if the database has another address or login now.
    fn advice(&self, error: Error) -> String {
        let is_retriable = error.is_retriable();
        let name = quoted(&Source::of(&self.settings).name);
        match error.into_finding().key.as_str() {
            "database.password" => {
                format!("; to change the login, run: ALTER SOURCE {name} SET (password = ...);")
            }
            "database.hostname" if is_retriable => {
                format!("; if the database has moved, run: ALTER SOURCE {name} SET (url = ...);")
            }
            _ => String::new(),
        }
    }

    /// Drops a request for the next task, which is then sent again.
    fn refuse(&self, pending: PendingRequest, reason: &str) {
        if !Source::of(&self.settings).precedes(&scope_of(&pending)) {
            pending.answer(Err(Error::new(reason)));
        }
    }

    fn note_failure(&self, message: &str, grace: Duration) {
        let mut status = self.status.lock();
        let earlier = status.failure.take();
        if earlier.as_ref().is_none_or(|it| it.message != message) {
            tracing::warn!(connector = self.settings.name, "{message}");
        }

        let urgent_at = Instant::now() + grace;
        status.failure = Some(Failure {
            message: message.to_owned(),
            urgent_at: earlier.map_or(urgent_at, |it| it.urgent_at.min(urgent_at)),
        });
    }

    async fn refuse_requests(&self, reason: &str) {
        while let Ok(pending) = self.requests.lock().await.try_recv() {
            self.refuse(pending, reason);
        }
    }

    /// Refuses all requests but the one that accepts a loss.
    async fn await_refresh(&self, loss: &str) -> PendingRequest {
        while let Some(pending) = self.requests.lock().await.recv().await {
            if pending.request.action == TableAction::Refresh && pending.request.table.is_none() {
                return pending;
            }
            self.refuse(pending, loss);
        }
        std::future::pending().await
    }
}

/// Returns what a request is about.
pub(super) fn scope_of(pending: &PendingRequest) -> FlushScope {
    match (pending.request.action, pending.request.table.clone()) {
        (TableAction::Flush, Some(json)) => serde_json::from_str(&json).unwrap_or_default(),
        (_, name) => FlushScope {
            tables: name.into_iter().collect(),
            ..FlushScope::default()
        },
    }
}

/// Puts a warning into the journal, where all readers and sinks find it.
async fn announce_pause(settings: Arc<Settings>) {
    let name = &Source::of(&settings).name;
    let message = format!("the rows may be out of date, because the source {name} is paused");
    loop {
        if let Ok(mut writer) = open_writer(&settings).await
            && writer.hold(message.clone()).await.is_ok()
        {
            return;
        }
        sleep(MAX_BACKOFF).await;
    }
}

pub(super) async fn open_writer(settings: &Settings) -> Result<SourceWriter> {
    let source = Source::of(settings);
    let admin = connector_support::kafka::admin(&source.clients.producer).await?;
    Box::pin(SourceWriter::open(admin.cluster(), &source.name, source.id))
        .await
        .map_err(write_failure)
}

pub(super) fn write_failure(error: table::Error) -> Error {
    Error::retriable("cannot write the tables").because(error)
}
