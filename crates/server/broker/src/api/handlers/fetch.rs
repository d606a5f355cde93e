//! Fetch (key 1, v4-v18): reads record batches of many partitions, waiting for them if need be.
//!
//! Versions: v5 log start offset; v7 sessions (KIP-227); v9 current leader epoch (KIP-320); v11
//! rack (KIP-392); v12 flexible, diverging epochs (KIP-595); v13 topic ids (KIP-516); v15 replica
//! state; v16 node endpoints (KIP-951); v17 replica directory; v18 high watermark of followers
//! (KIP-1166).
//! Errors for the request: FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH,
//! FETCH_SESSION_TOPIC_ID_ERROR. For a partition: OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC_OR_PARTITION,
//! UNKNOWN_TOPIC_ID, NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH,
//! KAFKA_STORAGE_ERROR, CORRUPT_MESSAGE, TOPIC_AUTHORIZATION_FAILED, and for followers
//! OFFSET_MOVED_TO_TIERED_STORAGE.
//!
//! The response is held until it has `min_bytes` or `max_wait_ms` has passed. It leaves at once if
//! a partition has an error, or has records in an older segment: a read ends with its segment, so
//! waiting would add nothing. Batches are sent as they are stored, byte for byte, and most of them
//! straight from their file.
//!
//! A follower reads up to the end of the log. The offset that it asks for tells the partition what
//! it has, which may commit records (`crate::partitions::partition`). If it is not in sync and the
//! leader is throttled, it gets a small piece at a time, and nothing of that partition in between
//! (KIP-73). Its other partitions do not wait for that.
//! A follower in another rack may get `extents`, which say where its records are in the bucket.
//!
//! A consumer reads from the leader, or from a follower up to the high watermark that is known
//! there. With `replica.selector.class`, the leader reports a follower in the consumer's rack
//! instead of sending records. If that follower refuses the consumer, the error does not end the
//! wait.
//!
//! This module applies the quota and the session. Then `waiting` reads until there is enough,
//! `reading` does that for one partition, and `response` assembles the `parts` that were found.
mod extents;
mod parts;
mod reading;
mod response;
mod waiting;

use self::parts::Part;
use super::*;
use crate::{
    api::request::ResponseWithFiles,
    partitions::{
        capabilities::Capabilities,
        fetch_sessions::{
            AdmittedFetch, Circumstances, Error as SessionError, INITIAL_EPOCH, Interest,
            NO_SESSION, PartitionKey, Request as SessionRequest, TopicKey,
        },
        relay::crosses_racks,
    },
};
use ::metadata::MetadataImage;
use base::{BrokerEpoch, NodeId};
use config::ReplicaSelector;
use protocol::{FetchRequest, FetchResponse};
use replication::InSyncReplica;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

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
    let from_follower = limits.follower.is_some();

    let quota = throttling::admit_fetch(context, from_follower);
    match quota {
        Ok(allowed_bytes) => {
            limits.max_bytes = limits.max_bytes.min(allowed_bytes);
            limits.min_bytes = limits.min_bytes.min(allowed_bytes);
        }
        // Clients discard a session whose first response is empty, so none is opened.
        Err(throttle_time_ms) if request.session_epoch <= INITIAL_EPOCH => {
            return throttled(throttle_time_ms, NO_SESSION);
        }
        // An existing session must still take the request's changes and advance its epoch.
        Err(_) => {}
    }

    let admitted = services.fetch_sessions.admit(
        services.node.now_ms(),
        session_request(context, &request, &limits),
        rand::random,
    );
    let admitted = match admitted {
        Ok(admitted) => admitted,
        Err(error) => {
            let response = FetchResponse {
                error_code: session_error_code(error).0,
                ..Default::default()
            };
            return response.into();
        }
    };
    if let Err(throttle_time_ms) = quota {
        return throttled(throttle_time_ms, admitted.session_id);
    }

    let cold_reads = &context.connection.cold_reads;
    cold_reads.catch_up().await;

    let waiter = admitted.waiter().cloned();
    let fetch = Fetch::new(context, admitted, Arc::new(limits));
    let (fetch, parts) = match waiter {
        Some(waiter) => fetch.read_changes(&waiter).await,
        None => {
            let parts = fetch.read_when_ready().await;
            (fetch, parts)
        }
    };

    charge_quota(context, &fetch.limits, &parts);
    let files = parts.iter().filter_map(|part| part.file.as_ref());
    cold_reads.advance(files, parts.len(), &services.node.host.threads);

    response::record_metrics(&fetch, &parts);
    response::assemble(&fetch, parts)
}

/// Returns the empty response for a client that is above its quota.
fn throttled(throttle_time_ms: i32, session_id: i32) -> ResponseWithFiles<FetchResponse> {
    FetchResponse {
        throttle_time_ms,
        session_id,
        ..Default::default()
    }
    .into()
}

/// Charges the records to the replication throttle or to the consumer's quota.
fn charge_quota(context: &RequestContext, limits: &Limits, parts: &[Part]) {
    if let Some(follower) = &limits.follower {
        let throttle = &context.services().replication.leader_throttle;
        let bytes = parts.iter().map(Part::throttled_bytes).sum();
        throttle.charge(follower.replica.broker, bytes);
    } else {
        throttling::charge_fetched(context, || parts.iter().map(Part::record_bytes).sum());
    }
}

/// A fetch that the quota and the session have admitted.
struct Fetch {
    context: RequestContext,
    admitted: AdmittedFetch,
    limits: Arc<Limits>,
    /// For each wanted topic of a consumer, whether it may read it. `None` if the fetcher may read
    /// all topics.
    topic_access: Option<BTreeMap<TopicKey, Result<(), ErrorCode>>>,
}

impl Fetch {
    fn new(context: &RequestContext, admitted: AdmittedFetch, limits: Arc<Limits>) -> Arc<Self> {
        Arc::new(Self {
            topic_access: topic_access(context, &admitted, &limits),
            context: context.clone(),
            admitted,
            limits,
        })
    }
}

/// The limits and options of one fetch.
struct Limits {
    max_wait: Duration,
    min_bytes: usize,
    max_bytes: usize,
    read_committed: bool,
    /// `None` for a consumer.
    follower: Option<Follower>,
    /// Whether a replica that only follows may answer.
    from_any_replica: bool,
    /// The consumer's rack, if this broker selects replicas by rack.
    rack: Option<Text>,
}

/// Checks each topic before each read, so that a session does not outlast an ACL. The
/// rule of Fetch has checked a follower.
fn topic_access(
    context: &RequestContext,
    admitted: &AdmittedFetch,
    limits: &Limits,
) -> Option<BTreeMap<TopicKey, Result<(), ErrorCode>>> {
    if context.node().access_control.is_none() || limits.follower.is_some() {
        return None;
    }

    let access = context.access();
    let read = permission!(Read on Topic);
    let mut topics = BTreeMap::new();
    for wanted in &admitted.wanted {
        let topic = &wanted.key.topic;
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
    is_in_other_rack: bool,
    /// Never set within a rack, where the bucket would save nothing.
    takes_extents: bool,
}

/// Returns the broker that the sender claims to be. A follower sends its node id. Consumers send
/// -1, and tools for debugging -2.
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
    fn of(context: &RequestContext, request: &FetchRequest, max_wait: Duration) -> Option<Self> {
        let replica = follower(context, request)?;
        let capabilities = Capabilities::from_rack(&request.rack_id);
        let request = context.services().replication.note_fetch(
            replica.broker,
            capabilities,
            Instant::now() + max_wait,
        );

        let image = context.node().image();
        let is_in_other_rack = crosses_racks(&image, context.node().node_id, replica.broker);
        Some(Self {
            replica,
            image,
            request,
            is_in_other_rack,
            takes_extents: is_in_other_rack && capabilities.takes_extents,
        })
    }
}

impl Limits {
    fn of(context: &RequestContext, request: &FetchRequest) -> Self {
        let bytes = |count: i32| usize::try_from(count).unwrap_or(0);
        let max_bytes =
            bytes(request.max_bytes).min(context.node().config.network.fetch_max_bytes.as_usize());

        let max_wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
        let follower = Follower::of(context, request, max_wait);
        let from_any_replica = follower.is_none() && context.version() >= FOLLOWERS_FROM_VERSION;
        let selector = context.node().config.replication.replica_selector_class;
        let knows_racks = from_any_replica && selector == Some(ReplicaSelector::RackAware);

        Self {
            max_wait,
            min_bytes: bytes(request.min_bytes).min(max_bytes),
            max_bytes,
            read_committed: request.isolation_level == READ_COMMITTED,
            follower,
            from_any_replica,
            rack: (knows_racks && !request.rack_id.is_empty()).then(|| request.rack_id.clone()),
        }
    }
}

fn session_request(
    context: &RequestContext,
    request: &FetchRequest,
    limits: &Limits,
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

    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        for index in &topic.partitions {
            forgotten.push(key(&topic.topic, topic.topic_id, *index));
        }
    }

    SessionRequest {
        session_id: request.session_id,
        epoch: request.session_epoch,
        by_id,
        circumstances: limits
            .follower
            .is_none()
            .then(|| circumstances(context, limits)),
        partitions,
        forgotten,
    }
}

/// They are taken before any partition is read, so the next fetch notices whatever changes later.
fn circumstances(context: &RequestContext, limits: &Limits) -> Circumstances {
    let node = context.node();
    Circumstances {
        metadata_offset: node.image().next_offset(),
        topic_table: context.services().topics.load().version(),
        is_isolated: node.is_isolated(),
        peer: context.connection.peer,
        read_committed: limits.read_committed,
        from_any_replica: limits.from_any_replica,
        rack: limits.rack.as_ref().map(Text::detached),
    }
}

fn session_error_code(error: SessionError) -> ErrorCode {
    match error {
        SessionError::SessionIdNotFound(_) => ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
        SessionError::InvalidEpoch { .. } => ErrorCode::INVALID_FETCH_SESSION_EPOCH,
        SessionError::MixedNaming => ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR,
    }
}
