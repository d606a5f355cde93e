//! Asks the leader of a partition where a leader epoch ends in its log. A position of that epoch
//! beyond its end points into a lost tail.
use crate::{
    cluster::other_brokers::OtherBrokers, context::NodeContext, partitions::topics::Topics,
};
use base::{LeaderEpoch, NodeId, Offset};
use group::share::PartitionId;
use protocol::{
    ErrorCode, OffsetForLeaderEpochRequest,
    offset_for_leader_epoch::request::{OffsetForLeaderPartition, OffsetForLeaderTopic},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicU64},
};

#[derive(Debug)]
pub(crate) struct EpochEnds {
    node: Arc<NodeContext>,
    topics: Arc<Topics>,
    other_brokers: OtherBrokers,
    /// Positions of groups that coordinators have moved back to such an end.
    pub rewinds: AtomicU64,
}

impl EpochEnds {
    pub(crate) fn new(node: Arc<NodeContext>, topics: Arc<Topics>) -> Self {
        Self {
            other_brokers: OtherBrokers::new(node.clone()),
            node,
            topics,
            rewinds: AtomicU64::new(0),
        }
    }

    /// Returns the ends that the leaders have told. The current epoch, and any later one, ends
    /// where the log does.
    pub(super) async fn find(
        &self,
        epochs: Vec<(PartitionId, LeaderEpoch)>,
    ) -> BTreeMap<PartitionId, Offset> {
        let image = self.node.image();
        let mut ends = BTreeMap::new();
        let mut requests = BTreeMap::<NodeId, OffsetForLeaderEpochRequest>::new();
        for (id @ (topic_id, index), epoch) in epochs {
            let Some((topic, known)) = image.topic(topic_id).zip(image.partition(topic_id, index))
            else {
                continue;
            };

            let current = known.leader_epoch;
            let epoch = epoch.min(known.leader_epoch);
            if known.leader == Some(self.node.node_id) {
                let led = self
                    .topics
                    .partition(&topic.name, index)
                    .filter(|led| led.leader_epoch() == current);
                ends.extend(
                    led.and_then(|led| led.end_of_epoch(epoch))
                        .map(|end| (id, end.end_offset)),
                );
            } else if let Some(leader) = known.leader {
                let new = || OffsetForLeaderEpochRequest {
                    replica_id: -1,
                    topics: Vec::new(),
                };
                let topics = &mut requests.entry(leader).or_insert_with(new).topics;
                let partition = OffsetForLeaderPartition {
                    partition: index,
                    current_leader_epoch: current.0,
                    leader_epoch: epoch.0,
                };

                match topics.last_mut().filter(|last| last.topic == topic.name) {
                    Some(last) => last.partitions.push(partition),
                    None => topics.push(OffsetForLeaderTopic {
                        topic: topic.name.clone(),
                        partitions: vec![partition],
                    }),
                }
            }
        }

        for topic in self
            .other_brokers
            .request_each(requests)
            .await
            .into_values()
            .flat_map(|response| response.topics)
        {
            let Some(topic_id) = image.topic_id(&topic.topic) else {
                continue;
            };
            let told = topic
                .partitions
                .iter()
                .filter(|end| end.error_code == ErrorCode::NONE.0 && end.end_offset >= 0);
            ends.extend(told.map(|end| ((topic_id, end.partition), Offset(end.end_offset))));
        }
        ends
    }
}
