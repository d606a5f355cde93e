//! What a server tells about itself and its catalogue.
use super::Server;
use crate::{catalogue::Source, engine::CommandId, text::SourceNames};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;

impl Server {
    /// Whether a stream or table is there.
    pub fn has_source(&self, name: &str) -> bool {
        self.engine().catalogue().source(name).is_some()
    }

    /// Streams and tables with their columns, as completion takes them.
    pub fn names(&self) -> Vec<SourceNames> {
        let columns = |source: &Source| {
            source
                .schema
                .0
                .iter()
                .map(|column| column.name.clone())
                .collect()
        };

        let engine = self.engine();
        let sources = engine.catalogue().sources();
        sources
            .map(|source| SourceNames {
                name: source.name.clone(),
                columns: columns(source),
            })
            .collect()
    }

    /// What became of the latest commands.
    pub fn statuses(&self) -> Value {
        let engine = self.engine();
        let statuses: serde_json::Map<String, Value> = engine
            .statuses()
            .map(|(id, status)| (id.0.clone(), json!(status.status)))
            .collect();
        json!({ "commandStatuses": statuses })
    }

    /// Returns the response of `/status/ID`, or `None` if the command is unknown.
    pub fn status(&self, id: &str) -> Option<Value> {
        let engine = self.engine();
        let status = engine.status(&CommandId(id.to_owned()))?;
        Some(json!(status))
    }

    /// Returns the response of `/info`.
    pub async fn info(&self) -> Value {
        let cluster = self.0.parts.cluster.id().await;
        let service = self.setting("ksql.service.id");
        json!({
            "KsqlServerInfo": {
                "version": crate::KSQL_VERSION,
                "kafkaClusterId": cluster,
                "ksqlServiceId": service,
                "serverStatus": if self.is_ready() { "RUNNING" } else { "INITIALIZING" },
            },
        })
    }

    /// Whether all commands are applied that were there when the server started.
    pub fn is_ready(&self) -> bool {
        self.0.applied_offset.borrow().is_some()
    }

    /// Returns whether the server is healthy, and the response of `/healthcheck`.
    pub async fn health(&self) -> (bool, Value) {
        let topics = timeout(Duration::from_secs(5), self.0.parts.cluster.topics()).await;
        let kafka = matches!(topics, Ok(Ok(_)));
        let is_deleted = matches!((&topics, &self.0.commands), (Ok(Ok(all)), Some(name)) if !all.contains_key(name));
        let state = match self.is_ready() {
            _ if is_deleted || self.check_command_reader().is_err() => "DEGRADED",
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
