//! Windows over a topic with a long history.
use crate::{Place, start, table};
use client::producer::Record;
use mainstem_streams::{Topology, Tumbling, prelude::*, serde::Str};
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
const HOURS: i64 = 200;
/// How many records an hour has in each partition. So the partitions are not read at the same pace.
const RECORDS: [i64; 3] = [40, 15, 5];

/// Counts visits of each hour. Their keys change before, so the records of all partitions meet in
/// others.
fn per_hour(place: &Place) -> Topology {
    let builder = StreamsBuilder::new();
    builder
        .stream(&place.name("visits"), Consumed::with(Str, Str))
        .group_by(|_, page| page.clone(), Grouped::with(Str, Str))
        .windowed_by(Tumbling::of(HOUR).grace(Duration::from_secs(60)))
        .count(Materialized::named("per-hour"))
        .to_stream()
        .flat_map(|page, count| {
            page.map(|page| {
                (
                    format!("{} {}", page.key, page.window.start),
                    count.to_string(),
                )
            })
        })
        .to(&place.name("counts"), Produced::with(Str, Str));
    builder.build().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_record_is_too_late_because_another_partition_was_read_faster() {
    let place = Place::new().await;
    place.create("visits", 3).await;
    place.create("counts", 1).await;
    let hour = i64::try_from(HOUR.as_millis()).unwrap();
    let begin = 1_700_000_000_000 / hour * hour;
    for (partition, count) in (0..).zip(RECORDS) {
        for number in 0..HOURS * count {
            let record = Record {
                topic: &place.name("visits"),
                partition: Some(partition),
                timestamp: Some(begin + number * hour / count),
                value: Some(if number % 2 == 0 { b"home" } else { b"shop" }),
                ..Record::default()
            };
            place.producer.send(record).await.unwrap();
        }
    }

    place.producer.flush().await.unwrap();
    let application = start(&per_hour(&place), place.config("app"), &[]).await;
    let expected = HOURS * RECORDS.iter().sum::<i64>();
    let sum = |counts: &[(String, String)]| -> i64 {
        table(counts)
            .values()
            .map(|count| count.parse::<i64>().unwrap())
            .sum()
    };
    let counts = place
        .read_until("counts", |counts| sum(counts) >= expected)
        .await;
    assert_eq!(sum(&counts), expected);
    application.stop().await.unwrap();
}
