//! What the console and the command line both do with topics.
use crate::sql_writer::SqlWriter;
use client::{Admin, Error, ErrorCode, TopicPartition};
use std::collections::BTreeMap;

/// Whether Kafka, SQL, Connect or a registry keeps its own state in the topic, as far as its name
/// says so.
pub fn is_platform_topic(name: &str) -> bool {
    ["__", "_confluent", "_mainstem"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
        || [
            "_schemas",
            "connect-configs",
            "connect-offsets",
            "connect-status",
        ]
        .contains(&name)
}

/// Returns the bytes that the replicas of each partition have on disk. A broker that fails or
/// refuses adds nothing.
pub async fn sizes(admin: &Admin) -> BTreeMap<TopicPartition, u64> {
    let brokers: Vec<_> = admin.cluster().metadata().brokers.keys().copied().collect();
    let mut sizes = BTreeMap::new();
    for (_, dirs) in admin.describe_log_dirs(&brokers, None).await {
        for (at, replicas) in dirs.into_iter().flatten().flat_map(|dir| dir.replicas) {
            *sizes.entry(at).or_default() += replicas.current.map_or(0, |replica| replica.size.0);
        }
    }
    sizes
}

/// Deletes the records of a topic before these offsets. The error for a compacted topic says what
/// to change.
pub async fn delete_records(
    admin: &Admin,
    topic: &str,
    before: &BTreeMap<TopicPartition, i64>,
) -> Result<(), Error> {
    let deleted = admin.delete_records(before).await.all::<Vec<_>>();
    match deleted {
        Err(error) if error.code() == Some(ErrorCode::POLICY_VIOLATION) => {}
        outcome => return outcome.map(drop),
    }

    let message = match SqlWriter::of(admin, topic).await {
        Some(writer) => format!("it {}", writer.advice_on_emptying()),
        None => "records cannot be deleted while it is only compacted; if it belongs to a SQL \
            table, use TRUNCATE; otherwise set cleanup.policy=compact,delete, which also applies \
            its retention, and set it back afterwards"
            .to_owned(),
    };
    Err(Error::Refused {
        subject: format!("topic `{topic}`"),
        code: ErrorCode::POLICY_VIOLATION,
        message: Some(message),
    })
}
