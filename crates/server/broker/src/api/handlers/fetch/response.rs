//! Assembles the response to a fetch, and counts it in the metrics.
use super::{Fetch, Part, reading::find_topic};
use crate::{
    api::{
        handlers::current_leader::CurrentLeader,
        request::{RequestContext, ResponseWithFiles},
    },
    partitions::{
        fetch_sessions::{LastResponse, PartitionKey, PartitionResponse, TopicKey, Wanted},
        topics::Topic,
    },
};
use base::{Offset, TopicId};
use protocol::{
    ErrorCode, FetchResponse,
    fetch::response::{FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData},
};
use std::sync::{Arc, atomic::Ordering::Relaxed};
use wire::Text;

/// The first version that reports the leader beside an error.
const LEADERS_FROM_VERSION: i16 = 16;

/// Returns the response, without the partitions that are unchanged since the session's last one.
pub(super) fn assemble(fetch: &Fetch, parts: Vec<Part>) -> ResponseWithFiles<FetchResponse> {
    let Fetch {
        context, admitted, ..
    } = fetch;
    let mut files = Vec::new();
    let mut response = FetchResponse {
        session_id: admitted.session_id,
        ..Default::default()
    };

    let included = admitted.record_responses(parts.iter().map(summary));
    for ((wanted, mut part), is_included) in admitted.wanted.iter().zip(parts).zip(included) {
        let key = &wanted.key;
        if is_included {
            add_leader_hint(context, key, &mut part.data, &mut response.node_endpoints);
            add_part(&mut response.responses, &key.topic, part.data);
            files.extend(part.file);
        }
    }
    ResponseWithFiles { response, files }
}

/// Returns what the session needs to know of a part.
pub(super) fn summary(part: &Part) -> PartitionResponse {
    let data = &part.data;
    let has_error = part.has_failed();
    let has_diverged = data.diverging_epoch.epoch >= 0;
    let is_redirected = data.preferred_read_replica >= 0;

    PartitionResponse {
        reported: LastResponse {
            high_watermark: Offset(data.high_watermark),
            log_start_offset: Offset(data.log_start_offset),
        },
        has_records: part.record_bytes() > 0,
        has_more: part.has_more,
        must_report: has_error || has_diverged || is_redirected,
    }
}

/// Tells a client that asked the wrong broker, or with an old epoch, which broker leads (KIP-951).
fn add_leader_hint(
    context: &RequestContext,
    key: &PartitionKey,
    part: &mut PartitionData,
    endpoints: &mut Vec<NodeEndpoint>,
) {
    let has_stale_leader = matches!(
        ErrorCode(part.error_code),
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH
    );
    if context.version() < LEADERS_FROM_VERSION || !has_stale_leader {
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
        && endpoints.iter().all(|listed| listed.node_id != leader.id)
    {
        endpoints.push(NodeEndpoint {
            node_id: leader.id,
            host: endpoint.host,
            port: endpoint.port.into(),
            rack: leader.rack,
        });
    }
}

/// Adds a partition at the end. A topic may appear several times, because the order of the
/// partitions must stay that of their files.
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

/// Counts the final parts. Counting at each read would count a waiting fetch several times.
pub(super) fn record_metrics(fetch: &Fetch, parts: &[Part]) {
    let Fetch {
        context, admitted, ..
    } = fetch;
    if let Some(follower) = &fetch.limits.follower
        && follower.is_in_other_rack
    {
        let bytes: usize = parts.iter().map(Part::record_bytes).sum();
        let replication = &context.services().replication;
        replication
            .cross_rack_bytes
            .fetch_add(bytes as u64, Relaxed);
    }

    let topics = context.services().topics.load();
    let counters = &context.connection.counters;
    let mut last: Option<(&TopicKey, &Arc<Topic>)> = None;

    for (Wanted { key, .. }, part) in admitted.wanted.iter().zip(parts) {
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
        if part.has_failed() {
            counters.of_topic(&topic.counters, |topic| &topic.failed_fetch_requests, 1);
        }
    }
}
