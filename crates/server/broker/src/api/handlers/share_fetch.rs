//! ShareFetch (key 78, v1-v2): acknowledges records and acquires the next ones for a member of a
//! share group (KIP-932).
//!
//! Versions: v2 renewal of locks (KIP-1222) and the acquire mode (KIP-1206). Errors for the
//! request: UNSUPPORTED_VERSION while `share.version` is 0, INVALID_REQUEST,
//! SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH, SHARE_SESSION_LIMIT_REACHED. For a
//! partition: UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION (also while the group has no state for
//! it), NOT_LEADER_OR_FOLLOWER, CORRUPT_MESSAGE, KAFKA_STORAGE_ERROR. For its acknowledgements,
//! those of [`super::share_acknowledge`].
//!
//! The response has the partitions with records, errors or acknowledgements; the first one of a
//! session has all. It waits until the acknowledgements are stored. A request that renews locks or
//! closes its session acquires nothing.
use super::{share_requests as shared, *};
use crate::coordinators::{
    persister::ShareError,
    share::{FetchLimits, Fetched},
};
use group::share::{
    PartitionId,
    locks::{Acknowledgements, AcquireMode},
    sessions::{self, CLOSE_EPOCH, OPEN_EPOCH, SessionUpdate},
};
use protocol::{
    ShareFetchRequest, ShareFetchResponse,
    share_fetch::response::{
        AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchableTopicResponse,
    },
};
use std::{collections::BTreeMap, time::Duration};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ShareFetch,
    versions: 1..=2,
    authorization: Authorization::AllOf(&[permission!(Read on Group), permission!(Read on Topic)]),
};

/// A session keeps this many partitions beyond those that this broker knows of: its metadata can be
/// behind the member's.
const MAX_UNKNOWN_PARTITIONS: usize = 10_000;

pub(crate) async fn handle(
    context: &RequestContext,
    request: ShareFetchRequest,
) -> ShareFetchResponse {
    let response = Box::pin(fetch(context, request))
        .await
        .unwrap_or_else(|error| ShareFetchResponse {
            error_code: error.code.0,
            error_message: Some(error.message),
            ..Default::default()
        });
    let partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions);
    throttling::charge_fetched(context, || {
        partitions.map(|partition| partition.records.len()).sum()
    });
    response
}

async fn fetch(
    context: &RequestContext,
    request: ShareFetchRequest,
) -> Result<ShareFetchResponse, ShareError> {
    let share = &context.services().share;
    let (session, connection) = shared::session(
        context,
        request.group_id.as_ref(),
        request.member_id.as_ref(),
    )?;
    let limits = limits(context, &request)?;
    let epoch = request.share_session_epoch;
    let mut named = Vec::new();
    let mut acknowledgements = Vec::new();

    for topic in &request.topics {
        for partition in &topic.partitions {
            let id = (TopicId(topic.topic_id), partition.partition_index);
            let batches = &partition.acknowledgement_batches;
            named.push(id);
            if !batches.is_empty() {
                let batches = batches.iter().map(|batch| {
                    (
                        batch.first_offset,
                        batch.last_offset,
                        &*batch.acknowledge_types,
                    )
                });
                acknowledgements.push((id, Acknowledgements::parse(batches, request.is_renew_ack)));
            }
        }
    }

    if epoch == OPEN_EPOCH && !acknowledgements.is_empty() {
        return Err(invalid(
            "a request that opens a share session cannot acknowledge records",
        ));
    }

    let forgotten = request.forgotten_topics_data.iter();
    let forgotten: Vec<_> = forgotten
        .flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|index| (TopicId(topic.topic_id), *index))
        })
        .collect();
    drop(request);

    let max_partitions = context.node().image().partition_count() + MAX_UNKNOWN_PARTITIONS;
    let update = SessionUpdate {
        epoch,
        named: &named,
        forgotten: &forgotten,
        max_partitions,
    };
    let admitted = share.sessions.lock().fetch(&session, connection, update);
    if let Err(sessions::Error::LimitReached(_)) = admitted {
        // The client would try again at once.
        tokio::time::sleep(limits.max_wait).await;
    }

    let mut partitions = admitted?;
    let unreadable = shared::unreadable(context, partitions.all.iter());
    partitions.all.retain(|id| !unreadable.contains_key(id));
    partitions.added.retain(|id| !unreadable.contains_key(id));

    let limits = if unreadable.is_empty() {
        limits
    } else {
        FetchLimits {
            max_wait: Duration::ZERO,
            ..limits
        }
    };

    let acknowledged = shared::acknowledge(context, &session, acknowledgements);
    if epoch == CLOSE_EPOCH {
        share.close_session(&session);
    }

    let mut fetched = share.fetch(&session, &partitions, limits).await;
    fetched.extend(unreadable.into_iter().map(|(id, error)| (id, Err(error))));
    if epoch == OPEN_EPOCH {
        for id in partitions.all {
            fetched.entry(id).or_insert_with(|| Ok(Fetched::default()));
        }
    }

    let response = respond(context, fetched, &acknowledged.await);
    Ok(ShareFetchResponse {
        acquisition_lock_timeout_ms: shared::lock_timeout_ms(context, &session),
        ..response
    })
}

fn limits(
    context: &RequestContext,
    request: &ShareFetchRequest,
) -> Result<FetchLimits, ShareError> {
    if request.is_renew_ack
        && [
            request.max_bytes,
            request.min_bytes,
            request.max_records,
            request.max_wait_ms,
        ] != [0; 4]
    {
        return Err(invalid(
            "a request that renews locks must set max_bytes, min_bytes, max_records and \
             max_wait_ms to 0",
        ));
    }

    let mode = match request.share_acquire_mode {
        0 => AcquireMode::BatchOptimized,
        1 => AcquireMode::RecordLimit,
        other => {
            return Err(invalid(&format!(
                "acquire mode {other} is unknown; use 0 or 1"
            )));
        }
    };

    let bytes = |count: i32| usize::try_from(count).unwrap_or(0);
    let max_bytes =
        bytes(request.max_bytes).min(context.node().config.network.fetch_max_bytes.as_usize());

    // Above its quota a member acquires nothing, also on a new connection. Its acknowledgements
    // still count.
    let (max_bytes, max_records, max_wait_ms) = match throttling::admit_fetch(context, false) {
        Ok(allowance) => (
            max_bytes.min(allowance),
            request.max_records,
            request.max_wait_ms,
        ),
        Err(_) => (0, 0, 0),
    };
    Ok(FetchLimits {
        max_wait: Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0)),
        min_bytes: bytes(request.min_bytes).min(max_bytes),
        max_bytes,
        max_records: max_records.into(),
        batch_size: request.batch_size.into(),
        mode,
    })
}

fn invalid(message: &str) -> ShareError {
    ShareError::new(ErrorCode::INVALID_REQUEST, message)
}

fn respond(
    context: &RequestContext,
    mut fetched: BTreeMap<PartitionId, Result<Fetched, ShareError>>,
    acknowledged: &BTreeMap<PartitionId, Result<(), ShareError>>,
) -> ShareFetchResponse {
    for id in acknowledged.keys() {
        fetched.entry(*id).or_insert_with(|| Ok(Fetched::default()));
    }
    let mut response = ShareFetchResponse::default();
    let topics = context.services().topics.load();
    for (id @ (topic_id, partition_index), result) in fetched {
        let (error_code, error_message) = ShareError::fields(&result);
        let (acknowledge_error_code, acknowledge_error_message) =
            acknowledged.get(&id).map_or((0, None), ShareError::fields);
        let Fetched { records, acquired } = result.unwrap_or_default();
        if let Some(topic) = topics.by_id(topic_id) {
            context.connection.counters.of_topic(
                &topic.counters,
                |topic| &topic.bytes_out,
                records.len() as u64,
            );
        }

        let acquired = acquired.iter().map(|range| AcquiredRecords {
            first_offset: range.offsets.start.0,
            last_offset: range.offsets.end.0 - 1,
            delivery_count: range.delivery_count,
        });
        let leader = shared::other_leader(context, id, &[error_code, acknowledge_error_code]);
        let (leader_id, leader_epoch) = leader
            .as_ref()
            .map_or((-1, -1), |leader| (leader.id, leader.epoch));

        if let Some(leader) = leader
            && let Some(endpoint) = leader.endpoint
            && response
                .node_endpoints
                .iter()
                .all(|told| told.node_id != leader_id)
        {
            let host = endpoint.host;
            let port = endpoint.port.into();
            response.node_endpoints.push(NodeEndpoint {
                node_id: leader_id,
                host,
                port,
                rack: leader.rack,
            });
        }

        let partition = PartitionData {
            partition_index,
            error_code,
            error_message,
            acknowledge_error_code,
            acknowledge_error_message,
            current_leader: LeaderIdAndEpoch {
                leader_id,
                leader_epoch,
            },
            records,
            acquired_records: acquired.collect(),
        };

        match response
            .responses
            .last_mut()
            .filter(|last| last.topic_id == topic_id.0)
        {
            Some(last) => last.partitions.push(partition),
            None => response.responses.push(ShareFetchableTopicResponse {
                topic_id: topic_id.0,
                partitions: vec![partition],
            }),
        }
    }
    response
}
