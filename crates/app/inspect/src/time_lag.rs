//! Lag in time: the age of the oldest record that a group has not processed.
//!
//! It is measured, not estimated: the record at the group's offset is fetched. That needs the right
//! to read the topic.
use client::{
    Cluster, Consumer, TopicPartition,
    admin::IsolationLevel,
    consumer::{self, End, OnOutOfRange, Start},
};
use std::{collections::BTreeMap, time::Duration};

/// Enough for a usual batch. A broker returns a larger first batch all the same.
const FETCH_BYTES: i32 = 16 << 10;

/// Returns the age in milliseconds of the first record at or after each offset, and 0 if there is
/// none.
///
/// A partition is left out if its record has no timestamp, may not be read, or does not arrive
/// within `timeout`.
pub async fn measure(
    cluster: &Cluster,
    offsets: &BTreeMap<TopicPartition, i64>,
    timeout: Duration,
) -> BTreeMap<TopicPartition, i64> {
    let mut ages = BTreeMap::new();
    if !offsets.is_empty() {
        let _ =
            tokio::time::timeout(timeout, Box::pin(read_ages(cluster, offsets, &mut ages))).await;
    }
    ages
}

async fn read_ages(
    cluster: &Cluster,
    offsets: &BTreeMap<TopicPartition, i64>,
    ages: &mut BTreeMap<TopicPartition, i64>,
) {
    let config = consumer::Config {
        // A group that waits for an open transaction lags, too.
        isolation: IsolationLevel::ReadUncommitted,
        max_partition_bytes: FETCH_BYTES,
        on_out_of_range: OnOutOfRange::Earliest,
        allow_auto_create_topics: false,
        ..consumer::Config::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    let starts: Vec<_> = offsets
        .iter()
        .map(|(at, offset)| (at.clone(), Start::Offset(*offset)))
        .collect();
    if consumer.assign(&starts, End::Latest).await.is_err() {
        return;
    }

    let mut waiting = offsets.clone();
    let mut failures = 0;
    while !waiting.is_empty() && !consumer.is_finished() && failures < offsets.len() {
        match consumer.poll(Duration::from_secs(1)).await {
            Ok(Some(batch)) => {
                let Some(Ok(record)) = batch.records().next() else {
                    continue;
                };
                if waiting.remove(&batch.at).is_some() && record.timestamp >= 0 {
                    let age = jiff::Timestamp::now().as_millisecond() - record.timestamp;
                    // A record from a clock that is ahead waits too, and 0 would deny that.
                    ages.insert(batch.at.clone(), age.max(1));
                }
                consumer.unassign(&batch.at);
            }
            Ok(None) => {}
            Err(_) => failures += 1,
        }
    }

    // Only markers of transactions are left in these.
    if failures == 0 {
        ages.extend(waiting.into_keys().map(|at| (at, 0)));
    }
}
