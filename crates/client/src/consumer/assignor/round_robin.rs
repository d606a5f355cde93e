//! Gives the partitions of all topics to one member after the other, and skips members that do not
//! subscribe to the topic.
use super::{Member, Plan, SubscribedTopics, index, nothing};
use crate::TopicPartition;
use base::ColdSort;

pub(super) fn assign(members: &[&Member], topics: &SubscribedTopics<'_>) -> Plan {
    let mut plan = nothing(members);
    let mut circle = members.to_vec();
    circle.cold_sort_by_key(|member| member.place());
    let mut turns = circle.iter().cycle();
    for (&topic, racks) in topics {
        for partition in 0..racks.len() {
            let next = turns
                .find(|member| member.subscribes_to(topic))
                .expect("somebody subscribes to it");
            let given = plan.get_mut(&next.id).expect("every member is in the plan");
            given.insert(TopicPartition::new(topic.clone(), index(partition)));
        }
    }
    plan
}
