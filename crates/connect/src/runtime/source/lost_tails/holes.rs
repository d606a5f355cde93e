//! Finds a tail that is lost although its log goes on after it. Mainstem's brokers skip lost offsets
//! if they know that those were given out. They report such a loss themselves too, which
//! covers the topics that are compacted, or that the source may not read.

use super::{
    LOOKUP_TIMEOUT, Leader, Leaders, Tails,
    fetch::{Fetched, fetch},
};
use client::{
    Admin, ErrorCode, TopicPartition,
    admin::{DescribeConfigsOptions, Resource},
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

    // The first batch comes whole.
    let Fetched::Batches(bytes) = fetch(admin.cluster(), at, leader, offset, 1).await? else {
        return Some(false);
    };
    let batch = BatchHeader::read(&bytes).ok()?;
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
