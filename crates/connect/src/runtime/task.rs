//! What the loops of source and sink tasks share: their orders, their reports, and how they treat
//! errors.

use super::{
    budget::Budget,
    chain::Chain,
    failures::{Failure, Policy},
    guard::{Guard, WritableTopics},
    health::Call,
    metrics::{Startup, TaskMetrics},
};
use crate::{
    Error, Result,
    connector::{Finding, SourceTask},
    herder::{Report, TaskId, restarts::Cause},
    progress::Progress,
    record::{Record, SourceOffsets, WrittenRecord},
};
use connect_api::secrets::Secrets;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};

/// What a task should do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Run,
    Pause,
    Stop,
}

/// What connectors and tasks tell the owner of the worker's state.
pub(crate) enum Event {
    Report(Report),
    /// A run of a task has failed. Unlike [`Report::Failed`], it says whether the task may start
    /// again.
    TaskFailure(TaskId, u64, Cause),
}

/// Where they send it.
pub(crate) type Reports = mpsc::UnboundedSender<Event>;

/// Ends the reason of a failure that each restart would meet again, after sending the same records.
const NO_RESTART: &str = "The task does not start again by itself, because its records have no offsets, so that those \
     before this one would be repeated. Correct the record or set `errors.tolerance=all`, and \
     restart the task";

/// The longest pause that another system can ask for.
const MAX_REQUESTED_BACKOFF: Duration = Duration::from_secs(3600);

pub(crate) struct Context {
    pub(crate) id: TaskId,
    /// Tells this start of the task from earlier ones.
    pub(crate) run: u64,
    pub(crate) chain: Chain,
    pub(crate) policy: Policy,
    /// How long one call of the task may take.
    pub(crate) stall: Option<Duration>,
    pub(crate) flush_interval: Duration,
    pub(crate) flush_timeout: Duration,
    pub(crate) budget: Budget,
    pub(crate) metrics: Arc<TaskMetrics>,
    pub(crate) startup: Arc<Startup>,
    pub(crate) commands: watch::Receiver<Command>,
    /// The order that was reported last.
    pub(crate) reported: Option<Command>,
    pub(crate) reports: Reports,
    pub(crate) secrets: Secrets,
    /// Whether any record that a source has sent had an offset. `None` before the first.
    pub(crate) has_offsets: Option<bool>,
    pub(crate) guard: Guard,
    pub(crate) writable_topics: WritableTopics,
    /// Whether the log leaves out why a record has failed.
    pub(crate) hides_records: bool,
}

impl Drop for Context {
    fn drop(&mut self) {
        self.metrics.enters(None);
        self.metrics.health().end();
    }
}

impl Context {
    /// Returns the present order, and reports that the task follows it. Loops ask before each step.
    pub(crate) fn command(&mut self) -> Command {
        self.metrics.progressed();
        let command = *self.commands.borrow_and_update();

        // A worker that is gone wants everything to stop.
        let command = if self.commands.has_changed().is_err() || self.guard.is_revoked() {
            Command::Stop
        } else {
            command
        };
        self.metrics
            .health()
            .step(Instant::now().into_std(), command == Command::Pause);

        if command != Command::Stop && self.reported.replace(command) != Some(command) {
            let id = self.id.clone();
            let run = self.run;
            let is_paused = command == Command::Pause;
            self.startup.end(true);
            self.metrics.enters(Some(is_paused));
            let _ = self
                .reports
                .send(Event::Report(Report::Started { id, run, is_paused }));
        }
        command
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.reported == Some(Command::Pause)
    }

    /// Waits for another order.
    pub(crate) async fn next_command(commands: &mut watch::Receiver<Command>) {
        let _ = commands.changed().await;
    }

    /// Calls a converter, and repeats that as the connector's settings say.
    pub(crate) async fn repeat<T>(
        &mut self,
        mut convert: impl FnMut(&mut Chain) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut started = None::<Instant>;
        let mut attempts = 0;
        loop {
            let failure = match convert(&mut self.chain) {
                Ok(done) => return Ok(done),
                Err(failure) => failure,
            };
            attempts += 1;
            let elapsed = started.get_or_insert_with(Instant::now).elapsed();
            let Some(delay) = self.policy.retry_after(&failure.error, attempts, elapsed) else {
                return Err(failure);
            };
            self.metrics.errors.retries.increment();
            sleep(delay).await;
        }
    }

    /// Applies the transformations. Logs names of fields that the first records do not have.
    pub(crate) fn transform(&mut self, record: Record) -> Result<Option<Record>, Failure> {
        let done = self.chain.transform(record);
        for Finding { key, message } in self.chain.take_warnings() {
            tracing::warn!(task = %self.id, "{key}: {message}");
        }
        done
    }

    /// Shows what a task reports after a call, and the error for which the call is repeated.
    pub(crate) fn note_call(&self, call: Call, mut progress: Progress, error: Option<&Error>) {
        progress.warnings.extend(self.chain.conversion_warning());

        let of_tables = progress
            .tables
            .iter_mut()
            .flat_map(|it| it.error.iter_mut().chain(&mut it.warnings));
        for warning in of_tables
            .chain(&mut progress.warnings)
            .chain(&mut progress.urgent)
        {
            *warning = self.secrets.hide(warning);
        }
        let error = error
            .filter(|error| error.is_retriable())
            .map(|error| self.secrets.hide(&error.trace()).replace("\nCaused by", ""));
        let mut health = self.metrics.health();
        self.metrics.errors.dropped(
            progress
                .dropped_records
                .saturating_sub(health.progress.dropped_records),
        );
        health.progress = progress;
        health.note_call(Instant::now().into_std(), call, error);
    }

    /// Waits for the next command. Meanwhile it keeps the gauges of a paused source up to date,
    /// because its database goes on retaining log.
    pub(crate) fn sit_out_pause<'a>(
        &self,
        task: &'a mut dyn SourceTask,
    ) -> impl Future<Output = ()> + use<'a> {
        const INTERVAL: Duration = Duration::from_secs(2);

        let mut commands = self.commands.clone();
        let metrics = Arc::clone(&self.metrics);
        async move {
            while tokio::time::timeout(INTERVAL, Self::next_command(&mut commands))
                .await
                .is_err()
            {
                let gauges = task.progress().gauges;
                metrics.health().progress.gauges = gauges;
            }
        }
    }

    pub(crate) fn note_poll(&self, task: &dyn SourceTask, error: Option<&Error>) {
        let awaited = task.waits_for().map(|what| self.secrets.hide(&what));
        self.metrics.note_wait(awaited, task.wait_kind());
        self.note_call(Call::Records, task.progress(), error);
    }

    /// Logs an error after which the task tries again, and returns the pause before that.
    pub(crate) fn tries_again(&self, what: &str, error: &Error, attempts: u32) -> Duration {
        tracing::warn!(task = %self.id, error = self.secrets.hide(&error.trace()), "{what}, trying again");
        self.metrics.errors.retries.increment();
        self.policy
            .delay(attempts)
            .max(error.min_backoff().min(MAX_REQUESTED_BACKOFF))
    }

    /// Counts a record that a source has handed to its producer.
    pub(crate) fn sent(&mut self, has_offset: bool) {
        self.metrics.written.increment();
        *self.has_offsets.get_or_insert_default() |= has_offset;
    }

    pub(crate) fn report_topic(&self, topic: &str) {
        let connector = self.id.connector.clone();
        let topic = topic.to_owned();
        let _ = self
            .reports
            .send(Event::Report(Report::Topic { connector, topic }));
    }

    /// Fails if a call of the task takes too long. A connector that hangs then does not look as if
    /// it worked.
    pub(crate) async fn within<T>(
        stall: Option<Duration>,
        what: &str,
        call: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let Some(limit) = stall else {
            return call.await;
        };
        let stalled = || {
            let limit = limit.as_millis();
            Error::new(format!(
                "{what} has made no progress for {limit} ms, which is `task.stall.timeout.ms`"
            ))
        };
        timeout(limit, call)
            .await
            .unwrap_or_else(|_| Err(stalled()))
    }

    /// Tells a source where its records are, and which positions were committed.
    pub(crate) async fn confirm(
        &mut self,
        task: &mut dyn SourceTask,
        written: &[WrittenRecord],
        committed: &SourceOffsets,
    ) -> Result<()> {
        if !written.is_empty() {
            Self::within(self.stall, "`written`", task.written(written)).await?;
        }
        if !committed.is_empty() {
            Self::within(self.stall, "`delivered`", task.delivered(committed)).await?;
        }
        Ok(())
    }

    /// Counts and logs a record that could not be processed. Returns the error if the task must
    /// fail for it.
    pub(crate) fn skip(&self, failure: Failure, place: &str) -> Result<()> {
        if failure.error.loss_id().is_some() {
            return Err(failure.error);
        }
        self.metrics.errors.failed();
        if self.policy.logs {
            self.metrics.errors.logged.increment();
            let place = if self.policy.logs_records { place } else { "" };
            let error = (!self.hides_records).then(|| self.secrets.hide(&failure.error.trace()));
            tracing::warn!(task = %self.id, stage = failure.stage.name(), class = failure.class, place, error, "cannot process a record");
        }

        if !self.policy.skips || failure.error.is_unrelated_to_record() {
            let would_repeat = self.has_offsets == Some(false) && !failure.error.is_retriable();
            let error = failure.into_error(place);
            return Err(if would_repeat {
                Error::new(format!("{}\n{NO_RESTART}", error.trace())).without_restart()
            } else {
                error
            });
        }

        self.metrics.errors.skipped.increment();
        self.metrics
            .health()
            .note_skip(std::time::Instant::now(), failure.stage);
        Ok(())
    }

    /// Notes that a record was written, or filtered out on purpose.
    pub(crate) fn note_processed(&self) {
        // Most tasks cannot skip, and take no lock for each record.
        if self.policy.skips {
            self.metrics.health().end_skips();
        }
    }
}

/// Waits until a connector or task must stop.
pub(crate) async fn stop_requested(mut commands: watch::Receiver<Command>) {
    let _ = commands.wait_for(|command| *command == Command::Stop).await;
}
