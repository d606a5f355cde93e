//! Produces the saved records of a partition, and finds their new offsets for the groups.
use crate::failure::{Exit, Failure};
use backup::topic::{GroupOffset, SavedTopic};
use base::ColdSort;
use client::{
    Cluster, Producer,
    producer::{self, Codec, Compression, Delivery},
};
use records::{DEFAULT_INFLATED_LIMIT, Record};
use std::time::{Duration, Instant};
use terminal::counted;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Copier<'a> {
    producer: Producer,
    topic: &'a str,
    /// How many records were sent to all partitions.
    pub records: u64,
    /// The least of their timestamps.
    pub(super) oldest_ms: i64,
    last_progress: Instant,
}

impl<'a> Copier<'a> {
    pub(crate) fn new(cluster: &Cluster, topic: &'a str) -> Self {
        // A record that the topic once took may fit its limit only when it is compressed.
        let config = producer::Config {
            compression: Codec::new(Compression::Zstd),
            max_request_size: DEFAULT_INFLATED_LIMIT,
            buffer_memory: DEFAULT_INFLATED_LIMIT,
            ..producer::Config::default()
        };
        Self {
            producer: Producer::new(cluster, config),
            topic,
            records: 0,
            oldest_ms: i64::MAX,
            last_progress: Instant::now(),
        }
    }

    /// Copies a partition, and changes its `offsets` to those of the same records in the new topic.
    pub(super) async fn copy(
        &mut self,
        saved: &SavedTopic,
        partition: i32,
        offsets: &mut [GroupOffset],
    ) -> Result<(), Failure> {
        // The group that is furthest behind comes last.
        let mut groups: Vec<_> = offsets
            .iter_mut()
            .filter(|group| group.partition == partition)
            .collect();
        groups.cold_sort_by(|a, b| b.offset.cmp(&a.offset));

        let mut batches = saved.read(partition)?;
        let mut count = 0;
        let mut last = None;
        while let Some(batch) = batches.next().await? {
            let unreadable = |error| {
                let what = format!(
                    "cannot read offset {} of partition {partition}: {error}",
                    batch.base_offset
                );
                Failure::new(Exit::Other, what)
            };

            for record in &batch.records(DEFAULT_INFLATED_LIMIT).map_err(unreadable)? {
                let record = record.map_err(unreadable)?;
                if record.offset < batches.start() {
                    continue;
                }
                while let Some(group) = groups.pop_if(|group| group.offset <= record.offset.0) {
                    group.offset = count;
                }
                last = Some(self.send(partition, record).await?);
                count += 1;
            }
            self.show_progress(partition, saved.partitions);
        }

        for group in groups {
            group.offset = count;
        }
        self.finish(partition, last, count).await
    }

    /// Waits for all records, and fails unless the `last` one lies just before `end`.
    pub(crate) async fn finish(
        &self,
        partition: i32,
        last: Option<Delivery>,
        end: i64,
    ) -> Result<(), Failure> {
        self.producer.flush().await?;
        if let Some(last) = last
            && last
                .wait()
                .await?
                .offset
                .is_some_and(|offset| offset != end - 1)
        {
            return Err(Failure::new(
                Exit::Other,
                format!("another producer has written to partition {partition} meanwhile"),
            ));
        }
        Ok(())
    }

    pub(crate) async fn send(
        &mut self,
        partition: i32,
        record: Record<'_>,
    ) -> Result<Delivery, Failure> {
        let timestamp = Some(record.timestamp).filter(|time| *time >= 0);
        self.oldest_ms = self.oldest_ms.min(timestamp.unwrap_or(i64::MAX));
        self.records += 1;

        let headers: Vec<_> = record.headers.collect();
        let copy = producer::Record {
            topic: self.topic,
            partition: Some(partition),
            timestamp,
            key: record.key,
            value: record.value,
            headers: &headers,
        };
        Ok(self.producer.send(copy).await?)
    }

    fn show_progress(&mut self, partition: i32, partitions: i32) {
        if self.last_progress.elapsed() >= PROGRESS_INTERVAL {
            self.last_progress = Instant::now();
            note!(
                "{} so far, in {} of {partitions} partitions",
                counted(self.records, "record"),
                partition + 1
            );
        }
    }
}
