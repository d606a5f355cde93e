//! Instances while they run: their pace, their topics, their health, their standbys and their end.

pub(crate) mod backlog;
mod buffers;
mod fencing;
mod guide;
mod handle;
mod late;
pub(crate) mod refusals;
pub(crate) mod standbys;
mod stopping;
mod topics;
pub(crate) mod watermarks;

use crate::{LIMIT, Place, settings, start, wait_for};
use client::producer::Record;
use mainstem_streams::{Handle, Health, Topology, prelude::*, serde::Str};

/// A place with the topics `in` and `out`.
pub(crate) async fn place(partitions: i32) -> Place {
    let place = Place::new().await;
    place.create("in", partitions).await;
    place.create("out", 1).await;
    place
}

fn copy() -> Topology {
    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, Str))
        .to("out", Produced::with(Str, Str));
    builder.build().unwrap()
}

/// Counts the records of each key in the store `counts`.
fn count() -> Topology {
    count_between("in", "out")
}

fn count_between(input: &str, output: &str) -> Topology {
    let builder = StreamsBuilder::new();
    let grouped = builder
        .stream(input, Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    let counts = grouped.count(Materialized::named("counts")).to_stream();
    counts
        .map_values(|_, count| count.to_string())
        .to(output, Produced::with(Str, Str));
    builder.build().unwrap()
}

/// Records with the keys `k0`, `k1` and so on.
fn keys(count: usize) -> impl Iterator<Item = (String, String)> {
    (0..count).map(|number| (format!("k{number}"), "x".to_owned()))
}

/// Sends records with their timestamps.
async fn send_at(
    place: &Place,
    topic: &str,
    records: impl IntoIterator<Item = (Option<String>, String, i64)>,
) {
    let topic = &place.name(topic);
    for (key, value, time) in records {
        let key = key.as_deref().map(str::as_bytes);
        let value = Some(value.as_bytes());
        place
            .producer
            .send(Record {
                topic,
                key,
                value,
                timestamp: Some(time),
                ..Record::default()
            })
            .await
            .unwrap();
    }
    place.producer.flush().await.unwrap();
}

async fn becomes(handle: &Handle, health: Health) {
    wait_for(&health.to_string(), || {
        (handle.health() == health).then_some(())
    })
    .await;
}

/// Waits until an instance fails, and returns the text of its error.
async fn failure(handle: &Handle) -> String {
    let ended = tokio::time::timeout(LIMIT, handle.wait())
        .await
        .expect("the instance fails");
    assert_eq!(handle.health(), Health::Failed);
    ended.unwrap_err().to_string()
}

/// The sum of all samples of a metric whose line has this text.
fn metric(handle: &Handle, text: &str) -> i64 {
    let page = handle.metrics();
    let samples = page
        .lines()
        .filter(|line| !line.starts_with('#') && line.contains(text));
    samples
        .map(|line| line.rsplit(' ').next().unwrap().parse::<i64>().unwrap())
        .sum()
}
