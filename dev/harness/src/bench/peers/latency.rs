//! The time from a producer to a consumer, at a steady rate.
//!
//! It counts from when a record was due, not from when it was sent. So a broker that holds the
//! producer up pays for all records that waited.

use super::{
    Bench, Cost, Server,
    thin::{self, Connection},
    throughput,
};
use crate::{bench::results::Row, interop::broker::Kind};
use anyhow::{Result, anyhow, ensure};
use rustix::fs::{Advice, fadvise};
use std::{
    collections::HashMap,
    fs::{self, File},
    sync::OnceLock,
    thread,
    time::{Duration, Instant},
};

const TOPIC: &str = "latency";
const COLD_TOPIC: &str = "cold";
/// One pass from the disk is too short for a 99th percentile.
const COLD_PASSES: u64 = 3;
/// The warm-up is so many times as long as a round.
const WARM_UP: u32 = 10;
const WARM_UP_RATE: u32 = 10_000;
/// As in Java's producer.
const MAX_IN_FLIGHT: usize = 5;
const MAX_BATCH_RECORDS: u32 = 1000;
/// After so long without the records that were acknowledged, they count as lost.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn run(bench: &mut Bench<'_>, servers: &[Server]) -> Result<()> {
    let runs = bench.options.runs;
    let mib = bench.options.mib;
    steady(bench, (servers, runs), "unflushed ", 1000)?;
    for server in servers {
        throughput::fill(
            bench.tools,
            server,
            (COLD_TOPIC, 1),
            throughput::BATCHES[0].1,
            mib,
        )?;
    }

    let [rate, cost] = throughput::rows("catch up from the disk");
    let rows = [
        rate,
        cost,
        Row::cost("unflushed end to end at 1,000/s meanwhile, p99", "ms"),
    ];
    bench.rounds((servers, runs), &rows, |server, _| {
        let mut total = Cost {
            seconds: 0.0,
            processor_seconds: 0.0,
        };
        let mut meanwhile = Vec::new();
        for _ in 0..COLD_PASSES {
            evict(server, COLD_TOPIC)?;
            let ((), cost) = thread::scope(|scope| {
                let reader = scope
                    .spawn(|| server.measure(|| throughput::read_all(server, COLD_TOPIC, mib)));
                meanwhile.extend(latencies(&server.addresses[0], 1000, |_| {
                    reader.is_finished()
                })?);
                reader
                    .join()
                    .map_err(|_| anyhow!("the reader has panicked"))?
            })?;
            total.seconds += cost.seconds;
            total.processor_seconds += cost.processor_seconds;
        }

        let ([rate, cost], [_, p99]) = (total.of_mib(COLD_PASSES * mib), percentiles(meanwhile));
        Ok(vec![rate, cost, p99])
    })?;
    servers
        .iter()
        .try_for_each(|server| server.delete(COLD_TOPIC))
}

/// The median and the 99th percentile at so many records a second, which are whole thousands.
pub(super) fn steady(
    bench: &mut Bench<'_>,
    turns: (&[Server], u32),
    prefix: &str,
    rate: u32,
) -> Result<()> {
    let rows = ["p50", "p99"].map(|name| {
        Row::cost(
            format!("{prefix}end to end at {},000/s, {name}", rate / 1000),
            "ms",
        )
    });
    let time = bench.options.time;
    bench.rounds(turns, &rows, |server, _| {
        let leader = thin::write_to_each(&server.addresses, TOPIC, 1)?.remove(0);
        Ok(percentiles(latencies(&leader, rate, |elapsed| elapsed >= time)?).into())
    })
}

/// Creates the topic. A JVM also gets so many produce and fetch requests that it compiles their
/// paths, which rows with few requests would not make it do.
pub(super) fn prepare(server: &Server, round_time: Duration) -> Result<()> {
    let leader = server.create(TOPIC, 1)?.remove(0);
    if server.kind == Kind::Kafka {
        latencies(&leader, WARM_UP_RATE, |elapsed| {
            elapsed >= WARM_UP * round_time
        })?;
    }
    Ok(())
}

/// Takes the records of a topic's first partition out of the page cache.
pub(super) fn evict(server: &Server, topic: &str) -> Result<()> {
    for entry in fs::read_dir(server.data.join(format!("{topic}-0")))? {
        // Other files, such as snapshots, come and go while the broker runs.
        let path = entry?.path();
        if path
            .extension()
            .is_none_or(|kind| kind != "log" && kind != "index")
        {
            continue;
        }

        let file = File::open(&path).map_err(|error| anyhow!("{}: {error}", path.display()))?;
        file.sync_data()?;
        fadvise(&file, 0, None, Advice::DontNeed)?;
    }
    Ok(())
}

/// The median and the 99th percentile, in milliseconds.
fn percentiles(mut latencies: Vec<Duration>) -> [f64; 2] {
    latencies.sort_unstable();
    [50, 99].map(|percent| latencies[latencies.len() * percent / 100].as_secs_f64() * 1e3)
}

fn latencies(
    leader: &str,
    rate: u32,
    is_over: impl Fn(Duration) -> bool + Send,
) -> Result<Vec<Duration>> {
    let producer = Connection::to(leader)?;
    let mut consumer = Connection::to(leader)?;
    let first = consumer.end_offset(TOPIC, 0)?;
    let schedule = Schedule {
        begun: Instant::now(),
        rate,
    };
    let sent = OnceLock::new();
    let mut latencies = Vec::new();
    thread::scope(|scope| {
        scope.spawn(|| sent.set(produce(producer, schedule, is_over)));
        loop {
            let received = latencies.len() as u32;
            match sent.get() {
                Some(Err(error)) => return Err(anyhow!("{error:#}")),
                Some(Ok(count)) if *count == received => return Ok(()),
                _ => ensure!(
                    schedule.due(received).elapsed() < TIMEOUT,
                    "record {received} does not arrive"
                ),
            }
            let (next, _) = consumer.fetch(TOPIC, first + i64::from(received))?;
            let now = Instant::now();
            latencies
                .extend((received..(next - first) as u32).map(|record| now - schedule.due(record)));
        }
    })?;
    Ok(latencies)
}

#[derive(Clone, Copy)]
struct Schedule {
    begun: Instant,
    rate: u32,
}

impl Schedule {
    fn due(self, record: u32) -> Instant {
        self.begun + Duration::from_secs(record.into()) / self.rate
    }
}

/// Sends all records that are due in one batch, whenever a request may be sent. Returns how many
/// were acknowledged.
fn produce(
    mut connection: Connection,
    schedule: Schedule,
    is_over: impl Fn(Duration) -> bool,
) -> Result<u32> {
    let mut requests = HashMap::new();
    let mut sent = 0;
    let mut in_flight = 0;
    while sent == 0 || !is_over(schedule.due(sent) - schedule.begun) {
        if in_flight == MAX_IN_FLIGHT {
            connection.receive()?.skip_to_partition()?.no_error()?;
            in_flight -= 1;
        }
        thread::sleep(schedule.due(sent).saturating_duration_since(Instant::now()));
        let now = Instant::now();
        let count = (1..MAX_BATCH_RECORDS)
            .find(|count| schedule.due(sent + count) > now)
            .unwrap_or(MAX_BATCH_RECORDS);
        connection.send(
            requests
                .entry(count)
                .or_insert_with(|| thin::produce(TOPIC, &[0], &thin::batch(count as i32, None))),
        )?;
        (sent, in_flight) = (sent + count, in_flight + 1);
    }

    (0..in_flight).try_for_each(|_| {
        connection
            .receive()?
            .skip_to_partition()?
            .no_error()
            .map(drop)
    })?;
    Ok(sent)
}
