//! Reads the first and the last records of a topic, from which its columns are inferred.
use super::{
    interface::{BoxFuture, Cluster, ClusterError, Read, StartAt},
    kafka::{buffered_reader, partitions_of, received},
};
use client::consumer::{End, Start};
use std::time::Duration;
use streams::InputRecord;
use tokio::time::timeout;

/// The limits for each end of a topic.
const SAMPLE_RECORDS: usize = 1000;
const SAMPLE_BYTES: usize = 2 << 20;
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Sample {
    /// Each has its partition.
    pub records: Vec<(i32, InputRecord)>,
    /// Whether the topic has no others.
    pub is_whole: bool,
}

pub fn sample<'a>(
    cluster: &'a dyn Cluster,
    topic: &'a str,
) -> BoxFuture<'a, Result<Sample, ClusterError>> {
    Box::pin(async move {
        let sample = timeout(SAMPLE_TIMEOUT, Box::pin(read_ends(cluster, topic))).await;
        sample.map_err(|_| {
            ClusterError(format!(
                "the records of the topic '{topic}' did not arrive in time"
            ))
        })?
    })
}

async fn read_ends(cluster: &dyn Cluster, topic: &str) -> Result<Sample, ClusterError> {
    let mut first = SampledEnd::default();
    let mut last = SampledEnd::default();
    let mut reader = cluster.read(vec![topic.to_owned()], StartAt::Beginning);
    while !first.is_full() {
        let ended = || ClusterError("the reader of the topic has ended".to_owned());
        let Read::Record(next) = reader.recv().await.ok_or_else(ended)?? else {
            return Ok(Sample {
                records: first.records,
                is_whole: true,
            });
        };
        first.add(next.partition, next.record);
    }

    drop(reader);
    let Some(client) = cluster.client() else {
        return Ok(Sample {
            records: first.records,
            is_whole: false,
        });
    };

    let share = SAMPLE_RECORDS / partitions_of(client, topic).await?.1.len().max(1);
    let mut consumer = buffered_reader(client, SAMPLE_BYTES);

    // The last offset may be a marker.
    consumer
        .assign_topic(
            topic,
            &[],
            Start::BeforeLatest(share.max(2) as i64),
            End::Latest,
        )
        .await?;

    while !last.is_full() && !consumer.is_finished() {
        let Some(batch) = consumer.poll(SAMPLE_TIMEOUT).await? else {
            continue;
        };
        for record in batch.into_records() {
            let next = received(record?);
            last.add(next.partition, next.record);
        }
    }

    first.records.append(&mut last.records);
    Ok(Sample {
        records: first.records,
        is_whole: false,
    })
}

#[derive(Default)]
struct SampledEnd {
    records: Vec<(i32, InputRecord)>,
    bytes: usize,
}

impl SampledEnd {
    fn is_full(&self) -> bool {
        self.records.len() >= SAMPLE_RECORDS || self.bytes >= SAMPLE_BYTES
    }

    fn add(&mut self, partition: i32, record: InputRecord) {
        self.bytes += record
            .key
            .iter()
            .chain(&record.value)
            .map(bytes::Bytes::len)
            .sum::<usize>();
        self.records.push((partition, record));
    }
}
