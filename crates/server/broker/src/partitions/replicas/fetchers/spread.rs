//! Pure: which loop copies a partition, and which loops share a thread.
//!
//! With three replicas, two thirds of what a node writes comes through these loops. So they may take
//! half of its cores. On a small machine they share one thread, which is woken less often.
use crate::context::replica_fetchers::default_loops;
use base::TopicId;

/// Returns which of its leader's loops copies a partition.
pub(super) fn loop_number(topic: TopicId, index: i32, loops: u32) -> u32 {
    // Leaders go round by the index, so a plain remainder could give one loop all partitions of a
    // leader. Multiples of the golden ratio spread any such series evenly.
    const GOLDEN_RATIO: u32 = 0x9e37_79b9;
    let position = index.unsigned_abs().wrapping_mul(GOLDEN_RATIO);
    let position = position.wrapping_add(topic.0.as_u128() as u32);
    ((u64::from(position) * u64::from(loops)) >> 32) as u32
}

/// Returns the thread of a leader's loop with this number. The loops of one leader never share one.
pub(super) fn thread_number(leader_position: u32, number: u32, shards: usize) -> u32 {
    let threads = (shards / 2).max(1) as u32;
    if number >= threads {
        // The setting asks for more threads than the cores would get.
        return number;
    }
    (leader_position * default_loops(shards) + number) % threads
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_partitions_of_one_leader_reach_all_its_loops() {
        for (brokers, loops) in [(3, 3), (4, 2), (4, 4), (6, 8)] {
            let led = (0..24).map(|turn| loop_number(TopicId::NONE, turn * brokers, loops));
            assert_eq!(BTreeSet::from_iter(led), (0..loops).collect());
        }
    }

    #[test]
    fn threads_grow_with_the_shards_and_with_the_setting() {
        // Shards, leaders, the setting, and the threads.
        let cases = [
            (1, 2, None, 1),
            (2, 2, None, 1),
            (4, 2, None, 2),
            (8, 2, None, 4),
            (8, 11, None, 4),
            (32, 2, None, 16),
            (128, 5, None, 40),
            (2, 2, Some(3), 3),
            (8, 1, Some(6), 6),
            (8, 2, Some(1), 2),
        ];

        for (shards, leaders, setting, expected) in cases {
            let loops = setting.unwrap_or_else(|| default_loops(shards));
            let of_leader = |leader| (0..loops).map(move |it| thread_number(leader, it, shards));
            let threads: BTreeSet<_> = (0..leaders).flat_map(of_leader).collect();
            assert_eq!(
                threads.len(),
                expected,
                "{shards} shards, {leaders} leaders"
            );
        }
    }
}
