//! The requests of a fetcher to its leader, and what their responses say.
use super::{Common, Fetcher, FollowerPartition, Key};
use crate::partitions::replicas::session::SessionFields;
use base::{CollectOrdered, LeaderEpoch, Offset};
use bytes::Bytes;
use protocol::{
    DescribeConfigsRequest, ErrorCode, FetchRequest, ListOffsetsRequest, MetadataRequest,
    describe_configs::request::DescribeConfigsResource,
    fetch::{
        request::{FetchPartition, FetchTopic, ForgottenTopic, ReplicaState},
        response::PartitionData,
    },
    list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic},
};
use records::Batches;
use replication::{Answer, EpochEnd, FetchPosition};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use transport::Connection;
use wire::Text;

/// What ListOffsets takes for the ends of a log.
pub(super) const EARLIEST: i64 = -2;
pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST_LOCAL: i64 = -4;

impl Fetcher {
    pub(super) fn request(
        &self,
        named: SessionFields,
        wait: Duration,
        max_bytes: usize,
    ) -> FetchRequest {
        let Common {
            node_id,
            broker_epoch,
            config,
            ..
        } = &*self.common;
        let SessionFields {
            session_id,
            session_epoch,
            positions,
            forgotten,
        } = named;
        let bytes = |size: base::ByteCount| i32::try_from(size.0).unwrap_or(i32::MAX);
        let mut request = FetchRequest {
            replica_state: ReplicaState {
                replica_id: node_id.0,
                replica_epoch: broker_epoch.load(Relaxed),
            },
            max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: config.replica_fetch_min_bytes,
            max_bytes: i32::try_from(max_bytes).unwrap_or(i32::MAX),
            session_id,
            session_epoch,
            rack_id: self.capabilities().to_rack(),
            ..Default::default()
        };

        for ((topic_id, partition), position) in positions {
            let partition = FetchPartition {
                partition,
                current_leader_epoch: position.leader_epoch.0,
                fetch_offset: position.offset.0,
                last_fetched_epoch: position.last_epoch.unwrap_or(LeaderEpoch::NONE).0,
                log_start_offset: position.log_start.0,
                partition_max_bytes: bytes(config.replica_fetch_max_bytes),
                ..Default::default()
            };

            match request
                .topics
                .last_mut()
                .filter(|topic| topic.topic_id == topic_id.0)
            {
                Some(topic) => topic.partitions.push(partition),
                None => request.topics.push(FetchTopic {
                    topic_id: topic_id.0,
                    partitions: vec![partition],
                    ..Default::default()
                }),
            }
        }

        for (topic_id, partition) in forgotten {
            match request
                .forgotten_topics_data
                .last_mut()
                .filter(|topic| topic.topic_id == topic_id.0)
            {
                Some(topic) => topic.partitions.push(partition),
                None => request.forgotten_topics_data.push(ForgottenTopic {
                    topic_id: topic_id.0,
                    partitions: vec![partition],
                    ..Default::default()
                }),
            }
        }
        request
    }

    /// Asks for an end of the leader's logs. Those that it does not tell are missing.
    pub(super) async fn list(
        &self,
        followed: &[&Arc<FollowerPartition>],
        end: i64,
    ) -> BTreeMap<Key, Offset> {
        let topic = |followed: &&Arc<FollowerPartition>| ListOffsetsTopic {
            name: Text::copy_from(&followed.log.partition().topic),
            partitions: vec![ListOffsetsPartition {
                partition_index: followed.key.1,
                current_leader_epoch: followed.leader_epoch.0,
                timestamp: end,
            }],
        };

        let request = ListOffsetsRequest {
            replica_id: self.common.node_id.0,
            topics: followed.iter().map(topic).collect(),
            ..Default::default()
        };
        let purpose = self.purpose();
        let Ok(response) = self
            .common
            .peers
            .request(self.leader, purpose, &request)
            .await
        else {
            return BTreeMap::new();
        };

        let answers = response
            .topics
            .into_iter()
            .flat_map(|topic| topic.partitions);
        let found = followed.iter().zip(answers).filter(|(followed, answer)| {
            answer.partition_index == followed.key.1 && answer.error_code == ErrorCode::NONE.0
        });
        found
            .map(|(followed, answer)| (followed.key, Offset(answer.offset)))
            .collect_map()
    }

    /// Finds out whether another node than the leader responds on a connection. Returns what that
    /// node says about itself.
    ///
    /// No response names its broker. But a broker describes only its own settings.
    pub(super) async fn find_wrong_node(
        &self,
        connection: &Connection,
    ) -> Result<Option<String>, transport::Error> {
        let resource = DescribeConfigsResource {
            resource_type: ::metadata::ConfigResourceType::Broker.to_wire(),
            resource_name: Text::from(self.leader.to_string()),
            configuration_keys: Some(vec![Text::from("node.id")]),
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };
        let mut results = connection.request(&request).await?.results.into_iter();
        if let Some(refused) =
            results.find(|result| result.error_code == ErrorCode::INVALID_REQUEST.0)
        {
            return Ok(Some(refused.error_message.unwrap_or_default().to_string()));
        }

        let request = MetadataRequest {
            topics: Some(Vec::new()),
            ..Default::default()
        };
        let cluster_id = connection.request(&request).await?.cluster_id;
        Ok(cluster_id
            .filter(|id| *id != self.common.cluster_id)
            .map(|id| format!("it belongs to cluster `{id}`")))
    }
}

/// What a leader says about a partition that was asked for from this position on. `None` if it has
/// nothing there.
pub(super) fn read(data: PartitionData, asked: &FetchPosition) -> Option<(Answer, Bytes)> {
    let refused = Some((Answer::Refused, Bytes::new()));
    match ErrorCode(data.error_code) {
        ErrorCode::NONE => {}
        ErrorCode::OFFSET_OUT_OF_RANGE => return None,
        _ => return refused,
    }

    if data.diverging_epoch.end_offset >= 0 {
        let end = EpochEnd {
            epoch: LeaderEpoch(data.diverging_epoch.epoch),
            end: Offset(data.diverging_epoch.end_offset),
        };
        return Some((Answer::Diverging(end), Bytes::new()));
    }

    let mut records = data.records.unwrap_or_default().into_bytes();
    let before = asked.last_epoch.unwrap_or(LeaderEpoch::NONE);
    let mut end = asked.offset;
    let mut newest_epoch = None;
    let mut is_in_order = true;
    for batch in Batches::new(records.clone()) {
        let Ok(batch) = batch else { return refused };
        let epoch = batch.partition_leader_epoch;
        is_in_order &= epoch >= newest_epoch.unwrap_or(before) && epoch <= asked.leader_epoch;
        end = batch.next_offset();
        newest_epoch = newest_epoch.max(Some(epoch));
    }

    if !is_in_order {
        // The disk of the leader may have changed some.
        records = records::with_true_epochs(records, before, asked.leader_epoch);
        let batches = Batches::new(records.clone()).map_while(Result::ok);
        newest_epoch = batches.map(|batch| batch.partition_leader_epoch).max();
    }

    let answer = Answer::Records {
        end,
        newest_epoch,
        high_watermark: Offset(data.high_watermark),
        log_start: Offset(data.log_start_offset),
    };
    Some((answer, records))
}
