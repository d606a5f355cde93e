//! Fetch (key 1, v4-v18): reads record batches of many partitions, waiting for them if need be.
//!
//! Versions: v5 log start offset; v7 sessions (KIP-227); v9 current leader epoch (KIP-320); v11 rack (KIP-392);
//! v12 flexible, diverging epochs (KIP-595); v13 topic ids (KIP-516); v15 replica state; v16 node endpoints
//! (KIP-951); v17 replica directory; v18 high watermark of followers (KIP-1166).
//! Errors for the request: FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH,
//! FETCH_SESSION_TOPIC_ID_ERROR. For a partition: OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC_OR_PARTITION,
//! UNKNOWN_TOPIC_ID, NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, KAFKA_STORAGE_ERROR,
//! CORRUPT_MESSAGE, TOPIC_AUTHORIZATION_FAILED, and for followers OFFSET_MOVED_TO_TIERED_STORAGE.
//!
//! The answer is held until there are `min_bytes` or `max_wait_ms` has passed; any partition with an error lets it go
//! at once, and so does one with records in a segment before the last: more follows there than one read can tell.
//! Batches leave as they lie in the log, byte for byte, and most of them straight from their file.
//!
//! A follower reads up to the end of the log. The offset that it asks for tells the partition what it has, which may commit
//! records (`crate::partitions::partition`). If it is not in sync and the leader is throttled, it gets a small piece at a time, and
//! nothing of that partition in between (KIP-73). Its other partitions do not wait for that.
//!
//! A consumer reads from the leader, or from a follower up to the high watermark that is known there. With
//! `replica.selector.class`, the leader names a follower in the consumer's rack instead of sending records.
mod reading;

use self::reading::{Fetch, Part, find_topic};
use super::{current_leader::CurrentLeader, *};
use crate::{
    api::request::ResponseWithFiles,
    partitions::{
        fetch_sessions::{
            AdmittedFetch, Error as SessionError, Interest, LastResponse, PartitionKey,
            PartitionResponse, Request as SessionRequest, TopicKey,
        },
        topics::Topic,
    },
};
use ::metadata::MetadataImage;
use base::{BrokerEpoch, NodeId};
use config::ReplicaSelector;
use protocol::{
    FetchRequest, FetchResponse,
    fetch::response::{FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData},
};
use replication::InSyncReplica;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::Fetch,
    versions: 4..=18,
    authorization: Authorization::ByRequest(&[
        permission!(Read on Topic),
        permission!(ClusterAction on Cluster),
    ]),
};

/// First version in which a follower sends its broker epoch (KIP-903).
const REPLICA_STATE_FROM_VERSION: i16 = 15;
/// First version that names topics by id.
pub(crate) const TOPIC_IDS_FROM_VERSION: i16 = 13;
/// Clients before this version do not know KAFKA_STORAGE_ERROR.
const STORAGE_ERROR_FROM_VERSION: i16 = 6;
const READ_COMMITTED: i8 = 1;
/// First version whose consumers know that followers can answer.
const FOLLOWERS_FROM_VERSION: i16 = 11;

pub(crate) async fn handle(
    context: &RequestContext,
    request: FetchRequest,
) -> ResponseWithFiles<FetchResponse> {
    let services = context.services();
    let mut limits = Limits::of(context, &request);
    let allowance = throttling::admit_fetch(context, limits.follower.is_some());
    let empty = |throttle_time_ms, session_id| {
        FetchResponse {
            throttle_time_ms,
            session_id,
            ..Default::default()
        }
        .into()
    };

    match allowance {
        Ok(bytes) => {
            (limits.max_bytes, limits.min_bytes) =
                (limits.max_bytes.min(bytes), limits.min_bytes.min(bytes));
        }
        // Clients discard a session whose first response is empty.
        Err(throttle_time_ms) if request.session_epoch <= 0 => return empty(throttle_time_ms, 0),
        Err(_) => {}
    }

    let admitted = {
        let mut sessions = services.fetch_sessions.lock();
        let request = session_request(context, &request, limits.follower.is_some());
        sessions.admit(services.node.now_ms(), request, rand::random)
    };
    let admitted = match admitted {
        Ok(admitted) => admitted,
        Err(error) => {
            let response = FetchResponse {
                error_code: session_error_code(error).0,
                ..Default::default()
            };
            return ResponseWithFiles {
                response,
                files: Vec::new(),
            };
        }
    };

    if let Err(throttle_time_ms) = allowance {
        return empty(throttle_time_ms, admitted.session_id);
    }
    let registration = services.fetch_sessions.lock().registration(&admitted);
    let limits = Limits {
        topic_access: topic_access(context, &admitted, &limits),
        ..limits
    };
    let mut fetch = Arc::new(Fetch {
        context: context.clone(),
        admitted,
        limits: Arc::new(limits),
    });
    context.connection.cold_reads.catch_up().await;

    let parts = match registration {
        Some(registration) => {
            let parts;
            (fetch, parts) = fetch.read_changes(registration).await;
            parts
        }
        None => fetch.read_when_ready().await,
    };

    if let Some(follower) = &fetch.limits.follower {
        let throttled = parts.iter().map(Part::throttled_bytes).sum();
        services
            .replication
            .leader_throttle
            .charge(follower.replica.broker, throttled);
    } else {
        throttling::charge_fetched(context, || parts.iter().map(Part::record_bytes).sum());
    }

    let files = parts.iter().filter_map(|part| part.file.as_ref());
    context
        .connection
        .cold_reads
        .advance(files, parts.len(), &services.node.host.threads);
    count(&fetch, &parts);
    answer(&fetch, parts)
}

/// What bounds one fetch.
struct Limits {
    max_wait: Duration,
    min_bytes: usize,
    max_bytes: usize,
    read_committed: bool,
    /// Consumers are none.
    follower: Option<Follower>,
    /// Whether a replica that only follows may answer.
    from_any_replica: bool,
    /// Where the consumer is, if that matters.
    rack: Option<Text>,
    /// For each topic of a consumer, whether it may read it. `None` if the fetcher may read all topics.
    topic_access: Option<BTreeMap<TopicKey, Result<(), ErrorCode>>>,
}

/// Checks all topics of the session in each fetch, so that a session does not outlast an ACL. The rule of Fetch has checked a follower.
fn topic_access(
    context: &RequestContext,
    admitted: &AdmittedFetch,
    limits: &Limits,
) -> Option<BTreeMap<TopicKey, Result<(), ErrorCode>>> {
    context
        .node()
        .access_control
        .as_ref()
        .filter(|_| limits.follower.is_none())?;

    let access = context.access();
    let read = permission!(Read on Topic);
    let mut topics = BTreeMap::new();
    for (PartitionKey { topic, .. }, _) in &admitted.wanted {
        if !topics.contains_key(topic) {
            let allowed = match topic {
                TopicKey::Name(name) => access.require(read, name),
                TopicKey::Id(id) => access.require_by_id(read, *id),
            };
            topics.insert(topic.clone(), allowed);
        }
    }
    Some(topics)
}

/// A broker that fetches to follow.
struct Follower {
    replica: InSyncReplica,
    /// Says whether the broker may be in sync.
    image: Arc<MetadataImage>,
    /// Numbers the requests of followers in the order of their arrival.
    request: u64,
}

/// Returns the broker that the sender claims to be. A follower sends its node id. Consumers send -1, and tools for debugging -2.
pub(crate) fn follower(context: &RequestContext, request: &FetchRequest) -> Option<InSyncReplica> {
    let (id, epoch) = match context.version() {
        REPLICA_STATE_FROM_VERSION.. => (
            request.replica_state.replica_id,
            BrokerEpoch(request.replica_state.replica_epoch),
        ),
        _ => (request.replica_id, BrokerEpoch::NONE),
    };
    (id >= 0).then_some(InSyncReplica {
        broker: NodeId(id),
        epoch,
    })
}

impl Follower {
    fn of(context: &RequestContext, request: &FetchRequest) -> Option<Self> {
        let replica = follower(context, request)?;
        let request = context.services().replication.note_fetch(replica.broker);
        Some(Self {
            replica,
            image: context.node().image(),
            request,
        })
    }
}

impl Limits {
    fn of(context: &RequestContext, request: &FetchRequest) -> Self {
        let bytes = |count: i32| usize::try_from(count).unwrap_or(0);
        let max_bytes =
            bytes(request.max_bytes).min(context.node().config.network.fetch_max_bytes.as_usize());
        let follower = Follower::of(context, request);
        let from_any_replica = follower.is_none() && context.version() >= FOLLOWERS_FROM_VERSION;
        let selector = context.node().config.replication.replica_selector_class;
        let knows_racks = from_any_replica && selector == Some(ReplicaSelector::RackAware);
        Self {
            max_wait: Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)),
            min_bytes: bytes(request.min_bytes).min(max_bytes),
            max_bytes,
            read_committed: request.isolation_level == READ_COMMITTED,
            follower,
            from_any_replica,
            rack: (knows_racks && !request.rack_id.is_empty()).then(|| request.rack_id.clone()),
            topic_access: Some(BTreeMap::new()),
        }
    }
}

fn session_request(
    context: &RequestContext,
    request: &FetchRequest,
    from_follower: bool,
) -> SessionRequest {
    let by_id = context.version() >= TOPIC_IDS_FROM_VERSION;
    let key = |name: &Text, id, partition| {
        // A session outlives the request whose buffer the name lies in.
        let topic = if by_id {
            TopicKey::Id(TopicId(id))
        } else {
            TopicKey::Name(name.detached())
        };
        PartitionKey { topic, partition }
    };

    let mut partitions = Vec::new();
    for topic in &request.topics {
        for wanted in &topic.partitions {
            let interest = Interest {
                fetch_offset: Offset(wanted.fetch_offset),
                log_start_offset: Offset(wanted.log_start_offset),
                current_leader_epoch: LeaderEpoch(wanted.current_leader_epoch),
                last_fetched_epoch: LeaderEpoch(wanted.last_fetched_epoch),
                max_bytes: wanted.partition_max_bytes,
            };
            partitions.push((
                key(&topic.topic, topic.topic_id, wanted.partition),
                interest,
            ));
        }
    }

    let forgotten = request
        .forgotten_topics_data
        .iter()
        .flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|index| key(&topic.topic, topic.topic_id, *index))
        })
        .collect();
    SessionRequest {
        session_id: request.session_id,
        epoch: request.session_epoch,
        by_id,
        from_follower,
        partitions,
        forgotten,
    }
}

fn session_error_code(error: SessionError) -> ErrorCode {
    match error {
        SessionError::SessionIdNotFound(_) => ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
        SessionError::InvalidEpoch { .. } => ErrorCode::INVALID_FETCH_SESSION_EPOCH,
        SessionError::MixedNaming => ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR,
    }
}

/// Counts what is answered, which may be other than what an earlier look found.
fn count(fetch: &Fetch, parts: &[Part]) {
    let Fetch {
        context, admitted, ..
    } = fetch;
    let topics = context.services().topics.load();
    let counters = &context.connection.counters;
    let mut last: Option<(&TopicKey, &Arc<Topic>)> = None;

    for ((key, _), part) in admitted.wanted.iter().zip(parts) {
        // Partitions of a topic mostly follow each other.
        let topic = match last.filter(|(last, _)| **last == key.topic) {
            Some((_, topic)) => topic,
            None => {
                let Some(topic) = find_topic(&topics, &key.topic) else {
                    continue;
                };
                last = Some((&key.topic, topic));
                topic
            }
        };
        counters.of_topic(&topic.counters, |topic| &topic.fetch_requests, 1);
        counters.of_topic(
            &topic.counters,
            |topic| &topic.bytes_out,
            part.record_bytes() as u64,
        );
        if part.data.error_code != 0 {
            counters.of_topic(&topic.counters, |topic| &topic.failed_fetch_requests, 1);
        }
    }
}

fn answer(fetch: &Fetch, parts: Vec<Part>) -> ResponseWithFiles<FetchResponse> {
    let Fetch {
        context, admitted, ..
    } = fetch;
    let mut files = Vec::new();
    let mut response = FetchResponse {
        session_id: admitted.session_id,
        ..Default::default()
    };
    let mut sessions = context.services().fetch_sessions.lock();

    for ((key, _), part) in admitted.wanted.iter().zip(parts) {
        let has_records = part.record_bytes() > 0;
        let Part {
            data: mut part,
            file,
            has_more,
            ..
        } = part;
        let answered = PartitionResponse {
            told: LastResponse {
                high_watermark: Offset(part.high_watermark),
                log_start_offset: Offset(part.log_start_offset),
            },
            has_records,
            has_more,
            must_tell: part.error_code != 0
                || part.diverging_epoch.epoch >= 0
                || part.preferred_read_replica >= 0,
        };

        if !sessions.note(admitted, key, answered) {
            continue;
        }
        name_leader(context, key, &mut part, &mut response.node_endpoints);
        add_part(&mut response.responses, &key.topic, part);
        files.extend(file);
    }
    ResponseWithFiles { response, files }
}

/// Tells a client that asked the wrong broker, or with an old epoch, who leads (v16, KIP-951).
fn name_leader(
    context: &RequestContext,
    key: &PartitionKey,
    part: &mut PartitionData,
    endpoints: &mut Vec<NodeEndpoint>,
) {
    let code = ErrorCode(part.error_code);
    if context.version() < 16
        || !matches!(
            code,
            ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH
        )
    {
        return;
    }

    let image = context.node().image();
    let topic = match &key.topic {
        TopicKey::Id(id) => image.topic(*id),
        TopicKey::Name(name) => image.topic_named(name),
    };
    let Some(leader) =
        topic.and_then(|topic| CurrentLeader::of(context, &image, topic, key.partition))
    else {
        return;
    };

    part.current_leader = LeaderIdAndEpoch {
        leader_id: leader.id,
        leader_epoch: leader.epoch,
    };
    if let Some(endpoint) = leader.endpoint
        && endpoints.iter().all(|told| told.node_id != leader.id)
    {
        let node_id = leader.id;
        let rack = leader.rack;
        endpoints.push(NodeEndpoint {
            node_id,
            host: endpoint.host,
            port: endpoint.port.into(),
            rack,
        });
    }
}

fn add_part(responses: &mut Vec<FetchableTopicResponse>, topic: &TopicKey, part: PartitionData) {
    let (name, id) = match topic {
        TopicKey::Name(name) => (name.clone(), TopicId::NONE),
        TopicKey::Id(id) => (Text::default(), *id),
    };
    match responses.last_mut() {
        Some(last) if last.topic == name && last.topic_id == id.0 => last.partitions.push(part),
        _ => responses.push(FetchableTopicResponse {
            topic: name,
            topic_id: id.0,
            partitions: vec![part],
        }),
    }
}
