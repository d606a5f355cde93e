//! An exactly-once source in a group with one worker of ours and one of Apache Kafka Connect, which
//! fence for each other.

use super::{RECOVERY_TIMEOUT, line, write_lines};
use crate::interop::{
    broker::{self, Broker, Kind},
    connect::worker::{Java, Worker},
    process,
    provision::Tools,
    session::{CLIENT_TIMEOUT, same},
};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::{
    fs::File,
    path::Path,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    thread,
};

const SETTINGS: &[(&str, &str)] = &[
    ("group.id", "mixed"),
    ("exactly.once.source.support", "enabled"),
    ("session.timeout.ms", "6000"),
    ("heartbeat.interval.ms", "1000"),
    ("scheduled.rebalance.max.delay.ms", "0"),
];

pub(super) fn run(tools: &Tools, folder: &Path) -> Result<()> {
    let broker = Broker::start(
        tools,
        Kind::Mainstem,
        &folder.join("broker"),
        &[("num.partitions", "1")],
    )?;
    let start = |kind: Kind| {
        Worker::start(
            tools,
            kind,
            Java::StartsFast,
            &folder.join(kind.name()),
            &broker,
            SETTINGS,
        )
    };

    let mut workers = [start(Kind::Mainstem)?, start(Kind::Kafka)?];
    let path = folder.join("lines.txt");
    let is_over = AtomicBool::new(false);
    let file = File::create(&path)?;
    let (killed, written) = thread::scope(|scope| {
        let writer = scope.spawn(|| write_lines(file, &is_over));
        let killed = kill_each(&broker, &mut workers, &path);
        is_over.store(true, SeqCst);
        (killed, writer.join().expect("the writer does not panic"))
    });
    killed?;

    let expected: String = (0..written?).map(line).collect();
    for topic in TOPICS {
        let found = process::until("all lines", RECOVERY_TIMEOUT, || {
            Ok(Some(committed(&broker, topic)?).filter(|found| found.len() >= expected.len()))
        })?;
        same(topic, &found, &expected)?;
    }
    Ok(())
}

/// Each has a connector of its name. With two, each worker runs a task.
const TOPICS: [&str; 2] = ["a", "b"];

/// Kills each worker while it leads. Before that, new tasks make the follower ask it to fence.
fn kill_each(broker: &Broker, workers: &mut [Worker; 2], file: &Path) -> Result<()> {
    for leader in 0..2 {
        for topic in TOPICS {
            let config = json!({
                "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
                "file": file,
                "topic": topic,
                "batch.size": 1000 + leader,
                "exactly.once.support": "required",
                "transaction.boundary": "interval",
                "transaction.boundary.interval.ms": 500,
            });
            workers[leader].put(topic, &config.to_string())?;
        }

        process::until("a running task on each worker", RECOVERY_TIMEOUT, || {
            let owners = TOPICS
                .iter()
                .map(|topic| owner(&workers[leader], topic))
                .collect::<Result<Vec<_>>>()?;
            Ok(matches!(&owners[..], [Some(a), Some(b)] if a != b).then_some(()))
        })?;
        makes_progress(broker)?;
        ensure!(
            workers[0].leads() == (leader == 0),
            "the worker that was there first does not lead"
        );
        workers[leader].kill()?;
        makes_progress(broker)?;
        workers[leader].restart()?;
    }
    Ok(())
}

/// Returns the worker that runs a connector's task.
fn owner(worker: &Worker, connector: &str) -> Result<Option<Value>> {
    let (_, status) = worker.request("GET", &format!("/connectors/{connector}/status"), "")?;
    let task = serde_json::from_str::<Value>(&status)?["tasks"][0].clone();
    Ok((task["state"] == "RUNNING").then(|| task["worker_id"].clone()))
}

fn makes_progress(broker: &Broker) -> Result<()> {
    // The topics do not exist at first.
    let length = |topic| committed(broker, topic).map_or(0, |lines| lines.len());
    for topic in TOPICS.into_iter().chain(TOPICS) {
        let before = length(topic);
        process::until("new lines", RECOVERY_TIMEOUT, || {
            Ok((length(topic) > before).then_some(()))
        })?;
    }
    Ok(())
}

fn committed(broker: &Broker, topic: &str) -> Result<String> {
    let mut consume = process::command(broker::binary());
    consume.args(["consume", topic, "-e", "-b", &broker.address]);
    process::capture(
        consume.args(["-X", "isolation.level=read_committed"]),
        b"",
        CLIENT_TIMEOUT,
    )?
    .ok()
}
