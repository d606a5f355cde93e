//! Lists, describes and changes topics.
use super::{
    Reply, VisibleCluster, body,
    charts::{LagSummary, chart},
    done, exact, ids, integer, offsets, sampling,
};
use crate::{access::Access, error::Result};
use axum::{
    Json,
    body::Bytes,
    extract::Path,
    response::{IntoResponse, Response},
};
use base::CollectOrdered;
use client::{
    OnUnknownTopic, Topic, TopicPartition,
    admin::{CreateOptions, GroupState, NewPartitions, NewTopic, OffsetSpec},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, HashMap},
    slice,
    sync::Arc,
};

/// Whether Kafka, Connect, SQL or a registry keeps its own state in the topic, as far as its name
/// says so.
pub(super) fn is_internal(topic: &Topic) -> bool {
    topic.internal || topic.name.starts_with('_') || inspect::topics::is_platform_topic(&topic.name)
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row<'a> {
    name: &'a str,
    is_internal: bool,
    partitions: usize,
    replicas: usize,
    under_replicated: usize,
    offline: usize,
    records: Option<i64>,
    is_estimate: bool,
    size: Option<i64>,
    rate: Option<f64>,
    groups: usize,
    /// The highest lag of its groups.
    lag: Option<i64>,
}

#[derive(Serialize)]
struct List<'a> {
    topics: Vec<Row<'a>>,
    sampling: Value,
}

pub(super) async fn list(access: Access) -> Result<Response> {
    let visible = VisibleCluster::fetch(&access).await?;
    let history = access.console.sampler.history();
    let mut readers = HashMap::<&str, (usize, Option<i64>)>::new();
    for (topic, progress) in visible
        .group_topics(&history)
        .into_iter()
        .flat_map(|reading| reading.topics)
    {
        let (count, lag) = readers.entry(topic).or_default();
        (*count, *lag) = (*count + 1, progress.current_lag.max(*lag));
    }

    let topics = visible.topics.iter().map(|topic| {
        let sampled = history.topics.get(&topic.name);
        let (groups, lag) = readers.get(&*topic.name).copied().unwrap_or_default();
        Row {
            name: &topic.name,
            is_internal: is_internal(topic),
            partitions: topic.partitions.len(),
            replicas: topic
                .partitions
                .first()
                .map_or(0, |partition| partition.replicas.len()),
            under_replicated: topic
                .partitions
                .iter()
                .filter(|it| it.isr.len() < it.replicas.len())
                .count(),
            offline: topic
                .partitions
                .iter()
                .filter(|it| it.leader.is_none())
                .count(),
            records: sampled.and_then(|sampled| sampled.records),
            is_estimate: sampled.is_some_and(|sampled| sampled.is_estimate),
            size: sampled
                .and_then(|sampled| sampled.size.latest())
                .filter(|_| visible.sees_sizes),
            rate: sampled.and_then(|sampled| history.rate(&sampled.written)),
            groups,
            lag,
        }
    });
    Ok(Json(List {
        topics: topics.collect(),
        sampling: sampling(&history),
    })
    .into_response())
}

pub(super) async fn describe(access: Access, Path(name): Path<String>) -> Reply {
    let topic = access
        .cluster
        .fresh_topic(&name, OnUnknownTopic::Fail)
        .await?;
    let (starts, ends, visible) = tokio::join!(
        Box::pin(offsets(
            &access.admin,
            slice::from_ref(&topic),
            OffsetSpec::Earliest
        )),
        Box::pin(offsets(
            &access.admin,
            slice::from_ref(&topic),
            OffsetSpec::Latest
        )),
        Box::pin(VisibleCluster::fetch(&access)),
    );

    let visible = visible?;
    let logs = ends
        .iter()
        .filter_map(|(at, end)| Some((at.clone(), *starts.get(at)?..*end)))
        .collect_map();
    let counter = access
        .console
        .sampler
        .page_counters
        .of(format!("topics/{name}"));
    let counts = counter
        .lock()
        .await
        .count_each(&access.cluster, &logs)
        .await;
    let partitions = topic.partitions.iter().map(|partition| {
        let at = TopicPartition::new(Arc::clone(&topic.name), partition.index);
        let start = starts.get(&at).copied();
        let end = ends.get(&at).copied();
        json!({
            "index": partition.index,
            "leader": partition.leader.map(|leader| leader.0),
            "replicas": ids(&partition.replicas),
            "isr": ids(&partition.isr),
            "start": exact(start),
            "end": exact(end),
            "records": counts.get(&at).map(|count| count.records),
            "isEstimate": counts.get(&at).is_some_and(|count| !count.is_exact),
        })
    });

    let history = access.console.sampler.history();
    let mut groups = Vec::new();
    let mut progress = Vec::new();
    for reading in visible.group_topics(&history) {
        let Some((_, found)) = reading.topics.iter().find(|(read, _)| **read == topic.name) else {
            continue;
        };
        progress.push(*found);
        groups.push(json!({
            "id": reading.group.group_id,
            "state": reading.group.state.map(GroupState::word),
            "members": reading.members,
            "pace": LagSummary::of(&history, &[found]),
        }));
    }

    let sampled = history.topics.get(&topic.name);
    Ok(Json(json!({
        "name": name,
        "id": topic.id.to_string(),
        "isInternal": is_internal(&topic),
        "partitions": partitions.collect::<Value>(),
        "size": sampled.and_then(|sampled| sampled.size.latest()).filter(|_| visible.sees_sizes),
        "rate": sampled.and_then(|sampled| history.rate(&sampled.written)),
        "groups": groups,
        "chart": chart(&history, &[&topic.name], &progress, visible.sees_sizes),
        "sampling": sampling(&history),
    })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    name: String,
    partitions: Option<i32>,
    replicas: Option<i16>,
    #[serde(default)]
    configs: BTreeMap<String, String>,
}

pub(super) async fn create(access: Access, bytes: Bytes) -> Reply {
    let Creation {
        name,
        partitions,
        replicas,
        configs,
    } = body(&bytes)?;
    let configs = configs.into_iter().collect();
    let topic = NewTopic {
        name,
        partitions,
        replication_factor: replicas,
        configs,
        ..NewTopic::default()
    };
    access
        .admin
        .create_topic(&topic, CreateOptions::default())
        .await?;
    done(&access)
}

pub(super) async fn delete(access: Access, Path(topic): Path<String>) -> Reply {
    access.admin.delete_topic(&topic).await?;
    done(&access)
}

/// The body is the new number of partitions.
pub(super) async fn add_partitions(
    access: Access,
    Path(topic): Path<String>,
    bytes: Bytes,
) -> Reply {
    let partitions = NewPartitions {
        topic,
        total: body(&bytes)?,
        assignment: None,
    };
    access
        .admin
        .create_partitions(&[partitions], false)
        .await
        .only()?;
    done(&access)
}

/// The body has an offset for each partition. They are those that the person has seen, so newer
/// records stay.
pub(super) async fn empty(access: Access, Path(topic): Path<String>, bytes: Bytes) -> Reply {
    let mut before = BTreeMap::new();
    for (partition, offset) in body::<BTreeMap<i32, String>>(&bytes)? {
        before.insert(
            TopicPartition::new(topic.as_str(), partition),
            integer("an offset", &offset)?,
        );
    }
    inspect::topics::delete_records(&access.admin, &topic, &before).await?;
    done(&access)
}
