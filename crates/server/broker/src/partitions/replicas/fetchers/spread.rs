//! Pure: how many loops copy from each leader, and which of them share a thread.
//!
//! With three replicas, two thirds of what a node writes comes through these loops. So they may take
//! half of its cores. On a small machine they share one thread, which is woken less often.

/// Returns the number of loops for each leader, if `num.replica.fetchers` is not set. The two
/// leaders of the smallest cluster then use all threads.
pub(super) fn default_loops(shards: u32) -> u32 {
    (shards / 4).clamp(1, MAX_DEFAULT_LOOPS)
}

/// Each loop takes a connection and a fetch session of its leader, and has a response in memory.
const MAX_DEFAULT_LOOPS: u32 = 8;

/// Returns the thread of a leader's loop with this number. The loops of one leader never share one.
pub(super) fn thread_number(leader_position: u32, number: u32, shards: u32) -> u32 {
    let threads = (shards / 2).max(1);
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
