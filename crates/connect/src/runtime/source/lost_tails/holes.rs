//! Finds a tail that is lost although its log goes on after it. Mainstem's brokers skip lost offsets
//! if they know that those were given out.

use super::{LOOKUP_TIMEOUT, Leader, Leaders, Tails};
use client::{
    Admin, ErrorCode, TopicPartition,
    admin::{DescribeConfigsOptions, Resource},
    protocol::{
        FetchRequest,
        fetch::request::{FetchPartition, FetchTopic},
    },
};
use records::BatchHeader;
use std::collections::BTreeMap;
use tokio::time::{Instant, timeout_at};

const POLICY: &str = "cleanup.policy";
/// Only Mainstem's brokers have this setting.
const DURABILITY: &str = "mainstem.durability";

/// Moves the end of each log before its tail if the tail's last record is missing. Removes the ends
/// for which that is not known yet.
pub(super) async fn correct_ends(
    admin: &Admin,
    tails: &Tails,
    leaders: &Leaders,
    ends: &mut BTreeMap<TopicPartition, i64>,
) {
    let deadline = Instant::now() + LOOKUP_TIMEOUT;
    for (at, tail) in tails {
        if ends.get(at).is_none_or(|end| *end < tail.end) || leaders[at].epoch <= tail.leader_epoch
        {
            continue;
        }

        let last = tail.end - 1;
        match timeout_at(
            deadline,
            Box::pin(is_missing(admin, at, &leaders[at], last)),
        )
        .await
        {
            Ok(Some(false)) => {}
            Ok(Some(true)) => drop(ends.insert(at.clone(), last)),
            Ok(None) | Err(_) => drop(ends.remove(at)),
        }
    }
}

/// `None` if the leader cannot tell yet. Without the rights to ask, nothing counts as missing.
async fn is_missing(
    admin: &Admin,
    at: &TopicPartition,
    leader: &Leader,
    offset: i64,
) -> Option<bool> {
    if !is_hole_a_loss(admin, &at.topic).await? {
        return Some(false);
    }

    let partition = FetchPartition {
        partition: at.partition,
        current_leader_epoch: leader.epoch,
        fetch_offset: offset,
        // The first batch comes whole.
        partition_max_bytes: 1,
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
    let broker = admin.cluster().node(leader.node).await.ok()?;
    let data = broker
        .request(&request)
        .await
        .ok()?
        .responses
        .pop()?
        .partitions
        .pop()?;

    if matches!(
        ErrorCode(data.error_code),
        ErrorCode::OFFSET_OUT_OF_RANGE | ErrorCode::TOPIC_AUTHORIZATION_FAILED
    ) {
        return Some(false);
    }
    let batch = BatchHeader::read(&data.records?.into_bytes()).ok()?;
    Some(batch.record_count == 0 || batch.base_offset.0 > offset)
}

/// Compaction leaves holes too.
async fn is_hole_a_loss(admin: &Admin, topic: &str) -> Option<bool> {
    let options = DescribeConfigsOptions {
        names: Some(vec![POLICY.to_owned(), DURABILITY.to_owned()]),
        ..DescribeConfigsOptions::default()
    };
    let entries = match admin
        .describe_configs(&[Resource::Topic(topic.to_owned())], &options)
        .await
        .only()
    {
        Ok(entries) => entries,
        Err(error) => {
            return (error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)).then_some(false);
        }
    };

    let keeps_all = entries
        .iter()
        .any(|entry| entry.name == POLICY && entry.value.as_deref() == Some("delete"));
    Some(keeps_all && entries.iter().any(|entry| entry.name == DURABILITY))
}
