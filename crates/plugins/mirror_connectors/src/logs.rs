//! Looks at the logs of a cluster: their ids, their ends, and single records.

use super::{
    clusters::{self, ClientType, Side},
    position::{Log, Sample},
};
use base::CollectOrdered;
use client::{
    Admin, Cluster, Consumer, TopicId, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    consumer::{self, ConsumedRecord, End, OnOutOfRange, Start},
};
use connect_api::{Error, Result, config_def::Config};
use connector_support::kafka::{self, failure};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Maximum time without a batch.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// What is fetched of a partition for one record. A larger batch comes anyway.
const SAMPLE_BYTES: i32 = 64 << 10;

pub(super) type Logs = BTreeMap<TopicPartition, Log>;

/// The first record that a consumer gets.
#[derive(Clone, Copy)]
pub(super) struct FirstRecord {
    pub sample: Sample,
    pub timestamp: i64,
}

/// Has connections of its own, so that no request waits behind a fetch for new records.
#[derive(Clone)]
pub(super) struct LogReader {
    pub cluster: Cluster,
    consumer: consumer::Config,
    side: Side,
}

impl LogReader {
    pub(super) async fn connect(config: &Config, side: Side) -> Result<Self> {
        // A connector's settings for consumers are meant for the source.
        let client = if side == Side::Source {
            ClientType::Consumer
        } else {
            ClientType::Admin
        };
        let defaults = consumer::Config {
            isolation: IsolationLevel::ReadCommitted,
            ..<_>::default()
        };
        let (cluster, own) =
            kafka::consumer(&clusters::settings(config, side, client)?, defaults).await?;
        let consumer = consumer::Config {
            on_out_of_range: OnOutOfRange::Earliest,
            min_bytes: 1,
            ..own
        };
        Ok(Self {
            cluster,
            consumer,
            side,
        })
    }

    fn failure(&self, error: client::Error) -> Error {
        failure(
            if self.side == Side::Source {
                "read the source"
            } else {
                "read the target"
            },
            error,
        )
    }

    pub(super) async fn topic_ids(&self) -> Result<BTreeMap<Arc<str>, TopicId>> {
        let topics = self
            .cluster
            .all_topics()
            .await
            .map_err(|error| self.failure(error))?;
        Ok(topics
            .iter()
            .filter(|it| !it.id.is_none())
            .map(|it| (it.name.clone(), it.id))
            .collect_map())
    }

    pub(super) async fn logs(
        &self,
        is_wanted: &(dyn Fn(&TopicPartition) -> bool + Sync),
    ) -> Result<Logs> {
        let mut logs = Logs::new();
        for topic in self
            .cluster
            .all_topics()
            .await
            .map_err(|error| self.failure(error))?
        {
            let log = Log {
                topic_id: Some(topic.id).filter(|id| !id.is_none()),
                start: 0,
                end: 0,
            };
            let partitions = topic
                .partitions
                .iter()
                .map(|it| TopicPartition::new(topic.name.clone(), it.index));
            logs.extend(partitions.filter(is_wanted).map(|at| (at, log)));
        }

        for spec in [OffsetSpec::Earliest, OffsetSpec::Latest] {
            let wanted = logs.keys().map(|at| (at.clone(), spec)).collect_map();
            for (at, listed) in Admin::new(&self.cluster)
                .list_offsets(&wanted, IsolationLevel::ReadUncommitted)
                .await
            {
                let offset = listed
                    .map_err(|error| self.failure(error))?
                    .offset
                    .unwrap_or(0);
                match logs.get_mut(&at) {
                    Some(log) if spec == OffsetSpec::Earliest => log.start = offset,
                    Some(log) => log.end = offset,
                    None => {}
                }
            }
        }
        Ok(logs)
    }

    /// Returns the partitions that have another record in the place of their sample. Compaction may
    /// have removed it.
    pub(super) async fn diverged(
        &self,
        samples: &BTreeMap<TopicPartition, Sample>,
    ) -> Result<Vec<TopicPartition>> {
        let starts: Vec<_> = samples
            .iter()
            .map(|(at, it)| (at.clone(), Start::Offset(it.offset)))
            .collect();
        let mut found = self.first_records(&starts).await?;
        found.retain(|at, found| {
            samples
                .get(at)
                .is_some_and(|it| it.offset == found.sample.offset && *it != found.sample)
        });
        Ok(found.into_keys().collect())
    }

    /// Returns the topics in which one of these records is the first with its timestamp.
    pub(super) async fn topics_with(
        &self,
        records: &BTreeMap<TopicPartition, FirstRecord>,
    ) -> Result<Vec<Arc<str>>> {
        let starts: Vec<_> = records
            .iter()
            .map(|(at, it)| (at.clone(), Start::Timestamp(it.timestamp.max(0))))
            .collect();
        let mut found = self.first_records(&starts).await?;
        found.retain(|at, it| records[at].sample.checksum == it.sample.checksum);
        Ok(found.into_keys().map(|at| at.topic).collect())
    }

    pub(super) async fn first_records(
        &self,
        starts: &[(TopicPartition, Start)],
    ) -> Result<BTreeMap<TopicPartition, FirstRecord>> {
        let mut found = BTreeMap::new();
        self.read(starts, Extent::FirstRecord, &mut |record| {
            found.insert(
                record.at.clone(),
                FirstRecord {
                    sample: Sample::of(record),
                    timestamp: record.timestamp,
                },
            );
        })
        .await?;
        Ok(found)
    }

    /// Reads a topic if it exists. It does not wait for open transactions.
    pub(super) async fn read_topic(
        &self,
        topic: &str,
        apply: &mut (dyn FnMut(&ConsumedRecord) + Send),
    ) -> Result<()> {
        let logs = self.logs(&|at| *at.topic == *topic).await?;
        let starts: Vec<_> = logs.into_keys().map(|at| (at, Start::Earliest)).collect();
        self.read(&starts, Extent::All, apply).await
    }

    async fn read(
        &self,
        starts: &[(TopicPartition, Start)],
        extent: Extent,
        apply: &mut (dyn FnMut(&ConsumedRecord) + Send),
    ) -> Result<()> {
        let mut config = self.consumer.clone();
        if extent == Extent::FirstRecord {
            config.max_partition_bytes = SAMPLE_BYTES;
        }

        let mut consumer = Consumer::new(&self.cluster, config);
        consumer
            .assign(starts, End::Latest)
            .await
            .map_err(|error| self.failure(error))?;

        let mut remaining = starts.len();
        let mut last_batch = Instant::now();
        while remaining > 0 && !consumer.is_finished() {
            if last_batch.elapsed() > READ_TIMEOUT {
                return Err(Error::retriable(format!(
                    "a broker has returned no records for {READ_TIMEOUT:?}"
                )));
            }

            let Some(batch) = consumer
                .poll(POLL_TIMEOUT)
                .await
                .map_err(|error| self.failure(error))?
            else {
                continue;
            };

            last_batch = Instant::now();
            for record in batch.into_records() {
                let record = record.map_err(|error| self.failure(error))?;
                apply(&record);
                if extent == Extent::FirstRecord {
                    consumer.unassign(&record.at);
                    remaining -= 1;
                    break;
                }
            }
        }
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    FirstRecord,
    All,
}
