//! Records of 1 KiB to one partition and back with librdkafka, and once more with a reader that is
//! not the bottleneck.

use super::{Bench, Cost, FLUSHED, Server, plain_copy, thin::Connection};
use crate::{
    bench::{
        RECORD, RUN_TIMEOUT, client_of,
        results::{Row, Side},
    },
    interop::{process, provision::Tools},
};
use anyhow::{Result, ensure};

/// The name of a size of batches, and `batch.size`. The first is librdkafka's default, and the
/// second Java's.
pub(super) const BATCHES: [(&str, u32); 2] = [
    ("batches of 1 MB", 1_000_000),
    ("batches of 16 KiB", 16 << 10),
];
/// One pass of a reader takes a quarter of a second. That varies by a fifth, and is too short for
/// the kernel's count of processor time.
const PASSES: u64 = 4;

/// The rate and the processor time of one kind of work.
pub(super) fn rows(name: &str) -> [Row; 2] {
    [Row::rate(name, "MiB/s"), Row::cost(name, "CPU-s/GiB")]
}

pub(super) fn run(bench: &mut Bench<'_>, servers: &[Server]) -> Result<()> {
    let tools = bench.tools;
    let runs = bench.options.runs;
    let mib = bench.options.mib;
    for (batches, batch_bytes) in BATCHES {
        let rows = [
            "unflushed produce",
            "consume",
            "catch up from the page cache",
        ]
        .map(|work| rows(&format!("{work}, {batches}")));
        bench.rounds((servers, runs), rows.as_flattened(), |server, round| {
            let topic = format!("throughput.{batch_bytes}.{round}");
            let produced = fill(tools, server, (&topic, 1), batch_bytes, mib)?;
            let ((), consumed) = server
                .measure(|| (0..PASSES).try_for_each(|_| consume(tools, server, &topic, mib)))?;
            let ((), caught_up) =
                server.measure(|| (0..PASSES).try_for_each(|_| read_all(server, &topic, mib)))?;
            server.delete(&topic)?;
            Ok([
                produced.of_mib(mib),
                consumed.of_mib(PASSES * mib),
                caught_up.of_mib(PASSES * mib),
            ]
            .concat())
        })?;

        for _ in 0..runs {
            let costs = plain_copy::there_and_back(&bench.folder.join("copy"), mib)?;
            for (rows, cost) in [&rows[0], &rows[2]].into_iter().zip(costs) {
                rows.iter()
                    .zip(cost.of_mib(mib))
                    .for_each(|(row, value)| bench.results.add(row, Side::Limit, value));
            }
        }
    }

    let (batches, batch_bytes) = BATCHES[0];
    bench.rounds(
        (servers, runs),
        &rows(&format!("flushed produce, {batches}")),
        |server, round| {
            let topic = format!("throughput{FLUSHED}.{round}");
            let produced = fill(tools, server, (&topic, 1), batch_bytes, mib)?;
            server.delete(&topic)?;
            Ok(produced.of_mib(mib).into())
        },
    )
}

/// The records of so many MiB.
pub(super) fn count(mib: u64) -> u64 {
    (mib << 20) / RECORD
}

/// Creates a topic with so many partitions, and measures how it is filled.
pub(super) fn fill(
    tools: &Tools,
    server: &Server,
    (topic, partitions): (&str, u32),
    batch_bytes: u32,
    mib: u64,
) -> Result<Cost> {
    let leaders = server.create(topic, partitions)?;
    let mut producer = client_of(tools, &server.addresses.join(","));
    producer.args([
        "-P",
        "-t",
        topic,
        "-s",
        &RECORD.to_string(),
        "-c",
        &count(mib).to_string(),
        "-a",
        "-1",
    ]);
    producer.args([
        "-X",
        &format!("batch.size={batch_bytes}"),
        "-X",
        "linger.ms=5",
    ]);

    // The library's default, which this program raises. Its own memory would be what is measured.
    producer.args(["-X", "queue.buffering.max.messages=100000"]);

    // Its exit code also counts events that nobody has read.
    let (outcome, cost) = server.measure(|| process::capture(&mut producer, b"", RUN_TIMEOUT))?;
    let ends = (0..)
        .zip(&leaders)
        .map(|(index, leader)| Connection::to(leader)?.end_offset(topic, index));
    let stored = ends.sum::<Result<i64>>()? - i64::from(partitions);
    ensure!(
        stored == count(mib) as i64,
        "{stored} of {} records are stored: {outcome}",
        count(mib)
    );
    Ok(cost)
}

fn consume(tools: &Tools, server: &Server, topic: &str, mib: u64) -> Result<()> {
    let mut consumer = client_of(tools, &server.addresses[0]);
    consumer.args([
        "-C",
        "-t",
        topic,
        "-p",
        "0",
        "-o",
        "1",
        "-c",
        &count(mib).to_string(),
    ]);

    // By default it rests for a second whenever its queue is full.
    consumer.args([
        "-X",
        "fetch.queue.backoff.ms=1",
        "-X",
        "fetch.wait.max.ms=10",
    ]);

    let said = process::capture(&mut consumer, b"", RUN_TIMEOUT)?.ok()?;
    let expected = format!("{} messages ({} bytes) consumed", count(mib), mib << 20);
    ensure!(said.contains(&expected), "not all was consumed: {said}");
    Ok(())
}

/// Reads what [`fill`] has written to one partition.
pub(super) fn read_all(server: &Server, topic: &str, mib: u64) -> Result<()> {
    let mut connection = Connection::to(&server.addresses[0])?;
    let mut offset = 1;
    let mut bytes = 0;
    while offset <= count(mib) as i64 {
        let (next, fetched) = connection.fetch(topic, offset)?;
        ensure!(next > offset, "`{topic}` has nothing at offset {offset}");
        (offset, bytes) = (next, bytes + fetched as u64);
    }
    ensure!(
        bytes >= mib << 20,
        "only {bytes} bytes of `{topic}` were read"
    );
    Ok(())
}
