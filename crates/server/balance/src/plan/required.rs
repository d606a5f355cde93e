//! The moves that a goal names: away from drained brokers, and to another replication factor.
use super::{Goal, Obstacle, layout::Layout};
use base::{ColdSort, CollectOrdered};
use std::cmp::Reverse;

/// Changes every partition that needs it. Returns those that cannot be changed.
pub(super) fn place(layout: &mut Layout<'_>, goal: &Goal) -> Vec<Obstacle> {
    let factor = |layout: &Layout<'_>, partition: usize| {
        let planned = &layout.partitions[partition];
        goal.replication_factors
            .get(&planned.id.topic)
            .map_or(planned.brokers().count(), |factor| (*factor).max(1))
    };
    let needs_change = |partition: &usize| {
        let planned = &layout.partitions[*partition];
        factor(layout, *partition) != planned.brokers().count()
            || planned
                .brokers()
                .any(|broker| layout.brokers[broker].is_drained)
    };

    let mut partitions: Vec<usize> = (0..layout.partitions.len()).filter(needs_change).collect();
    // The large ones first, so that the small ones can even out the sizes.
    partitions.cold_sort_by_key(|partition| Reverse(layout.partitions[*partition].size));
    let available = layout.available();
    let mut obstacles = Vec::new();
    for partition in partitions.iter().copied() {
        let before: Vec<usize> = layout.partitions[partition].brokers().collect();
        let factor = factor(layout, partition);
        let racks_before = racks(layout, partition).min(factor);
        let changed = change(layout, partition, factor, &available).and_then(|()| {
            let after = racks(layout, partition);
            if after < racks_before && !goal.allow_fewer_racks {
                let partition = layout.partitions[partition].id.clone();
                return Err(Obstacle::TooFewRacks {
                    partition,
                    before: racks_before,
                    after,
                });
            }
            Ok(())
        });

        if let Err(obstacle) = changed {
            obstacles.push(obstacle);
            restore(layout, partition, &before);
        }
    }

    for partition in partitions {
        reconsider(layout, partition, &available);
    }
    obstacles
}

/// Chooses the brokers of the new replicas again. Partitions that came later may have had no choice
/// but to take the same ones.
fn reconsider(layout: &mut Layout<'_>, partition: usize, available: &[usize]) {
    let new: Vec<usize> = layout.partitions[partition]
        .brokers()
        .filter(|broker| !layout.has_today(partition, *broker))
        .collect();
    for broker in new {
        layout.remove(partition, broker);
        layout.add(
            partition,
            best_target(layout, partition, available).unwrap_or(broker),
        );
    }
}

fn change(
    layout: &mut Layout<'_>,
    partition: usize,
    factor: usize,
    available: &[usize],
) -> Result<(), Obstacle> {
    let planned = &layout.partitions[partition];
    let id = planned.id;
    let size = planned.state.size();
    if planned.state.leader.is_none() {
        return Err(Obstacle::Offline(id.clone()));
    }

    let drained: Vec<usize> = planned
        .brokers()
        .filter(|broker| layout.brokers[*broker].is_drained)
        .collect();
    let mut count = planned.brokers().count() - drained.len();
    let possible = count
        + available
            .iter()
            .filter(|broker| !planned.is_on(**broker))
            .count();

    if possible < factor {
        return Err(Obstacle::TooFewBrokers {
            partition: id.clone(),
            needed: factor,
            possible,
        });
    }

    for broker in drained {
        layout.remove(partition, broker);
    }
    while count < factor {
        let target = best_target(layout, partition, available);
        layout.add(
            partition,
            target.ok_or_else(|| Obstacle::NoRoom {
                partition: id.clone(),
                size,
            })?,
        );
        count += 1;
    }

    for _ in factor..count {
        layout.remove(partition, least_useful(layout, partition));
    }
    Ok(())
}

/// Returns the broker for a new replica: in the rack with the fewest of them, and there the one
/// with the lowest load. A broker that has too few replicas to lead its share of the topic comes
/// before that one.
pub(super) fn best_target(
    layout: &Layout<'_>,
    partition: usize,
    available: &[usize],
) -> Option<usize> {
    let planned = &layout.partitions[partition];
    let candidates = available
        .iter()
        .copied()
        .filter(|to| !planned.is_on(*to) && layout.has_room(partition, *to));
    let share = layout.leader_share(partition, available.len());
    candidates.min_by_key(|to| {
        let broker = &layout.brokers[*to];
        // A replica counts as much as 1 MiB, so that counts decide among small partitions and sizes
        // among large ones.
        let load = broker.bytes + ((broker.held.len() as i128) << 20);
        let load = if planned.size >> 20 == 0 {
            broker.held.len() as i128
        } else {
            load
        };
        let of_topic = layout.of_same_topic(partition, *to).min(share);
        (
            layout.in_rack_of(partition, *to),
            !layout.has_today(partition, *to),
            of_topic,
            load,
        )
    })
}

/// Returns the replica to drop: one that is out of sync, else one in a crowded rack, else a
/// follower on a full broker.
fn least_useful(layout: &Layout<'_>, partition: usize) -> usize {
    let planned = &layout.partitions[partition];
    let uselessness = |index: &usize| {
        let broker = &layout.brokers[*index];
        let is_follower = planned.state.leader != Some(broker.id);
        (
            !planned.state.isr.contains(&broker.id),
            layout.in_rack_of(partition, *index),
            is_follower,
            broker.held.len(),
        )
    };
    planned
        .brokers()
        .max_by_key(uselessness)
        .expect("the partition has more replicas than it shall have")
}

fn racks(layout: &Layout<'_>, partition: usize) -> usize {
    let racks = layout.partitions[partition]
        .brokers()
        .filter_map(|broker| layout.brokers[broker].rack);
    racks.collect_set().len()
}

fn restore(layout: &mut Layout<'_>, partition: usize, brokers: &[usize]) {
    while let Some(broker) = layout.partitions[partition].first() {
        layout.remove(partition, broker);
    }
    for broker in brokers {
        layout.add(partition, *broker);
    }
}
