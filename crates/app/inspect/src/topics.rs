//! What the console and the command line both do with topics.
use crate::{rights::Rights, sql_writer::SqlWriter};
use client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{AclOperation, DescribeConfigsOptions, Resource},
};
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

/// Returns a setting of a topic that the caller can do without. If the caller may not read it, the
/// brokers are not asked, so they record no denial.
pub async fn optional_setting(admin: &Admin, topic: &str, name: &str) -> Option<String> {
    let rights = Rights::on_topic(admin, topic).await;
    if rights.lack(AclOperation::DescribeConfigs) {
        return None;
    }

    let resource = [Resource::Topic(topic.to_owned())];
    let options = DescribeConfigsOptions {
        names: Some(vec![name.to_owned()]),
        ..DescribeConfigsOptions::default()
    };
    let settings = admin
        .describe_configs(&resource, &options)
        .await
        .only()
        .ok()?;
    settings.into_iter().find(|it| it.name == name)?.value
}

/// Returns the bytes that the replicas of each partition have on disk. A broker that fails or
/// refuses adds nothing.
pub async fn sizes(admin: &Admin) -> BTreeMap<TopicPartition, u64> {
    if Rights::on_cluster(admin).await.lack(AclOperation::Describe) {
        return BTreeMap::new();
    }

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
