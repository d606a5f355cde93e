//! Names, creates, checks and deletes the topics of a source.

use super::MAX_BATCH_BYTES;
use crate::{Loss, Result, TableState, TopicIdentity, log::Log, log_id, reservation};
use client::{
    Admin, Cluster, ErrorCode, TopicPartition,
    admin::{CreateOptions, IsolationLevel::ReadUncommitted, NewTopic, OffsetSpec},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::{Instant, sleep};

pub(super) const ROW_SETTINGS: &[(&str, &str)] = &[
    // A reader that is less than an hour behind meets no compaction.
    ("min.compaction.lag.ms", "3600000"),
    // One that pauses for less than a week misses no deletion.
    ("delete.retention.ms", "604800000"),
    ("segment.bytes", "16777216"),
];

/// Each new reader gets all moments that are not compacted, and a busy source writes ten a second.
pub(super) const JOURNAL_SETTINGS: &[(&str, &str)] = &[
    ("min.compaction.lag.ms", "0"),
    ("segment.bytes", "16777216"),
    ("segment.ms", "600000"),
];

const NEW_TOPIC_TIMEOUT: Duration = Duration::from_secs(30);
const NEW_TOPIC_BACKOFF: Duration = Duration::from_millis(20);

/// Returns the usual name for the topic of a table, and then that name with each number.
pub(super) fn names(prefix: &str, table: &str) -> impl Iterator<Item = String> + use<> {
    let first = prefix.to_owned() + &table.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    std::iter::once(first.clone()).chain((2_u32..).map(move |number| format!("{first}-{number}")))
}

pub(crate) async fn find(cluster: &Cluster, name: &str) -> Result<Option<TopicIdentity>> {
    match Admin::new(cluster).describe_topic(name).await {
        Ok(found) => Ok(Some(TopicIdentity {
            name: name.to_owned(),
            id: log_id::of(&found),
        })),
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Creates a compacted topic unless it exists, and waits until the brokers know it.
/// With a journal, it is reserved for the writer of that.
pub(super) async fn provide(
    cluster: &Cluster,
    name: &str,
    journal: Option<&str>,
    settings: &[(&str, &str)],
) -> Result<TopicIdentity> {
    let max_bytes = MAX_BATCH_BYTES.to_string();
    let common = [
        ("cleanup.policy", "compact"),
        ("max.message.bytes", max_bytes.as_str()),
    ];
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        configs: common
            .iter()
            .chain(settings)
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
        ..NewTopic::default()
    };

    let admin = Admin::new(cluster);
    let created = match journal {
        Some(journal) => Box::pin(reservation::create(&admin, &topic, journal)).await,
        None => admin
            .create_topic(&topic, CreateOptions::default())
            .await
            .map(drop),
    };
    if let Err(error) = created
        && error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS)
    {
        return Err(error.into());
    }

    let began = Instant::now();
    while began.elapsed() < NEW_TOPIC_TIMEOUT {
        if let Some(found) = find(cluster, name).await? {
            return Ok(found);
        }
        sleep(NEW_TOPIC_BACKOFF).await;
    }
    Err(Loss::Deleted(name.to_owned()).into())
}

/// Deletes a topic, unless another one has taken its name.
pub(super) async fn delete(cluster: &Cluster, topic: &TopicIdentity) -> Result<()> {
    if find(cluster, &topic.name).await?.as_ref() == Some(topic) {
        Admin::new(cluster).delete_topic(&topic.name).await?;
    }
    Ok(())
}

/// Returns the names of the topics that were deleted, restored or shortened at either end.
pub(crate) async fn damaged(cluster: &Cluster, tables: &[&TableState]) -> Result<BTreeSet<String>> {
    let admin = Admin::new(cluster);
    let present = BTreeSet::from_iter(admin.list_topics().await?.iter().map(|it| log_id::of(it)));

    let mut damaged = BTreeSet::new();
    let mut ends = BTreeMap::new();
    for table in tables {
        // The broker that has made the list may not know a new topic yet.
        if !present.contains(&table.topic.id) {
            match Log::new(cluster, &table.topic).check_identity().await {
                Err(crate::Error::Loss(_)) => drop(damaged.insert(table.topic.name.clone())),
                outcome => outcome?,
            }
            continue;
        }
        ends.insert(
            TopicPartition::new(table.topic.name.as_str(), 0),
            table.partition().end,
        );
    }

    for spec in [OffsetSpec::Earliest, OffsetSpec::Latest] {
        let requested = BTreeMap::from_iter(ends.keys().map(|at| (at.clone(), spec)));
        for (at, listed) in admin.list_offsets(&requested, ReadUncommitted).await {
            let offset = listed?.offset.unwrap_or(0);
            let is_whole = match spec {
                OffsetSpec::Earliest => offset == 0,
                _ => offset >= ends[&at],
            };
            if !is_whole {
                damaged.insert(at.topic.to_string());
            }
        }
    }
    Ok(damaged)
}
