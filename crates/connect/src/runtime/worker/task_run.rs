//! One start of a task: it makes what the loop of a source or sink needs, and reports how that loop ends.

use super::SourceRunner;
use crate::{
    Error, Result,
    config_def::{Config, Settings},
    connector::Step,
    herder::{TaskId, restarts::Cause},
    runtime::{
        chain::Chain,
        context::{WorkerContext, joined},
        dead_letters::DeadLetters,
        failures::Policy,
        metrics::Startup,
        sink::Sink,
        source::Source,
        task::{Command, Context, Event, Reports, stop_requested},
        topics::Topics,
    },
    settings::{
        exactly_once::{self, SourceSupport},
        review,
        secrets::Secrets,
    },
};
use connect_api::{plugin::Task, transactions::ExactlyOnceSupport};
use std::{sync::Arc, time::Duration};
use tokio::{
    select,
    sync::watch,
    time::{sleep, timeout},
};

pub(super) struct TaskRun {
    pub(super) shared: Arc<WorkerContext>,
    pub(super) sources: Arc<dyn SourceRunner>,
    pub(super) id: TaskId,
    pub(super) run: u64,
    /// The connector's configuration with its references to providers.
    pub(super) written: Settings,
    /// The settings that the connector has given to this task.
    pub(super) own: Settings,
    pub(super) commands: watch::Receiver<Command>,
    pub(super) reports: Reports,
    pub(super) startup: Arc<Startup>,
}

impl TaskRun {
    /// Runs the task until it must stop, and reports a failure.
    pub(super) async fn supervise(self: Arc<Self>) {
        let Err(cause) = self.outcome().await else { return };
        self.startup.end(false);
        tracing::error!(task = %self.id, error = cause.trace, "the task has failed");
        let _ = self.reports.send(Event::TaskFailure(self.id.clone(), self.run, cause));
    }

    async fn outcome(self: &Arc<Self>) -> Result<(), Cause> {
        let (secrets, resolved) = self.shared.resolve_with_secrets(&self.written).await?;
        let work: Step<'static, Result<()>> = Box::pin(self.clone().work(resolved, secrets.clone()));
        let mut work = tokio::spawn(work);
        let grace = self.shared.config.millis("task.shutdown.graceful.timeout.ms").unwrap_or_default();
        let overdue = async {
            stop_requested(self.commands.clone()).await;
            sleep(grace).await;
        };
        select! {
            ended = &mut work => joined(ended).map_err(|error| Cause { trace: secrets.hide(&error.trace()), ..error.into() }),
            () = overdue => {
                tracing::warn!(task = %self.id, ?grace, "the task did not stop in time and is dropped");
                work.abort();
                // It ends at its next `await`. One that blocks its thread does not hold up its successor for long.
                let _ = timeout(grace, work).await;
                Ok(())
            }
        }
    }

    async fn work(self: Arc<Self>, settings: Settings, secrets: Secrets) -> Result<()> {
        let shared = &self.shared;
        // In distributed mode, tasks start from stored settings, also if their connector has failed.
        review::stored(&shared.catalogue, &shared.defaults, &settings)?;
        let config = shared.parse(&settings)?;
        let context = self.context(&config, secrets)?;
        let task = shared.task(&settings, &shared.resolve(&self.own).await?)?;
        match task {
            Task::Source(task) => {
                let support = self.exactly_once_support(&config)?;
                let topics = Topics::open(shared, &settings).await?;
                let dead_letters = DeadLetters::open(&shared.clients, &config).await?;
                self.sources
                    .run(shared, Source { context, task, topics, dead_letters, support }, &config)
                    .await
            }
            Task::Sink(task) => {
                let dead_letters = DeadLetters::open(&shared.clients, &config).await?;
                let consumer = shared.clients.consumer(&self.id.connector, &settings).await?;
                Sink::new(context, task, dead_letters).run(consumer, &config).await
            }
        }
    }

    fn context(&self, config: &Config, secrets: Secrets) -> Result<Context> {
        let shared = &self.shared;
        Ok(Context {
            id: self.id.clone(),
            run: self.run,
            chain: Chain::new(&shared.catalogue, &shared.config, config.settings())?,
            policy: Policy::new(config),
            stall: config.millis("task.stall.timeout.ms"),
            flush_interval: shared.config.millis("offset.flush.interval.ms").unwrap_or(Duration::MAX),
            flush_timeout: shared.config.millis("offset.flush.timeout.ms").unwrap_or_default(),
            budget: shared.budget.clone(),
            metrics: shared.metrics.of(&self.id),
            startup: self.startup.clone(),
            commands: self.commands.clone(),
            reported: None,
            has_offsets: None,
            reports: self.reports.clone(),
            secrets,
        })
    }

    /// Fails if a source asks for what this worker cannot do. A worker with other settings may have accepted the configuration.
    fn exactly_once_support(&self, config: &Config) -> Result<ExactlyOnceSupport> {
        let of_worker = self.shared.defaults.exactly_once;
        if of_worker != SourceSupport::Enabled && !exactly_once::is_required(config) {
            return Ok(ExactlyOnceSupport::Unknown);
        }
        let connector = self.shared.connector(config.settings())?;
        match exactly_once::findings(of_worker, config, &*connector).first() {
            Some(finding) => Err(Error::new(format!("{}: {}", finding.key, finding.message))),
            None => Ok(connector.exactly_once_support()),
        }
    }
}
