//! What a throttled move of replicas costs producers: their p99 while nothing moves, and while the move runs.
//!
//! One partition with 256 MiB gets two more replicas, at 10 MiB/s. Producers write 2,000 records of 1 KiB a second to
//! another topic with `acks=all`. Medians of all runs are shown.

use super::{Metric, RUN_TIMEOUT, Scoreboard};
use crate::interop::{
    broker::{self, JAVA_RUNS_LONG, Kind},
    nodes::{Nodes, Setup},
    process,
    provision::{self, KAFKA, Need},
};
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::{
    fs,
    path::Path,
    thread,
    time::{Duration, Instant},
};

const RUNS: u32 = 3;
const MOVED_MIB: u64 = 256;
const THROTTLE: u64 = 10 << 20;
const QUIET: Metric = ("p99 of producers, quiet", "ms");
const MOVING: Metric = ("p99 of producers, during the move", "ms");
const RATE: Metric = ("rate of the move from its one source", "MiB/s");

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let kinds = match arguments {
        [] => vec![Kind::Mainstem, Kind::Kafka],
        [option, kind] if option == "--broker" => vec![Kind::parse(kind)?],
        _ => bail!("the only option is `--broker mainstem|kafka`"),
    };
    let tools = provision::provision(&[Need::Kafka])?;
    broker::build()?;

    let mut board = Scoreboard::default();
    for kind in kinds {
        let folder = tools.run_folder("bench-moves");
        let settings = &[
            ("default.replication.factor", "3"),
            ("min.insync.replicas", "1"),
        ];
        let nodes = Nodes::start(
            &tools,
            &folder,
            Setup {
                java: JAVA_RUNS_LONG,
                settings,
                ..Setup::of(kind)
            },
        )?;
        measure(&nodes, kind, &folder, &mut board)?;
        drop(nodes);
        fs::remove_dir_all(folder)?;
    }

    println!(
        "\n{}\n\n| what | unit | Mainstem | Apache Kafka {KAFKA} | ours : theirs |\n|---|---|---:|---:|---:|\n{}",
        broker::which_build(),
        board.rows()
    );
    Ok(())
}

fn measure(nodes: &Nodes, kind: Kind, folder: &Path, board: &mut Scoreboard) -> Result<()> {
    let run = |line: &str| {
        let mut command = process::command(broker::binary());
        command
            .current_dir(folder)
            .args(line.split(' '))
            .args(["--bootstrap-server", &nodes.bootstrap()]);
        process::capture(&mut command, b"", RUN_TIMEOUT)?.ok()
    };

    let p99 = || -> Result<f64> {
        let result: Value = serde_json::from_str(&run(
            "perf produce load --size 1024 --rate 2000 --records 16000 -o json",
        )?)?;
        result["latency_ms"]["p99"]
            .as_f64()
            .context("there is no p99")
    };
    run("topic create load --partitions 3")?;
    run("kafka-topics --create --topic bulk --replica-assignment 1")?;
    run(&format!(
        "perf produce bulk --size 1024 --records {}",
        MOVED_MIB << 10
    ))?;

    // Java compiles what it needs, and the new segments are written to the disk.
    p99()?;
    for _ in 0..RUNS {
        board.add(QUIET, kind, p99()?);
    }

    let plan = r#"{"version":1,"partitions":[{"topic":"bulk","partition":0,"replicas":[1,2,3]}]}"#;
    fs::write(folder.join("plan.json"), plan)?;
    let started = Instant::now();
    run(&format!(
        "kafka-reassign-partitions --execute --reassignment-json-file plan.json --throttle {THROTTLE}"
    ))?;

    let is_moving = || run("kafka-reassign-partitions --list").map(|list| list.contains("bulk-0"));
    for _ in 0..RUNS {
        board.add(MOVING, kind, p99()?);
    }

    ensure!(
        is_moving()?,
        "the move has ended before the producers, so it was not throttled"
    );
    while is_moving()? {
        ensure!(started.elapsed() < RUN_TIMEOUT, "the move does not end");
        thread::sleep(Duration::from_millis(250));
    }

    board.add(
        RATE,
        kind,
        2.0 * MOVED_MIB as f64 / started.elapsed().as_secs_f64(),
    );
    Ok(())
}
