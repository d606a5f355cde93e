//! Sets and removes the throttles of a reassignment (KIP-73).
use super::{Assignment, plural};
use crate::{Outcome, render::join};
use ::client::{
    Admin, TopicPartition,
    admin::{ConfigChange, DescribeClusterOptions, Reassignment, Resource},
};
use balance::throttle::{RATES, REPLICAS};
use base::{CollectOrdered, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
};

const LOG_DIR_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// Throttles the running reassignments, and those from `current` to `target`.
pub(super) async fn limit_replication(
    admin: &Admin,
    moving: &BTreeMap<TopicPartition, Reassignment>,
    current: &Assignment,
    target: &Assignment,
    rate: i64,
) -> Outcome {
    let mut lists: BTreeMap<&str, [Vec<String>; 2]> = BTreeMap::new();
    let mut brokers = BTreeSet::new();
    for (at, sides) in senders_and_receivers(moving, current, target) {
        for (list, ids) in lists.entry(&at.topic).or_default().iter_mut().zip(sides) {
            list.extend(ids.iter().map(|id| format!("{}:{id}", at.partition)));
            brokers.extend(ids);
        }
    }

    let of_topic = |(topic, lists): (&str, [Vec<String>; 2])| {
        let changes = REPLICAS
            .iter()
            .zip(lists)
            .map(|(key, list)| ConfigChange::Set((*key).to_owned(), list.join(",")));
        (Resource::Topic(topic.to_owned()), changes.collect())
    };
    admin
        .alter_configs(&lists.into_iter().map(of_topic).collect::<Vec<_>>(), false)
        .await
        .all::<Vec<_>>()?;

    // A broker that is gone sends nothing, and cannot be given a rate.
    set_rates(admin, &brokers & &live_brokers(admin).await?, &RATES, rate).await
}

fn senders_and_receivers<'a>(
    moving: &'a BTreeMap<TopicPartition, Reassignment>,
    current: &Assignment,
    target: &'a Assignment,
) -> BTreeMap<&'a TopicPartition, [BTreeSet<NodeId>; 2]> {
    let sides = |from: &[NodeId], to: &[NodeId]| {
        [
            from.iter().copied().collect_set(),
            to.iter()
                .copied()
                .filter(|id| !from.contains(id))
                .collect_set(),
        ]
    };

    let mut copies = BTreeMap::new();
    for (
        at,
        Reassignment {
            replicas, adding, ..
        },
    ) in moving
    {
        let from: Vec<NodeId> = replicas
            .iter()
            .copied()
            .filter(|id| !adding.contains(id))
            .collect();
        copies.insert(at, sides(&from, adding));
    }

    copies.extend(target.iter().map(|(at, to)| (at, sides(&current[at], to))));
    copies
}

/// Throttles the moves between the log directories of these brokers.
pub(super) async fn limit_log_dirs(admin: &Admin, brokers: BTreeSet<NodeId>, rate: i64) -> Outcome {
    set_rates(admin, brokers, &[LOG_DIR_RATE], rate).await
}

async fn set_rates(admin: &Admin, brokers: BTreeSet<NodeId>, keys: &[&str], rate: i64) -> Outcome {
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

/// Removes the throttles of all brokers, and of the topics in the assignment.
pub(super) async fn clear(admin: &Admin, out: &mut impl Write, target: &Assignment) -> Outcome {
    let delete = |keys: &[&str]| {
        keys.iter()
            .map(|key| ConfigChange::Delete((*key).to_owned()))
            .collect::<Vec<_>>()
    };
    let brokers = live_brokers(admin).await?;
    let topics: BTreeSet<&str> = target.keys().map(|at| &*at.topic).collect_set();
    let count = brokers.len();
    let list = join(&brokers, ",");
    writeln!(
        out,
        "Clearing broker-level throttles on broker{} {list}",
        plural(count)
    )?;

    let rates = [RATES[0], RATES[1], LOG_DIR_RATE];
    let changes: Vec<_> = brokers
        .iter()
        .map(|id| (Resource::Broker(id.to_string()), delete(&rates)))
        .collect();
    admin.alter_configs(&changes, false).await.all::<Vec<_>>()?;
    writeln!(
        out,
        "Clearing topic-level throttles on topic{} {}",
        plural(topics.len()),
        join(&topics, ",")
    )?;

    let changes: Vec<_> = topics
        .iter()
        .map(|name| (Resource::Topic((*name).to_owned()), delete(&REPLICAS)))
        .collect();
    admin.alter_configs(&changes, false).await.all::<Vec<_>>()?;
    Ok(())
}

async fn live_brokers(admin: &Admin) -> Result<BTreeSet<NodeId>, ::client::Error> {
    let cluster = admin
        .describe_cluster(DescribeClusterOptions::default())
        .await?;
    Ok(cluster.brokers.iter().map(|broker| broker.id).collect_set())
}
