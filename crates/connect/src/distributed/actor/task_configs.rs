//! Follows the connectors and tasks that run here, and tells the leader how a connector divides its
//! work.

use super::{Actor, MAX_BACKOFF, now_ms};
use crate::{
    Error, Result,
    config_def::Settings,
    distributed::{
        forward,
        link::GroupLink,
        state::{
            configs::ConnectorConfig,
            statuses::{StatusRecord, TopicUse},
        },
    },
    herder::{Report, TaskId},
    plugins::lookup,
    runtime::context::spawn,
};
use std::time::Duration;
use tokio::time::sleep;

impl Actor {
    pub(super) async fn report(&mut self, report: Report) {
        match report {
            Report::TaskConfigs { name, run, tasks } => {
                if self
                    .assigned
                    .divided(&name, run, tasks.as_ref().err().cloned())
                    && let Ok(tasks) = tasks
                {
                    let tasks = self.with_class(&name, tasks);
                    self.submit(name, tasks);
                }
            }
            Report::Started { id, run, is_paused } => self.assigned.started(&id, run, is_paused),
            Report::Topic { connector, topic } => {
                let is_known = self
                    .known
                    .topics(&connector)
                    .any(|known| known.topic == topic);
                if !is_known && self.shared.config.boolean("topic.tracking.enable") {
                    let task = TaskId {
                        connector: connector.clone(),
                        task: 0,
                    };
                    let first_use = Some(TopicUse {
                        topic: topic.clone(),
                        task,
                        discovered: now_ms(),
                    });
                    self.send_status(
                        &StatusRecord::Topic {
                            connector,
                            topic,
                            first_use,
                        }
                        .encode(),
                    )
                    .await;
                }
            }
        }
    }

    /// Names the class of the tasks, which workers in Java need to start them.
    fn with_class(&self, name: &str, mut tasks: Vec<Settings>) -> Vec<Settings> {
        const KEY: &str = "task.class";
        let known = self.member.protocol().configs.connector(name);
        let class = known
            .and_then(|known| known.tasks.first()?.get(KEY).cloned())
            .or_else(|| {
                let plugin = lookup::connector(
                    &self.shared.catalogue,
                    self.assigned.connector_config(name)?,
                )
                .ok()?;
                // Nearly all connectors in Java name their classes so.
                Some(format!(
                    "{}Task",
                    plugin.connector.class.trim_end_matches("Connector")
                ))
            });

        if let Some(class) = class {
            for task in &mut tasks {
                task.entry(KEY.to_owned()).or_insert_with(|| class.clone());
            }
        }
        tasks
    }

    /// Sends the leader how a connector has divided its work, unless it knows.
    fn submit(&mut self, name: String, tasks: Vec<Settings>) {
        let is_known = |connector: &ConnectorConfig| {
            !connector.is_incomplete
                && connector.tasks == tasks
                && connector.divided.as_ref() == Some(&connector.config)
        };
        self.cancel_submission(&name);

        if self
            .member
            .protocol()
            .configs
            .connector(&name)
            .is_none_or(is_known)
        {
            return;
        }

        let link = self.link.clone();
        let connector = name.clone();
        let submission = spawn(async move {
            let mut pause = Duration::from_millis(250);
            loop {
                match send_task_configs(&link, &connector, &tasks).await {
                    Ok(()) => return,
                    Err(error) => tracing::info!(
                        connector,
                        error = error.trace(),
                        "the leader has not taken the tasks yet"
                    ),
                }
                sleep(pause).await;
                pause = (pause * 2).min(MAX_BACKOFF);
            }
        });
        self.submissions.insert(name, submission);
    }

    pub(super) fn cancel_submission(&mut self, connector: &str) {
        if let Some(submission) = self.submissions.remove(connector) {
            submission.abort();
        }
    }
}

/// Gives the leader the settings of a connector's tasks.
async fn send_task_configs(link: &GroupLink, connector: &str, tasks: &[Settings]) -> Result<()> {
    let group_view = link.group_view.borrow().clone();
    if group_view.is_leader {
        let written = link.put_tasks(connector.to_owned(), tasks.to_vec()).await;
        return written.map_err(|problem| Error::retriable(problem.to_string()));
    }
    let body = serde_json::to_vec(tasks).expect("texts can be written as JSON");
    let path = format!("/connectors/{}/tasks", web::percent_encode(connector));
    forward::send_to_leader(&group_view, web::Method::POST, &path, body).await
}
