//! Turns batches into a Produce request, and its response into an outcome for each batch.
use crate::{
    Address, Broker, Connection, Error, Metadata, TopicPartition,
    connection::{PendingResponse, PendingWrite},
    metadata::LeaderHint,
    producer::{Acks, Shared, batch::Batch, delivery::Ack},
};
use base::{NodeId, TopicId};
use protocol::{
    ErrorCode, ProduceRequest, ProduceResponse,
    produce::{
        request::{PartitionProduceData, TopicProduceData},
        response::PartitionProduceResponse,
    },
};
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// From this version on, Produce adds its partitions to the transaction (KIP-890).
const FIRST_VERSION_THAT_ADDS_PARTITIONS: i16 = 12;
/// From this version on, Produce identifies topics by id (KIP-516).
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 13;

/// A request that was handed to a connection.
pub(super) struct SentRequest {
    pub(super) sent_at: Instant,
    batches: Vec<Batch>,
    /// The source of the request's topic ids. Later metadata may have other ones.
    metadata: Arc<Metadata>,
    pending: Result<Pending, Error>,
}

/// What completes a request.
enum Pending {
    Response(PendingResponse<ProduceRequest>),
    /// With `acks=0` there is no response.
    Write(PendingWrite<ProduceRequest>),
}

pub(super) struct ProduceResult {
    pub(super) outcomes: Vec<(Batch, Result<Ack, Error>)>,
    /// New leaders that the broker reported with its errors (KIP-951).
    pub(super) leader_hints: Vec<LeaderHint>,
    /// The addresses of these leaders.
    pub(super) brokers: Vec<Broker>,
    pub(super) latency: Duration,
    /// How long the broker throttles the producer. `None` if the request has failed.
    pub(super) throttle_time: Option<Duration>,
}

/// Encodes and sends a request without waiting. [`SentRequest::result`] reports any error.
pub(super) fn send(
    shared: &Shared,
    connection: &Connection,
    mut batches: Vec<Batch>,
) -> SentRequest {
    let metadata = shared.cluster.metadata();
    let pending = try_send(shared, connection, &mut batches, &metadata);
    SentRequest {
        sent_at: Instant::now(),
        batches,
        metadata,
        pending,
    }
}

fn try_send(
    shared: &Shared,
    connection: &Connection,
    batches: &mut [Batch],
    metadata: &Metadata,
) -> Result<Pending, Error> {
    let config = &shared.config;
    let version =
        connection.version_of::<ProduceRequest>(max_version(shared, batches, metadata))?;
    let request_timeout = shared.cluster.config().request_timeout;
    let timeout = request_timeout.min(config.delivery_timeout);
    let request = ProduceRequest {
        transactional_id: config.transactional_id.as_deref().map(Into::into),
        acks: config.acks.to_wire(),
        timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
        topic_data: encode_by_topic(batches, version, metadata),
    };

    if config.acks == Acks::None {
        return connection
            .send_without_response(&request, version)
            .map(Pending::Write);
    }

    let mut pending = connection.send(&request, version)?;
    // Without idempotence, giving a request up early could write its records twice.
    if config.idempotent {
        pending = pending.expected_after(Duration::ZERO);
    }
    Ok(Pending::Response(pending))
}

/// Returns the highest version of Produce that these batches may use.
fn max_version(shared: &Shared, batches: &[Batch], metadata: &Metadata) -> i16 {
    // In the first transaction protocol, only AddPartitionsToTxn may add partitions.
    let uses_first_protocol = shared
        .lock()
        .transactions()
        .is_some_and(|transactions| !transactions.is_second_protocol());
    if uses_first_protocol {
        return FIRST_VERSION_THAT_ADDS_PARTITIONS - 1;
    }

    // Old brokers do not have topic ids.
    if batches
        .iter()
        .any(|batch| topic_id(batch, metadata).is_none())
    {
        return FIRST_VERSION_WITH_TOPIC_IDS - 1;
    }
    i16::MAX
}

fn topic_id(batch: &Batch, metadata: &Metadata) -> TopicId {
    let topic = metadata.topics.get(batch.topic());
    topic.map_or(TopicId::NONE, |topic| topic.id)
}

fn encode_by_topic(
    batches: &mut [Batch],
    version: i16,
    metadata: &Metadata,
) -> Vec<TopicProduceData> {
    let mut topics: Vec<TopicProduceData> = Vec::new();
    let mut indexes: HashMap<Arc<str>, usize> = HashMap::new();

    for batch in batches {
        let index = *indexes.entry(batch.topic().clone()).or_insert_with(|| {
            let mut topic = TopicProduceData::default();
            if version >= FIRST_VERSION_WITH_TOPIC_IDS {
                topic.topic_id = topic_id(batch, metadata).0;
            } else {
                topic.name = batch.topic().as_ref().into();
            }
            topics.push(topic);
            topics.len() - 1
        });

        topics[index].partition_data.push(PartitionProduceData {
            index: batch.partition(),
            records: Some(batch.encode()),
        });
    }
    topics
}

impl SentRequest {
    pub(super) fn partitions(&self) -> Vec<(Arc<str>, i32)> {
        self.batches
            .iter()
            .map(|batch| (batch.topic().clone(), batch.partition()))
            .collect()
    }

    /// Waits for the response, or with `acks=0` until the request is written.
    pub(super) async fn result(self) -> ProduceResult {
        let response = match self.pending {
            Ok(Pending::Response(pending)) => pending.response().await.map(Some),
            Ok(Pending::Write(pending)) => pending.written().await.map(|()| None),
            Err(error) => Err(error),
        };
        let latency = self.sent_at.elapsed();

        match response {
            Ok(Some(response)) => {
                ProduceResult::of_response(self.batches, &response, &self.metadata, latency)
            }
            Ok(None) => {
                let written = Ack {
                    base_offset: None,
                    log_append_time: None,
                };
                ProduceResult::same_for_all(self.batches, &Ok(written), latency)
            }
            Err(error) => ProduceResult::same_for_all(self.batches, &Err(error), latency),
        }
    }
}

impl ProduceResult {
    fn same_for_all(batches: Vec<Batch>, outcome: &Result<Ack, Error>, latency: Duration) -> Self {
        let outcomes = batches.into_iter().map(|batch| (batch, outcome.clone()));
        Self {
            outcomes: outcomes.collect(),
            leader_hints: Vec::new(),
            brokers: Vec::new(),
            latency,
            throttle_time: outcome.is_ok().then_some(Duration::ZERO),
        }
    }

    fn of_response(
        batches: Vec<Batch>,
        response: &ProduceResponse,
        metadata: &Metadata,
        latency: Duration,
    ) -> Self {
        let mut outcomes = Vec::with_capacity(batches.len());
        let mut leader_hints = Vec::new();
        for batch in batches {
            let partition = find_partition(response, &batch, metadata);
            leader_hints.extend(partition.and_then(|partition| leader_hint(&batch, partition)));
            let outcome = outcome_of(&batch, partition);
            outcomes.push((batch, outcome));
        }

        let throttle_time_ms = u64::try_from(response.throttle_time_ms).unwrap_or(0);
        Self {
            outcomes,
            leader_hints,
            brokers: brokers_in(response),
            latency,
            throttle_time: Some(Duration::from_millis(throttle_time_ms)),
        }
    }
}

/// Finds the response about a batch, by the id of its topic or by the name.
fn find_partition<'r>(
    response: &'r ProduceResponse,
    batch: &Batch,
    metadata: &Metadata,
) -> Option<&'r PartitionProduceResponse> {
    let sent_id = topic_id(batch, metadata);
    let topic = response
        .responses
        .iter()
        .find(|topic| match TopicId(topic.topic_id) {
            TopicId::NONE => *topic.name == **batch.topic(),
            id => id == sent_id,
        })?;

    topic
        .partition_responses
        .iter()
        .find(|partition| partition.index == batch.partition())
}

fn leader_hint(batch: &Batch, response: &PartitionProduceResponse) -> Option<LeaderHint> {
    let leader = &response.current_leader;
    (leader.leader_id >= 0).then(|| LeaderHint {
        at: TopicPartition {
            topic: batch.topic().clone(),
            partition: batch.partition(),
        },
        leader: NodeId(leader.leader_id),
        leader_epoch: leader.leader_epoch,
    })
}

fn outcome_of(batch: &Batch, response: Option<&PartitionProduceResponse>) -> Result<Ack, Error> {
    let subject = format!("{}-{}", batch.topic(), batch.partition());
    let Some(response) = response else {
        return Err(Error::refused(
            subject,
            ErrorCode::UNKNOWN_SERVER_ERROR.0,
            Some("the response leaves it out"),
        ));
    };

    crate::admin::check(
        subject,
        response.error_code,
        response.error_message.as_deref(),
    )?;
    Ok(Ack {
        base_offset: (response.base_offset >= 0).then_some(response.base_offset),
        log_append_time: (response.log_append_time_ms >= 0).then_some(response.log_append_time_ms),
    })
}

fn brokers_in(response: &ProduceResponse) -> Vec<Broker> {
    let brokers = response.node_endpoints.iter().filter_map(|endpoint| {
        let address = Address {
            host: endpoint.host.as_str().to_owned(),
            port: u16::try_from(endpoint.port).ok()?,
        };
        let rack = endpoint.rack.as_ref().map(String::from);
        Some(Broker {
            id: NodeId(endpoint.node_id),
            address,
            rack,
        })
    });
    brokers.collect()
}
