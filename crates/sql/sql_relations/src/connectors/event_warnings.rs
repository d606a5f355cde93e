//! Finds out why a table of Debezium's events can differ from the one in its database.

use super::service::ManagedConnectors;
use crate::relations::sources::service::{expires, expiry_message};
use connect_api::status::ConnectorStatus;
use serde::Deserialize;
use serde_json::Value;
use sql_catalog::engine::find_setting;
use sql_runtime::{
    cluster::topic_settings::visible_settings, connect_worker::Worker, rights::access::Access,
};
use std::time::{Duration, Instant};
use tokio::time::timeout;
use web::Method;

/// A query waits so long for its warnings.
const TIMEOUT: Duration = Duration::from_secs(1);
const MAX_AGE: Duration = Duration::from_secs(5);

impl ManagedConnectors {
    /// Returns those of the topic, and those of its connector if the caller may see that.
    pub async fn event_warnings(&self, access: &Access, topic: &str) -> Vec<String> {
        let key = (access.user_name(), topic.to_owned());
        self.event_warnings
            .lock()
            .retain(|_, (at, _)| at.elapsed() < MAX_AGE);
        if let Some((_, known)) = self.event_warnings.lock().get(&key) {
            return known.clone();
        }

        let mut warnings = Vec::new();
        if let Ok(applications) = self.applications()
            && let Ok(Ok(settings)) =
                timeout(TIMEOUT, visible_settings(applications.cluster(), topic)).await
            && expires(&settings)
        {
            warnings.push(expiry_message(topic));
        }
        if let Ok(Some(connectors)) = timeout(TIMEOUT, self.all_connectors(access)).await {
            warnings.extend(
                connectors
                    .as_object()
                    .into_iter()
                    .flatten()
                    .flat_map(|(_, it)| about_topic(it, topic)),
            );
        }

        self.event_warnings
            .lock()
            .insert(key, (Instant::now(), warnings.clone()));
        warnings
    }

    async fn all_connectors(&self, access: &Access) -> Option<Value> {
        find_setting(&self.environment.settings, "ksql.connect.url")?;
        let worker =
            Worker::configured(&self.environment, &self.engine, Some(&access.caller)).ok()?;
        let (_, body) =
            Box::pin(worker.send(Method::GET, "/connectors?expand=info&expand=status", None))
                .await
                .ok()?;
        Some(body)
    }
}

/// Returns the warnings of a connector that name the table of `PREFIX.SCHEMA.TABLE`.
fn about_topic(connector: &Value, topic: &str) -> Vec<String> {
    let prefix = connector["info"]["config"]["topic.prefix"].as_str();
    let Some(table) = prefix.and_then(|it| topic.strip_prefix(it)?.strip_prefix('.')) else {
        return Vec::new();
    };

    let name = format!("`{table}`");
    let status = ConnectorStatus::deserialize(&connector["status"]).unwrap_or_default();
    let warnings = status.tasks.into_iter().flat_map(|task| task.warnings);
    warnings.filter(|it| it.contains(&name)).collect()
}
