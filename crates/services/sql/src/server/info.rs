//! What a server tells about itself and its catalogue.
use crate::{
    commands::log::CommandLog,
    context::{catalog::SharedEngine, environment::Environment},
    engine::CommandId,
};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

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
                "kafkaClusterId": cluster,
                "ksqlServiceId": service,
                "serverStatus": if self.commands.is_ready() { "RUNNING" } else { "INITIALIZING" },
            },
        })
    }

    /// Returns whether the server is healthy, and the response of `/healthcheck`.
    pub(crate) async fn health(&self) -> (bool, Value) {
        let topics = timeout(Duration::from_secs(5), self.environment.cluster.topics()).await;
        let kafka = matches!(topics, Ok(Ok(_)));
        let is_deleted = matches!((&topics, self.commands.topic()), (Ok(Ok(all)), Some(name)) if !all.contains_key(name));
        let state = match self.commands.is_ready() {
            _ if is_deleted || self.commands.check_command_reader().is_err() => "DEGRADED",
            true => "READY",
            false => "STARTING",
        };
        let commands = state == "READY";
        let healthy = kafka && commands;
        let part = |is_healthy: bool| json!({ "isHealthy": is_healthy });
        let details = json!({
            "metastore": part(true), "kafka": part(kafka), "commandRunner": part(commands),
        });
        (
            healthy,
            json!({ "isHealthy": healthy, "details": details, "serverState": state }),
        )
    }
}
