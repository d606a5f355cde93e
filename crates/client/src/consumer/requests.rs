//! Sends requests for records and about leader epochs, and reads the responses.
use super::{
    Config,
    aborted::AbortedTransactions,
    fetcher::{Ends, EpochRequest, PartitionResponse, Target},
    idle::LongWait,
    position::EpochEnd,
    session::{Fetch, Session},
};
use crate::{
    Address, Broker, Cluster, Error, TopicPartition, admin::IsolationLevel, metadata::LeaderHint,
};
use base::{CollectOrdered, NodeId, TopicId};
use protocol::{
    ErrorCode, FetchRequest, FetchResponse, OffsetForLeaderEpochRequest,
    fetch::request::{FetchPartition, FetchTopic, ForgottenTopic},
    offset_for_leader_epoch::request::{OffsetForLeaderPartition, OffsetForLeaderTopic},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A broker's response to a fetch.
#[derive(Debug, Default)]
pub(super) struct FetchResult {
    pub(super) responses: Vec<PartitionResponse>,
    pub(super) leaders: Vec<LeaderHint>,
    pub(super) brokers: Vec<Broker>,
    /// How long the broker slows the consumer down.
    pub(super) throttled: Duration,
}

/// Fetches records. If the broker does not know the session, repeats the request without one.
pub(super) async fn fetch(
    cluster: &Cluster,
    config: &Config,
    node: NodeId,
    targets: &[Target],
    session: &mut Session,
) -> Result<FetchResult, Error> {
    const LAST_WITH_NAMES: i16 = 12;
    let all_have_ids = targets.iter().all(|target| !target.topic_id.is_none());
    let connection = cluster.node(node).await?;
    let version = connection.version_of::<FetchRequest>(if all_have_ids {
        i16::MAX
    } else {
        LAST_WITH_NAMES
    })?;
    let mut may_repeat = true;

    loop {
        let request = request(
            config,
            version,
            &session.fetch(targets, version > LAST_WITH_NAMES),
        );
        let response = match connection.send(&request, version) {
            Ok(pending) => pending.expected_after(config.max_wait).response().await,
            Err(error) => Err(error),
        };
        let response = response.inspect_err(|_| session.begin_anew())?;
        let code = ErrorCode(response.error_code);
        if code == ErrorCode::NONE {
            return Ok(read(response, session));
        }

        if code == ErrorCode::FETCH_SESSION_ID_NOT_FOUND {
            session.lose();
        } else {
            session.begin_anew();
        }

        if !may_repeat || !is_about_session(code) {
            return Err(Error::refused("fetch", code.0, None));
        }
        may_repeat = false;
    }
}

/// As [`fetch`], with a longer wait. A fetch that is ended early returns nothing.
pub(super) async fn fetch_long(
    cluster: &Cluster,
    (config, (max_wait, ended)): (&Config, LongWait),
    node: NodeId,
    targets: &[Target],
    session: &mut Session,
) -> Result<FetchResult, Error> {
    let config = Config {
        max_wait,
        ..config.clone()
    };
    let fetched = tokio::select! {
        biased;
        _ = ended => None,
        fetched = Box::pin(fetch(cluster, &config, node, targets, session)) => Some(fetched),
    };
    fetched.unwrap_or_else(|| {
        session.begin_anew();
        Ok(FetchResult::default())
    })
}

fn is_about_session(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND
            | ErrorCode::INVALID_FETCH_SESSION_EPOCH
            | ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR
    )
}

fn request(config: &Config, version: i16, fetch: &Fetch<'_>) -> FetchRequest {
    const FIRST_WITH_RACKS: i16 = 11;
    let mut request = FetchRequest {
        max_wait_ms: i32::try_from(config.max_wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: config.min_bytes,
        max_bytes: config.max_response_bytes(),
        isolation_level: i8::from(config.isolation == IsolationLevel::ReadCommitted),
        session_id: fetch.id,
        session_epoch: fetch.epoch,
        ..Default::default()
    };

    if let Some(rack) = config
        .rack
        .as_deref()
        .filter(|_| version >= FIRST_WITH_RACKS)
    {
        request.rack_id = rack.into();
    }

    // Keep the order of the partitions. It says whose turn it is.
    for target in &fetch.said {
        let name = target.at.topic.as_ref();
        if request
            .topics
            .last()
            .is_none_or(|topic| *topic.topic != *name)
        {
            let topic_id = target.topic_id.0;
            request.topics.push(FetchTopic {
                topic: name.into(),
                topic_id,
                partitions: Vec::new(),
            });
        }

        let Some(topic) = request.topics.last_mut() else {
            continue;
        };
        topic.partitions.push(FetchPartition {
            partition: target.at.partition,
            current_leader_epoch: target.leader_epoch,
            fetch_offset: target.offset,
            partition_max_bytes: config.max_partition_bytes,
            ..Default::default()
        });
    }

    for (at, topic_id) in &fetch.forgotten {
        let name = at.topic.as_ref();
        let forgotten = &mut request.forgotten_topics_data;
        if forgotten
            .last()
            .is_none_or(|topic| *topic.topic != *name || topic.topic_id != topic_id.0)
        {
            forgotten.push(ForgottenTopic {
                topic: name.into(),
                topic_id: topic_id.0,
                partitions: Vec::new(),
            });
        }

        let Some(topic) = forgotten.last_mut() else {
            continue;
        };
        topic.partitions.push(at.partition);
    }
    request
}

fn read(response: FetchResponse, session: &mut Session) -> FetchResult {
    let throttled = Duration::from_millis(u64::try_from(response.throttle_time_ms).unwrap_or(0));
    let mut fetched = FetchResult {
        responses: Vec::new(),
        leaders: Vec::new(),
        brokers: Vec::new(),
        throttled,
    };
    let mut has_strangers = false;

    for topic in response.responses {
        let topic_id = TopicId(topic.topic_id);
        for p in topic.partitions {
            let Some(at) = session.named(topic_id, topic.topic.as_str(), p.partition_index) else {
                has_strangers = true;
                continue;
            };

            let leader = NodeId(p.current_leader.leader_id);
            if leader.0 >= 0 {
                let leader_epoch = p.current_leader.leader_epoch;
                fetched.leaders.push(LeaderHint {
                    at: at.clone(),
                    leader,
                    leader_epoch,
                });
            }

            let aborted = p.aborted_transactions.unwrap_or_default();
            fetched.responses.push(PartitionResponse {
                at,
                code: ErrorCode(p.error_code),
                ends: Ends {
                    high_watermark: p.high_watermark,
                    last_stable_offset: p.last_stable_offset,
                },
                preferred: (p.preferred_read_replica >= 0)
                    .then_some(NodeId(p.preferred_read_replica)),
                aborted: AbortedTransactions::new(
                    aborted
                        .iter()
                        .map(|one| (one.producer_id, one.first_offset)),
                ),
                records: p.records.unwrap_or_default().into_bytes(),
            });
        }
    }

    let named: BTreeSet<&TopicPartition> = fetched
        .responses
        .iter()
        .map(|result| &result.at)
        .collect_set();
    session.on_response(response.session_id, &named, has_strangers);
    fetched.brokers = response.node_endpoints.iter().filter_map(broker).collect();
    fetched
}

fn broker(endpoint: &protocol::fetch::response::NodeEndpoint) -> Option<Broker> {
    let port = u16::try_from(endpoint.port).ok()?;
    let address = Address {
        host: endpoint.host.as_str().to_owned(),
        port,
    };
    Some(Broker {
        id: NodeId(endpoint.node_id),
        address,
        rack: endpoint.rack.as_ref().map(String::from),
    })
}

/// Asks the leader of these partitions where the leader epochs of their positions end.
pub(super) async fn epoch_ends(
    cluster: &Cluster,
    node: NodeId,
    requests: Vec<EpochRequest>,
) -> Vec<(EpochRequest, Result<EpochEnd, Error>)> {
    let responses = request_epoch_ends(cluster, node, &requests).await;
    let response = |request: &EpochRequest| match &responses {
        Ok(responses) => responses.get(&request.at).cloned().unwrap_or_else(|| {
            Err(Error::NoLeader {
                subject: request.at.to_string(),
            })
        }),
        Err(error) => Err(error.clone()),
    };
    let responded = requests.into_iter().map(|request| {
        let end = response(&request);
        (request, end)
    });
    responded.collect()
}

async fn request_epoch_ends(
    cluster: &Cluster,
    node: NodeId,
    requests: &[EpochRequest],
) -> Result<BTreeMap<TopicPartition, Result<EpochEnd, Error>>, Error> {
    let mut topics: Vec<OffsetForLeaderTopic> = Vec::new();
    for next_request in requests {
        let name = next_request.at.topic.as_ref();
        if topics.last().is_none_or(|topic| *topic.topic != *name) {
            topics.push(OffsetForLeaderTopic {
                topic: name.into(),
                partitions: Vec::new(),
            });
        }
        let Some(topic) = topics.last_mut() else {
            continue;
        };
        topic.partitions.push(OffsetForLeaderPartition {
            partition: next_request.at.partition,
            current_leader_epoch: next_request.leader_epoch,
            leader_epoch: next_request.epoch,
        });
    }

    let request = OffsetForLeaderEpochRequest {
        replica_id: -1,
        topics,
    };
    let response = cluster.node(node).await?.request(&request).await?;
    let mut responses = BTreeMap::new();

    for topic in response.topics {
        for p in topic.partitions {
            let at = TopicPartition::new(topic.topic.as_str(), p.partition);
            let end = EpochEnd {
                leader_epoch: p.leader_epoch,
                end_offset: p.end_offset,
            };
            let result = crate::admin::check(at.to_string(), p.error_code, None).map(|()| end);
            responses.insert(at, result);
        }
    }
    Ok(responses)
}
