//! Lists, describes and deletes groups of every kind.
use super::{
    Reply, VisibleCluster,
    charts::{LagSummary, chart},
    done, exact, offsets, sampling,
};
use crate::{access::Access, error::Result};
use axum::{Json, extract::Query};
use base::CollectOrdered;
use client::{
    TopicPartition,
    admin::{GroupListing, GroupMember, GroupState, GroupType, OffsetSpec},
};
use inspect::{groups, time_lag};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use telemetry::{Encoder, Kind};

const TIME_LAG_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
pub(super) struct Group {
    pub(super) id: String,
}

/// Whether the group belongs to a view, or elects the leader of registries or Connect workers.
pub(super) fn is_internal(access: &Access, group: &GroupListing) -> bool {
    let id = &group.group_id;
    let is_of_view = id.starts_with("_confluent-ksql-") && id.contains("query_view.");
    // Without SQL, the list of groups is the only place that shows the lag of views.
    let has_sql = access.console.settings.sql.is_some();
    (is_of_view && has_sql) || matches!(group.protocol_type.as_str(), "sr" | "connect")
}

pub(super) async fn list(access: Access) -> Reply {
    let visible = VisibleCluster::fetch(&access).await?;
    let history = access.console.sampler.history();
    let groups = visible.group_topics(&history).into_iter().map(|reading| {
        let topics = reading.topics.iter();
        let topics = topics
            .map(|(name, it)| json!({ "name": &***name, "pace": LagSummary::of(&history, &[it]) }));
        json!({
            "id": reading.group.group_id,
            "type": reading.group.group_type.map(GroupType::word),
            "isInternal": is_internal(&access, reading.group),
            "protocol": reading.group.protocol_type,
            "state": reading.group.state.map(GroupState::word),
            "members": reading.members,
            "pace": LagSummary::of(&history, &reading.progress()),
            "topics": topics.collect::<Value>(),
        })
    });

    let groups: Value = groups.collect();
    Ok(Json(
        json!({ "groups": groups, "problem": visible.groups_problem, "sampling": sampling(&history) }),
    ))
}

pub(super) async fn describe(access: Access, Query(Group { id }): Query<Group>) -> Reply {
    let group = Box::pin(groups::describe(&access.admin, &id))
        .await?
        .description;
    let visible = VisibleCluster::fetch(&access).await?;
    let positions = Box::pin(groups::whole_positions(
        &access.admin,
        &visible.topics,
        &group,
    ))
    .await?;

    // In a share group, several members read one partition.
    let mut owners = BTreeMap::<&TopicPartition, Vec<&str>>::new();
    for member in &group.members {
        member
            .assignment
            .iter()
            .for_each(|at| owners.entry(at).or_default().push(&member.client_id));
    }

    let known: BTreeSet<&TopicPartition> =
        positions.keys().chain(owners.keys().copied()).collect_set();
    let names: BTreeSet<_> = known.iter().map(|at| &at.topic).collect_set();
    let topics: Vec<_> = visible
        .topics
        .iter()
        .filter(|topic| names.contains(&topic.name))
        .cloned()
        .collect();
    let ends = offsets(&access.admin, &topics, OffsetSpec::Latest).await;
    let starts = offsets(&access.admin, &topics, OffsetSpec::Earliest).await;
    let deleted = |at: &TopicPartition| {
        Some(
            starts
                .get(at)?
                .saturating_sub(positions.get(at)?.committed()?)
                .max(0),
        )
    };

    let counter = access
        .console
        .sampler
        .page_counters
        .of(format!("groups/{id}"));
    let lags = counter
        .lock()
        .await
        .lags(&access.cluster, &positions, &ends)
        .await;
    let lag = |at: &TopicPartition| lags.get(at).map(|lag| lag.records);
    let lagging = positions
        .iter()
        .filter(|(at, _)| lag(at).is_some_and(|lag| lag > 0));
    let lagging = lagging
        .map(|(at, position)| (at.clone(), position.offset))
        .collect_map();
    let ages = time_lag::measure(&access.cluster, &lagging, TIME_LAG_TIMEOUT).await;
    let partitions = known.iter().map(|at| {
        json!({
            "topic": &*at.topic,
            "partition": at.partition,
            "offset": exact(positions.get(*at).and_then(groups::Position::committed)),
            "end": exact(ends.get(*at).copied()),
            "lag": lag(at),
            "deleted": deleted(at),
            "lagMs": if lag(at) == Some(0) { Some(&0) } else { ages.get(*at) },
            "owners": owners.get(at).map_or(&[][..], Vec::as_slice),
        })
    });

    let history = access.console.sampler.history();
    let reading = visible
        .group_topics(&history)
        .into_iter()
        .find(|reading| reading.group.group_id == id);
    let progress = reading
        .map(|reading| reading.progress())
        .unwrap_or_default();
    let read: Vec<_> = topics.iter().map(|topic| &topic.name).collect();
    Ok(Json(json!({
        "id": id,
        "type": group.group_type.word(),
        "state": group.state.word(),
        "assignor": group.assignor,
        "coordinator": group.coordinator.0,
        "members": group.members.iter().map(member).collect::<Value>(),
        "partitions": partitions.collect::<Value>(),
        "pace": LagSummary::of(&history, &progress),
        "chart": chart(&history, &read, &progress, false),
        "sampling": sampling(&history),
    })))
}

fn member(member: &GroupMember) -> Value {
    let mut assignment = BTreeMap::<&str, Vec<i32>>::new();
    member
        .assignment
        .iter()
        .for_each(|at| assignment.entry(&at.topic).or_default().push(at.partition));
    json!({
        "id": member.member_id,
        "instance": member.instance_id,
        "client": member.client_id,
        "host": member.host.trim_start_matches('/'),
        "assignment": assignment,
    })
}

pub(super) async fn delete(access: Access, Query(Group { id }): Query<Group>) -> Reply {
    access.admin.delete_group(&id).await?;
    done(&access)
}

/// Writes the lag in time, which Kafka's brokers do not know, for Prometheus. Numbers of a sampler
/// that fails are left out.
pub(super) async fn encode_time_lags(access: &Access, encoder: &mut Encoder) -> Result<()> {
    let visible = VisibleCluster::fetch(access).await?;
    let history = access.console.sampler.history();
    let help = "Age of the oldest record of the topic that the group has not processed.";
    let mut family = encoder.family("mainstem_consumergroup_lag_seconds", Kind::Gauge, help);
    for reading in visible
        .group_topics(&history)
        .iter()
        .filter(|_| history.problem.is_none())
    {
        for (topic, progress) in &reading.topics {
            if let Some(lag_ms) = progress.lag_ms {
                let labels = [
                    ("consumergroup", reading.group.group_id.as_str()),
                    ("topic", topic),
                ];
                family.sample(&labels, lag_ms as f64 / 1000.0);
            }
        }
    }
    Ok(())
}
