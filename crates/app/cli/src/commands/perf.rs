//! `mainstem perf`: measures throughput and latency of a cluster.
//!
//! With a rate, the latency of a record counts from the time at which it should have been sent. So a slow cluster
//! cannot hide its latency by slowing down the sender. Without a rate, records are sent as fast as possible.
use crate::{
    cluster::{self, ClusterArguments},
    completion,
    failure::{Exit, Failure},
    output::{self, Document, OutputArguments, Section},
    progress::{Progress, Total},
};
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCompleter;
use client::{
    Consumer, Producer,
    consumer::{self, End, Start},
    producer::{self, Record},
};
use hdrhistogram::Histogram;
use serde::Serialize;
use std::time::{Duration, Instant};
use terminal::{Interrupt, counted};
use tokio::task::JoinSet;

/// Measure throughput and latency.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem perf produce bench --records 1000000 --size 100
  mainstem perf consume bench --records 1000000
  mainstem perf latency bench --records 10000 --rate 1000")]
pub(crate) enum Command {
    /// Measure how fast records are sent and acknowledged.
    #[command(before_help = "Examples:
  mainstem perf produce bench --records 1000000 --size 100
  mainstem perf produce bench --rate 5000 --records 50000
  mainstem perf produce bench -X acks=1 -X compression.type=lz4")]
    Produce(Produce),
    /// Measure how fast records are read, from the first one on.
    #[command(before_help = "Examples:
  mainstem perf consume bench --records 1000000")]
    Consume(Consume),
    /// Measure the time from sending a record to reading it.
    #[command(before_help = "Examples:
  mainstem perf latency bench --records 10000 --rate 1000")]
    Latency(Latency),
}

#[derive(Debug, Args)]
pub(crate) struct Produce {
    /// Topic to use.
    #[arg(value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    topic: String,
    /// Number of records to send.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Size of each record's value in bytes.
    #[arg(short, long, value_name = "BYTES", default_value_t = 100)]
    size: usize,
    /// Records per second. Default: as many as possible.
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Consume {
    /// Topic to use.
    #[arg(value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    topic: String,
    /// Number of records to read. Default: all.
    #[arg(short = 'n', long, value_name = "N")]
    records: Option<u64>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Latency {
    /// Topic to use.
    #[arg(value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    topic: String,
    /// Number of records to send.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Size of each record's value in bytes, at least 16.
    #[arg(short, long, value_name = "BYTES", default_value_t = 100)]
    size: usize,
    /// Records per second.
    #[arg(short, long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    rate: u64,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Serialize)]
struct Measurement {
    records: u64,
    bytes: u64,
    seconds: f64,
    records_per_second: f64,
    mib_per_second: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    latency_ms: Option<Percentiles>,
}

#[derive(Debug, Serialize)]
struct Percentiles {
    /// Number of measured records.
    count: u64,
    mean: f64,
    p50: f64,
    p90: f64,
    p99: f64,
    p99_9: f64,
    max: f64,
}

impl Measurement {
    fn new(records: u64, bytes: u64, took: Duration, latency: Option<&Histogram<u64>>) -> Self {
        let seconds = took.as_secs_f64().max(1e-9);
        Self {
            records,
            bytes,
            seconds,
            records_per_second: records as f64 / seconds,
            mib_per_second: bytes as f64 / f64::from(1 << 20) / seconds,
            latency_ms: latency.map(percentiles),
        }
    }
}

fn percentiles(histogram: &Histogram<u64>) -> Percentiles {
    let ms = |micros: u64| micros as f64 / 1000.0;
    Percentiles {
        count: histogram.len(),
        mean: histogram.mean() / 1000.0,
        p50: ms(histogram.value_at_quantile(0.5)),
        p90: ms(histogram.value_at_quantile(0.9)),
        p99: ms(histogram.value_at_quantile(0.99)),
        p99_9: ms(histogram.value_at_quantile(0.999)),
        max: ms(histogram.max()),
    }
}

impl Document for Measurement {
    fn name(&self) -> String {
        format!("{:.0}", self.records_per_second)
    }

    fn sections(&self) -> Vec<Section> {
        let mut fields = vec![
            ("records", self.records.to_string()),
            ("seconds", format!("{:.3}", self.seconds)),
            ("records/s", format!("{:.0}", self.records_per_second)),
            ("MiB/s", format!("{:.2}", self.mib_per_second)),
        ];

        if let Some(latency) = &self.latency_ms {
            fields.extend([
                ("mean", format!("{:.3} ms", latency.mean)),
                ("p50", format!("{:.3} ms", latency.p50)),
                ("p90", format!("{:.3} ms", latency.p90)),
                ("p99", format!("{:.3} ms", latency.p99)),
                ("p99.9", format!("{:.3} ms", latency.p99_9)),
                ("max", format!("{:.3} ms", latency.max)),
            ]);
        }
        vec![Section::Fields(fields)]
    }
}

/// Returns a histogram for microseconds up to an hour, with a precision of three digits.
fn histogram() -> Histogram<u64> {
    let hour = 3_600_000_000;
    Histogram::new_with_bounds(1, hour, 3)
        .expect("the bounds are in order, and three digits are fine")
}

fn note(histogram: &mut Histogram<u64>, took: Duration) {
    histogram.saturating_record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX).max(1));
}

/// Returns the time after the start at which this record should be sent.
fn intended(number: u64, rate: u64) -> Duration {
    Duration::from_nanos(
        u64::try_from(u128::from(number) * 1_000_000_000 / u128::from(rate)).unwrap_or(u64::MAX),
    )
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Produce(arguments) => produce(arguments).await,
        Command::Consume(arguments) => consume(arguments).await,
        Command::Latency(arguments) => latency(arguments).await,
    }
}

async fn produce(arguments: Produce) -> Result<(), Failure> {
    /// Maximum number of records that are timed without a rate, because timing takes time itself.
    const MAX_TIMED_RECORDS: u64 = 20_000;
    let mut config = producer::Config::default();
    let cluster = arguments.cluster.connect_producer(&mut config).await?;
    cluster::reach_brokers(&cluster).await?;

    let producer = Producer::new(&cluster, config);
    let value = payload(arguments.size);
    let every = if arguments.rate.is_some() {
        1
    } else {
        (arguments.records / MAX_TIMED_RECORDS).max(1)
    };
    let mut timed = JoinSet::new();
    let mut histogram = histogram();
    let mut progress = Progress::new(Total::Records(arguments.records), false);
    let mut interrupt = Interrupt::listen()?;
    let started = Instant::now();

    for number in 0..arguments.records {
        if interrupt.is_requested() {
            break;
        }
        let mut due = Instant::now();
        if let Some(rate) = arguments.rate {
            due = started + intended(number, rate);
            tokio::select! {
                () = tokio::time::sleep_until(due.into()) => {}
                _ = interrupt.wait() => break,
            }
        }

        let record = Record {
            topic: &arguments.topic,
            value: Some(&value),
            ..Record::default()
        };
        let delivery = producer.send(record).await?;
        if number % every == 0 {
            timed.spawn(async move { delivery.wait().await.map(|_| due.elapsed()) });
        }
        while let Some(Ok(done)) = timed.try_join_next() {
            note(&mut histogram, done?);
        }

        progress.records += 1;
        progress.bytes += value.len() as u64;
        progress.show();
    }

    producer.flush().await?;
    let took = started.elapsed();
    while let Some(Ok(done)) = timed.join_next().await {
        note(&mut histogram, done?);
    }

    progress.finish("acknowledged");
    let measured = Measurement::new(progress.records, progress.bytes, took, Some(&histogram));
    output::describe(arguments.output.format, &measured)?;
    Failure::of_signal(&interrupt)
}

/// Returns pseudo-random characters, which are the same in every run. They do not compress to almost nothing.
fn payload(size: usize) -> Vec<u8> {
    let mut state = 0x2545_f491_4f6c_dd1du64;
    let next = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        b'a' + (state % 26) as u8
    };
    (0..size).map(next).collect()
}

async fn consume(arguments: Consume) -> Result<(), Failure> {
    let mut config = consumer::Config::default();
    let cluster = arguments.cluster.connect_consumer(&mut config).await?;
    cluster::reach_brokers(&cluster).await?;
    let mut consumer = Consumer::new(&cluster, config);
    let started = Instant::now();
    consumer
        .assign_topic(&arguments.topic, &[], Start::Earliest, End::Latest)
        .await?;

    let max_records = arguments.records.unwrap_or(u64::MAX);
    let mut progress = Progress::new(
        arguments.records.map_or(Total::Unknown, Total::Records),
        false,
    );
    let mut interrupt = Interrupt::listen()?;

    while progress.records < max_records && !consumer.is_finished() && !interrupt.is_requested() {
        let polled = tokio::select! {
            polled = consumer.poll(Duration::from_secs(1)) => polled,
            _ = interrupt.wait() => break,
        };
        let Some(batch) = polled? else { continue };
        for record in batch.records() {
            let record = record?;
            progress.records += 1;
            progress.bytes +=
                (record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len)) as u64;
            if progress.records == max_records {
                break;
            }
        }
        progress.show();
    }

    let took = started.elapsed();
    progress.finish("read");
    if !interrupt.is_requested()
        && arguments
            .records
            .is_some_and(|wanted| progress.records < wanted)
    {
        let what = format!(
            "topic `{}` has only {}",
            arguments.topic,
            counted(progress.records, "record")
        );
        return Err(
            Failure::new(Exit::NotFound, what).next_step("`mainstem perf produce` writes more")
        );
    }

    output::describe(
        arguments.output.format,
        &Measurement::new(progress.records, progress.bytes, took, None),
    )?;
    Failure::of_signal(&interrupt)
}

async fn latency(arguments: Latency) -> Result<(), Failure> {
    /// Maximum time for a record to come back.
    const TIMEOUT: Duration = Duration::from_secs(30);
    if arguments.size < 16 {
        return Err(Failure::new(
            Exit::Usage,
            format!("--size is {}, but must be at least 16", arguments.size),
        ));
    }

    let mut config = producer::Config {
        linger: Duration::ZERO,
        ..producer::Config::default()
    };
    let cluster = arguments.cluster.connect_producer(&mut config).await?;
    cluster::reach_brokers(&cluster).await?;

    let producer = Producer::new(&cluster, config);
    // This record may create the topic. The id of the run marks our records, because the topic may have others.
    let run: u64 = u64::from_be_bytes(
        *uuid::Uuid::new_v4()
            .as_bytes()
            .first_chunk()
            .expect("an id has 16 bytes"),
    );
    let mut value = payload(arguments.size);
    value[..8].copy_from_slice(&run.to_be_bytes());
    value[8..16].copy_from_slice(&u64::MAX.to_be_bytes());

    let warm = Record {
        topic: &arguments.topic,
        value: Some(&value),
        ..Record::default()
    };
    producer.send(warm).await?.wait().await?;

    let mut consumer = Consumer::new(&cluster, consumer::Config::default());
    consumer
        .assign_topic(&arguments.topic, &[], Start::Latest, End::Never)
        .await?;

    let interrupt = Interrupt::listen()?;
    let started = Instant::now();
    let rate = arguments.rate;
    let records = arguments.records;
    let sending = async {
        for number in 0..records {
            if interrupt.is_requested() {
                return Ok(());
            }
            tokio::time::sleep_until((started + intended(number, rate)).into()).await;
            value[8..16].copy_from_slice(&number.to_be_bytes());
            producer
                .send(Record {
                    topic: &arguments.topic,
                    value: Some(&value),
                    ..Record::default()
                })
                .await?;
        }

        producer.flush().await?;
        Ok::<(), Failure>(())
    };

    let mut stopped = interrupt.clone();
    let reading = async {
        let mut seen = 0;
        let mut histogram = histogram();
        let mut progress = Progress::new(Total::Records(records), false);
        while seen < records {
            let polled = tokio::select! {
                polled = consumer.poll(TIMEOUT) => polled,
                _ = stopped.wait() => break,
            };
            let Some(batch) = polled? else {
                let what = format!(
                    "{} did not come back within {TIMEOUT:?}",
                    counted(records - seen, "record")
                );
                return Err(Failure::new(Exit::Timeout, what));
            };

            let now = started.elapsed();
            for record in batch.records() {
                if let Some(number) = number_of(record?.value, run) {
                    note(&mut histogram, now.saturating_sub(intended(number, rate)));
                    seen += 1;
                }
            }

            (progress.records, progress.bytes) = (seen, seen * arguments.size as u64);
            progress.show();
        }

        progress.finish("came back");
        Ok(histogram)
    };

    let (sent, read) = tokio::join!(sending, reading);
    sent?;
    let histogram = read?;
    let bytes = histogram.len() * arguments.size as u64;
    let result = Measurement::new(histogram.len(), bytes, started.elapsed(), Some(&histogram));
    output::describe(arguments.output.format, &result)?;
    Failure::of_signal(&interrupt)
}

/// Returns the number of a record of this run, and `None` for any other record.
fn number_of(value: Option<&[u8]>, run: u64) -> Option<u64> {
    let value = value?;
    let own = u64::from_be_bytes(*value.first_chunk()?);
    let number = u64::from_be_bytes(*value.get(8..)?.first_chunk()?);
    (own == run && number != u64::MAX).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_due_at_their_rate() {
        for (number, rate, expected) in [
            (0, 10, 0),
            (1, 10, 100_000),
            (15, 10, 1_500_000),
            (1, 3, 333_333),
        ] {
            assert_eq!(intended(number, rate).as_micros(), expected);
        }
    }

    #[test]
    fn percentiles_are_in_milliseconds() {
        let mut histogram = histogram();
        for ms in 1..=1000 {
            note(&mut histogram, Duration::from_millis(ms));
        }
        let found = percentiles(&histogram);
        let near = |found: f64, expected: f64| (found - expected).abs() <= expected / 500.0;
        assert!(
            near(found.p50, 500.0) && near(found.p99, 990.0) && near(found.max, 1000.0),
            "{found:?}"
        );
        assert_eq!(found.count, 1000);
        note(&mut histogram, Duration::from_secs(1 << 20));
        assert!(percentiles(&histogram).max >= 3_600_000.0);
    }

    #[test]
    fn only_records_of_this_run_count() {
        let value = [7u64.to_be_bytes(), 5u64.to_be_bytes()].concat();
        assert_eq!(number_of(Some(&value), 7), Some(5));
        assert_eq!(number_of(Some(&value), 8), None);
        assert_eq!(number_of(Some(b"short"), 7), None);
        assert_eq!(number_of(None, 7), None);
    }
}
