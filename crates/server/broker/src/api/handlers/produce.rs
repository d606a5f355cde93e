//! Produce (key 0, v3-v13): appends record batches to partitions.
//!
//! Versions: v3 transactional id and message format v2; v5 log start offset; v7 zstd; v8 errors per record
//! (KIP-467); v9 flexible; v10 current leader (KIP-951); v12 transactions version 2 (KIP-890); v13 topic ids
//! (KIP-516). Advertised from v0, see [`super::api_versions`].
//! Errors: INVALID_REQUIRED_ACKS, UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, NOT_LEADER_OR_FOLLOWER,
//! INVALID_TOPIC_EXCEPTION, CORRUPT_MESSAGE, INVALID_RECORD, MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE,
//! INVALID_TIMESTAMP, UNSUPPORTED_COMPRESSION_TYPE, OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH,
//! TOPIC_AUTHORIZATION_FAILED, TRANSACTIONAL_ID_AUTHORIZATION_FAILED, NOT_ENOUGH_REPLICAS, REQUEST_TIMED_OUT, KAFKA_STORAGE_ERROR; in a transaction also
//! INVALID_PRODUCER_ID_MAPPING, INVALID_TXN_STATE, TRANSACTION_ABORTABLE, CONCURRENT_TRANSACTIONS.
//!
//! The first batch of a transaction in a partition waits for the transaction's coordinator, and the connection with it.
//!
//! A batch that takes long to inflate is judged on another thread. Until then the connection waits, and with it what lies
//! behind, so that a producer's batches keep their order; other connections of the thread do not.
//!
//! A batch that directly follows one that was refused for a passing reason gets the same error, see
//! `crate::partitions::refused_batches`.
//!
//! Two phases: everything is appended in the order of the connection; the answer waits for the disk (topics
//! with durability `flush`) and, with `acks=all`, for the in-sync replicas. With `acks=0` there is no answer; an error
//! closes the connection so that the client looks again.
mod transactional;

use super::{current_leader::CurrentLeader, *};
use crate::{
    api::request::ReadBuffer,
    partitions::{
        partition::{Partition, storage_error_code},
        refused_batches::{NamedPartition, Sequences},
        topics::Topic,
        validation::{BatchError, ProducedBatch},
    },
};
use protocol::{
    ProduceRequest, ProduceResponse,
    produce::{
        request::{PartitionProduceData, TopicProduceData},
        response::{
            LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
        },
    },
};
use records::{BatchHeader, HEADER_LEN, RecordBatch};
use std::{sync::Arc, time::Duration};
use storage::Append;
use tokio::time::Instant;
use wire::RecordBytes;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::Produce,
    versions: 3..=13,
    authorization: Authorization::ByRequest(&[
        permission!(Write on Topic),
        permission!(Write on TransactionalId),
    ]),
};

/// First version that names the leader beside NOT_LEADER_OR_FOLLOWER.
const LEADERS_FROM_VERSION: i16 = 10;
/// `acks=1`: the answer waits for no other replica.
const LEADER_ONLY: i16 = 1;
/// `acks=all`
const ALL: i16 = -1;
/// Clients by this name may write to internal topics: Kafka's own tools use it.
const ADMIN_CLIENT_ID: &str = "__admin_client";

/// A wait for this broker's own disk is given at least so much time: clients that want no wait for replicas ask for none
/// at all.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Where in the answers a partition's part belongs. In the order of arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Slot {
    request: usize,
    topic: usize,
    partition: usize,
}

/// A batch that may be appended.
struct ValidBatch {
    slot: Slot,
    topic: Arc<Topic>,
    target: Arc<Partition>,
    append: Append,
    facts: BatchFacts,
}

/// What is needed of a batch after its append.
#[derive(Clone, Copy)]
struct BatchFacts {
    size: u64,
    record_count: u64,
    sequences: Option<Sequences>,
}

/// A part that may be appended if its batch is good.
struct Candidate {
    slot: Slot,
    topic: Arc<Topic>,
    target: Arc<Partition>,
    submitted: ProducedBatch,
}

/// What became of the parts of some requests.
struct Validation {
    /// When the first was looked at.
    since: std::time::Instant,
    accepted: Vec<ValidBatch>,
    /// Their batches take long to judge.
    long: Vec<Candidate>,
    /// The topic that the connection was last found to be allowed to write to.
    writable: Option<TopicId>,
}

/// A partition's part that is appended but not committed yet.
struct PendingAppend {
    slot: Slot,
    target: Arc<Partition>,
    end: Offset,
    /// Whether this broker's disk has what the topic's durability asks for.
    is_durable: bool,
}

struct PendingProduce {
    context: RequestContext,
    /// Set if the request has transactional batches.
    transactional_id: Option<Text>,
    acks: i16,
    timeout: Duration,
    response: ProduceResponse,
    waiting: Vec<PendingAppend>,
}

/// Begins requests of one connection, in order. Batches for one partition share a write, whichever request they came in.
pub(crate) async fn begin_all(
    requests: Vec<(RequestContext, ProduceRequest)>,
    buffer: ReadBuffer,
) -> Vec<Phase<Outcome<ProduceResponse>>> {
    let mut sorted = Validation {
        since: std::time::Instant::now(),
        accepted: Vec::new(),
        long: Vec::new(),
        writable: None,
    };
    let mut all: Vec<PendingProduce> = requests
        .into_iter()
        .enumerate()
        .map(|(index, (context, request))| {
            let acks = request.acks;
            let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
            let (response, transactional_id) =
                accept(&context, request, index, buffer, &mut sorted);
            let timeout = timeout.max(MIN_TIMEOUT);
            PendingProduce {
                context,
                transactional_id,
                acks,
                timeout,
                response,
                waiting: Vec::new(),
            }
        })
        .collect();

    let Validation {
        mut accepted, long, ..
    } = sorted;
    for candidate in long {
        validate_on_pool(&mut all, candidate, buffer, &mut accepted).await;
    }

    if all.iter().any(|request| request.transactional_id.is_some()) {
        // Boxed, so that the future of other requests stays small.
        accepted = Box::pin(transactional::admit(&mut all, accepted)).await;
    }

    storage::batch_flushes(|| append(&mut all, accepted));
    all.into_iter().map(PendingProduce::finish).collect()
}

async fn validate_on_pool(
    all: &mut [PendingProduce],
    candidate: Candidate,
    buffer: ReadBuffer,
    accepted: &mut Vec<ValidBatch>,
) {
    let slot = candidate.slot;
    let decompression_pool = &all[slot.request].context.services().decompression_pool;
    let validated = candidate
        .submitted
        .clone()
        .validate_on_pool(decompression_pool)
        .await;
    let PendingProduce {
        context, response, ..
    } = &mut all[slot.request];

    match validated {
        Ok(batch) => accepted.push(candidate.accepted(batch, buffer)),
        Err(refused) => {
            let answer = slot.answer(response);
            *answer = candidate.refused(context, answer.index, refused);
        }
    }
}

/// Looks at everything in a request; what may be appended is added to `sorted`, the rest has its answer. Also returns the
/// transactional id, if a batch needs it.
fn accept(
    context: &RequestContext,
    request: ProduceRequest,
    index: usize,
    buffer: ReadBuffer,
    sorted: &mut Validation,
) -> (ProduceResponse, Option<Text>) {
    let is_transactional = has_transactional_batch(&request);
    let transactional_id = request
        .transactional_id
        .filter(|_| is_transactional)
        .map(|id| id.detached());
    let may_write = |id: &Text| {
        context
            .access()
            .require(permission!(Write on TransactionalId), id)
            .is_ok()
    };
    let transactional_id = transactional_id.filter(may_write);
    let acks = request.acks;
    let topics = request.topic_data.into_iter().enumerate();
    let responses = topics.map(|(topic, data)| {
        if is_transactional && transactional_id.is_none() {
            return refuse_topic(&data, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
        }
        accept_topic(
            context,
            data,
            acks,
            Slot {
                request: index,
                topic,
                partition: 0,
            },
            buffer,
            sorted,
        )
    });
    (
        ProduceResponse {
            responses: responses.collect(),
            ..Default::default()
        },
        transactional_id,
    )
}

/// Appends, partition by partition, and enters the outcomes.
fn append(all: &mut [PendingProduce], mut accepted: Vec<ValidBatch>) {
    // The batches of a partition keep their order.
    accepted.sort_by_key(|accepted| (Arc::as_ptr(&accepted.target), accepted.slot));
    let mut accepted = accepted.into_iter().peekable();
    while let Some(ValidBatch {
        slot,
        topic,
        target,
        append,
        facts,
    }) = accepted.next()
    {
        let mut places = vec![(slot, facts)];
        let mut appends = vec![append];
        while let Some(next) = accepted.next_if(|next| Arc::ptr_eq(&next.target, &target)) {
            places.push((next.slot, next.facts));
            appends.push(next.append);
        }

        for (
            (
                slot,
                BatchFacts {
                    size,
                    record_count,
                    sequences,
                },
            ),
            result,
        ) in places.into_iter().zip(target.append_all(appends))
        {
            let PendingProduce {
                context,
                response,
                waiting,
                ..
            } = &mut all[slot.request];
            let counters = &context.connection.counters;
            let topic_id = response.responses[slot.topic].topic_id;
            let answer = slot.answer(response);

            match result {
                Ok(info) => {
                    if let Err(code) = target.check_duplicate(&info) {
                        *answer = refusal(
                            answer.index,
                            code,
                            Some("the first copy of this batch is lost".to_owned()),
                        );
                        continue;
                    }

                    counters.of_topic(&topic.counters, |topic| &topic.bytes_in, size);
                    counters.of_topic(&topic.counters, |topic| &topic.messages_in, record_count);
                    answer.base_offset = info.first_offset.0;
                    answer.log_append_time_ms = info.log_append_time_ms;
                    answer.log_start_offset = info.log_start_offset.0;

                    let end = info.last_offset.next();
                    let is_durable = info.durable;
                    waiting.push(PendingAppend {
                        slot,
                        target: target.clone(),
                        end,
                        is_durable,
                    });
                }
                Err(error) => {
                    counters.of_topic(&topic.counters, |topic| &topic.failed_produce_requests, 1);
                    // A directory that goes offline is logged once, by storage; here it could be every request.
                    tracing::debug!(topic = %topic.name, partition = answer.index, %error, "append refused");
                    let partition = NamedPartition {
                        topic: &topic.name,
                        topic_id,
                        index: answer.index,
                    };
                    let own = storage_error_code(&error);
                    let earlier = match own {
                        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER => {
                            earlier_error(context, partition, || sequences).or_else(|| {
                                target
                                    .excuses(&error)
                                    .then_some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
                            })
                        }
                        _ => None,
                    };

                    let code = earlier.unwrap_or(own);
                    note_refusal(context, partition, sequences, code);
                    *answer = refusal(
                        answer.index,
                        code,
                        earlier.is_none().then(|| error.to_string()),
                    );
                }
            }
        }
    }
}

impl Slot {
    fn answer<'a>(&self, response: &'a mut ProduceResponse) -> &'a mut PartitionProduceResponse {
        &mut response.responses[self.topic].partition_responses[self.partition]
    }
}

impl PendingProduce {
    fn finish(self) -> Phase<Outcome<ProduceResponse>> {
        let Self {
            context,
            acks,
            timeout,
            mut response,
            mut waiting,
            ..
        } = self;
        name_leaders(&context, &mut response);

        if acks == 0 {
            let answers = response
                .responses
                .iter()
                .flat_map(|topic| &topic.partition_responses);
            let mut codes = answers.map(|partition| ErrorCode(partition.error_code));
            return Phase::Done(match codes.find(|code| *code != ErrorCode::NONE) {
                None => Outcome::Silence,
                Some(code) => {
                    tracing::info!(client = context.client_id(), %code, "closing after a failed produce with acks=0");
                    Outcome::Disconnect
                }
            });
        }

        let waits_for_all = acks != LEADER_ONLY;
        waiting.retain(|part| {
            part.target.high_watermark() < part.end && (waits_for_all || !part.is_durable)
        });
        if waiting.is_empty() {
            return Phase::Done(Outcome::Answer(response));
        }

        Phase::Later(Box::pin(async move {
            wait(&mut response, waiting, waits_for_all, timeout).await;
            Outcome::Answer(response)
        }))
    }
}

/// Whether the request belongs to a transaction, which concerns every partition in it. A flag that was damaged on the way
/// says nothing: its batch is refused by the CRC.
fn has_transactional_batch(request: &ProduceRequest) -> bool {
    let parts = request
        .topic_data
        .iter()
        .flat_map(|topic| &topic.partition_data);
    let is_transactional = |chunk: &bytes::Bytes| {
        BatchHeader::read(chunk).is_ok_and(|header| {
            header.is_transactional()
                && chunk
                    .get(HEADER_LEN..header.size_in_bytes())
                    .is_none_or(|body| header.verify_crc(body).is_ok())
        })
    };
    parts
        .filter_map(|part| part.records.as_ref()?.chunks().next())
        .any(is_transactional)
}

fn refuse_topic(topic: &TopicProduceData, code: ErrorCode) -> TopicProduceResponse {
    let partitions = topic
        .partition_data
        .iter()
        .map(|data| refusal(data.index, code, None))
        .collect();
    TopicProduceResponse {
        // The answer may wait for other topics. A text of the request would keep its whole buffer until then.
        name: topic.name.detached(),
        topic_id: topic.topic_id,
        partition_responses: partitions,
    }
}

fn refusal(index: i32, code: ErrorCode, message: Option<String>) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        error_code: code.0,
        base_offset: -1,
        error_message: message.map(Text::from),
        ..Default::default()
    }
}

/// A topic that is named and not allowed gets the same error whether it exists or not.
fn authorize(
    context: &RequestContext,
    data: &TopicProduceData,
    topic: Option<&Topic>,
    sorted: &mut Validation,
) -> Result<(), ErrorCode> {
    let id = topic.map(|topic| topic.id);
    if context.node().access_control.is_none() || id.is_some() && id == sorted.writable {
        return Ok(());
    }
    let name = match topic {
        Some(topic) => &topic.name,
        None if context.version() >= 13 => return Ok(()),
        None => &data.name,
    };
    context
        .access()
        .require(permission!(Write on Topic), name)?;
    sorted.writable = id;
    Ok(())
}

fn accept_topic(
    context: &RequestContext,
    data: TopicProduceData,
    acks: i16,
    slot: Slot,
    buffer: ReadBuffer,
    sorted: &mut Validation,
) -> TopicProduceResponse {
    let topics = context.services().topics.load();
    let topic = if context.version() >= 13 {
        topics.by_id(TopicId(data.topic_id))
    } else {
        topics.by_name(&data.name)
    };
    if let Err(code) = authorize(context, &data, topic.map(|topic| &**topic), sorted) {
        return refuse_topic(&data, code);
    }

    let Some(topic) = topic else {
        let unknown = if context.version() >= 13 {
            ErrorCode::UNKNOWN_TOPIC_ID
        } else {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        };
        for part in &data.partition_data {
            let partition = NamedPartition {
                topic: &data.name,
                topic_id: data.topic_id,
                index: part.index,
            };
            note_refusal(
                context,
                partition,
                sequences_of(part.records.as_ref()),
                unknown,
            );
        }
        return refuse_topic(&data, unknown);
    };

    let refused = if !matches!(acks, -1..=1) {
        Some(ErrorCode::INVALID_REQUIRED_ACKS)
    } else if topic.is_internal && context.client_id() != ADMIN_CLIENT_ID {
        Some(ErrorCode::INVALID_TOPIC_EXCEPTION)
    } else {
        None
    };

    let counters = &context.connection.counters;
    let mut partition_responses = Vec::with_capacity(data.partition_data.len());
    for (partition, PartitionProduceData { index, records }) in
        data.partition_data.into_iter().enumerate()
    {
        counters.of_topic(&topic.counters, |topic| &topic.produce_requests, 1);
        let named = NamedPartition {
            topic: &topic.name,
            topic_id: data.topic_id,
            index,
        };
        let target = topic.partition(index).and_then(|target| match refused {
            Some(code) => Err(code),
            None if context.node().is_isolated() && target.has_followers() => {
                Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
            }
            None if acks == ALL && !target.has_enough_replicas() => {
                Err(ErrorCode::NOT_ENOUGH_REPLICAS)
            }
            None => earlier_error(context, named, || sequences_of(records.as_ref()))
                .map_or(Ok(target), Err),
        });

        let target = match target {
            Ok(target) => target.clone(),
            Err(code) => {
                counters.of_topic(&topic.counters, |topic| &topic.failed_produce_requests, 1);
                note_refusal(context, named, sequences_of(records.as_ref()), code);
                partition_responses.push(refusal(index, code, None));
                continue;
            }
        };

        let submitted = ProducedBatch {
            records: records.unwrap_or_default().into_bytes(),
            topic: topic.config.clone(),
            max_record_size: topic
                .record_limits
                .max_decompressed_message_bytes
                .as_usize(),
            version: context.version(),
            now_ms: context.node().now_ms(),
        };

        let candidate = Candidate {
            slot: Slot { partition, ..slot },
            topic: topic.clone(),
            target,
            submitted,
        };
        let mut response = PartitionProduceResponse {
            index,
            ..Default::default()
        };
        match candidate.submitted.accept(sorted.since) {
            Some(Ok(batch)) => sorted.accepted.push(candidate.accepted(batch, buffer)),
            Some(Err(refused)) => response = candidate.refused(context, index, refused),
            None => sorted.long.push(candidate),
        }
        partition_responses.push(response);
    }

    TopicProduceResponse {
        name: topic.name.clone(),
        topic_id: data.topic_id,
        partition_responses,
    }
}

fn sequences_of(records: Option<&RecordBytes>) -> Option<Sequences> {
    Sequences::of(&BatchHeader::read(records?.chunks().next()?).ok()?)
}

/// The error of the refused batch that a batch directly follows on its connection.
fn earlier_error(
    context: &RequestContext,
    partition: NamedPartition<'_>,
    sequences: impl FnOnce() -> Option<Sequences>,
) -> Option<ErrorCode> {
    let mut refused = context.connection.refused_batches.lock();
    if refused.is_empty() {
        return None;
    }
    refused.take_error(partition, sequences()?, context.node().now_ms())
}

fn note_refusal(
    context: &RequestContext,
    partition: NamedPartition<'_>,
    sequences: Option<Sequences>,
    code: ErrorCode,
) {
    if let Some(sequences) = sequences {
        context.connection.refused_batches.lock().note(
            partition,
            sequences,
            code,
            context.node().now_ms(),
        );
    }
}

impl Candidate {
    fn accepted(self, batch: RecordBatch, buffer: ReadBuffer) -> ValidBatch {
        let Self {
            slot,
            topic,
            target,
            submitted,
        } = self;
        let record_count = u64::try_from(batch.record_count).unwrap_or(0);
        let size = submitted.records.len() as u64;
        let facts = BatchFacts {
            size,
            record_count,
            sequences: Sequences::of(batch.header()),
        };
        let mut append = Append::new(batch.into_bytes(), target.leader_epoch(), submitted.now_ms);
        append.retained_bytes = buffer.share(append.batch.len());
        ValidBatch {
            slot,
            topic,
            target,
            append,
            facts,
        }
    }

    fn refused(
        &self,
        context: &RequestContext,
        index: i32,
        refused: BatchError,
    ) -> PartitionProduceResponse {
        let BatchError {
            code,
            message,
            record_errors,
        } = refused;
        let counters = &context.connection.counters;
        let length = self.submitted.records.len() as u64;
        counters.of_topic(&self.topic.counters, |topic| &topic.bytes_rejected, length);
        counters.of_topic(
            &self.topic.counters,
            |topic| &topic.failed_produce_requests,
            1,
        );
        PartitionProduceResponse {
            record_errors,
            ..refusal(index, code, message)
        }
    }
}

/// Tells a client that sent to the wrong broker who leads (v10, KIP-951).
fn name_leaders(context: &RequestContext, response: &mut ProduceResponse) {
    if context.version() < LEADERS_FROM_VERSION {
        return;
    }
    let ProduceResponse {
        responses,
        node_endpoints,
        ..
    } = response;
    let partitions = responses.iter_mut().flat_map(|topic| {
        let name = &topic.name;
        let id = TopicId(topic.topic_id);
        topic
            .partition_responses
            .iter_mut()
            .map(move |partition| (name, id, partition))
    });

    let is_elsewhere = |code: i16| code == ErrorCode::NOT_LEADER_OR_FOLLOWER.0;
    for (name, id, partition) in
        partitions.filter(|(.., partition)| is_elsewhere(partition.error_code))
    {
        let image = context.node().image();
        let topic = if id.is_none() {
            image.topic_named(name)
        } else {
            image.topic(id)
        };
        let leader =
            topic.and_then(|topic| CurrentLeader::of(context, &image, topic, partition.index));
        let Some(leader) = leader else { continue };
        partition.current_leader = LeaderIdAndEpoch {
            leader_id: leader.id,
            leader_epoch: leader.epoch,
        };

        if let Some(endpoint) = leader.endpoint
            && node_endpoints.iter().all(|told| told.node_id != leader.id)
        {
            let node_id = leader.id;
            let rack = leader.rack;
            node_endpoints.push(NodeEndpoint {
                node_id,
                host: endpoint.host,
                port: endpoint.port.into(),
                rack,
            });
        }
    }
}

/// Waits until all replicas that must have the parts have them, or this broker's disk. Fills in an error for each part for which
/// that does not happen before the timeout, or never will.
async fn wait(
    response: &mut ProduceResponse,
    waiting: Vec<PendingAppend>,
    for_all: bool,
    timeout: Duration,
) {
    let deadline = Instant::now() + timeout;
    let begin = |part: PendingAppend| match for_all {
        true => (part.target.committed(part.end), part),
        false => (part.target.flushed(part.end), part),
    };
    let waiting: Vec<_> = waiting.into_iter().map(begin).collect();
    for (done, part) in waiting {
        let outcome = match tokio::time::timeout_at(deadline, done).await {
            Ok(outcome) => outcome.expect("the partition lives as long as `part`, and answers"),
            Err(_) => Err(ErrorCode::REQUEST_TIMED_OUT),
        };
        if let Err(code) = outcome {
            fail(response, &part, code);
        }
    }
}

fn fail(response: &mut ProduceResponse, part: &PendingAppend, code: ErrorCode) {
    let answer = part.slot.answer(response);
    *answer = refusal(answer.index, code, None);
}
