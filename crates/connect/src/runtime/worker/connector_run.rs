//! One start of a connector: it divides its work among tasks, and again whenever that changes.

use crate::{
    Result,
    config_def::Settings,
    herder::{Report, restarts::RestartTimer, within_limit},
    runtime::{
        admission::admit,
        context::{WorkerContext, isolated},
        metrics::Startup,
        task::{Command, Event, Reports, stop_requested},
    },
    settings::{review, teams::OWNER},
};
use connect_api::secrets::Secrets;
use std::{sync::Arc, time::Instant};
use tokio::{select, sync::watch, time::sleep_until};

pub(super) struct ConnectorRun {
    pub(super) shared: Arc<WorkerContext>,
    pub(super) name: String,
    pub(super) run: u64,
    /// The configuration with its references to providers.
    pub(super) written: Settings,
    pub(super) commands: watch::Receiver<Command>,
    pub(super) reports: Reports,
    pub(super) startup: Arc<Startup>,
}

impl ConnectorRun {
    /// Runs the connector until it must stop, and starts it again after each failure.
    pub(super) async fn supervise(self: Arc<Self>) {
        let Some((secrets, resolved)) = self.resolve().await else {
            return;
        };
        let mut timer = RestartTimer::new(self.shared.restarts(&resolved), Instant::now());
        while let Err(error) = isolated(Box::pin(
            self.clone().generate_task_configs(resolved.clone()),
        ))
        .await
        {
            self.report(Err(
                secrets.hide(&timer.note_failure(Instant::now(), error.into()))
            ));
            if self.wait_for_restart(&mut timer).await.is_none() {
                return;
            }
        }
    }

    /// Looks up the references. With an owner, it tries again, because the cluster or a right can
    /// come back.
    async fn resolve(&self) -> Option<(Secrets, Settings)> {
        let has_owner = self.written.contains_key(OWNER);
        let restarts = if has_owner {
            self.shared.restarts_as_written(&self.written)
        } else {
            <_>::default()
        };
        let mut timer = RestartTimer::new(restarts, Instant::now());
        loop {
            match self.shared.resolve_with_secrets(&self.written).await {
                Ok(resolved) => return Some(resolved),
                Err(error) => self.report(Err(timer.note_failure(Instant::now(), error.into()))),
            }
            self.wait_for_restart(&mut timer).await?;
        }
    }

    /// Returns `None` if the connector does not start again.
    async fn wait_for_restart(&self, timer: &mut RestartTimer) -> Option<()> {
        let due = timer.due()?;
        select! {
            () = sleep_until(due.into()) => timer.note_start(Instant::now()),
            () = stop_requested(self.commands.clone()) => return None,
        }
        Some(())
    }

    async fn generate_task_configs(self: Arc<Self>, settings: Settings) -> Result<()> {
        let shared = &self.shared;
        let notices = review::stored(&shared.catalogue, &shared.defaults, &settings)?;

        // In standalone mode, the request that created the connector has just logged them.
        if shared.defaults.is_distributed {
            notices
                .iter()
                .for_each(|notice| tracing::warn!(connector = self.name, "{notice}"));
        }

        let guard = admit(shared, &self.written).await?;
        let max_tasks = shared.parse(&settings)?.count("tasks.max");
        let admitted = shared.admitted_settings(&settings).await?;
        let mut connector = shared.connector(&admitted)?;

        let work = async {
            loop {
                let mut tasks = connector.tasks(max_tasks).await?;
                // Each task finds its defaults itself, so they are not stored.
                for own in &mut tasks {
                    own.retain(|key, _| settings.contains_key(key) || !admitted.contains_key(key));
                }

                let tasks = tasks
                    .into_iter()
                    .map(|own| as_written(own, &self.written, &settings))
                    .collect();
                self.report(within_limit(
                    &self.name,
                    tasks,
                    shared.task_limit(&settings),
                ));
                connector.changed().await?;
            }
        };
        select! {
            failure = work => failure,
            denial = guard.revoked() => Err(denial),
            () = stop_requested(self.commands.clone()) => Ok(()),
        }
    }

    fn report(&self, tasks: Result<Vec<Settings>, String>) {
        self.startup.end(tasks.is_ok());
        if let Err(trace) = &tasks {
            tracing::error!(
                connector = self.name,
                error = trace,
                "the connector has failed"
            );
        }
        let _ = self.reports.send(Event::Report(Report::TaskConfigs {
            name: self.name.clone(),
            run: self.run,
            tasks,
        }));
    }
}

/// Puts references back where a connector handed on what they stand for, so that nobody sees
/// secrets in a task's settings.
fn as_written(mut own: Settings, written: &Settings, resolved: &Settings) -> Settings {
    for (key, value) in &mut own {
        if let Some(reference) = written
            .get(key)
            .filter(|_| resolved.get(key) == Some(value))
        {
            value.clone_from(reference);
        }
    }
    own
}
