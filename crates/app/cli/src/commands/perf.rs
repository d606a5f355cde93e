//! `mainstem perf`: measures throughput and latency of a cluster.
//!
//! [`inspect::load`] generates the load. This module summarizes and prints the measurements.
use super::build_note;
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
    producer,
};
use hdrhistogram::Histogram;
use inspect::load::{
    Keys, Payloads,
    consume::{self, Limit},
    latency::{self, OpenLoop},
    produce::{self, OnError, Rate, SentRecord, Workload},
};
use serde::Serialize;
use std::time::{Duration, Instant};
use terminal::{Interrupt, counted};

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

fn record_latency(histogram: &mut Histogram<u64>, took: Duration) {
    histogram.saturating_record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX).max(1));
}

/// Shows the progress of a run, and collects its latencies.
struct Recorder {
    progress: Progress,
    latencies: Histogram<u64>,
}

impl Recorder {
    fn new(total: Total) -> Self {
        Self {
            latencies: histogram(),
            progress: Progress::new(total, false),
        }
    }

    fn count(&mut self, bytes: u64) {
        self.progress.records += 1;
        self.progress.bytes += bytes;
    }

    fn measurement(&self, took: Duration) -> Measurement {
        let progress = &self.progress;
        Measurement::new(
            progress.records,
            progress.bytes,
            took,
            Some(&self.latencies),
        )
    }
}

impl produce::Observer for Recorder {
    type Error = Failure;

    fn sent(&mut self, record: SentRecord) {
        self.count(record.bytes);
        self.progress.show();
    }

    fn acknowledged(&mut self, record: SentRecord, at: Instant) -> Result<(), Failure> {
        record_latency(&mut self.latencies, at - record.sent_at);
        Ok(())
    }
}

impl consume::Observer for Progress {
    type Error = Failure;

    fn record(&mut self, bytes: u64) -> Result<(), Failure> {
        self.records += 1;
        self.bytes += bytes;
        Ok(())
    }

    fn batch_ended(&mut self) {
        self.show();
    }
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
    let interrupt = Interrupt::listen()?;
    let workload = Workload {
        topic: arguments.topic,
        records: arguments.records,
        keys: Keys::default(),
        payloads: Payloads::constant(arguments.size),
        rate: arguments.rate.map_or(Rate::Unlimited, Rate::Scheduled),
        sample_every: match arguments.rate {
            Some(_) => 1,
            None => (arguments.records / MAX_TIMED_RECORDS).max(1),
        },
        transaction: None,
        on_error: OnError::Stop,
        interrupt: Some(interrupt.clone()),
    };

    let mut recorder = Recorder::new(Total::Records(arguments.records));
    let took = produce::run(producer, workload, &mut recorder).await?;
    recorder.progress.finish("acknowledged");

    report(&arguments.output, &recorder.measurement(took), &interrupt)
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

    let limit = Limit::AtMost(arguments.records.unwrap_or(u64::MAX));
    let mut progress = Progress::new(
        arguments.records.map_or(Total::Unknown, Total::Records),
        false,
    );
    let interrupt = Interrupt::listen()?;
    consume::run(&mut consumer, limit, Some(interrupt.clone()), &mut progress).await?;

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

    let measurement = Measurement::new(progress.records, progress.bytes, took, None);
    report(&arguments.output, &measurement, &interrupt)
}

async fn latency(arguments: Latency) -> Result<(), Failure> {
    let size = arguments.size;
    if size < OpenLoop::MIN_SIZE {
        return Err(Failure::new(
            Exit::Usage,
            format!(
                "--size is {size}, but must be at least {}",
                OpenLoop::MIN_SIZE
            ),
        ));
    }

    let mut config = producer::Config {
        linger: Duration::ZERO,
        ..producer::Config::default()
    };
    let cluster = arguments.cluster.connect_producer(&mut config).await?;
    cluster::reach_brokers(&cluster).await?;

    let producer = Producer::new(&cluster, config);
    let (run_id, _) = uuid::Uuid::new_v4().as_u64_pair();
    let generator = OpenLoop::prepare(&cluster, &producer, &arguments.topic, size, run_id).await?;

    let interrupt = Interrupt::listen()?;
    let mut recorder = Recorder::new(Total::Records(arguments.records));
    let observe = |latencies: &[Duration]| {
        for latency in latencies {
            record_latency(&mut recorder.latencies, *latency);
            recorder.count(size as u64);
        }
        recorder.progress.show();
    };
    let took = generator
        .run(arguments.records, arguments.rate, &interrupt, observe)
        .await?;
    recorder.progress.finish("came back");

    report(&arguments.output, &recorder.measurement(took), &interrupt)
}

/// Prints the result. A run that a signal has ended still has one, but fails afterwards.
fn report(
    output: &OutputArguments,
    measurement: &Measurement,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    output::describe(output.format, measurement)?;

    // The note belongs to the figures. A run that fails without any prints only its error.
    if let Some(text) = build_note::unoptimised() {
        note!("{text}");
    }

    Failure::of_signal(interrupt)
}

impl From<latency::Error> for Failure {
    fn from(error: latency::Error) -> Self {
        let exit = match error {
            latency::Error::Client(error) => return error.into(),
            latency::Error::Timeout { .. } => Exit::Timeout,
            latency::Error::Mismatch(_) | latency::Error::UnexpectedCount(_) => Exit::Other,
        };
        Self::new(exit, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_in_milliseconds() {
        let mut histogram = histogram();
        for ms in 1..=1000 {
            record_latency(&mut histogram, Duration::from_millis(ms));
        }
        let found = percentiles(&histogram);
        let near = |found: f64, expected: f64| (found - expected).abs() <= expected / 500.0;
        assert!(
            near(found.p50, 500.0) && near(found.p99, 990.0) && near(found.max, 1000.0),
            "{found:?}"
        );
        assert_eq!(found.count, 1000);
        record_latency(&mut histogram, Duration::from_secs(1 << 20));
        assert!(percentiles(&histogram).max >= 3_600_000.0);
    }
}
