//! Applies [`ResultRetention`] to the streams that persistent queries write.
use super::retention::CHECK_INTERVAL;
use crate::state::{Write, flows::sink_topic};
use client::Cluster;
use ksql_plan::plan::{QueryPlan, Step};
use ksql_topology::topology::Host;
use sql_catalog::{
    catalog::sink::RETENTION,
    engine::{RESULT_RETENTION, find_setting},
};
use sql_runtime::{
    cluster::{interface::ClusterError, topic_settings::topic_settings},
    rights::owner::OwnerRights,
    runtime::result_retention::{LEFT_TO_QUERY, ResultRetention, protect_topic},
};
use std::collections::BTreeMap;

/// Lifts the limit of a new stream's topic if its results could expire before their input.
pub(crate) async fn protect_results(
    cluster: &Cluster,
    write: &mut Write,
) -> Result<(), ClusterError> {
    let (Some(topic), Some(query)) = (&write.creates, write.query()) else {
        return Ok(());
    };
    let plan = &query.physical_plan;
    if !matches!(plan, Step::StreamSink(_)) {
        return Ok(());
    }

    let mut topic = topic.clone();
    if let Some(default) = protect_topic(
        cluster,
        &mut topic,
        &stream_topics(plan),
        has_event_times(plan),
    )
    .await?
    {
        write.creates = Some(topic);
        write.command.store(RESULT_RETENTION, default.to_string());
    }
    Ok(())
}

/// Warns if an existing topic deletes the results of old events. Its settings are its owner's.
pub(crate) async fn expiry_risk(cluster: &Cluster, write: &Write) -> Option<String> {
    let plan = &write.query()?.physical_plan;
    if write.creates.is_some() || !has_event_times(plan) {
        return None;
    }

    let topic = sink_topic(plan)?;
    let settings = topic_settings(cluster, topic).await.ok()?;
    let retention = settings.get(RETENTION)?.as_str();
    let expires = settings.get("cleanup.policy")?.contains("delete")
        && settings.get("message.timestamp.type")? == "CreateTime"
        && !["-1", LEFT_TO_QUERY].contains(&retention);
    expires.then(|| {
        format!(
            "Results have the times of their events, so the topic {topic} can delete those that \
             are older than {retention} ms at once. To keep them, raise its retention.ms."
        )
    })
}

/// Warns if a stream's topic leaves its retention to a query that does not know of it. That happens
/// if the start of a headless server fails after it has created the topic.
pub(crate) async fn growth_risk(cluster: &Cluster, write: &Write) -> Option<String> {
    let is_insert = write.command.plan.as_ref()?.ddl_command.is_none();
    if is_insert || write.creates.is_some() || write.command.stored(RESULT_RETENTION).is_some() {
        return None;
    }

    let topic = sink_topic(&write.query()?.physical_plan)?;
    let settings = topic_settings(cluster, topic).await.ok()?;
    (settings.get(RETENTION)? == LEFT_TO_QUERY).then(|| {
        format!(
            "The topic {topic} has a retention of a thousand years, and this query does not remove \
             its old results. Set its retention.ms to the age of the oldest events to keep, or to -1."
        )
    })
}

/// Whether the timestamps of a stream's results come from a TIMESTAMP column.
fn has_event_times(plan: &Step) -> bool {
    let Step::StreamSink(sink) = plan else {
        return false;
    };
    let mut sources = plan.steps().into_iter().filter_map(Step::as_source);
    sink.timestamp_column.is_some() || sources.any(|it| it.timestamp_column.is_some())
}

/// Returns the topics that a plan reads as streams.
pub(crate) fn stream_topics(plan: &Step) -> Vec<String> {
    let tables = plan.table_topics();
    let streams = plan
        .topics()
        .into_iter()
        .filter(|topic| !tables.contains(topic));
    streams.map(str::to_owned).collect()
}

/// Returns `None` if the brokers remove the results of this query.
pub(crate) fn retention_of(
    prefix: &str,
    query: &QueryPlan,
    settings: &BTreeMap<String, String>,
) -> Option<ResultRetention> {
    Some(ResultRetention {
        retention_ms: settings.get(RESULT_RETENTION)?.parse().ok()?,
        checkpoint_topic: format!("{prefix}{}-checkpoints", query.query_id),
        replicas: find_setting(settings, "ksql.internal.topic.replicas")
            .and_then(|it| it.parse().ok()),
        sink: sink_topic(&query.physical_plan)?.to_owned(),
        sources: stream_topics(&query.physical_plan),
    })
}

/// Removes old results from time to time, and never returns.
pub(crate) async fn enforce_retention(
    retention: &ResultRetention,
    cluster: &Cluster,
    rights: &OwnerRights,
    host: &Host,
) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        // Whoever creates a topic chooses its retention, and this takes the place of that.
        let checked = match rights
            .check_again(&[web::Operation::Create.on_topic(&retention.sink)])
            .await
        {
            Ok(()) => Box::pin(retention.check(cluster, (host.now)())).await,
            Err(reason) => Err(ClusterError(reason)),
        };
        if let Err(error) = checked {
            tracing::warn!(
                "old results in {} were not removed: {error}",
                retention.sink
            );
        }
    }
}
