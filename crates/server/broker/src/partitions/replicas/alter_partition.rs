//! Carries changes of the in-sync replicas from leaders to the controller (AlterPartition,
//! KIP-497).
//!
//! Only the newest change of each partition counts. One request is under way at a time, with all
//! changes that have gathered. A leader counts on a change until it knows the outcome, so a request
//! without an answer is sent again. If it was carried out all the same, the controller refuses the
//! repetition, and the metadata tells what has become of it.
//!
//! A refused change is given up, so that its new member holds nobody up. But a copy of it that was
//! never answered may still be accepted, so until that is impossible, the leader counts on the
//! change and sends it again.
use super::{Key, LeaderTasks};
use crate::partitions::partition::Partition;
use base::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, TopicId};
use protocol::{
    AlterPartitionRequest, ErrorCode,
    alter_partition::{
        request::{BrokerState, PartitionData, TopicData},
        response::PartitionData as Altered,
    },
};
use replication::IsrChange;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use transport::Backoff;

const RETRY: Backoff = Backoff {
    initial: Duration::from_millis(50),
    max: Duration::from_secs(1),
};

impl LeaderTasks {
    pub(super) async fn alter_partitions(self) {
        let mut failures = 0;
        let mut unanswered = InFlightChanges::default();
        loop {
            let changes = self.proposals.take().await;
            let response = self.controller.send_and_apply(self.request(&changes)).await;
            let mut answers = BTreeMap::new();
            match response {
                Ok(response) if response.error_code == ErrorCode::NONE.0 => {
                    for topic in response.topics {
                        let of_topic = topic.partitions.into_iter();
                        answers.extend(of_topic.map(|answer| {
                            ((TopicId(topic.topic_id), answer.partition_index), answer)
                        }));
                    }
                }
                Ok(response) => {
                    tracing::info!(code = %ErrorCode(response.error_code), "the controller refuses changes of in-sync replicas");
                }
                Err(error) => {
                    tracing::info!(%error, "the controller does not answer to changes of in-sync replicas");
                    unanswered.add(&changes, Instant::now());
                }
            }

            let image = self.node.image();
            let epoch_of = |id| image.broker(id).map(|broker| broker.epoch);
            let longest = self.node.config.replication.replica_lag_time_max_ms;
            let mut is_settled = true;
            for (key, change) in changes {
                let outcome = answers
                    .remove(&key)
                    .map_or(Outcome::AskAgain, |answer| Outcome::of(&answer));
                match (outcome, self.led_here(key)) {
                    // Another broker leads.
                    (_, None) => unanswered.forget(key),
                    (
                        Outcome::Decided {
                            leader_epoch,
                            partition_epoch,
                            isr,
                        },
                        Some(partition),
                    ) => {
                        unanswered.forget(key);
                        partition.altered(leader_epoch, partition_epoch, isr);
                    }
                    (Outcome::Refused, Some(partition))
                        if !unanswered.may_be_accepted(
                            key,
                            &change,
                            epoch_of,
                            Instant::now(),
                            longest,
                        ) =>
                    {
                        unanswered.forget(key);
                        partition.refused(&change);
                    }
                    (Outcome::Overtaken, Some(_)) => unanswered.forget(key),
                    (Outcome::Refused | Outcome::AskAgain, Some(_)) => {
                        is_settled = false;
                        self.proposals.put_back(key, change);
                    }
                }
            }

            failures = if is_settled { 0 } else { failures + 1 };
            if !is_settled {
                tokio::time::sleep(RETRY.wait(failures, rand::random())).await;
            }
        }
    }
}

/// Changes that were sent and not answered, with the time of the latest attempt.
#[derive(Debug, Default)]
struct InFlightChanges(BTreeMap<Key, (IsrChange, Instant)>);

impl InFlightChanges {
    fn add(&mut self, changes: &BTreeMap<Key, IsrChange>, now: Instant) {
        self.0.extend(
            changes
                .iter()
                .map(|(key, change)| (*key, (change.clone(), now))),
        );
    }

    fn forget(&mut self, partition: Key) {
        self.0.remove(&partition);
    }

    /// Whether the controller may still accept an earlier copy of a change that it has just
    /// refused.
    ///
    /// It accepts no member with an outdated broker epoch. Otherwise only time helps: the member
    /// may be a broker that is fenced at the moment, or for ever. No copy is under way for longer
    /// than `longest`.
    fn may_be_accepted(
        &self,
        partition: Key,
        change: &IsrChange,
        epoch_of: impl Fn(NodeId) -> Option<BrokerEpoch>,
        now: Instant,
        longest: Duration,
    ) -> bool {
        let is_current = |member: &replication::InSyncReplica| {
            epoch_of(member.broker).is_some_and(|epoch| epoch <= member.epoch)
                || member.epoch == BrokerEpoch::NONE
        };
        let sent = self.0.get(&partition).filter(|(sent, _)| sent == change);
        sent.is_some_and(|(_, at)| now < *at + longest) && change.isr.iter().all(is_current)
    }
}

impl LeaderTasks {
    fn led_here(&self, (topic, index): Key) -> Option<Arc<Partition>> {
        self.topics
            .load()
            .by_id(topic)?
            .partitions
            .get(&index)
            .cloned()
    }

    fn request(&self, changes: &BTreeMap<Key, IsrChange>) -> AlterPartitionRequest {
        let mut topics: Vec<TopicData> = Vec::new();
        for ((topic_id, partition_index), change) in changes {
            let member = |member: &replication::InSyncReplica| BrokerState {
                broker_id: member.broker.0,
                broker_epoch: member.epoch.0,
            };
            let partition = PartitionData {
                partition_index: *partition_index,
                leader_epoch: change.leader_epoch.0,
                new_isr_with_epochs: change.isr.iter().map(member).collect(),
                partition_epoch: change.partition_epoch.0,
                ..Default::default()
            };

            match topics
                .last_mut()
                .filter(|topic| topic.topic_id == topic_id.0)
            {
                Some(topic) => topic.partitions.push(partition),
                None => topics.push(TopicData {
                    topic_id: topic_id.0,
                    partitions: vec![partition],
                }),
            }
        }

        AlterPartitionRequest {
            broker_id: self.node.node_id.0,
            broker_epoch: self.node.broker_epoch().0,
            topics,
        }
    }
}

/// What has become of a proposal.
enum Outcome {
    Decided {
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        isr: Vec<NodeId>,
    },
    /// It will never be carried out.
    Refused,
    /// Something newer was decided, and the metadata will tell.
    Overtaken,
    AskAgain,
}

impl Outcome {
    fn of(answer: &Altered) -> Self {
        match ErrorCode(answer.error_code) {
            ErrorCode::NONE => Self::Decided {
                leader_epoch: LeaderEpoch(answer.leader_epoch),
                partition_epoch: PartitionEpoch(answer.partition_epoch),
                isr: answer.isr.iter().copied().map(NodeId).collect(),
            },
            ErrorCode::INELIGIBLE_REPLICA | ErrorCode::OPERATION_NOT_ATTEMPTED => Self::Refused,
            ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::INVALID_UPDATE_VERSION
            | ErrorCode::NEW_LEADER_ELECTED
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Self::Overtaken,
            ErrorCode::INVALID_REQUEST => {
                tracing::error!(
                    partition = answer.partition_index,
                    "the controller calls a change of in-sync replicas invalid"
                );
                Self::Overtaken
            }
            _ => Self::AskAgain,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use replication::InSyncReplica;

    /// Broker 2 fetched in its epoch 5 when it was proposed.
    #[test]
    fn a_refused_change_counts_as_long_as_a_copy_may_be_accepted() {
        let key = (TopicId(uuid::Uuid::nil()), 0);
        let longest = Duration::from_secs(30);
        let change = |partition_epoch| IsrChange {
            leader_epoch: LeaderEpoch(1),
            partition_epoch: PartitionEpoch(partition_epoch),
            isr: vec![InSyncReplica {
                broker: NodeId(2),
                epoch: BrokerEpoch(5),
            }],
        };

        let now = Instant::now();
        let mut unanswered = InFlightChanges::default();
        let may_be_accepted = |unanswered: &InFlightChanges, partition_epoch, epoch, later| {
            let epoch_of = |_| Some(BrokerEpoch(epoch));
            unanswered.may_be_accepted(
                key,
                &change(partition_epoch),
                epoch_of,
                now + later,
                longest,
            )
        };
        assert!(
            !may_be_accepted(&unanswered, 3, 5, Duration::ZERO),
            "every copy was answered"
        );
        unanswered.add(&BTreeMap::from([(key, change(3))]), now);
        assert!(may_be_accepted(&unanswered, 3, 5, Duration::ZERO));
        assert!(
            !may_be_accepted(&unanswered, 4, 5, Duration::ZERO),
            "that was another change"
        );
        assert!(
            !may_be_accepted(&unanswered, 3, 6, Duration::ZERO),
            "the broker has started again"
        );
        assert!(
            !may_be_accepted(&unanswered, 3, 5, longest),
            "the broker may never come back"
        );
    }
}
