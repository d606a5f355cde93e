//! Requests to the leader of a partition, in one leader epoch.
//!
//! A consumer would decompress each batch, and follow an election without a word. These requests
//! fail instead, so that the logs are compared again.
use bytes::Bytes;
use client::{
    Admin, Cluster, Connection, ErrorCode, NodeId, Topic, TopicId, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    protocol::{
        FetchRequest, ListOffsetsRequest, Message as _, ProduceResponse,
        fetch::{
            request::{FetchPartition, FetchTopic},
            response::PartitionData,
        },
        list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic},
    },
};
use connect_api::{Error, Result};
use copies::{CopyRequest, PartitionWrite};
use std::collections::BTreeMap;

const READ_COMMITTED: i8 = 1;
const LAST_FETCH_WITH_NAMES: i16 = 12;
const MAX_FETCH_BYTES: i32 = 16 << 20;
const MAX_PARTITION_BYTES: i32 = 4 << 20;

/// An offset for each partition.
pub(super) type Offsets = BTreeMap<TopicPartition, i64>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Leader {
    pub at: TopicPartition,
    pub topic_id: TopicId,
    pub node: NodeId,
    pub epoch: i32,
}

#[derive(Clone, Copy)]
pub(super) enum Bound {
    LogStart,
    HighWatermark,
    LogEnd,
}

impl Leader {
    pub(super) fn of(topic: &Topic, index: i32) -> Result<Self> {
        let at = TopicPartition::new(topic.name.clone(), index);
        let led = topic
            .partition(index)
            .and_then(|it| Some((it.leader?, it.leader_epoch)));
        let (node, epoch) = led.ok_or_else(|| Error::retriable(format!("{at} has no leader")))?;
        Ok(Self {
            at,
            topic_id: topic.id,
            node,
            epoch,
        })
    }

    pub(super) async fn offset(&self, cluster: &Cluster, bound: Bound) -> Result<i64> {
        const CONSUMER: i32 = -1;
        const DEBUGGING_REPLICA: i32 = -2;
        const LATEST: i64 = -1;
        const EARLIEST: i64 = -2;
        let (replica_id, timestamp) = match bound {
            Bound::LogStart => (CONSUMER, EARLIEST),
            Bound::HighWatermark => (CONSUMER, LATEST),
            Bound::LogEnd => (DEBUGGING_REPLICA, LATEST),
        };

        let partition = ListOffsetsPartition {
            partition_index: self.at.partition,
            current_leader_epoch: self.epoch,
            timestamp,
        };
        let topic = ListOffsetsTopic {
            name: (&*self.at.topic).into(),
            partitions: vec![partition],
        };
        let request = ListOffsetsRequest {
            replica_id,
            topics: vec![topic],
            ..Default::default()
        };
        let response = cluster.node(self.node).await?.request(&request).await?;

        let listed = response
            .topics
            .first()
            .and_then(|topic| topic.partitions.first());
        let listed = listed.ok_or_else(incomplete_response)?;
        check("list the offsets", listed.error_code)?;
        Ok(listed.offset)
    }

    /// Fetches committed batches, without waiting for new ones.
    pub(super) async fn fetch(&self, cluster: &Cluster, from: i64) -> Result<PartitionData> {
        let mut fetched = fetch(cluster, self.node, &[(self.clone(), from)], 0).await?;
        fetched.remove(&self.at).ok_or_else(incomplete_response)
    }

    pub(super) fn write(&self, origin: &str, batches: Bytes) -> PartitionWrite {
        PartitionWrite {
            topic: self.at.topic.to_string(),
            partition: self.at.partition,
            origin: origin.to_owned(),
            batches,
        }
    }
}

/// Fetches committed batches from one broker. A throttled response can lack partitions.
pub(super) async fn fetch(
    cluster: &Cluster,
    node: NodeId,
    positions: &[(Leader, i64)],
    max_wait_ms: i32,
) -> Result<BTreeMap<TopicPartition, PartitionData>> {
    let mut request = FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        max_bytes: MAX_FETCH_BYTES,
        isolation_level: READ_COMMITTED,
        ..Default::default()
    };
    let mut names = BTreeMap::new();
    for (leader, offset) in positions {
        let partition = FetchPartition {
            partition: leader.at.partition,
            current_leader_epoch: leader.epoch,
            fetch_offset: *offset,
            partition_max_bytes: MAX_PARTITION_BYTES,
            ..Default::default()
        };
        names.insert(leader.topic_id, leader.at.topic.clone());
        match request.topics.last_mut() {
            Some(topic) if *topic.topic == *leader.at.topic => topic.partitions.push(partition),
            _ => request.topics.push(FetchTopic {
                topic: (&*leader.at.topic).into(),
                topic_id: leader.topic_id.0,
                partitions: vec![partition],
            }),
        }
    }

    let connection = cluster.node(node).await?;
    let max_version = if names.contains_key(&TopicId::NONE) {
        LAST_FETCH_WITH_NAMES
    } else {
        i16::MAX
    };
    let version = connection.version_of::<FetchRequest>(max_version)?;
    let response = connection.request_in(&request, version).await?;
    check("fetch", response.error_code)?;

    let mut fetched = BTreeMap::new();
    for topic in response.responses {
        let name = match names.get(&TopicId(topic.topic_id)) {
            Some(name) if version > LAST_FETCH_WITH_NAMES => name.clone(),
            _ => topic.topic.as_str().into(),
        };
        for data in topic.partitions {
            fetched.insert(
                TopicPartition::new(name.clone(), data.partition_index),
                data,
            );
        }
    }
    Ok(fetched)
}

pub(super) async fn send_writes(
    cluster: &Cluster,
    node: NodeId,
    writes: Vec<PartitionWrite>,
) -> Result<ProduceResponse> {
    send_writes_on(&cluster.node(node).await?, writes).await
}

pub(super) async fn send_writes_on(
    connection: &Connection,
    writes: Vec<PartitionWrite>,
) -> Result<ProduceResponse> {
    let version = *CopyRequest::VERSIONS.end();
    Ok(connection
        .request_in(&CopyRequest { writes }, version)
        .await?)
}

/// Returns the base offset of the write with this index, or its error.
pub(super) fn write_result(response: &ProduceResponse, index: usize) -> Result<i64> {
    let entry = response
        .responses
        .get(index)
        .and_then(|topic| topic.partition_responses.first());
    let entry =
        entry.ok_or_else(|| Error::new("a broker of the target knows no copies; upgrade it"))?;
    match (
        check("write to the target", entry.error_code),
        &entry.error_message,
    ) {
        (Err(error), Some(message)) => Err(error.because(message.to_string())),
        (checked, _) => checked.map(|()| entry.base_offset),
    }
}

/// Returns the high watermarks of all partitions of some topics.
pub(super) async fn ends(admin: &Admin, topics: &[&Topic]) -> Result<Offsets> {
    let mut wanted = BTreeMap::new();
    for topic in topics {
        wanted.extend(partitions(topic).map(|at| (at, OffsetSpec::Latest)));
    }

    let mut ends = Offsets::new();
    for (at, listed) in admin
        .list_offsets(&wanted, IsolationLevel::ReadUncommitted)
        .await
    {
        ends.insert(at, listed?.offset.ok_or_else(incomplete_response)?);
    }
    Ok(ends)
}

pub(super) fn partitions(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic
        .partitions
        .iter()
        .map(|it| TopicPartition::new(topic.name.clone(), it.index))
}

pub(super) fn check(what: &str, code: i16) -> Result<()> {
    match ErrorCode(code) {
        ErrorCode::NONE => Ok(()),
        code => Err(Error::retriable(format!("cannot {what}: {code}"))),
    }
}

pub(super) fn incomplete_response() -> Error {
    Error::retriable("a broker's response lacks what was requested")
}
