//! Writes this node's own records to a partition, wherever its leader is.
use super::{
    partition::{Partition, storage_error_code},
    topics::{Topic, Topics},
    validation::{DecompressionPool, ProducedBatch},
};
use crate::{cluster::other_brokers::OtherBrokers, context::NodeContext};
use bytes::Bytes;
use protocol::{
    ErrorCode, Message, ProduceRequest,
    produce::request::{PartitionProduceData, TopicProduceData},
};
use std::{fmt::Display, sync::Arc, time::Duration};
use storage::Append;

const TIMEOUT_MS: u16 = 10_000;
/// `acks=all`
const ALL: i16 = -1;

#[derive(Debug)]
pub(crate) struct BatchWriter {
    node: Arc<NodeContext>,
    topics: Arc<Topics>,
    other_brokers: OtherBrokers,
    pool: DecompressionPool,
}

/// An error as the response to Produce has it.
#[derive(Debug)]
pub(crate) struct WriteError {
    pub code: ErrorCode,
    pub message: String,
}

impl WriteError {
    fn new(code: ErrorCode, message: impl Display) -> Self {
        Self {
            code,
            message: message.to_string(),
        }
    }
}

impl From<ErrorCode> for WriteError {
    fn from(code: ErrorCode) -> Self {
        Self::new(code, code.message())
    }
}

impl BatchWriter {
    pub(crate) fn new(node: Arc<NodeContext>, topics: Arc<Topics>) -> Self {
        let timeout = Duration::from_millis(u64::from(TIMEOUT_MS) + 1000);
        let other_brokers = OtherBrokers::with_timeout(node.clone(), timeout);
        let pool = DecompressionPool::new(&node);
        Self {
            node,
            topics,
            other_brokers,
            pool,
        }
    }

    /// Does what Produce does with `acks=all`. Nothing is retried.
    pub(crate) async fn write(
        &self,
        name: &str,
        index: i32,
        records: Bytes,
    ) -> Result<(), WriteError> {
        let topic = self.topics.load().by_name(name).cloned();
        if let Some(topic) = &topic
            && let Ok(partition) = topic.partition(index)
        {
            return self.append(topic, partition, records).await;
        }
        self.produce(name, index, records).await
    }

    async fn append(
        &self,
        topic: &Topic,
        partition: &Arc<Partition>,
        records: Bytes,
    ) -> Result<(), WriteError> {
        if topic.copy_of().is_some() || topic.writer().is_some() {
            return Err(ErrorCode::POLICY_VIOLATION.into());
        }
        if !partition.has_enough_replicas() {
            return Err(ErrorCode::NOT_ENOUGH_REPLICAS.into());
        }
        let version = *ProduceRequest::VERSIONS.end();
        let now_ms = self.node.now_ms();
        let produced = ProducedBatch {
            records,
            topic: topic.config.clone(),
            max_record_size: usize::MAX,
            version,
            now_ms,
        };

        let batch = produced.validate_on_pool(&self.pool).await;
        let batch = batch.map_err(|error| {
            WriteError::new(
                error.code,
                error.message.as_deref().unwrap_or(error.code.message()),
            )
        })?;

        let append = Append::new(batch.into_bytes(), partition.leader_epoch(), now_ms);
        let appended = partition
            .append(append)
            .map_err(|error| WriteError::new(storage_error_code(&error), error))?;

        let committed = partition.committed(appended.last_offset.next()).await;
        Ok(committed.unwrap_or(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))?)
    }

    /// Sends the batch to the other broker that leads the partition.
    async fn produce(&self, name: &str, index: i32, records: Bytes) -> Result<(), WriteError> {
        let image = self.node.image();
        let topic = image
            .topic_named(name)
            .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        let leader = image
            .partition(topic.id, index)
            .and_then(|partition| partition.leader);
        let leader = leader
            .filter(|leader| *leader != self.node.node_id)
            .ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;

        let partition_data = vec![PartitionProduceData {
            index,
            records: Some(records.into()),
        }];
        let topic_data = vec![TopicProduceData {
            name: topic.name.clone(),
            topic_id: topic.id.0,
            partition_data,
        }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: ALL,
            timeout_ms: TIMEOUT_MS.into(),
            topic_data,
        };

        let response = self.other_brokers.send(leader, &request).await;
        let response =
            response.map_err(|error| WriteError::new(ErrorCode::NETWORK_EXCEPTION, error))?;
        let result = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses)
            .next()
            .ok_or(ErrorCode::NETWORK_EXCEPTION)?;

        let code = ErrorCode(result.error_code);
        if code == ErrorCode::NONE {
            return Ok(());
        }
        let message = result.error_message.as_deref().unwrap_or(code.message());
        Err(WriteError::new(code, message))
    }
}
