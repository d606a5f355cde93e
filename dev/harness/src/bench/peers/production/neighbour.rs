//! What a steady load over many partitions does to small transactions on another topic, which has
//! the broker's defaults. Each row is measured once.

use super::{Site, java::Command};
use crate::bench::{
    device::DeviceWrites,
    peers::{
        Bench, Server,
        partitions::PER_TOPIC,
        thin::{self, Connection},
    },
    report::whole_number,
    results::Row,
};
use anyhow::{Result, ensure};
use std::{
    thread,
    time::{Duration, Instant},
};

const TOPIC: &str = "neighbour";
const BYTES_PER_SECOND: f64 = 100e6;
/// They make a batch of 16 KiB.
const BATCH_RECORDS: i32 = 150;
const PARTITIONS_PER_REQUEST: usize = 8;
const MAX_IN_FLIGHT: usize = 5;

/// The topics that get the load, each with its number of partitions.
type Topics = Vec<(String, u32)>;

pub(super) fn run(bench: &mut Bench<'_>, site: &Site) -> Result<()> {
    let many = bench.options.partitions;
    let some = many.div_ceil(10);
    // At the default size, that is more than twice what Mainstem leaves without a checkpoint.
    let bytes = (bench.options.mib << 20) * 5 / 2;
    for server in &site.servers {
        server.create_with(TOPIC, 1, None)?;
    }

    for (partitions, is_flushed) in [(some, false), (some, true), (many, false)] {
        let remark = if is_flushed {
            ", flushed here and not on Kafka"
        } else {
            ""
        };
        let name = format!(
            "100 MB/s over {} partitions{remark}",
            whole_number(partitions.into())
        );
        if !bench.options.wants_row(&name) {
            continue;
        }

        for server in &site.servers {
            let topics = create(server, partitions, is_flushed)?;
            // What was written before would be flushed meanwhile.
            rustix::fs::sync();

            let [slowest, rate] = beside_transactions(site, server, &topics, bytes)?;
            let mut add = |row: Row, value| bench.add(&row, server.kind, value);
            add(
                Row::cost(format!("{name}: a neighbour's slowest transaction"), "ms"),
                slowest,
            );
            add(
                Row::rate(format!("{name}: the load that is reached"), "MB/s"),
                rate,
            );

            if partitions == some
                && !is_flushed
                && let Some(flushes) = flushes_per_gib(server, &topics, bytes)?
            {
                add(
                    Row::cost(format!("{name}: flushes of the disk"), "per GiB"),
                    flushes,
                );
            }
        }
        bench.results.save()?;
    }
    Ok(())
}

fn create(server: &Server, partitions: u32, is_flushed: bool) -> Result<Topics> {
    let mut topics = Vec::new();
    for first in (0..partitions).step_by(PER_TOPIC as usize) {
        let topic = format!("load.{partitions}.{is_flushed}.{first}");
        let count = PER_TOPIC.min(partitions - first);
        if is_flushed {
            server.create_with(&topic, count, None)?;
        } else {
            server.create(&topic, count)?;
        }
        topics.push((topic, count));
    }
    Ok(topics)
}

/// Returns the milliseconds of the slowest transaction, and the MB a second that the load reaches.
fn beside_transactions(
    site: &Site,
    server: &Server,
    topics: &Topics,
    bytes: u64,
) -> Result<[f64; 2]> {
    let listener = site.listener(server, false);
    site.java
        .run(&listener, TOPIC, Command::BeginTransactions)?;

    let ((), cost) = server.measure(|| write_steadily(server, topics, bytes))?;
    let slowest = site.java.run(&listener, TOPIC, Command::EndTransactions)?;
    Ok([slowest, bytes as f64 / 1e6 / cost.seconds])
}

/// Returns the flushes of the device for each GiB of the load, if the system counts them. The
/// neighbour rests, because each of its transactions has flushes of its own.
fn flushes_per_gib(server: &Server, topics: &Topics, bytes: u64) -> Result<Option<f64>> {
    let before = DeviceWrites::read(&server.data);
    write_steadily(server, topics, bytes)?;
    let after = DeviceWrites::read(&server.data);

    let gib = bytes as f64 / f64::from(1 << 30);
    Ok(before
        .zip(after)
        .map(|(before, after)| (after.flushes - before.flushes) / gib))
}

/// Writes to all partitions in turn, and fails unless each batch is acknowledged.
fn write_steadily(server: &Server, topics: &Topics, bytes: u64) -> Result<()> {
    let batch = thin::batch(BATCH_RECORDS, None);
    let indexes = Vec::from_iter(0..PER_TOPIC);
    let requests = topics.iter().flat_map(|(topic, count)| {
        let chunks = indexes[..*count as usize].chunks(PARTITIONS_PER_REQUEST);
        chunks.map(move |partitions| (topic, partitions))
    });

    let mut connection = Connection::to(&server.addresses[0])?;
    let begun = Instant::now();
    let mut sent = 0;
    let mut in_flight = 0;
    for (topic, partitions) in requests.cycle() {
        if sent >= bytes {
            break;
        }
        if in_flight == MAX_IN_FLIGHT {
            receive_acknowledgement(&mut connection)?;
            in_flight -= 1;
        }

        let due = Duration::from_secs_f64(sent as f64 / BYTES_PER_SECOND);
        thread::sleep(due.saturating_sub(begun.elapsed()));
        connection.send(&thin::produce(topic, partitions, &batch))?;
        sent += (partitions.len() * batch.len()) as u64;
        in_flight += 1;
    }
    (0..in_flight).try_for_each(|_| receive_acknowledgement(&mut connection))
}

fn receive_acknowledgement(connection: &mut Connection) -> Result<()> {
    for (partition, code) in connection.receive()?.produce_codes()? {
        ensure!(
            code == 0,
            "partition {partition} answers with error code {code}"
        );
    }
    Ok(())
}
