//! Pure: asks [`balance::proposal`] for the plan of `--generate`, and words its refusal as Kafka's
//! tool does.
use super::Assignment;
use crate::Stop;
use ::client::TopicPartition;
pub(super) use balance::proposal::Broker;
use balance::{PartitionId, proposal};
use base::CollectOrdered;

pub(super) fn propose(current: &Assignment, brokers: &[Broker]) -> Result<Assignment, Stop> {
    let current = current.iter().map(|(at, replicas)| {
        let id = PartitionId {
            topic: at.topic.clone(),
            index: at.partition,
        };
        (id, replicas.clone())
    });

    let proposed = proposal::propose(&current.collect_map(), brokers).map_err(|error| {
        Stop::Failed(format!(
            "Replication factor: {} larger than available brokers: {}.",
            error.replication_factor, error.brokers
        ))
    })?;

    Ok(proposed
        .into_iter()
        .map(|(id, replicas)| (TopicPartition::new(id.topic, id.index), replicas))
        .collect_map())
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::NodeId;

    #[test]
    fn too_few_brokers_are_refused_in_kafkas_words() {
        let current = [(TopicPartition::new("t", 0), [1, 2, 3].map(NodeId).into())];
        let brokers = [1, 2].map(|id| Broker {
            id: NodeId(id),
            rack: None,
        });

        let refused = propose(&current.into(), &brokers).unwrap_err();
        assert_eq!(
            refused.message(),
            "Replication factor: 3 larger than available brokers: 2."
        );
    }
}
