//! Restarts the failed tasks of the Java worker, and pauses a connector there whose owner has lost
//! a right.
//!
//! Each worker of a group watches, for its statuses and metrics. The leader acts, and so does
//! the worker whose child runs the connector.

use crate::{
    Result,
    distributed::link::GroupLink,
    herder::restarts::{Cause, RestartTimer, Restarts},
    runtime::{
        admission::readmit_to_java,
        context::WorkerContext,
        java_worker::{JavaWorker, Link, Report, connector_path, items},
    },
};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::watch;
use web::{Method, Owners};

/// How often to look whether a Java worker has started.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Supervisor {
    pub(super) shared: Arc<WorkerContext>,
    pub(super) java: Arc<JavaWorker>,
    pub(super) group: Option<Arc<GroupLink>>,
}

impl Supervisor {
    /// Ends with the worker, which then closes `changes`.
    pub(super) async fn run(self, changes: watch::Receiver<u64>) {
        let mut schedule = RestartSchedule::default();
        let mut was_up = true;
        while changes.has_changed().is_ok() {
            if matches!(
                self.java.link(),
                Link::Unused | Link::Starting | Link::Down(_)
            ) {
                tokio::time::sleep(IDLE_INTERVAL).await;
                continue;
            }

            let report = self.round(&mut schedule).await;
            if was_up && let Err(error) = &report {
                tracing::warn!("{error}");
            }
            was_up = report.is_ok();
            self.java.set_report(report.ok());
            tokio::time::sleep(Owners::INTERVAL).await;
        }
    }

    async fn round(&self, schedule: &mut RestartSchedule) -> Result<Report> {
        self.java.probe().await;
        let connectors = self.java.connectors().await?;
        let statuses = self.java.statuses(&connectors).await?;
        schedule.0.retain(|name, _| connectors.contains_key(name));

        let mut report = Report::default();
        for ((name, connector), status) in connectors.iter().zip(statuses) {
            let failures = parts_in(&status, "FAILED").count() as u64;
            report.failures.push((name.clone(), failures));
            match readmit_to_java(&self.shared, &self.java, name, connector).await {
                Err(error) if !error.is_retriable() => {
                    report.denials.insert(name.clone(), error.trace());
                    if self.is_responsible(&status, "RUNNING") {
                        self.act(Method::PUT, name, "/pause").await;
                    }
                }
                Ok(()) if self.is_responsible(&status, "FAILED") => {
                    let restarts = self.shared.restarts_as_written(&connector.config);
                    if schedule.is_due(Instant::now(), name, restarts) {
                        self.act(
                            Method::POST,
                            name,
                            "/restart?includeTasks=true&onlyFailed=true",
                        )
                        .await;
                    }
                }
                _ => {}
            }
        }
        Ok(report)
    }

    /// Whether this worker looks after a part of a connector in this state. The leader does, but
    /// its own Java can be down. So each worker also looks after what runs in its child.
    fn is_responsible(&self, status: &Value, state: &str) -> bool {
        parts_in(status, state).any(|part| {
            self.group.as_ref().is_none_or(|group| {
                let runs_here =
                    self.java.is_child() && part["worker_id"] == group.config.worker_id();
                runs_here || group.group_view.borrow().is_leader
            })
        })
    }

    /// A later round repeats a request that fails.
    async fn act(&self, method: Method, connector: &str, action: &str) {
        let Ok(path) = connector_path(connector, action) else {
            return;
        };
        let result = match self.java.send(method, &path, &Value::Null).await {
            Ok((status, _)) => status.to_string(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(connector, action, %result, "a connector on the Java worker has failed or lost a right");
    }
}

/// Returns those of the connector and its tasks that are in one state.
fn parts_in<'a>(status: &'a Value, state: &'a str) -> impl Iterator<Item = &'a Value> {
    items(&status["tasks"])
        .iter()
        .chain([&status["connector"]])
        .filter(move |part| part["state"] == state)
}

/// When each connector with a failure is restarted.
#[derive(Default)]
struct RestartSchedule(BTreeMap<String, RestartTimer>);

impl RestartSchedule {
    /// Notes that a connector has a failure, and returns whether to restart it now.
    fn is_due(&mut self, now: Instant, name: &str, restarts: Restarts) -> bool {
        let timer = self
            .0
            .entry(name.to_owned())
            .or_insert_with(|| RestartTimer::new(restarts, now));
        if timer.due().is_none() {
            timer.note_failure(
                now,
                Cause {
                    trace: String::new(),
                    allows_restart: true,
                    restarts: Some(restarts),
                },
            );
        }

        let is_due = timer.due().is_some_and(|due| due <= now);
        if is_due {
            timer.note_start(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_def::{ConfigDef, Settings, keys::long};

    #[test]
    fn restarts_back_off_and_can_be_turned_off() {
        for (delay, expected) in [(10_000, &[10, 35, 80][..]), (-1, &[][..])] {
            let keys = vec![
                long("errors.restart.delay.ms", delay, ""),
                long("errors.restart.delay.max.ms", 300_000, ""),
            ];
            let restarts = Restarts::new(&ConfigDef::of(keys).parse(&Settings::new()).unwrap());
            let start = Instant::now();
            let mut schedule = RestartSchedule::default();
            let is_due =
                |second: &u64| schedule.is_due(start + Duration::from_secs(*second), "a", restarts);
            assert_eq!(
                (0..100).step_by(5).filter(is_due).collect::<Vec<_>>(),
                expected
            );
        }
    }
}
