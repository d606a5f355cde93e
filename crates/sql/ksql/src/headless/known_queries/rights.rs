//! Finds out whether a server may read the topic of its plans.
//!
//! A service of 0.1.0 needed no such right, and must run without it. But plans that exist must not
//! be ignored, because they say which state belongs to which query. So a server stores none if
//! the brokers would not let it read them again.
use client::{
    Admin, ErrorCode, TopicPartition,
    admin::{AclOperation, DescribeTopicsOptions, IsolationLevel, OffsetSpec, TopicRef},
};
use sql_runtime::cluster::interface::{Cluster, ClusterError};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep};

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Whether the brokers say that the topic may not be read. They have until the deadline to learn
/// of a new topic.
pub(super) async fn is_read_denied(
    cluster: &dyn Cluster,
    topic: &str,
    deadline: Instant,
) -> Result<bool, ClusterError> {
    let Some(admin) = cluster.client().map(Admin::new) else {
        return Ok(false);
    };
    let topics = [TopicRef::Name(topic.to_owned())];
    let options = DescribeTopicsOptions {
        authorized_operations: true,
        ..DescribeTopicsOptions::default()
    };
    let is_unknown =
        |error: &client::Error| error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);

    loop {
        match admin.describe_topics(&topics, options).await.only() {
            Ok(description) => {
                // Describe is allowed, so an empty set means that the broker does not tell.
                let allowed = description.authorized_operations.unwrap_or_default();
                return Ok(!allowed.is_empty() && !allowed.contains(&AclOperation::Read));
            }
            Err(error) if is_unknown(&error) && Instant::now() < deadline => {
                sleep(RETRY_DELAY).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// Whether the brokers say that the topic has never had a record. That needs no right to read it.
pub(super) async fn is_unused(cluster: &dyn Cluster, topic: &str, partitions: i32) -> bool {
    let Some(admin) = cluster.client().map(Admin::new) else {
        return false;
    };
    let requested: BTreeMap<_, _> = (0..partitions)
        .map(|index| (TopicPartition::new(topic, index), OffsetSpec::Latest))
        .collect();
    let ends = admin
        .list_offsets(&requested, IsolationLevel::ReadUncommitted)
        .await;
    partitions > 0
        && ends
            .into_iter()
            .all(|(_, end)| end.is_ok_and(|end| end.offset == Some(0)))
}
