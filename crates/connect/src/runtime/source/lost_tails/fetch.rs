//! Reads from a partition's leader in one leader epoch, without a consumer.

use super::Leader;
use bytes::Bytes;
use client::{
    Cluster, ErrorCode, TopicPartition,
    protocol::{
        FetchRequest,
        fetch::request::{FetchPartition, FetchTopic},
    },
};

pub(super) enum Fetched {
    Batches(Bytes),
    OutOfRange,
    Denied,
}

/// Returns `None` if the leader cannot respond now.
pub(super) async fn fetch(
    cluster: &Cluster,
    at: &TopicPartition,
    leader: &Leader,
    offset: i64,
    max_bytes: i32,
) -> Option<Fetched> {
    let partition = FetchPartition {
        partition: at.partition,
        current_leader_epoch: leader.epoch,
        fetch_offset: offset,
        partition_max_bytes: max_bytes,
        ..FetchPartition::default()
    };
    let request = FetchRequest {
        topics: vec![FetchTopic {
            topic: at.topic.as_ref().into(),
            topic_id: leader.topic_id.0,
            partitions: vec![partition],
        }],
        ..FetchRequest::default()
    };
    let broker = cluster.node(leader.node).await.ok()?;
    let data = broker
        .request(&request)
        .await
        .ok()?
        .responses
        .pop()?
        .partitions
        .pop()?;

    match ErrorCode(data.error_code) {
        ErrorCode::OFFSET_OUT_OF_RANGE => Some(Fetched::OutOfRange),
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => Some(Fetched::Denied),
        _ => Some(Fetched::Batches(data.records?.into_bytes())),
    }
}
