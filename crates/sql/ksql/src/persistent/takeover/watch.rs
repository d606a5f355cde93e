//! Notices when a running query needs a repartition topic, although none of this server's tasks has
//! met a misplaced key.
//!
//! A stream looks a key up in one partition of a table. A producer may have put the row into
//! another one, which a task on another server reads, or which is read later. So each server checks
//! all keys of such a table itself: those that are there before the query starts, and later ones as
//! they come.
use super::{Result, samples::blocking};
use client::{
    Admin, TopicPartition,
    admin::{CommittedOffset, DescribeTopicsOptions, TopicRef},
    consumer::{End, Start},
};
use ksql_topology::topology::PartitionCheck;
use sql_runtime::cluster::kafka::committed_reader;
use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};

/// How often a server looks for a repartition topic that another one has created.
const TOPIC_CHECK_INTERVAL: Duration = Duration::from_secs(3);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Markers of transactions move a position without a record.
const END_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Reads the tables in which streams look rows up.
#[derive(Default)]
pub(super) struct KeyWatch {
    checks: Arc<[Arc<PartitionCheck>]>,
    /// The first offsets that are not checked yet.
    starts: Vec<(TopicPartition, Start)>,
}

impl KeyWatch {
    /// Begins at the offsets that the query has committed. Its tasks have checked the keys before
    /// them.
    pub(super) fn new(
        checks: &[Arc<PartitionCheck>],
        committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Self {
        let checks: Arc<[_]> = checks
            .iter()
            .filter(|check| check.is_looked_up)
            .cloned()
            .collect();
        let mut starts = BTreeMap::new();

        for check in checks.iter() {
            for at in (0..check.partitions)
                .map(|partition| TopicPartition::new(check.topic.as_str(), partition))
            {
                let start = committed
                    .get(&at)
                    .map_or(Start::Earliest, |it| Start::Offset(it.offset));
                starts.insert(at, start);
            }
        }

        Self {
            checks,
            starts: starts.into_iter().collect(),
        }
    }

    /// Reads until `end`. Returns true at the first misplaced key, which its check remembers.
    pub(super) async fn finds_misplaced_key(&mut self, admin: &Admin, end: End) -> Result<bool> {
        if self.starts.is_empty() {
            return Ok(false);
        }
        let mut consumer = committed_reader(admin.cluster());
        consumer.assign(&self.starts, end).await?;

        let timeout = if end == End::Never {
            IDLE_TIMEOUT
        } else {
            END_CHECK_INTERVAL
        };
        while !consumer.is_finished() {
            let Some(batch) = consumer.poll(timeout).await? else {
                continue;
            };
            let at = batch.at.clone();
            let checks = Arc::clone(&self.checks);
            let mut keys = Vec::new();
            let mut next = None;
            for record in batch.into_records() {
                let record = record?;
                next = Some(record.offset + 1);
                keys.extend(record.key);
            }

            if let Some((start, next)) = self
                .starts
                .iter_mut()
                .find(|(known, _)| *known == at)
                .zip(next)
            {
                start.1 = Start::Offset(next);
            }

            let is_misplaced = move || {
                let mut own = checks.iter().filter(|check| *check.topic == *at.topic);
                own.any(|check| {
                    keys.iter()
                        .any(|key| check.check_bytes(key, at.partition).is_err())
                        && check.has_misplaced_key()
                })
            };

            if blocking(is_misplaced).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Waits for a misplaced key.
    pub(super) async fn until_misplaced_key(&mut self, admin: &Admin) {
        loop {
            match self.finds_misplaced_key(admin, End::Never).await {
                Ok(true) => return,
                Ok(false) => return pending().await,
                // The query reads the same topics, and reports what is wrong with them.
                Err(_) => tokio::time::sleep(TOPIC_CHECK_INTERVAL).await,
            }
        }
    }
}

/// Waits until one of these topics exists.
pub(super) async fn until_created(admin: &Admin, topics: Vec<TopicRef>) {
    if topics.is_empty() {
        return pending().await;
    }
    loop {
        tokio::time::sleep(TOPIC_CHECK_INTERVAL).await;
        let described = admin
            .describe_topics(&topics, DescribeTopicsOptions::default())
            .await;
        if described.into_iter().any(|(_, topic)| topic.is_ok()) {
            return;
        }
    }
}
