//! An operator who lets one broker lead all partitions whenever it is in sync. So clients see what
//! its files have.
use super::{BROKERS, Client};
use crate::scenario::VICTIM;
use protocol::{
    AlterPartitionReassignmentsRequest, ElectLeadersRequest,
    alter_partition_reassignments::request::{ReassignablePartition, ReassignableTopic},
};

pub(super) async fn prefer_victim(mut client: Client) {
    let mut replicas = BROKERS;
    replicas.sort_by_key(|id| *id != VICTIM);
    while !client.shared.is_over() {
        client.rest(800).await;
        let mut topics = Vec::new();
        for topic in client
            .shared
            .seen()
            .views
            .values()
            .next()
            .into_iter()
            .flatten()
        {
            let others = topic
                .partitions
                .iter()
                .filter(|partition| partition.replica_nodes != replicas);
            let partitions: Vec<_> = others
                .map(|partition| ReassignablePartition {
                    partition_index: partition.partition_index,
                    replicas: Some(replicas.into()),
                })
                .collect();

            if !partitions.is_empty() {
                topics.push(ReassignableTopic {
                    name: topic.name.clone().unwrap_or_default(),
                    partitions,
                });
            }
        }

        // What fails is tried again in the next round.
        if !topics.is_empty() {
            let _ = client
                .ask_any(&AlterPartitionReassignmentsRequest {
                    topics,
                    ..Default::default()
                })
                .await;
        }

        let _ = client
            .ask_any(&ElectLeadersRequest {
                topic_partitions: None,
                ..Default::default()
            })
            .await;
    }
}
