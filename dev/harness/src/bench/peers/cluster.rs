//! Three nodes of each, with three replicas and `acks=all`. Apache Kafka needs so long here that
//! there are half as many rounds, with a quarter of the data.

use super::{Bench, Server, latency, throughput};
use crate::{
    bench::{FAST_FILE_DELETION, NO_UNDO, failover, resident, results::Row},
    interop::{
        broker::{JAVA_RUNS_LONG, Kind},
        nodes::{COUNT, DEFAULT, Nodes, Setup},
    },
};
use anyhow::Result;
use std::thread;

const SETTINGS: &[(&str, &str)] = &[
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    // Tests make these smaller.
    ("broker.heartbeat.interval.ms", DEFAULT),
    ("broker.session.timeout.ms", DEFAULT),
    ("replica.lag.time.max.ms", DEFAULT),
    ("replica.fetch.wait.max.ms", DEFAULT),
    ("num.network.threads", DEFAULT),
    ("num.io.threads", DEFAULT),
    FAST_FILE_DELETION,
    NO_UNDO,
];

const PREFIX: &str = "3 replicas: ";

pub(super) fn run(bench: &mut Bench<'_>) -> Result<()> {
    let tools = bench.tools;
    let options = bench.options;
    let started = options.kinds.iter().map(|kind| start(bench, *kind, &[]));
    let (clusters, servers): (Vec<_>, Vec<_>) = started.collect::<Result<_>>()?;

    let turns = (&servers[..], options.runs.div_ceil(2));
    let mib = options.mib.div_ceil(4);
    servers
        .iter()
        .try_for_each(|server| latency::prepare(server, options.time))?;

    // Small batches first, which warm the JVMs best.
    for (batches, batch_bytes) in throughput::BATCHES.into_iter().rev() {
        bench.rounds(
            turns,
            &throughput::rows(&format!("{PREFIX}produce, {batches}")),
            |server, round| {
                let topic = format!("replicated.{batch_bytes}.{round}");
                let cost =
                    throughput::fill(tools, server, (&topic, COUNT as u32), batch_bytes, mib)?;
                server.delete(&topic)?;
                Ok(cost.of_mib(mib).into())
            },
        )?;
    }

    for rate in [10_000, 1000] {
        latency::steady(bench, turns, PREFIX, rate)?;
    }
    for server in &servers {
        let ((), idle) = server.measure(|| {
            thread::sleep(2 * options.time);
            Ok(())
        })?;
        bench.add(
            &Row::cost("3 nodes: idle", "% of a core"),
            server.kind,
            100.0 * idle.processor_seconds / idle.seconds,
        );

        let memory = server
            .pids
            .iter()
            .map(|pid| resident(*pid))
            .sum::<Result<f64>>()?;
        bench.add(
            &Row::cost("3 nodes: memory after these rows", "MiB"),
            server.kind,
            memory,
        );
    }

    for (server, nodes) in servers.iter().zip(clusters) {
        for (row, pause) in failover::pauses(tools, &nodes, &bench.folder)? {
            bench.add(&row, server.kind, pause);
        }
        bench.results.save()?;
    }
    Ok(())
}

/// Starts three nodes with these further settings.
pub(super) fn start(
    bench: &Bench<'_>,
    kind: Kind,
    settings: &[(&str, &str)],
) -> Result<(Nodes, Server)> {
    let setup = Setup {
        java: JAVA_RUNS_LONG,
        settings: &[SETTINGS, settings].concat(),
        ..Setup::of(kind)
    };
    let folder = bench.folder.join(format!("cluster-{}", kind.name()));
    let nodes = Nodes::start(bench.tools, &folder, setup)?;

    let server = Server {
        kind,
        addresses: nodes.addresses.clone(),
        pids: nodes.pids(),
        data: nodes.data(1),
    };
    Ok((nodes, server))
}
