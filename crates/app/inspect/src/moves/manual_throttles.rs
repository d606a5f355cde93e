//! Throttles for reassignments that an operator starts from a file (KIP-73).
//!
//! No process follows such a reassignment. So the throttles are set once, replace those that exist,
//! and stay until the operator clears them.
use balance::{
    PartitionId,
    throttle::{self, RATES, REPLICAS},
};
use base::{CollectOrdered, NodeId};
use client::{
    Admin, Error, TopicPartition,
    admin::{ConfigChange, DescribeClusterOptions, Reassignment, Resource},
};
use std::collections::{BTreeMap, BTreeSet};

type Assignment = BTreeMap<TopicPartition, Vec<NodeId>>;

const LOG_DIR_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// Throttles the running reassignments, and those from `current` to `target`.
///
/// # Panics
///
/// If `current` lacks a partition of `target`.
pub async fn limit_replication(
    admin: &Admin,
    moving: &BTreeMap<TopicPartition, Reassignment>,
    current: &Assignment,
    target: &Assignment,
    rate: i64,
) -> Result<(), Error> {
    let copies = senders_and_receivers(moving, current, target);
    let lists = throttle::lists_of(
        copies
            .iter()
            .map(|(id, sides)| (id, sides.clone().map(Vec::from_iter))),
    );

    let mut changes = Vec::new();
    for (topic, lists) in lists {
        let settings = REPLICAS
            .iter()
            .zip(lists)
            .map(|(key, list)| ConfigChange::Set((*key).to_owned(), list));
        changes.push((Resource::Topic(topic.to_string()), settings.collect()));
    }
    admin.alter_configs(&changes, false).await.all::<Vec<_>>()?;

    let brokers: BTreeSet<NodeId> = copies.into_values().flatten().flatten().collect_set();
    // A broker that is gone sends nothing, and cannot be given a rate.
    set_rates(admin, &brokers & &live_brokers(admin).await?, &RATES, rate).await
}

fn senders_and_receivers(
    moving: &BTreeMap<TopicPartition, Reassignment>,
    current: &Assignment,
    target: &Assignment,
) -> BTreeMap<PartitionId, [BTreeSet<NodeId>; 2]> {
    let mut copies = BTreeMap::new();
    let mut add = |at: &TopicPartition, from: &[NodeId], to: &[NodeId]| {
        let id = PartitionId {
            topic: at.topic.clone(),
            index: at.partition,
        };
        let senders = from.iter().copied().collect_set();
        let receivers = to.iter().copied().filter(|id| !from.contains(id));
        copies.insert(id, [senders, receivers.collect_set()]);
    };

    for (at, reassignment) in moving {
        let mut from = reassignment.replicas.clone();
        from.retain(|id| !reassignment.adding.contains(id));
        add(at, &from, &reassignment.adding);
    }

    // A new target replaces the running reassignment of its partition.
    for (at, to) in target {
        add(at, &current[at], to);
    }
    copies
}

/// Throttles the moves between the log directories of these brokers.
pub async fn limit_log_dirs(
    admin: &Admin,
    brokers: BTreeSet<NodeId>,
    rate: i64,
) -> Result<(), Error> {
    set_rates(admin, brokers, &[LOG_DIR_RATE], rate).await
}

async fn set_rates(
    admin: &Admin,
    brokers: BTreeSet<NodeId>,
    keys: &[&str],
    rate: i64,
) -> Result<(), Error> {
    let changes = || {
        keys.iter()
            .map(|key| ConfigChange::Set((*key).to_owned(), rate.to_string()))
            .collect()
    };
    let changes: Vec<_> = brokers
        .iter()
        .map(|id| (Resource::Broker(id.to_string()), changes()))
        .collect();
    admin.alter_configs(&changes, false).await.all::<Vec<_>>()?;
    Ok(())
}

/// Removes the rates of these brokers.
pub async fn clear_brokers(admin: &Admin, brokers: &BTreeSet<NodeId>) -> Result<(), Error> {
    let rates = [RATES[0], RATES[1], LOG_DIR_RATE];
    let changes: Vec<_> = brokers
        .iter()
        .map(|id| (Resource::Broker(id.to_string()), delete(&rates)))
        .collect();
    admin.alter_configs(&changes, false).await.all::<Vec<_>>()?;
    Ok(())
}

/// Removes the lists of throttled replicas of these topics.
pub async fn clear_topics(admin: &Admin, topics: &BTreeSet<&str>) -> Result<(), Error> {
    let changes: Vec<_> = topics
        .iter()
        .map(|name| (Resource::Topic((*name).to_owned()), delete(&REPLICAS)))
        .collect();
    admin.alter_configs(&changes, false).await.all::<Vec<_>>()?;
    Ok(())
}

fn delete(keys: &[&str]) -> Vec<ConfigChange> {
    keys.iter()
        .map(|key| ConfigChange::Delete((*key).to_owned()))
        .collect()
}

/// Returns the brokers whose rates can be changed now.
pub async fn live_brokers(admin: &Admin) -> Result<BTreeSet<NodeId>, Error> {
    let cluster = admin
        .describe_cluster(DescribeClusterOptions::default())
        .await?;
    Ok(cluster.brokers.iter().map(|broker| broker.id).collect_set())
}
