//! The lines of Rust in the guide's pages on processors, joins and async calls.

#![allow(dead_code, reason = "most of these are only compiled")]

use mainstem_streams::{
    AsyncProcessor, BoxError, Clock, Concurrency, Error, JoinWindows, Processor, ProcessorContext,
    Setup, Store, StreamJoined, StreamRecord, TestDriver, Timer, Tumbling, WindowStore,
    prelude::*,
    serde::{I64, Str, Unavailable},
};
use std::{io, time::Duration};

const HOUR: i64 = 3_600_000;

struct Deduplicate {
    seen: WindowStore<String, i64>,
}

impl Processor<String, String> for Deduplicate {
    type Key = String;
    type Value = String;

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        event: StreamRecord<String, String>,
    ) -> Result<(), BoxError> {
        let (Some(id), time) = (&event.key, event.timestamp) else {
            return context.forward(event);
        };
        if self
            .seen
            .windows_of(id, time - HOUR..=time + HOUR)
            .next(context)?
            .is_some()
        {
            return Ok(());
        }
        self.seen.put(context, id, time, Some(&time))?;
        context.forward(event)
    }
}

#[test]
fn the_processor_of_the_guide_removes_duplicates() -> Result<(), Error> {
    let builder = StreamsBuilder::new();
    let seen = WindowStore::new("seen", Str, I64, Duration::from_secs(2 * 3600));
    builder.add_window_store(&seen);
    builder
        .stream("events", Consumed::with(Str, Str))
        .process_values(&["seen"], move || Deduplicate { seen: seen.clone() })
        .to("unique", Produced::with(Str, Str));

    let mut driver = TestDriver::new(&builder.build()?)?;
    for time in [0, 1, HOUR + 1] {
        driver
            .input("events", Str, Str)
            .send("id", time.to_string(), time)?;
    }
    assert_eq!(
        driver.output("unique", Str, Str).values()?,
        ["0", "3600001"]
    );
    Ok(())
}

struct Totals {
    totals: Store<String, i64>,
}

impl Processor<String, i64> for Totals {
    type Key = String;
    type Value = i64;

    fn process(
        &mut self,
        _: &mut ProcessorContext<'_, '_, String, i64>,
        _: StreamRecord<String, i64>,
    ) -> Result<(), BoxError> {
        Ok(())
    }

    fn init(&mut self, setup: &mut Setup<'_, '_>) {
        setup.schedule(Clock::WallTime, Duration::from_secs(60));
    }

    fn punctuate(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, i64>,
        _: Timer,
        time: i64,
    ) -> Result<(), BoxError> {
        let mut totals = self.totals.prefix("oslo/");
        while let Some((shop, total)) = totals.next(context)? {
            self.totals.delete(context, &shop)?;
            context.forward(Record::new(Some(shop), Some(total), time))?;
        }
        Ok(())
    }
}

fn sources_and_sinks(builder: &StreamsBuilder) {
    let orders = builder.stream_matching("orders-.*", Consumed::with(Str, Str));
    let by_length =
        Produced::with(Str, Str).partitioner(|order: &StreamRecord<String, String>, partitions| {
            order
                .key
                .as_ref()
                .map_or(0, |key| key.len() as u32 % partitions)
        });
    orders.to("all-orders", by_length);
}

fn streams(
    orders: &KStream<String, String>,
    payments: &KStream<String, i64>,
) -> KStream<String, String> {
    let windows = JoinWindows::of(Duration::from_secs(60)).grace(Duration::from_secs(10));
    let joined = StreamJoined::with(Str, Str, I64).name("paid");
    orders.left_join_stream(payments, windows, joined, |_, order, cents| match cents {
        Some(cents) => format!("{order}: {cents}"),
        None => format!("{order}: unpaid"),
    })
}

fn stream_and_table(
    builder: &StreamsBuilder,
    sales: &KStream<String, i64>,
) -> KStream<String, i64> {
    let history = Materialized::named("prices").versioned(Duration::from_secs(86_400));
    let prices = builder.table("prices", Consumed::with(Str, I64), history);
    let joined = Joined::new().name("priced").grace(Duration::from_secs(30));
    sales.join(&prices, joined, |_, pieces, price| pieces * price)
}

fn tables(
    people: &KTable<String, String>,
    cities: &KTable<String, String>,
) -> KTable<String, String> {
    people.named("homes").join_foreign(
        cities,
        |_, city| Some(city.clone()),
        Materialized::named("homes").values(Str),
        |city, country| format!("{city}, {country}"),
    )
}

fn cogroup(sales: &KStream<String, i64>, refunds: &KStream<String, i64>) {
    let revenue = sales
        .group_by_key(Grouped::with(Str, I64))
        .cogroup(|_, cents, sum| sum + cents)
        .cogroup(
            &refunds.group_by_key(Grouped::with(Str, I64)),
            |_, cents, sum| sum - cents,
        )
        .windowed_by(Tumbling::of(Duration::from_secs(3600)))
        .aggregate(|| 0, Materialized::named("revenue").values(I64));
    drop(revenue);
}

/// Stands for the client of a service.
#[derive(Clone)]
struct Geocoder;

impl Geocoder {
    async fn city_of(&self, address: &str) -> io::Result<String> {
        Ok(address.to_owned())
    }

    async fn disconnect(&self) {}
}

fn calls(builder: &StreamsBuilder, geocoder: Geocoder) {
    builder
        .stream("parcels", Consumed::with(Str, Str))
        .map_values_async(Concurrency::of(256), move |_, address| {
            let geocoder = geocoder.clone();
            async move { geocoder.city_of(&address).await }
        })
        .to("cities", Produced::with(Str, Str));
}

async fn city_of(geocoder: &Geocoder, address: &str) -> Result<String, BoxError> {
    geocoder
        .city_of(address)
        .await
        .map_err(|error| match error.kind() {
            io::ErrorKind::InvalidInput => error.into(),
            _ => Unavailable::new(error).into(),
        })
}

struct Locate(Geocoder);

impl AsyncProcessor<String, String> for Locate {
    type Key = String;
    type Value = String;

    async fn process(
        &self,
        parcel: StreamRecord<String, String>,
    ) -> Result<Vec<StreamRecord<String, String>>, BoxError> {
        let Some(address) = &parcel.value else {
            return Ok(Vec::new());
        };
        let city = city_of(&self.0, address).await?;
        Ok(vec![parcel.with_value(Some(city))])
    }

    async fn close(&self) {
        self.0.disconnect().await;
    }
}

#[test]
fn the_lines_of_the_pages_are_compiled() {
    let lines =
        |text: &str| -> String { text.lines().flat_map(|line| [line.trim(), "\n"]).collect() };
    let compiled = lines(include_str!("guide_operators.rs"));
    for page in [
        include_str!("../../../../docs/streams/processors.md"),
        include_str!("../../../../docs/streams/joins.md"),
        include_str!("../../../../docs/streams/async.md"),
    ] {
        let blocks = Vec::from_iter(
            page.split("```rust\n")
                .skip(1)
                .filter_map(|rest| rest.split("```").next()),
        );
        assert!(!blocks.is_empty());
        for block in blocks {
            assert!(compiled.contains(&lines(block)), "not compiled:\n{block}");
        }
    }
}
