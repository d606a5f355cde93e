//! Reads the last records of a query's topics, and judges them.
use super::Result;
use base::CollectOrdered;
use bytes::Bytes;
use client::{
    Admin, Consumer, TopicPartition,
    consumer::{self, End, Start},
};
use ksql_topology::topology::{ForeignState, Layout, PartitionCheck, SchemaId, StateTopic};
use sql_runtime::cluster::interface::ClusterError;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use streams::serde::SerdeError;

/// The number of offsets that are read at the end of each partition.
const SAMPLE_OFFSETS: i64 = 50;
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Larger values are not kept once a topic has shown one, so that a sample takes little memory.
const MAX_VALUE_BYTES: usize = 1024;

/// A record with a key.
pub(super) struct Sample {
    at: TopicPartition,
    key: Bytes,
    value: Option<Bytes>,
}

/// What the records of a query's changelogs show.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Finding {
    Usable {
        /// Whether the keys lie where Java's partitioner puts them.
        is_placed: bool,
    },
    /// An earlier release has written them.
    Released,
    /// The keys differ from ours only in the id of their schema.
    KeySchema { ours: SchemaId, theirs: SchemaId },
    /// They cannot be continued, for this reason.
    Foreign(String),
}

pub(super) async fn of_changelogs(
    admin: &Admin,
    layout: &Layout,
    stores: &[StateTopic],
) -> Result<Arc<[Sample]>> {
    Ok(read(
        admin,
        layout,
        stores
            .iter()
            .map(|store| store.topic.as_str())
            .collect_set(),
    )
    .await?
    .into())
}

/// Runs the checks on the last records of their sources, and returns the last objection.
pub(super) async fn check_sources(
    admin: &Admin,
    layout: &Layout,
    checks: &[Arc<PartitionCheck>],
) -> Result<Option<String>> {
    let samples = read(
        admin,
        layout,
        checks
            .iter()
            .map(|check| check.topic.as_str())
            .collect_set(),
    )
    .await?;

    let checks = checks.to_vec();
    blocking(move || {
        let objection = |check: &Arc<PartitionCheck>| {
            let mut own = samples
                .iter()
                .filter(|sample| *sample.at.topic == *check.topic);
            own.find_map(|sample| check.check_bytes(&sample.key, sample.at.partition).err())
        };
        checks
            .iter()
            .filter_map(objection)
            .collect::<Vec<_>>()
            .pop()
    })
    .await
}

/// Runs work that may wait for the schema registry.
pub(super) async fn blocking<R: Send + 'static>(
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<R> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| ClusterError(error.to_string()))
}

/// Checks that the query can read the records of its changelogs, and would find them by their keys.
pub(super) fn examine(
    stores: &[StateTopic],
    layout: &Layout,
    samples: &[Sample],
) -> Result<Finding> {
    let mut is_placed = true;
    for store in stores {
        let topic = &store.topic;
        let own = || samples.iter().filter(|sample| *sample.at.topic == **topic);

        // Only the values show an earlier release, so they come first.
        if let Some(error) =
            own().find_map(|sample| store.check_value(sample.value.as_ref()?).err())
        {
            return judge(topic, &error);
        }

        for sample in own() {
            let key = store.key_of(&sample.key);
            let ours = match store.rewritten(&key) {
                Ok(ours) => ours,
                Err(error) => return judge(topic, &error),
            };
            match (&*ours, &*key) {
                _ if ours == key => {}
                ([0, a, b, c, d, rest @ ..], [0, e, f, g, h, same @ ..])
                    if rest == same && !is_mapped(layout, [*a, *b, *c, *d]) =>
                {
                    return Ok(Finding::KeySchema {
                        ours: [*a, *b, *c, *d],
                        theirs: [*e, *f, *g, *h],
                    });
                }
                _ => {
                    return Ok(Finding::Foreign(format!(
                        "the keys in `{topic}` have another form"
                    )));
                }
            }

            let partitions = layout.partitions.get(topic).copied().unwrap_or(1);
            is_placed &= store.is_placed(&key, sample.at.partition, partitions);
        }
    }
    Ok(Finding::Usable { is_placed })
}

fn is_mapped(layout: &Layout, id: SchemaId) -> bool {
    layout
        .key_schema_ids
        .iter()
        .any(|(ours, theirs)| *ours == id || *theirs == id)
}

/// An error that the registry may have caused is no reason to give state up.
fn judge(topic: &str, error: &SerdeError) -> Result<Finding> {
    let reason = format!("`{topic}` cannot be read: {error}");
    match error.downcast_ref() {
        Some(ForeignState::Released) => Ok(Finding::Released),
        Some(ForeignState::Unreadable(_)) => Ok(Finding::Foreign(reason)),
        None => Err(ClusterError(reason)),
    }
}

/// Reads the last records of each partition. Aborted records count too: they show how their
/// producer writes.
async fn read(admin: &Admin, layout: &Layout, topics: BTreeSet<&str>) -> Result<Vec<Sample>> {
    let partitions = topics.iter().flat_map(|topic| {
        let start = |partition| {
            (
                TopicPartition::new(*topic, partition),
                Start::BeforeLatest(SAMPLE_OFFSETS),
            )
        };
        (0..layout.partitions.get(*topic).copied().unwrap_or_default()).map(start)
    });

    let partitions: Vec<(TopicPartition, Start)> = partitions.collect();
    if partitions.is_empty() {
        return Ok(Vec::new());
    }

    let config = consumer::Config {
        on_out_of_range: consumer::OnOutOfRange::Earliest,
        ..consumer::Config::default()
    };
    let mut consumer = Consumer::new(admin.cluster(), config);
    let read = async {
        consumer.assign(&partitions, End::Latest).await?;
        let mut samples = Vec::new();
        let mut has_value = BTreeSet::new();
        while let Some(record) = consumer.next().await? {
            let Some(key) = &record.key else { continue };
            let value = record.value.as_ref();
            let value = value.filter(|it| {
                has_value.insert(Arc::clone(&record.at.topic)) || it.len() <= MAX_VALUE_BYTES
            });
            // The bytes of a record keep its whole fetch in memory.
            let key = Bytes::copy_from_slice(key);
            let value = value.map(|value| Bytes::copy_from_slice(value));
            samples.push(Sample {
                at: record.at,
                key,
                value,
            });
        }
        Ok(samples)
    };

    let late = |_| {
        ClusterError(format!(
            "the last records of {topics:?} could not be read within {SAMPLE_TIMEOUT:?}"
        ))
    };
    tokio::time::timeout(SAMPLE_TIMEOUT, read)
        .await
        .map_err(late)?
}
