//! The range assignor: each topic is cut into consecutive ranges, one for each subscriber, in the
//! order of the members.
//!
//! So topics with the same subscribers and the same number of partitions are split in the same way,
//! as joins need it.

use super::{Assignment, Problem};
use base::ColdSort;

/// Returns a target for each member of the problem, in their order.
pub(super) fn assign(problem: &Problem<'_>) -> Vec<Assignment> {
    let mut members_of = vec![Vec::new(); problem.classes.len()];
    for (member, subscriber) in problem.members.iter().enumerate() {
        members_of[subscriber.class].push(member);
    }

    let mut targets = vec![Assignment::new(); problem.members.len()];
    for (topic_id, topic) in &problem.topics {
        let count = topic.partition_count;
        // With more subscribers than partitions, only the first ones get any.
        let candidates = topic
            .classes
            .iter()
            .flat_map(|class| members_of[*class].iter().take(count));
        let mut subscribers: Vec<usize> = candidates.copied().collect();
        subscribers.cold_sort();
        subscribers.truncate(count);
        let mut partitions = (0..).map(|index| (*topic_id, index));
        for (position, member) in subscribers.iter().enumerate() {
            let share =
                count / subscribers.len() + usize::from(position < count % subscribers.len());
            targets[*member].extend(partitions.by_ref().take(share));
        }
    }
    targets
}
