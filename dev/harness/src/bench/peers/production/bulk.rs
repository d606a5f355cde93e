//! Full batches: with TLS, to three replicas, compressed, and from the disk.

use super::{
    Site,
    java::{Command, JavaClients, Listener},
    pairs,
};
use crate::{
    bench::{
        peers::{
            Bench, Cost, Server, cluster, latency, plain_copy,
            requests::{self, Producer},
            thin::Connection,
            throughput,
        },
        results::{Row, Side},
        threads,
    },
    interop::{broker::Kind, nodes::COUNT, security::credentials::Credentials},
};
use anyhow::{Result, ensure};

/// A request has a batch of 16 KiB for each of so many partitions.
const PARTITIONS_PER_NODE: u32 = 8;
const BATCH_RECORDS: u32 = 200;
/// Each has one compressed batch under way.
const CONNECTIONS: u32 = 4;
/// As on a machine with so many cores.
const MANY_SHARDS: u32 = 8;
const UNIT: &str = "CPU-s/GiB";

pub(super) fn run(bench: &mut Bench<'_>, site: &Site) -> Result<()> {
    with_tls(bench, site)?;
    for codec in ["lz4", "zstd", "gzip"] {
        compressed(bench, site, codec)?;
    }
    from_disk(bench, &site.servers)
}

fn per_gib(cost: Cost, mib: u64) -> f64 {
    cost.of_mib(mib)[1]
}

fn with_tls(bench: &mut Bench<'_>, site: &Site) -> Result<()> {
    let mib = bench.options.mib;
    let records = throughput::count(mib);
    let rows = ["produce with TLS", "consume with TLS"].map(|name| Row::cost(name, UNIT));
    bench.rounds(
        (&site.servers, bench.options.runs),
        &rows,
        |server, round| {
            let topic = format!("secure.{round}");
            let listener = site.listener(server, true);
            let measure = |command| server.measure(|| site.java.run(&listener, &topic, command));

            server.create(&topic, PARTITIONS_PER_NODE)?;
            let (_, produced) = measure(Command::Fill {
                records,
                producers: 1,
            })?;
            let (_, consumed) = measure(Command::Drain { records })?;
            server.delete(&topic)?;
            Ok(vec![per_gib(produced, mib), per_gib(consumed, mib)])
        },
    )?;

    add_limit(bench, &rows[0], [1, 0])?;
    add_limit(bench, &rows[1], [0, 1])
}

/// Adds the cost of receiving and of sending the bytes so many times with encryption.
fn add_limit(bench: &mut Bench<'_>, row: &Row, [receipts, sendings]: [u32; 2]) -> Result<()> {
    if !bench.options.wants_row(&row.name) {
        return Ok(());
    }

    let mib = bench.options.mib;
    for _ in 0..bench.options.runs {
        let [received, sent] =
            plain_copy::encrypted_there_and_back(&bench.folder.join("copy"), mib)?;
        let limit =
            f64::from(receipts) * per_gib(received, mib) + f64::from(sendings) * per_gib(sent, mib);
        bench.results.add(row, Side::Limit, limit);
    }
    Ok(())
}

/// Java's producer makes one batch, which the thin client then sends again and again.
fn compressed(bench: &mut Bench<'_>, site: &Site, codec: &str) -> Result<()> {
    let name = format!("a batch of {BATCH_RECORDS} events in {codec}");
    let rows = [Row::cost(name, "CPU-µs")];
    let time = bench.options.time;
    bench.rounds(
        (&site.servers, bench.options.runs),
        &rows,
        |server, round| {
            let topic = format!("compressed.{codec}.{round}");
            server.create(&topic, 1)?;
            let write = Command::Batch {
                codec,
                records: BATCH_RECORDS,
            };
            site.java
                .run(&site.listener(server, false), &topic, write)?;

            let mut connection = Connection::to(&server.addresses[0])?;
            let mut batch = connection.fetch_records(&topic, 1)?.to_vec();
            // A producer's batch begins at offset 0.
            batch[..8].fill(0);

            let producer = |_| Producer::of_batch([(topic.as_str(), 0)].into_iter(), &batch);
            let mut producers = Vec::from_iter((0..CONNECTIONS).map(producer));
            let (count, values) = requests::drive(server, &mut producers, time)?;

            let stored = connection.end_offset(&topic, 0)? - 1;
            ensure!(
                stored == (count + 1) * i64::from(BATCH_RECORDS),
                "{count} batches have left {stored} records"
            );
            server.delete(&topic)?;
            Ok(vec![values[1]])
        },
    )
}

fn from_disk(bench: &mut Bench<'_>, servers: &[Server]) -> Result<()> {
    let (batches, batch_bytes) = throughput::BATCHES[1];
    let rows = [Row::cost(
        format!("catch up from the disk, {batches}"),
        UNIT,
    )];
    if !bench.options.wants_row(&rows[0].name) {
        return Ok(());
    }

    let topic = "cold";
    let mib = bench.options.mib;
    for server in servers {
        throughput::fill(bench.tools, server, (topic, 1), batch_bytes, mib)?;
    }
    bench.rounds((servers, bench.options.runs), &rows, |server, _| {
        latency::evict(server, topic)?;
        let ((), cost) = server.measure(|| throughput::read_all(server, topic, mib))?;
        Ok(vec![per_gib(cost, mib)])
    })?;
    servers.iter().try_for_each(|server| server.delete(topic))
}

/// Clients and followers both use TLS, without SCRAM and ACLs.
pub(super) fn run_cluster(
    bench: &mut Bench<'_>,
    java: &JavaClients,
    credentials: &Credentials,
) -> Result<()> {
    let stores = credentials.stores();
    let mut settings = vec![(
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:SSL",
    )];
    settings.extend(pairs(&stores));
    let mib = bench.options.mib.div_ceil(2);

    let started = bench
        .options
        .kinds
        .iter()
        .map(|kind| cluster::start(bench, *kind, &settings));
    let (clusters, servers): (Vec<_>, Vec<_>) = started.collect::<Result<_>>()?;
    let rows = [Row::cost("3 replicas: produce with TLS", UNIT)];
    bench.rounds((&servers, bench.options.runs), &rows, |server, round| {
        let (cost, _) = replicate(java, server, &format!("secure.{round}"), mib, 1)?;
        Ok(vec![per_gib(cost, mib)])
    })?;
    drop(clusters);

    // Each replica receives the bytes, and the leader sends them to two.
    add_limit(bench, &rows[0], [3, 2])?;

    let shards = MANY_SHARDS.to_string();
    settings.push(("mainstem.shards", &shards));
    let (_nodes, server) = cluster::start(bench, Kind::Mainstem, &settings)?;
    let name = format!("3 replicas with {MANY_SHARDS} shards: the busiest thread");
    let rows = [Row::cost(name, "% of a node's CPU")];
    bench.rounds((&[server], bench.options.runs), &rows, |server, round| {
        let (_, share) = replicate(java, server, &format!("shared.{round}"), mib, MANY_SHARDS)?;
        Ok(vec![100.0 * share])
    })
}

/// Fills a new topic. Also returns the largest share that one thread has of its node's work.
fn replicate(
    java: &JavaClients,
    server: &Server,
    topic: &str,
    mib: u64,
    producers: u32,
) -> Result<(Cost, f64)> {
    let listener = Listener::new(&server.addresses.join(","), "SSL");
    let partitions = PARTITIONS_PER_NODE * COUNT as u32;
    java.run(&listener, topic, Command::Create { partitions })?;

    let records = throughput::count(mib);
    let fill = || java.run(&listener, topic, Command::Fill { records, producers });
    let ((_, cost), share) = threads::busiest_share_during(&server.pids, || server.measure(fill))?;

    java.run(&listener, topic, Command::Drain { records })?;
    java.run(&listener, topic, Command::Delete)?;
    server.wait_until_deleted(topic)?;
    Ok((cost, share))
}
