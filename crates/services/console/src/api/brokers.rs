//! Brokers with their disks, the quorum of controllers, and the partitions that are moving.
use super::{Reply, exact, ids};
use crate::access::Access;
use axum::Json;
use base::CollectOrdered;
use client::{
    Error, NodeId,
    admin::{AclOperation, LogDir, Quorum, QuorumReplica},
};
use inspect::rights::Rights;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) async fn list(access: Access) -> Reply {
    let admin = &access.admin;
    let cluster = inspect::all_brokers(admin).await?;
    let serving: Vec<NodeId> = cluster
        .brokers
        .iter()
        .filter(|it| !it.fenced)
        .map(|it| it.id)
        .collect();

    // Everybody may open the page, so what a person may not see must cause no denial.
    let rights = Box::pin(Rights::on_cluster(admin)).await;
    let may_describe = || rights.check_on_cluster(AclOperation::Describe);
    let dirs = async {
        match may_describe() {
            Ok(()) => admin
                .describe_log_dirs(&serving, None)
                .await
                .into_iter()
                .collect_map(),
            Err(error) => serving
                .iter()
                .map(|id| (*id, Err(error.clone())))
                .collect_map(),
        }
    };
    let quorum = async {
        may_describe()?;
        admin.describe_quorum().await
    };
    let moves = async {
        may_describe()?;
        admin.list_reassignments(None).await
    };
    let (topics, mut dirs, quorum, moves, marks) = tokio::join!(
        Box::pin(access.cluster.all_topics()),
        Box::pin(dirs),
        Box::pin(quorum),
        Box::pin(moves),
        Box::pin(inspect::marks(admin, &serving)),
    );

    let mut leaders = BTreeMap::<_, usize>::new();
    let mut replicas = BTreeMap::<_, usize>::new();
    for partition in topics?.iter().flat_map(|topic| &topic.partitions) {
        partition
            .leader
            .iter()
            .for_each(|node| *leaders.entry(*node).or_default() += 1);
        partition
            .replicas
            .iter()
            .for_each(|node| *replicas.entry(*node).or_default() += 1);
    }

    let brokers = cluster.brokers.iter().map(|broker| {
        json!({
            "id": broker.id.0,
            "address": broker.address.to_string(),
            "rack": broker.rack,
            "isFenced": broker.fenced,
            "mark": marks.get(&broker.id).map(|mark| mark.name()),
            "leaders": leaders.get(&broker.id).unwrap_or(&0),
            "replicas": replicas.get(&broker.id).unwrap_or(&0),
            "dirs": dirs.remove(&broker.id).map(|dirs| part(dirs.map(|dirs| dirs.iter().map(log_dir).collect()))),
        })
    });

    let moves = moves.map(|moves| {
        let moves = moves.iter().map(|(at, reassignment)| {
            json!({
                "topic": &*at.topic,
                "partition": at.partition,
                "replicas": ids(&reassignment.replicas),
                "adding": ids(&reassignment.adding),
                "removing": ids(&reassignment.removing),
            })
        });
        moves.collect()
    });
    Ok(Json(json!({
        "clusterId": cluster.cluster_id,
        "brokers": brokers.collect::<Value>(),
        "quorum": part(quorum.map(|quorum| members(&quorum))),
        "moves": part(moves),
    })))
}

/// A list that can fail by itself, such as for a missing right.
fn part(result: Result<Value, Error>) -> Value {
    match result {
        Ok(items) => json!({ "items": items, "problem": null }),
        Err(error) => json!({ "items": [], "problem": terminal::with_causes(&error) }),
    }
}

fn log_dir(dir: &LogDir) -> Value {
    let replicas = dir
        .replicas
        .values()
        .flat_map(|replicas| replicas.current.iter().chain(&replicas.future));
    json!({
        "path": dir.path,
        "problem": dir.error.as_ref().map(ToString::to_string),
        "size": replicas.map(|replica| replica.size.0).sum::<u64>(),
        "total": dir.total.map(|bytes| bytes.0),
        "usable": dir.usable.map(|bytes| bytes.0),
    })
}

fn members(quorum: &Quorum) -> Value {
    let member = |replica: &QuorumReplica, role| {
        json!({
            "id": replica.id.0,
            "role": if quorum.leader == Some(replica.id) { "Leader" } else { role },
            "logEndOffset": exact(replica.log_end_offset),
            "lag": replica.log_end_offset.map(|end| (quorum.high_watermark - end).max(0)),
            "lastFetch": replica.last_fetch_ms,
        })
    };

    let voters = quorum
        .voters
        .iter()
        .map(|replica| member(replica, "Follower"));
    voters
        .chain(
            quorum
                .observers
                .iter()
                .map(|replica| member(replica, "Observer")),
        )
        .collect()
}
