//! Our client for Rust beside Confluent's, on one partition of our broker.
//!
//! Both get the same settings, and each reads what it has written. The processor time is that of
//! the client's whole process.

use super::{
    RUN_TIMEOUT, processor_seconds_of_children,
    results::{Part, Results, Row, Side, in_turns},
};
use crate::{
    interop::{
        broker::{self, Broker, Kind},
        confluent_rust, process, provision,
    },
    steps,
};
use anyhow::{Result, bail};
use std::{fs, process::Command, time::Instant};

const CLIENTS: [(Side, &str); 2] = [
    (Side::Mainstem, "mainstem_perf"),
    (Side::Peer, "confluent_perf"),
];
const ROUNDS: u32 = 3;
const RECORD_BYTES: &str = "100";
const PRODUCER: [&str; 4] = [
    "acks=all",
    "enable.idempotence=true",
    "linger.ms=5",
    "batch.size=262144",
];
const CONSUMER: [&str; 2] = ["check.crcs=true", "max.partition.fetch.bytes=1048576"];

pub(super) fn run(arguments: &[String]) -> Result<()> {
    let records: u32 = match arguments {
        [] => 5_000_000,
        [option, records] if option == "--records" => records.parse()?,
        _ => bail!("the only option is --records N"),
    };
    let tools = provision::provision(&[])?;
    let programs = confluent_rust::build_benchmarks(&tools)?;
    broker::build()?;

    let folder = tools.run_folder("bench-rust-clients");
    let broker = Broker::start(
        &tools,
        Kind::Mainstem,
        &folder,
        &[("mainstem.durability", "os")],
    )?;
    let mut results = Results::new(Part {
        name: "rust-clients",
        peer: "confluent-kafka 1.0.0",
        limit: "",
    });

    for round in 0..ROUNDS {
        for &(side, program) in in_turns(round, &CLIENTS) {
            let topic = format!("{program}-{round}");
            let create = [
                "topic",
                "create",
                &topic,
                "--partitions",
                "1",
                "-b",
                &broker.address,
            ];
            steps::quiet(process::command(broker::binary()).args(create))?;

            let producer = [&[RECORD_BYTES][..], &PRODUCER].concat();
            for (verb, settings) in [("produce", &producer[..]), ("consume", &CONSUMER)] {
                let mut client = process::command(programs.join(program));
                client
                    .args([verb, &broker.address, &topic, &records.to_string()])
                    .args(settings);

                let name = format!("{verb} records of {RECORD_BYTES} bytes");
                for (unit, seconds) in measure(&mut client)? {
                    results.add(&Row::rate(&name, unit), side, f64::from(records) / seconds);
                }
            }
        }
    }

    drop(broker);
    fs::remove_dir_all(folder)?;
    results.finish()
}

/// Returns the seconds and the processor seconds of a client, each with the unit of its rate.
fn measure(client: &mut Command) -> Result<[(&'static str, f64); 2]> {
    /// The kernel counts no less.
    const TICK: f64 = 0.01;

    let before = processor_seconds_of_children()?;
    let begun = Instant::now();
    process::capture(client, b"", RUN_TIMEOUT)?.ok()?;
    let used = processor_seconds_of_children()? - before;
    Ok([
        ("records/s", begun.elapsed().as_secs_f64()),
        ("records per CPU-s", used.max(TICK)),
    ])
}
