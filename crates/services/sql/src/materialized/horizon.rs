//! Tells the workers of a view where its tables end, so that they can forget deleted keys.
use super::{brokers::ends, context::ViewContext};
use crate::{
    engine::definition::{Definition, RecordKind, ViewSource},
    persistent::result_retention::topic_settings,
};
use client::admin::IsolationLevel;
use query::Result;
use sql_topology::view::{Horizon, LatestHorizon, TableHorizon};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const LIST_INTERVAL: Duration = Duration::from_secs(15);

/// Never returns. During an outage the horizon stays where it is, and so do the deleted keys.
pub(super) async fn keep_current(context: &ViewContext, view: &Definition, latest: &LatestHorizon) {
    loop {
        tokio::time::sleep(LIST_INTERVAL).await;
        if let Ok(horizon) = list(context, view).await {
            *latest.lock() = Arc::new(horizon);
        }
    }
}

async fn list(context: &ViewContext, view: &Definition) -> Result<Horizon> {
    let cluster = context.cluster();
    let listed_ms = context.environment.now();

    let mut tables = Vec::new();
    for (source, extent) in view.extents.iter().enumerate() {
        if !matches!(&view.sources[source], ViewSource::Records(it) if it.kind == RecordKind::Table)
        {
            continue;
        }

        // An older row can be in a transaction that is still open.
        let topic = extent.topic.as_str();
        let ends = ends(cluster, &[topic], IsolationLevel::ReadUncommitted).await?;
        // The server may lack the right to see them.
        let settings = topic_settings(cluster, topic).await.unwrap_or_default();
        tables.push(TableHorizon {
            source,
            ends: ends.into_values().collect(),
            tombstone_retention_ms: tombstone_retention_ms(&settings),
        });
    }
    Ok(Horizon { listed_ms, tables })
}

fn tombstone_retention_ms(settings: &BTreeMap<String, String>) -> Option<i64> {
    let name = if settings.get("cleanup.policy")?.contains("compact") {
        "delete.retention.ms"
    } else {
        "retention.ms"
    };
    let retention_ms: i64 = settings.get(name)?.parse().ok()?;
    (retention_ms >= 0).then_some(retention_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cleanup_policy_decides_how_long_a_tombstone_stays() {
        let retention = |policy: &str, retention_ms: &str| {
            let settings = [
                ("cleanup.policy", policy),
                ("retention.ms", retention_ms),
                ("delete.retention.ms", "5"),
            ];
            let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
            tombstone_retention_ms(&BTreeMap::from(settings))
        };

        assert_eq!(retention("compact", "7"), Some(5));
        assert_eq!(retention("delete", "7"), Some(7));
        assert_eq!(retention("delete", "-1"), None);
        assert_eq!(tombstone_retention_ms(&BTreeMap::new()), None);
    }
}
