//! Finds the offsets at which a reader starts that wants only newer records.
use super::{
    interface::ClusterError,
    kafka::{committed_reader, offsets, partitions_of},
};
use client::{
    TopicPartition,
    admin::OffsetSpec,
    consumer::{End, Start},
};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::timeout;

/// Other statements wait while a topic is searched for a time.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(25);

/// A partition that has no record from the given time on starts at its end. An error advises
/// to leave out `clause`.
pub async fn first_offsets(
    client: &client::Cluster,
    topic: &str,
    start: OffsetSpec,
    clause: &str,
) -> Result<Vec<i64>, ClusterError> {
    let (_, partitions) = partitions_of(client, topic).await?;
    let mut first = offsets(client, &partitions, OffsetSpec::Latest).await?;
    if let OffsetSpec::Timestamp(time) = start {
        let search = Box::pin(find_time(client, time, &mut first));
        timeout(SEARCH_TIMEOUT, search).await.map_err(|_| {
            ClusterError(format!(
                "The start in {topic} was not found within {SEARCH_TIMEOUT:?}. Leave out {clause}, \
                 and compare ROWTIME in the query."
            ))
        })??;
    }
    Ok(first.into_values().collect())
}

/// Lowers offsets to those of the first records from a time on. The brokers' answer can be far too
/// early, because the markers of transactions have the time at which they were written.
async fn find_time(
    client: &client::Cluster,
    time: i64,
    first: &mut BTreeMap<TopicPartition, i64>,
) -> Result<(), client::Error> {
    for (at, offset) in first {
        let mut consumer = committed_reader(client);
        consumer
            .assign(&[(at.clone(), Start::Timestamp(time))], End::Latest)
            .await?;
        while let Some(record) = consumer.next().await? {
            if record.timestamp >= time {
                *offset = record.offset;
                break;
            }
        }
    }
    Ok(())
}
