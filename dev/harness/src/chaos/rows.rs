//! The kinds of faults. Each is a function that makes one fault; what still lasts when it returns
//! is ended for it.

use super::{
    cluster::{
        Cluster, PARTITIONS,
        Preload::{self, Clock, Disk, Nothing},
    },
    damage,
    layout::BROKERS,
    network::CLIENTS,
    random::Random,
};
use anyhow::{Result, ensure};
use std::thread::sleep;

pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) preload: Preload,
    /// Whether a node may end by itself, because it has no disk that works.
    pub(super) may_end: bool,
    /// Whether topics are created and deleted meanwhile.
    pub(super) topics: bool,
    /// Whether everything is read from each node after the fault. Only that finds what a disk has
    /// changed.
    pub(super) scrub: bool,
    /// The fault needs so many controllers, for example so that one of them may lose its disk.
    pub(super) min_controllers: usize,
    pub(super) fault: fn(&mut Cluster, &mut Random) -> Result<()>,
}

const fn row(
    name: &'static str,
    about: &'static str,
    fault: fn(&mut Cluster, &mut Random) -> Result<()>,
) -> Row {
    Row {
        name,
        about,
        preload: Nothing,
        may_end: false,
        topics: false,
        scrub: false,
        min_controllers: 1,
        fault,
    }
}

/// The row that starts with the binary of `--from`.
pub(super) const UPGRADE: &str = "R20";

pub(super) const ROWS: &[Row] = &[
    row("R1", "one node is killed, most often a leader", kill_one),
    row("R2", "all nodes are killed at once", kill_all),
    row(
        "R3",
        "one node loses its power, and all that its disk had not synced",
        cut_power,
    ),
    row(
        "R4",
        "the network drops packets between some hosts, in one direction or both",
        partition,
    ),
    row("R5", "one node stands still, and goes on", freeze),
    Row {
        preload: Clock,
        ..row(
            "R6",
            "the clocks of some nodes are wrong, by up to an hour",
            change_clocks,
        )
    },
    Row {
        may_end: true,
        ..row("R7", "the disk of one node or of all is full", fill_disks)
    },
    Row {
        may_end: true,
        ..row(
            "R8",
            "the disk of one node fails and is replaced by itself, as it was",
            fail_disk,
        )
    },
    row(
        "R9",
        "the end of a log is torn while its node is down",
        damage::tear,
    ),
    Row {
        scrub: true,
        ..row(
            "R10",
            "bits of logs and indexes change while their node is down",
            damage::flip_bits,
        )
    },
    Row {
        preload: Disk,
        ..row(
            "R11",
            "one disk needs half a second for each sync",
            slow_disk,
        )
    },
    row(
        "R13",
        "clients lose one response in five, while leaders and coordinators move",
        lose_responses,
    ),
    Row {
        topics: true,
        ..row(
            "R16",
            "the leading controller is killed, cut off or frozen",
            disturb_controller,
        )
    },
    row(
        "R17",
        "two nodes start with each other's addresses, and their names follow later",
        swap_addresses,
    ),
    Row {
        min_controllers: 3,
        ..row("R18", "one node gets an empty disk", lose_disk)
    },
    row(
        "R19",
        "the link of one node is slow and loses packets",
        slow_link,
    ),
    row(
        UPGRADE,
        "the nodes are upgraded one after the other from an earlier release",
        upgrade,
    ),
];

pub(super) fn find(name: &str) -> Option<&'static Row> {
    ROWS.iter().find(|row| row.name.eq_ignore_ascii_case(name))
}

/// A node that leads some partition, or any node while nobody knows.
pub(super) fn some_leader(cluster: &Cluster, random: &mut Random) -> u32 {
    let any = random.one_of(&BROKERS);
    cluster
        .leader(random.below(PARTITIONS as usize))
        .unwrap_or(any)
}

fn kill_one(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    cluster.note(format_args!("node {victim} is killed"))?;
    cluster.node(victim).kill()?;
    // Some come back before the others have noticed.
    sleep(random.millis(0..6000));
    Ok(())
}

fn kill_all(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    cluster.note("all nodes are killed")?;
    for node in &mut cluster.nodes {
        node.kill()?;
    }
    sleep(random.millis(0..500));
    Ok(())
}

fn cut_power(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    cluster.note(format_args!("node {victim} loses its power"))?;
    cluster.node(victim).cut_power()?;
    sleep(random.millis(0..6000));
    Ok(())
}

fn partition(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    let alone = cluster.node(victim).host;
    let others: Vec<_> = cluster
        .nodes
        .iter()
        .map(|node| node.host)
        .filter(|host| *host != alone)
        .collect();
    let both = |other| alone.block(other).and_then(|()| other.block(alone));
    let kind = random.below(6);
    cluster.note(format_args!(
        "packets are dropped around node {victim}, kind {kind}"
    ))?;

    match kind {
        // Clients still reach it.
        0 => cluster.isolate(victim)?,
        1 => cluster.isolate(victim).and_then(|()| both(CLIENTS))?,
        // It hears nobody.
        2 => others.into_iter().try_for_each(|host| alone.block(host))?,
        // Nobody hears it.
        3 => others.into_iter().try_for_each(|host| host.block(alone))?,
        // Two nodes reach each other only over a third.
        4 => both(random.one_of(&others))?,
        _ => both(CLIENTS)?,
    }

    sleep(random.millis(1000..12_000));
    Ok(())
}

fn freeze(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = match random.below(3) {
        0 => cluster.controller().unwrap_or(1),
        _ => some_leader(cluster, random),
    };
    cluster.note(format_args!("node {victim} stands still"))?;
    cluster.node(victim).freeze()?;
    sleep(random.millis(500..12_000));
    Ok(())
}

fn change_clocks(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    const SECONDS: [i64; 7] = [-3600, -60, -5, 0, 5, 60, 3600];
    cluster.note("clocks change")?;
    for _ in 0..1 + random.below(4) {
        for node in &cluster.nodes {
            node.set_clock(random.one_of(&SECONDS))?;
        }
        sleep(random.millis(500..4000));
    }
    cluster.nodes.iter().try_for_each(|node| node.set_clock(0))
}

fn fill_disks(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    let all = random.below(4) == 0;
    let whose = if all {
        "every node".to_owned()
    } else {
        format!("node {victim}")
    };
    cluster.note(format_args!("the disk of {whose} is full"))?;
    for node in cluster.nodes.iter().filter(|node| all || node.id == victim) {
        node.disk.fill()?;
    }
    sleep(random.millis(1000..8000));
    Ok(())
}

fn fail_disk(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    cluster.note(format_args!("the disk of node {victim} fails"))?;
    cluster.node(victim).disk.cut_power()?;
    sleep(random.millis(1000..8000));
    cluster.node(victim).replace_disk()
}

fn slow_disk(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    cluster.note(format_args!("the disk of node {victim} is slow"))?;
    cluster.node(victim).slow_disk(true)?;
    sleep(random.millis(3000..12_000));
    Ok(())
}

fn lose_responses(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    cluster.note("responses to clients are lost")?;
    CLIENTS.lose_responses()?;
    sleep(random.millis(5000..8000));
    cluster.note(format_args!(
        "node {victim} hands its partitions over, and stops"
    ))?;
    cluster.stop(victim)?;
    sleep(random.millis(5000..8000));
    let lost = CLIENTS.dropped_packets()?;
    cluster.note(format_args!("{lost} responses were lost"))?;
    ensure!(lost > 0, "no response was lost");
    // The checks that follow are clients, too.
    CLIENTS.restore()
}

fn disturb_controller(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let any = random.one_of(cluster.layout.controllers());
    let victim = cluster.controller().unwrap_or(any);
    let kind = random.below(3);
    let how = ["killed", "frozen", "cut off"][kind];
    cluster.note(format_args!("the controller of node {victim} is {how}"))?;
    match kind {
        0 => cluster.node(victim).kill()?,
        1 => cluster.node(victim).freeze()?,
        _ => cluster.isolate(victim)?,
    }
    sleep(random.millis(500..10_000));
    Ok(())
}

fn swap_addresses(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let controllers = cluster.layout.controllers();
    let ids = if controllers.len() > 1 && random.below(3) > 0 {
        controllers
    } else {
        &BROKERS
    };
    let first = random.below(ids.len());
    let [a, b] = [ids[first], ids[(first + 1) % ids.len()]];
    cluster.note(format_args!("nodes {a} and {b} swap their addresses"))?;

    let hosts = [cluster.node(b).host, cluster.node(a).host];
    for (id, host) in [a, b].into_iter().zip(hosts) {
        // A client that reaches the wrong broker keeps that connection, and no broker can tell it
        // so.
        host.block(CLIENTS)?;
        cluster.node(id).kill()?;
        cluster.node(id).host = host;
    }

    cluster.start_missing()?;
    sleep(random.millis(2000..8000));
    cluster.note("their names follow")?;
    cluster.publish_names()?;

    // Until the clients have given up the connections that they began with the old names.
    sleep(random.millis(5000..6000));
    Ok(())
}

fn lose_disk(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = random.one_of(&cluster.layout.nodes());
    cluster.note(format_args!(
        "node {victim} is killed, and gets an empty disk"
    ))?;
    cluster.node(victim).lose_disk()?;
    sleep(random.millis(0..6000));
    Ok(())
}

fn slow_link(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = random.one_of(&cluster.layout.nodes());
    cluster.note(format_args!("the link of node {victim} is slow"))?;
    cluster.node(victim).host.throttle()?;
    sleep(random.millis(3000..12_000));
    Ok(())
}

/// Once all nodes are upgraded, it kills one, which tries what the new binaries have written.
fn upgrade(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let Some(victim) = cluster.outdated() else {
        return kill_one(cluster, random);
    };
    cluster.note(format_args!("node {victim} is upgraded"))?;
    cluster.upgrade(victim)
}
