//! What a server tells about itself and its catalogue.
use serde::Serialize;
use serde_json::{Value, json};
use sql_catalog::engine::{CommandId, Topics};
use sql_runtime::{
    commands::log::CommandLog,
    context::{environment::Environment, shared_engine::SharedEngine},
};
use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::time::timeout;

/// How long a health check waits for the cluster.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
enum ServerState {
    /// It is still replaying the command topic.
    Starting,
    Ready,
    /// It cannot learn of new commands, or apply its file.
    Degraded,
}

/// Answers `/info`, `/status` and `/healthcheck`.
pub(crate) struct ServerInfo {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub commands: Arc<CommandLog>,
}

impl ServerInfo {
    /// What became of the latest commands.
    pub(crate) fn statuses(&self) -> Value {
        let engine = self.engine.current();
        let statuses: serde_json::Map<String, Value> = engine
            .statuses()
            .map(|(id, status)| (id.0.clone(), json!(status.status)))
            .collect();
        json!({ "commandStatuses": statuses })
    }

    /// Returns the response of `/status/ID`, or `None` if the command is unknown.
    pub(crate) fn status(&self, id: &str) -> Option<Value> {
        let engine = self.engine.current();
        let status = engine.status(&CommandId(id.to_owned()))?;
        Some(json!(status))
    }

    /// Returns the response of `/info`.
    pub(crate) async fn info(&self) -> Value {
        let cluster = self.environment.cluster.id().await;
        let service = self.engine.setting("ksql.service.id");
        json!({
            "KsqlServerInfo": {
                "version": crate::KSQL_VERSION,
                "mainstemVersion": env!("CARGO_PKG_VERSION"),
                "kafkaClusterId": cluster,
                "ksqlServiceId": service,
                "serverStatus": if self.commands.is_ready() { "RUNNING" } else { "INITIALIZING" },
            },
        })
    }

    /// Returns whether the server is healthy, and the response of `/healthcheck`.
    pub(crate) async fn health(&self) -> (bool, Value) {
        let topics = timeout(CLUSTER_TIMEOUT, self.environment.cluster.topics()).await;
        let topics = topics.ok().and_then(Result::ok);
        let state = self.state(topics.as_ref());

        let reaches_kafka = topics.is_some() && !self.is_login_refused().await;
        let follows_commands = state == ServerState::Ready;
        let is_healthy = reaches_kafka && follows_commands;

        let mut response = json!({
            "isHealthy": is_healthy,
            "details": {
                "metastore": { "isHealthy": true },
                "kafka": { "isHealthy": reaches_kafka },
                "commandRunner": { "isHealthy": follows_commands },
            },
            "serverState": state,
        });
        if self.has_file_failed() {
            response["details"]["queriesFile"] = json!({ "isHealthy": false });
        }
        (is_healthy, response)
    }

    fn has_file_failed(&self) -> bool {
        let file = self.commands.file.get();
        file.is_some_and(|it| it.has_failed.load(Relaxed))
    }

    /// Whether new queries would fail, because the cluster refuses this server's login.
    pub(crate) async fn is_login_refused(&self) -> bool {
        self.environment.security().is_own_login_refused().await
    }

    /// `topics` is `None` if the cluster has not listed them.
    fn state(&self, topics: Option<&Topics>) -> ServerState {
        let is_topic_deleted = topics
            .zip(self.commands.topic())
            .is_some_and(|(topics, name)| !topics.contains_key(name));

        if is_topic_deleted
            || self.has_file_failed()
            || self.commands.check_command_reader().is_err()
        {
            ServerState::Degraded
        } else if self.commands.is_ready() {
            ServerState::Ready
        } else {
            ServerState::Starting
        }
    }
}
