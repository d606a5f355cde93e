//! Measures the time from sending a record to reading it.
//!
//! There are two methods. [`OpenLoop`] sends at a fixed rate, however slow the cluster is.
//! [`ClosedLoop`] has one record in flight, as Kafka's tool does, so a stall delays only that
//! record.
use super::{
    due_after,
    payloads::{RepeatedLetters, lowercase_letters},
};
use client::{
    Cluster, Consumer, Producer,
    consumer::{self, End, Start},
    producer::{Header, Record},
};
use std::time::{Duration, Instant};
use terminal::{Interrupt, counted};

/// Why a measurement has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Records were sent but not read.
    #[error("{} did not come back within {timeout:?}", counted(*missing, "record"))]
    Timeout {
        /// Number of records that were still expected.
        missing: u64,
        /// How long the consumer has waited.
        timeout: Duration,
    },
    /// The consumer read something other than the record with this number.
    #[error("record {0} did not come back as it was sent")]
    Mismatch(usize),
    /// The consumer read this many records for one that was sent.
    #[error("one record was sent, but {0} came back")]
    UnexpectedCount(usize),
    /// A request failed.
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// The number of the record that is sent before the measurement.
const WARM_UP: u64 = u64::MAX;

/// Sends records at a fixed rate while it reads them.
///
/// A value begins with the id of the run and the number of the record, which gives the time at
/// which it was due.
#[derive(Debug)]
pub struct OpenLoop<'a> {
    topic: &'a str,
    producer: &'a Producer,
    consumer: Consumer,
    run_id: u64,
    value: Vec<u8>,
}

impl<'a> OpenLoop<'a> {
    /// The smallest value that holds the id of the run and the number of the record.
    pub const MIN_SIZE: usize = 16;
    /// Maximum time for a record to come back.
    const TIMEOUT: Duration = Duration::from_secs(30);

    /// Sends one record, which may create the topic, and positions a consumer after it.
    ///
    /// `run_id` should be random, because the topic may get the records of others too.
    pub async fn prepare(
        cluster: &Cluster,
        producer: &'a Producer,
        topic: &'a str,
        size: usize,
        run_id: u64,
    ) -> Result<Self, client::Error> {
        let mut value = lowercase_letters(size.max(Self::MIN_SIZE));
        value[..8].copy_from_slice(&run_id.to_be_bytes());
        let warm_up = numbered_record(topic, &mut value, WARM_UP);
        producer.send(warm_up).await?.wait().await?;

        let mut consumer = Consumer::new(cluster, consumer::Config::default());
        consumer
            .assign_topic(topic, &[], Start::Latest, End::Never)
            .await?;
        Ok(Self {
            topic,
            producer,
            consumer,
            run_id,
            value,
        })
    }

    /// Sends `records` at `rate` per second, and passes on the latencies of each batch that it
    /// reads. Returns the duration of the run.
    pub async fn run(
        mut self,
        records: u64,
        rate: u64,
        interrupt: &Interrupt,
        mut observe: impl FnMut(&[Duration]),
    ) -> Result<Duration, Error> {
        let started = Instant::now();

        let sending = async {
            for number in 0..records {
                if interrupt.is_requested() {
                    return Ok(());
                }
                tokio::time::sleep_until((started + due_after(number, rate)).into()).await;
                let record = numbered_record(self.topic, &mut self.value, number);
                self.producer.send(record).await?;
            }
            self.producer.flush().await
        };

        let reading = async {
            let mut interrupt = interrupt.clone();
            let mut latencies = Vec::new();
            let mut seen = 0;

            while seen < records {
                let polled = tokio::select! {
                    polled = self.consumer.poll(Self::TIMEOUT) => polled?,
                    _ = interrupt.wait() => break,
                };
                let Some(batch) = polled else {
                    return Err(Error::Timeout {
                        missing: records - seen,
                        timeout: Self::TIMEOUT,
                    });
                };

                let now = started.elapsed();
                latencies.clear();
                for record in batch.records() {
                    if let Some(number) = number_of(record?.value, self.run_id) {
                        latencies.push(now.saturating_sub(due_after(number, rate)));
                        seen += 1;
                    }
                }
                observe(&latencies);
            }
            Ok(())
        };

        // The sender's error comes first, because it explains why records are missing.
        let (sent, read) = tokio::join!(sending, reading);
        sent?;
        read?;
        Ok(started.elapsed())
    }
}

fn numbered_record<'a>(topic: &'a str, value: &'a mut [u8], number: u64) -> Record<'a> {
    value[8..16].copy_from_slice(&number.to_be_bytes());
    Record {
        topic,
        value: Some(value),
        ..Record::default()
    }
}

/// Returns the number of a record of this run, and `None` for any other record.
fn number_of(value: Option<&[u8]>, run: u64) -> Option<u64> {
    let value = value?;
    let id = u64::from_be_bytes(*value.first_chunk()?);
    let number = u64::from_be_bytes(*value.get(8..)?.first_chunk()?);
    (id == run && number != WARM_UP).then_some(number)
}

/// Sends each record only when the one before has come back. Nobody else may write to the topic.
#[derive(Debug, PartialEq, Eq)]
pub struct ClosedLoop {
    /// Number of records to send.
    pub records: usize,
    /// Bytes of each key. With 0 the key is empty, not null.
    pub key_size: usize,
    /// Bytes of each value.
    pub value_size: usize,
    /// Number of headers of each record.
    pub headers: usize,
    /// Bytes of each header's key.
    pub header_key_size: usize,
    /// Bytes of each header's value, or `None` for null.
    pub header_value_size: Option<usize>,
}

impl ClosedLoop {
    /// Maximum time for a record to come back.
    const TIMEOUT: Duration = Duration::from_secs(60);

    /// Passes on the number and the latency of each record. The consumer must be at the end of the
    /// topic.
    pub async fn run<E: From<Error>>(
        &self,
        topic: &str,
        producer: &Producer,
        consumer: &mut Consumer,
        mut observe: impl FnMut(usize, Duration) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut letters = RepeatedLetters::default();
        for number in 0..self.records {
            let key = letters.take(self.key_size);
            let value = letters.take(self.value_size);
            let header = |_| {
                let key = letters.take(self.header_key_size);
                (key, self.header_value_size.map(|size| letters.take(size)))
            };
            let headers: Vec<(Vec<u8>, Option<Vec<u8>>)> = (0..self.headers).map(header).collect();
            let headers: Vec<Header<'_>> = headers
                .iter()
                .map(|(key, value)| Header {
                    key,
                    value: value.as_deref(),
                })
                .collect();

            let record = Record {
                topic,
                key: Some(&key),
                value: Some(&value),
                headers: &headers,
                ..Record::default()
            };
            let latency = round_trip(producer, consumer, number, record).await?;
            observe(number, latency)?;
        }
        Ok(())
    }
}

/// Times one record, and checks that exactly this record comes back.
async fn round_trip(
    producer: &Producer,
    consumer: &mut Consumer,
    number: usize,
    record: Record<'_>,
) -> Result<Duration, Error> {
    let timeout = ClosedLoop::TIMEOUT;
    let begun = Instant::now();
    producer.send(record).await?.wait().await?;
    let Some(batch) = consumer.poll(timeout).await? else {
        return Err(Error::Timeout {
            missing: 1,
            timeout,
        });
    };
    let latency = begun.elapsed();

    let mut count = 0;
    for read in batch.records() {
        let read = read?;
        count += 1;
        if count == 1 {
            let sent_headers = record.headers.iter().map(|it| (it.key, it.value));
            let read_headers = read.headers.map(|it| (it.key, it.value));
            if read.key != record.key || read.value != record.value || read_headers.ne(sent_headers)
            {
                return Err(Error::Mismatch(number));
            }
        }
    }

    if count != 1 {
        return Err(Error::UnexpectedCount(count));
    }
    Ok(latency)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_of_this_run_count() {
        let value = [7u64.to_be_bytes(), 5u64.to_be_bytes()].concat();
        assert_eq!(number_of(Some(&value), 7), Some(5));
        assert_eq!(number_of(Some(&value), 8), None);
        assert_eq!(number_of(Some(b"short"), 7), None);
        assert_eq!(number_of(None, 7), None);
    }
}
