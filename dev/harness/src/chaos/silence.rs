//! The suite `silence`: how long clients pause when a leader falls silent, in a cluster with
//! default timeouts.
//!
//! Our clients and an exactly-once SQL query have their default settings. Java's producer and
//! librdkafka have those in `interop/chaos/*.properties`. The pauses are printed. The suite fails
//! if a record is lost or repeated, or if a client did not go on before the silent node came back.

use super::{
    cluster::{Cluster, HEALING_TIMEOUT, Preload, Programs, Setup, TOPIC},
    layout::Layout,
    load::Load,
    network::CLIENTS,
    progress::{Progress, Reader, now_ms},
};
use crate::interop::process::{self, Process};
use anyhow::{Context, Result, ensure};
use std::{ops::Range, path::Path, thread::sleep, time::Duration};

/// Less than the session timeout of a broker minus a heartbeat interval, so that this timeout
/// cannot be what ends a pause.
const SILENCE: Duration = Duration::from_secs(6);
/// How long clients work undisturbed before a fault.
const QUIET: Duration = Duration::from_secs(5);
const SETUP: Setup = Setup {
    layout: Layout::COMBINED,
    preload: Preload::Nothing,
    disk_size: "400M",
    settings: &[],
};
const QUERY: &str = "
    SET 'processing.guarantee'='exactly_once_v2';
    SET 'auto.offset.reset'='earliest';
    CREATE STREAM originals (line STRING) WITH (kafka_topic='load', value_format='KAFKA');
    CREATE STREAM copies WITH (kafka_topic='copies') AS SELECT line FROM originals;";

struct Case {
    name: &'static str,
    is_frozen: bool,
    leads_controllers: bool,
    /// Such a node is not fenced before its session ends. The topic stays, so this case comes last.
    has_only_replica: bool,
}

const FROZEN: Case = Case {
    name: "frozen",
    is_frozen: true,
    leads_controllers: false,
    has_only_replica: false,
};
const CASES: [Case; 5] = [
    FROZEN,
    Case {
        name: "frozen, led the controllers",
        leads_controllers: true,
        ..FROZEN
    },
    Case {
        name: "cut off",
        is_frozen: false,
        ..FROZEN
    },
    Case {
        name: "cut off, led the controllers",
        is_frozen: false,
        leads_controllers: true,
        ..FROZEN
    },
    Case {
        name: "frozen, had an only replica",
        has_only_replica: true,
        ..FROZEN
    },
];

pub(super) fn run(programs: &Programs, folder: &Path) -> Result<()> {
    let mut cluster = Cluster::start(programs, SETUP, folder)?;
    let _server = start_query(&cluster)?;
    let originals = Reader::start(&cluster, TOPIC)?;
    let copies = Reader::start(&cluster, "copies")?;
    let load = Load::start_for_failover(&cluster)?;
    process::until("copy from each producer", HEALING_TIMEOUT, || {
        let copied = copies.records();
        Ok(Load::PRODUCERS
            .iter()
            .all(|(id, _)| copied.iter().any(|(by, _)| by == id))
            .then_some(()))
    })?;
    let faults = CASES
        .iter()
        .map(|case| silence(&mut cluster, case))
        .collect::<Result<Vec<_>>>()?;
    sleep(QUIET);
    let verdict = load.judge(&cluster)?;
    ensure!(verdict.violations == 0, "{}", verdict.summary);
    let committed = Reader::read_all(&cluster, TOPIC)?;
    process::until("exact copy by the query", HEALING_TIMEOUT, || {
        Ok((copies.records() == committed).then_some(()))
    })?;
    println!(
        "    {} records acknowledged, none lost or repeated",
        verdict.acknowledged
    );

    let mut clients = Vec::new();
    for (id, name) in Load::PRODUCERS {
        clients.push((name, Progress::of_producer(&Load::history(&cluster, id))?));
    }
    clients.extend([
        ("our consumer", originals.progress()),
        ("exactly-once SQL", copies.progress()),
    ]);
    report(&clients, &faults)
}

fn start_query(cluster: &Cluster) -> Result<Process> {
    // The host of the clients belongs to this run alone, so the port is free.
    const URL: &str = "http://127.0.0.1:18088";
    let mainstem = cluster.programs.mainstem.to_string_lossy();
    let mut command = CLIENTS.command(&mainstem);
    command.args(["sql", "server"]);
    for setting in [
        format!("bootstrap.servers={}", Cluster::bootstrap()),
        format!("listeners={URL}"),
        format!(
            "ksql.streams.state.dir={}",
            cluster.folder.join("state").display()
        ),
    ] {
        command.args(["--override", &setting]);
    }

    let mut server = Process::start("SQL server", &mut command, &cluster.folder.join("sql.log"))?;
    server.until("its start", HEALING_TIMEOUT, |output| {
        output.contains("SQL is ready at")
    })?;
    process::capture(
        CLIENTS
            .command(&mainstem)
            .args(["sql", "--url", URL, "-e", QUERY]),
        b"",
        HEALING_TIMEOUT,
    )?
    .ok()?;
    Ok(server)
}

/// Silences a node that leads a third of the partitions and coordinators. Returns when it was
/// silent, in milliseconds since 1970.
fn silence(cluster: &mut Cluster, case: &Case) -> Result<Range<u64>> {
    cluster.elect_preferred_leaders()?;
    if case.has_only_replica {
        let mut create = cluster.cli(&["topic", "create", "single", "-p", "3", "-r", "1"]);
        process::capture(&mut create, b"", HEALING_TIMEOUT)?.ok()?;
    }

    sleep(QUIET);
    let controller = cluster.controller().context("no controller leads")?;
    let id = if case.leads_controllers {
        controller
    } else {
        controller % 3 + 1
    };
    cluster.note(format_args!("node {id}: {}", case.name))?;

    let node = cluster.node(id);
    if case.is_frozen {
        node.freeze()
    } else {
        node.host.unplug()
    }?;

    let start = now_ms();
    sleep(SILENCE);
    let fault = start..now_ms();
    node.host.plug_in()?;
    cluster.heal(false)?;
    Ok(fault)
}

fn report(clients: &[(&str, Progress)], faults: &[Range<u64>]) -> Result<()> {
    println!(
        "    | pause in seconds | {} |",
        CASES.map(|case| case.name).join(" | ")
    );

    let mut stuck = Vec::new();
    for (name, progress) in clients {
        let pauses: Vec<_> = faults
            .iter()
            .map(|fault| progress.longest_pause(fault))
            .collect();
        let seconds: Vec<_> = pauses
            .iter()
            .map(|it| format!("{:.1}", (it.end - it.start) as f64 / 1e3))
            .collect();
        println!("    | {name} | {} |", seconds.join(" | "));

        if pauses
            .iter()
            .zip(faults)
            .any(|(pause, fault)| pause.end >= fault.end)
        {
            stuck.push(name);
        }
    }

    ensure!(
        stuck.is_empty(),
        "these waited until the silent node came back: {stuck:?}"
    );
    Ok(())
}
