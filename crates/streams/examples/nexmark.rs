//! What stream processing costs, after queries of the benchmark Nexmark.
//!
//! ```text
//! nexmark generate HOST:PORT EVENTS
//! nexmark run HOST:PORT EVENTS QUERY FOLDER
//! nexmark calls HOST:PORT EVENTS
//! ```
//!
//! `run` prints the processor seconds from the first fifth of the events to the last one, and the most memory it had, in KiB.
//! `calls` awaits a call of 20 ms for each bid, and prints how many results it has had per second in the same span.

use anyhow::{Context as _, Result, bail};
use bytes::{Buf as _, BufMut as _, Bytes};
use client::{
    Cluster, Producer,
    producer::{self, Record},
};
use mainstem_streams::{
    Application, BoxError, Concurrency, Config, Hopping, JoinWindows, Processor, ProcessorContext,
    SessionWindows, State, Store, StreamJoined, StreamRecord, Topology, Tumbling,
    backend::Disk,
    prelude::*,
    serde::{I64, Serde, SerdeError},
};
use std::{
    env, fs,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tokio::sync::Notify;

const WINDOW: Duration = Duration::from_secs(10);
const GRACE: Duration = Duration::from_secs(60);
/// Bids for each auction on average, and how many auctions are open.
const BIDS: u64 = 100;
const OPEN: u64 = 1000;
/// Bids in a millisecond.
const PACE: u64 = 10;
/// How long a call takes, and how many each task makes at once.
const CALL: Duration = Duration::from_millis(20);
const CALLS: usize = 512;

#[derive(Clone)]
struct Bid {
    bidder: i64,
    price: i64,
    text: Bytes,
}

struct BidSerde;

impl Serde<Bid> for BidSerde {
    fn serialize(&self, _: &str, bid: &Bid) -> Result<Bytes, SerdeError> {
        let mut bytes = Vec::with_capacity(16 + bid.text.len());
        bytes.put_i64(bid.bidder);
        bytes.put_i64(bid.price);
        bytes.put_slice(&bid.text);
        Ok(bytes.into())
    }

    fn deserialize(&self, _: &str, bytes: &Bytes) -> Result<Bid, SerdeError> {
        let mut bytes = bytes.clone();
        Ok(Bid {
            bidder: bytes.try_get_i64()?,
            price: bytes.try_get_i64()?,
            text: bytes,
        })
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["generate", address, events] => generate(address, events.parse()?).await,
        ["run", address, events, query, folder] => {
            run(address, events.parse()?, query, folder).await
        }
        ["calls", address, events] => calls(address, events.parse()?).await,
        _ => bail!("see the first lines of this program for its arguments"),
    }
}

/// Writes bids to `bids`, and each auction to `auctions` when it opens. The key of both is the auction.
async fn generate(address: &str, events: u64) -> Result<()> {
    let cluster = Cluster::connect(address).await?;
    let producer = Producer::new(&cluster, producer::Config::default());
    let now = u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?;
    let mut random = 1_u64;
    for number in 0..events {
        let timestamp = Some(i64::try_from(now - (events - number) / PACE)?);
        let newest = OPEN + number / BIDS;
        if number.is_multiple_of(BIDS) {
            let auction = newest.to_be_bytes();
            let (key, value) = (Some(&auction[..]), Some(&auction[..]));
            producer
                .send(Record {
                    topic: "auctions",
                    key,
                    value,
                    timestamp,
                    ..Record::default()
                })
                .await?;
        }
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let auction = (newest - (random >> 33) % OPEN).to_be_bytes();
        let mut value = [b'x'; 100];
        value[..8].copy_from_slice(&(random >> 40).to_be_bytes());
        value[8..16].copy_from_slice(&(random >> 50).to_be_bytes());
        let (key, value) = (Some(&auction[..]), Some(&value[..]));
        producer
            .send(Record {
                topic: "bids",
                key,
                value,
                timestamp,
                ..Record::default()
            })
            .await?;
    }
    Ok(producer.flush().await?)
}

/// Counts bids as they come, and measures.
struct Meter {
    events: u64,
    seen: AtomicU64,
    /// Processor time at the first fifth, in hundredths of a second.
    began: AtomicU64,
    end: Notify,
}

impl Meter {
    fn count(&self) {
        let seen = self.seen.fetch_add(1, Ordering::Relaxed) + 1;
        if seen == self.events / 5 {
            self.began
                .store(processor_time().unwrap_or_default(), Ordering::Relaxed);
        }
        if seen == self.events {
            self.end.notify_one();
        }
    }
}

/// User and system time of this process.
fn processor_time() -> Option<u64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let fields = stat.rsplit(") ").next()?.split(' ').skip(11).take(2);
    Some(fields.filter_map(|field| field.parse::<u64>().ok()).sum())
}

async fn run(address: &str, events: u64, query: &str, folder: &str) -> Result<()> {
    let meter = Arc::new(Meter {
        events,
        seen: AtomicU64::new(0),
        began: AtomicU64::new(0),
        end: Notify::new(),
    });
    let state = State::new(Disk::open(folder, 64 << 20).map_err(mainstem_streams::Error::State)?);
    let config = Config {
        state,
        ..Config::new(format!("rust-{query}-{}", std::process::id()), address)?
    };
    let application = Application::start(&topology(query, &meter)?, config).await?;
    application.run_until(meter.end.notified()).await?;
    let took =
        processor_time().context("no /proc/self/stat")? - meter.began.load(Ordering::Relaxed);
    let status = fs::read_to_string("/proc/self/status")?;
    let memory = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .context("no VmHWM")?;
    println!(
        "{} {}",
        took as f64 / 100.0,
        memory.trim().trim_end_matches(" kB")
    );
    Ok(())
}

async fn calls(address: &str, events: u64) -> Result<()> {
    let (marks, end) = (
        Arc::new([OnceLock::new(), OnceLock::new()]),
        Arc::new(Notify::new()),
    );
    let (seen, times, ended) = (AtomicU64::new(0), Arc::clone(&marks), Arc::clone(&end));
    let builder = StreamsBuilder::new();
    builder
        .stream("bids", Consumed::with(I64, BidSerde))
        .map_values_async(Concurrency::of(CALLS), |_, bid| async move {
            tokio::time::sleep(CALL).await;
            Ok::<_, BoxError>(bid.price)
        })
        .peek(move |_, _| {
            let seen = seen.fetch_add(1, Ordering::Relaxed) + 1;
            if seen == events / 5 {
                times[0].get_or_init(Instant::now);
            }
            if seen == events {
                times[1].get_or_init(Instant::now);
                ended.notify_one();
            }
        })
        .to("out", Produced::with(I64, I64));
    let config = Config::new(format!("rust-calls-{}", std::process::id()), address)?;
    Application::start(&builder.build()?, config)
        .await?
        .run_until(end.notified())
        .await?;
    let (began, ended) = marks[0]
        .get()
        .zip(marks[1].get())
        .context("too few events")?;
    println!(
        "{:.0}",
        (events - events / 5) as f64 / ended.duration_since(*began).as_secs_f64()
    );
    Ok(())
}

/// Keeps the highest price of each auction, and forwards those that raise it.
struct Raises(Store<i64, i64>);

impl Processor<i64, Bid> for Raises {
    type Key = i64;
    type Value = i64;

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, i64, i64>,
        record: StreamRecord<i64, Bid>,
    ) -> Result<(), BoxError> {
        let (Some(auction), Some(Bid { price, .. })) = (record.key, &record.value) else {
            return Ok(());
        };
        let price = *price;
        if self
            .0
            .get(context, &auction)?
            .is_some_and(|highest| highest >= price)
        {
            return Ok(());
        }
        self.0.put(context, &auction, Some(&price))?;
        context.forward(record.with_value(Some(price)))
    }
}

fn topology(query: &str, meter: &Arc<Meter>) -> Result<Topology> {
    let builder = StreamsBuilder::new();
    let meter = Arc::clone(meter);
    let bids = builder
        .stream("bids", Consumed::with(I64, BidSerde))
        .peek(move |_, _| meter.count());
    let bids_out = || Produced::with(I64, BidSerde);
    let grouped = || bids.group_by_key(Grouped::with(I64, BidSerde));
    let numbers = |results: KStream<i64, i64>| results.to("out", Produced::with(I64, I64));
    match query {
        "pass" => bids.to("out", bids_out()),
        "convert" => {
            let converted = bids.map_values(|_, bid| Bid {
                price: bid.price * 908 / 1000,
                ..bid.clone()
            });
            converted.to("out", bids_out());
        }
        "filter" => {
            bids.filter(|auction, _| auction.is_some_and(|auction| auction % 123 == 0))
                .to("out", bids_out());
        }
        "highest" => numbers(
            grouped()
                .windowed_by(Tumbling::of(WINDOW).grace(GRACE))
                .aggregate(
                    || 0,
                    |_, bid, highest: i64| highest.max(bid.price),
                    Materialized::named("highest").values(I64),
                )
                .to_stream()
                .flat_map(|window, highest| Some((window?.key, *highest))),
        ),
        "hot" => numbers(
            grouped()
                .windowed_by(Hopping::of(WINDOW, WINDOW / 5).grace(GRACE))
                .count(Materialized::named("hot"))
                .to_stream()
                .flat_map(|window, count| Some((window?.key, *count))),
        ),
        "sessions" => numbers(
            grouped()
                .windowed_by(SessionWindows::of(WINDOW / 10).grace(GRACE))
                .count(Materialized::named("sessions"))
                .to_stream()
                .flat_map(|session, count| Some((session?.key, *count))),
        ),
        "join" => {
            let auctions = builder.stream("auctions", Consumed::with(I64, I64));
            let joined = StreamJoined::with(I64, BidSerde, I64).name("join");
            let windows = JoinWindows::of(WINDOW).grace(GRACE);
            numbers(bids.join_stream(&auctions, windows, joined, |_, bid, _| bid.price));
        }
        "processor" => {
            let highest = Store::new("highest", I64, I64);
            builder.add_store(&highest);
            numbers(bids.process_values(&["highest"], move || Raises(highest.clone())));
        }
        _ => bail!("no query `{query}`"),
    }
    Ok(builder.build()?)
}
