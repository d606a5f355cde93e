//! Spreads replicas over racks, and evens out the counts and sizes of the available brokers.
use super::{
    layout::{Layout, scramble},
    required::best_target,
};
use base::{ColdSort, CollectOrdered};
use std::{cmp::Reverse, collections::BTreeSet};

/// How many replicas are compared to choose one. Comparing all of them would take quadratic time.
const SAMPLE: usize = 16;
/// Sizes count as even if they differ by less than the average divided by this...
const SIZE_TOLERANCE_DIVISOR: i128 = 5;
/// ...or by less than this many bytes.
const MIN_SIZE_TOLERANCE: i128 = 16 << 20;
/// An exchange must shift at least the brokers' difference in bytes per replica, divided by this.
const NEGLIGIBLE_DIVISOR: i128 = 16;

pub(super) fn spread(layout: &mut Layout<'_>) {
    let available = layout.available();
    // This ends: each move improves racks, or counts without harm to racks, or sizes without harm
    // to both.
    while spread_over_racks(layout, &available)
        | share_topics(layout, &available)
        | even_counts(layout, &available)
        | even_sizes(layout, &available)
    {}
}

/// Moves replicas from a rack that has two more of a partition than another. Returns whether any
/// has moved.
fn spread_over_racks(layout: &mut Layout<'_>, available: &[usize]) -> bool {
    let racks: BTreeSet<_> = available
        .iter()
        .map(|broker| layout.brokers[*broker].rack)
        .collect_set();
    if racks.len() < 2 {
        return false;
    }
    let mut has_moved = false;
    for partition in 0..layout.partitions.len() {
        while let Some((from, to)) = move_to_other_rack(layout, partition, available) {
            layout.replace(partition, from, to);
            has_moved = true;
        }
    }
    has_moved
}

fn move_to_other_rack(
    layout: &Layout<'_>,
    partition: usize,
    available: &[usize],
) -> Option<(usize, usize)> {
    let planned = &layout.partitions[partition];
    let sources = planned
        .brokers()
        .filter(|broker| layout.brokers[*broker].is_available);
    let from = sources.max_by_key(|from| {
        (
            layout.in_rack_of(partition, *from),
            layout.brokers[*from].held.len(),
        )
    })?;
    let crowd = layout.in_rack_of(partition, from);
    if crowd < 2 || !planned.is_settled() {
        return None;
    }

    let to = best_target(layout, partition, available)?;
    (layout.in_rack_of(partition, to) + 2 <= crowd).then_some((from, to))
}

/// Gives the brokers with few replicas their share of each topic, so that they can lead it. The
/// smallest topics come first, because a single replica matters most to them. Returns whether any
/// replica has moved.
fn share_topics(layout: &mut Layout<'_>, available: &[usize]) -> bool {
    let total: usize = available
        .iter()
        .map(|broker| layout.brokers[*broker].held.len())
        .sum();
    let average = total / available.len().max(1);
    let mut topics: Vec<usize> = layout
        .partitions
        .iter()
        .map(|planned| planned.topic)
        .collect();
    topics.dedup();
    topics.retain(|topic| layout.topic_of(*topic).len() > 1);
    topics.cold_sort_by_key(|topic| layout.topic_of(*topic).len());

    let mut moves = 0;
    for topic in topics {
        while let Some((partition, from, to)) =
            move_in_topic(layout, topic, available, average, moves)
        {
            layout.replace(partition, from, to);
            moves += 1;
        }
    }
    moves > 0
}

/// Returns a partition, a source and a target for a move that evens both the topic and the counts.
fn move_in_topic(
    layout: &Layout<'_>,
    topic: usize,
    available: &[usize],
    average: usize,
    round: usize,
) -> Option<(usize, usize, usize)> {
    let counts = |broker: &usize| {
        (
            layout.of_same_topic(topic, *broker),
            layout.brokers[*broker].held.len(),
            *broker,
        )
    };

    let ranked = available.iter().map(counts).collect_set();
    let partitions = layout.topic_of(topic);
    let start = topic + scramble(round) % partitions.len();
    for &(fewest, _, to) in ranked.iter().filter(|(_, held, _)| *held < average) {
        for &(.., from) in ranked
            .iter()
            .rev()
            .filter(|(most, held, _)| *most >= fewest + 2 && *held > average)
        {
            let mean_size = |broker: usize| {
                layout.brokers[broker].bytes / layout.brokers[broker].held.len().max(1) as i128
            };
            let sign = if mean_size(to) < mean_size(from) {
                -1
            } else {
                1
            };
            let movable = (start..partitions.end)
                .chain(topic..start)
                .filter(|partition| {
                    layout.partitions[*partition].is_on(from)
                        && layout.can_move(*partition, from, to)
                });
            let cost = |partition: &usize| {
                (
                    layout.has_today(*partition, from),
                    sign * layout.partitions[*partition].size,
                )
            };
            if let Some(partition) = movable.take(SAMPLE).min_by_key(cost) {
                return Some((partition, from, to));
            }
        }
    }
    None
}

/// Moves replicas from the broker with the most to the one with the fewest. Returns whether any has
/// moved.
fn even_counts(layout: &mut Layout<'_>, available: &[usize]) -> bool {
    let count = |layout: &Layout<'_>, broker: usize| (layout.brokers[broker].held.len(), broker);
    let mut by_count: BTreeSet<_> = available
        .iter()
        .map(|broker| count(layout, *broker))
        .collect_set();
    let brokers = layout.brokers.len();
    let mut is_blocked = vec![false; brokers * brokers];
    let mut is_served = vec![false; brokers];
    let mut moves = 0;

    while let Some(&(fewest, to)) = by_count.iter().find(|(_, broker)| !is_served[*broker]) {
        let mut sources = by_count
            .iter()
            .rev()
            .take_while(|(count, _)| *count >= fewest + 2);
        let Some(&(most, from)) = sources.find(|(_, from)| !is_blocked[from * brokers + to]) else {
            is_served[to] = true;
            continue;
        };

        let Some(partition) = choose(layout, from, to, moves) else {
            is_blocked[from * brokers + to] = true;
            continue;
        };

        layout.replace(partition, from, to);
        by_count.remove(&(most, from));
        by_count.remove(&(fewest, to));
        by_count.extend([count(layout, from), count(layout, to)]);
        moves += 1;
    }
    moves > 0
}

/// Returns the replica to move between two brokers. It evens out their sizes, and their shares of
/// its topic.
fn choose(layout: &Layout<'_>, from: usize, to: usize, round: usize) -> Option<usize> {
    let source = &layout.brokers[from];
    let target = &layout.brokers[to];
    let ideal =
        (source.bytes - target.bytes).max(0) / (source.held.len() - target.held.len()) as i128;

    // A replica is compared with others that are far away in the list, and so mostly of other
    // topics.
    let count = source.held.len();
    let start = scramble(round);
    let stride = (count / SAMPLE).max(1);
    let order = (0..stride).flat_map(|offset| (offset..count).step_by(stride));
    let candidates = order.map(|position| source.held[(start + position) % count]);
    let movable = candidates.filter(|partition| layout.can_move(*partition, from, to));
    let unit = ideal.max(MIN_SIZE_TOLERANCE / 16);
    movable.take(SAMPLE).min_by_key(|partition| {
        let distance = (layout.partitions[*partition].size - ideal).abs();
        let surplus = layout.of_same_topic(*partition, from) - layout.of_same_topic(*partition, to);
        // A replica that is planned and not there yet changes its target for free.
        (
            layout.has_today(*partition, from),
            surplus < 1,
            distance / unit,
            Reverse(surplus),
            distance,
        )
    })
}

/// Exchanges large replicas of full brokers for small ones of empty brokers. Returns whether any
/// has moved.
fn even_sizes(layout: &mut Layout<'_>, available: &[usize]) -> bool {
    let total: i128 = available
        .iter()
        .map(|broker| layout.brokers[*broker].bytes)
        .sum();
    let average = total / available.len().max(1) as i128;
    let mut by_size = available.to_vec();
    by_size.sort_by_key(|broker| layout.brokers[*broker].bytes);
    let mut has_moved = false;
    for from in by_size.iter().rev() {
        for to in &by_size {
            has_moved |= exchange(layout, *from, *to, average);
        }
    }
    has_moved
}

fn exchange(layout: &mut Layout<'_>, from: usize, to: usize, average: i128) -> bool {
    let gap = |layout: &Layout<'_>| layout.brokers[from].bytes - layout.brokers[to].bytes;
    if gap(layout) <= (average / SIZE_TOLERANCE_DIVISOR).max(MIN_SIZE_TOLERANCE) {
        return false;
    }

    let large = movable_by_size(layout, from, to);
    let mut small = movable_by_size(layout, to, from);
    small.reverse();
    let mut has_moved = false;
    for partition in large.into_iter().rev() {
        // One of them has reached the average. What is left is better given to another broker, or
        // taken from one.
        if has_moved
            && (layout.brokers[from].bytes <= average || layout.brokers[to].bytes >= average)
        {
            break;
        }

        let keeps_counts_even = layout.brokers[from].held.len() > layout.brokers[to].held.len();
        let back = match (keeps_counts_even, small.last()) {
            (true, _) => None,
            (false, Some(back)) => Some(*back),
            (false, None) => break,
        };
        let size = layout.partitions[partition].size;
        let shift = size - back.map_or(0, |back| layout.partitions[back].size);

        // Copying is worth it only if the sizes change by a good part of what is copied, and come
        // clearly closer.
        let is_worth_it = shift > 0 && shift * 3 >= size && shift * 4 <= gap(layout) * 3;

        // Beside a partition that is too large to move, tiny ones would only make their topics
        // uneven.
        let is_negligible =
            shift * layout.brokers[from].held.len() as i128 * NEGLIGIBLE_DIVISOR < gap(layout);
        if !is_worth_it
            || is_negligible
            || !layout.has_room(partition, to)
            || back.is_some_and(|back| !layout.has_room(back, from))
        {
            continue;
        }

        layout.replace(partition, from, to);
        if let Some(back) = back {
            layout.replace(back, to, from);
            small.pop();
        }
        has_moved = true;
    }
    has_moved
}

/// Returns the replicas that can move, the smallest first.
fn movable_by_size(layout: &Layout<'_>, from: usize, to: usize) -> Vec<usize> {
    let held = layout.brokers[from].held.iter().copied();
    let mut movable: Vec<usize> = held
        .filter(|partition| layout.can_move(*partition, from, to))
        .collect();
    movable
        .sort_by_cached_key(|partition| (layout.partitions[*partition].size, scramble(*partition)));
    movable
}
