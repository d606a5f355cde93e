//! The settings that throttle reassignments (KIP-73).
//!
//! A rate on each broker limits the replicas that each topic lists. A replica that is in sync is
//! never limited, so producers do not wait for a throttle.
use crate::{Cluster, Move, PartitionId};
use base::{ColdSort, CollectOrdered, NodeId};
use std::{collections::BTreeMap, sync::Arc};

/// The settings of a broker with the rates in bytes per second: for sending, and for receiving.
pub const RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];
/// The settings of a topic with its throttled replicas: those that send, and those that receive.
pub const REPLICAS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

/// The values of [`REPLICAS`], by topic. An empty value is not set.
pub type Lists = BTreeMap<Arc<str>, [String; 2]>;

/// Returns the lists that throttle the running reassignments and those that are about to start.
pub fn lists(cluster: &Cluster, starting: &[Move]) -> Lists {
    let running = cluster
        .partitions
        .iter()
        .filter(|(_, partition)| !partition.adding.is_empty());
    let mut copies: BTreeMap<&PartitionId, [Vec<NodeId>; 2]> = running
        .map(|(id, partition)| (id, [partition.origin(), partition.adding.clone()]))
        .collect_map();

    for planned in starting
        .iter()
        .filter(|planned| planned.added().next().is_some())
    {
        copies.insert(
            &planned.partition,
            [planned.from.clone(), planned.added().collect()],
        );
    }

    lists_of(copies)
}

/// Returns the lists for these partitions, each with the brokers that send it and those that
/// receive it.
pub fn lists_of<'a>(
    copies: impl IntoIterator<Item = (&'a PartitionId, [Vec<NodeId>; 2])>,
) -> Lists {
    let mut lists = Lists::new();
    for (id, sides) in copies {
        for (list, mut brokers) in lists
            .entry(id.topic.clone())
            .or_default()
            .iter_mut()
            .zip(sides)
        {
            brokers.cold_sort();
            for broker in brokers {
                let comma = if list.is_empty() { "" } else { "," };
                list.push_str(&format!("{comma}{}:{broker}", id.index));
            }
        }
    }
    lists
}

/// A change of one list. `None` removes the setting.
pub type Change = (&'static str, Option<String>);

/// Returns the changes from the `current` lists to the `wanted` ones. A list `*` was set by an
/// operator, and stays.
pub fn changes(current: &Lists, wanted: &Lists) -> BTreeMap<Arc<str>, Vec<Change>> {
    let none = <[String; 2]>::default();
    let of_topic = |topic: &Arc<str>| {
        let current = current.get(topic).unwrap_or(&none);
        let wanted = wanted.get(topic).unwrap_or(&none);
        let differs =
            |side: &usize| current[*side] != wanted[*side] && current[*side].trim() != "*";
        let change = |side: usize| {
            (
                REPLICAS[side],
                Some(wanted[side].clone()).filter(|list| !list.is_empty()),
            )
        };
        let changes: Vec<Change> = (0..2).filter(differs).map(change).collect();
        (!changes.is_empty()).then(|| (topic.clone(), changes))
    };
    current
        .keys()
        .chain(wanted.keys())
        .filter_map(of_topic)
        .collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Goal, plan, testing::*};

    fn of(topic: &str, leaders: &str, followers: &str) -> Lists {
        Lists::from([(topic.into(), [leaders.to_owned(), followers.to_owned()])])
    }

    #[test]
    fn former_replicas_send_and_new_ones_receive() {
        let mut cluster = cluster(3, &[&[2, 1], &[1, 2], &[2, 3]]);
        let moves = plan(
            &cluster,
            &Goal {
                spread_leaders: false,
                ..Goal::drain([NodeId(1)])
            },
        )
        .moves;
        let expected = of("t", "0:1,0:2,1:1,1:2", "0:3,1:3");
        assert_eq!(lists(&cluster, &moves), expected);
        begin(&mut cluster, &moves[0]);
        assert_eq!(lists(&cluster, &moves[1..]), expected);
        assert_eq!(lists(&cluster, &[]), of("t", "0:1,0:2", "0:3"));
    }

    #[test]
    fn only_lists_that_differ_change_and_a_star_stays() {
        let leaders = REPLICAS[0];
        let followers = REPLICAS[1];
        for (current, wanted, expected) in [
            (of("t", "0:1", "0:2"), of("t", "0:1", "0:2"), vec![]),
            (
                of("t", "0:1", "0:2"),
                of("t", "0:1", "0:3"),
                vec![(followers, Some("0:3".to_owned()))],
            ),
            (
                of("t", "0:1", "0:2"),
                Lists::new(),
                vec![(leaders, None), (followers, None)],
            ),
            (of("t", "*", "0:2"), Lists::new(), vec![(followers, None)]),
        ] {
            assert_eq!(
                changes(&current, &wanted).remove("t").unwrap_or_default(),
                expected
            );
        }
    }
}
