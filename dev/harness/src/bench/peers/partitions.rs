//! One node with many partitions: to create them, to write to all in turn, to stop, and to start
//! again. Each is measured once.

use super::{
    Bench, Server,
    requests::{self, CONNECTIONS, Producer},
    thin::{self, Connection},
};
use crate::{
    bench::{jit, results::Row},
    interop::broker::Broker,
};
use anyhow::{Result, ensure};
use std::{fs, time::Instant};

/// Apache Kafka refuses a topic whose creation takes more than 10,000 records of metadata.
pub(super) const PER_TOPIC: u32 = 1000;

/// The broker is gone afterwards, with its data.
pub(super) fn run(bench: &mut Bench<'_>, mut broker: Broker) -> Result<()> {
    let server = Server::of(&broker);
    let count = bench.options.partitions;
    let topic = |first: u32| (format!("many.{first}"), PER_TOPIC.min(count - first));
    let topics: Vec<(String, u32)> = (0..count).step_by(PER_TOPIC as usize).map(topic).collect();
    let partitions = || {
        topics
            .iter()
            .flat_map(|(topic, count)| (0..*count).map(|index| (topic.as_str(), index)))
    };
    let time = bench.options.time;
    let name = |what: &str| {
        format!(
            "{} partitions: {what}",
            crate::bench::report::whole_number(count.into())
        )
    };
    let add = |bench: &mut Bench<'_>, what: &str, unit, value| {
        bench.add(&Row::cost(name(what), unit), server.kind, value);
    };

    let ((), created) = server.measure(|| {
        topics
            .iter()
            .try_for_each(|(topic, count)| server.create(topic, *count).map(drop))
    })?;
    add(bench, "create, and write to each", "s", created.seconds);

    let connections = CONNECTIONS.min(count) as usize;
    let mut clients: Vec<_> = (0..connections)
        .map(|first| Producer::new(partitions().skip(first).step_by(connections)))
        .collect();
    let (mut warm_up, _) = requests::drive(&server, &mut clients, time)?;
    super::warm_up::repeat(&server, bench.options.warm_up, |_| {
        requests::drive(&server, &mut clients, time).map(|(count, _)| warm_up += count)
    })?;
    let ((written, values), jit_share) = jit::share_during(&server.pids, || {
        requests::drive(&server, &mut clients, time)
    })?;
    let row = Row::cost(name("unflushed single records"), "CPU-µs");
    bench.add(&row, server.kind, values[1]);
    bench.add_jit_share(&row, server.kind, jit_share);

    let begun = Instant::now();
    broker.stop()?;
    add(bench, "orderly stop", "s", begun.elapsed().as_secs_f64());
    ensure!(
        server.data.join(".kafka_cleanshutdown").exists(),
        "the stop of {} was not orderly",
        server.kind.name()
    );

    broker.restart_watched(|begun, _| {
        topics.iter().try_for_each(|(topic, count)| {
            thin::write_to_each(&server.addresses, topic, *count).map(drop)
        })?;
        add(
            bench,
            "start, and write to each",
            "s",
            begun.elapsed().as_secs_f64(),
        );
        Ok(())
    })?;
    let mut connection = Connection::to(&broker.address)?;
    let stored = partitions()
        .map(|(topic, index)| connection.end_offset(topic, index))
        .sum::<Result<i64>>()?;
    let expected = 2 * i64::from(count) + warm_up + written;
    // A request that has timed out may have been written.
    ensure!(
        stored >= expected,
        "{stored} of {expected} records are stored"
    );
    broker.kill()?;
    Ok(fs::remove_dir_all(&server.data)?)
}
