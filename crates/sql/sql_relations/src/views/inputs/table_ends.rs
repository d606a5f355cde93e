//! Tells the workers of a view where its tables end, so that they can forget deleted keys.
use crate::views::context::ViewContext;
use client::admin::IsolationLevel;
use query::Result;
use sql_catalog::catalog::definition::{Definition, DefinitionKind};
use sql_runtime::cluster::{brokers::ends, tombstones::tombstone_retention_ms};
use sql_views::{Horizon, LatestHorizon, TableHorizon};
use std::{sync::Arc, time::Duration};

const LIST_INTERVAL: Duration = Duration::from_secs(15);

/// Never returns. During an outage the horizon stays where it is, and so do the deleted keys.
pub(crate) async fn keep_current(context: &ViewContext, view: &Definition, latest: &LatestHorizon) {
    if matches!(view.kind, DefinitionKind::Member { .. }) {
        // Its trunk has the tables.
        return std::future::pending().await;
    }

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
        if !view.sources[source].is_keyed_topic() {
            continue;
        }

        // An older row can be in a transaction that is still open.
        let topic = extent.topic.as_str();
        let ends = ends(cluster, &[topic], IsolationLevel::ReadUncommitted).await?;
        tables.push(TableHorizon {
            source,
            ends: ends.into_values().collect(),
            tombstone_retention_ms: tombstone_retention_ms(cluster, topic).await,
        });
    }
    Ok(Horizon { listed_ms, tables })
}
