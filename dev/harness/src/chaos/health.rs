//! Probes, metrics and `doctor` must agree with what clients experience: during a fault, and after
//! it.

use super::{
    cluster::{Cluster, Node},
    layout::BROKERS,
    network::CLIENTS,
};
use crate::interop::process;
use anyhow::{Result, bail};
use std::{
    thread,
    time::{Duration, Instant},
};

/// How long a symptom may take to appear or to end. The machine may be busy with other work.
const TIMEOUT: Duration = Duration::from_secs(45);
const ACTIVE_CONTROLLERS: &str = "kafka_controller_kafkacontroller_activecontrollercount";
const OFFLINE: &str = "kafka_controller_kafkacontroller_offlinepartitionscount";
const UNDER_REPLICATED: &str = "kafka_server_replicamanager_underreplicatedpartitions";

/// Checks what the faults that still last must show. A fault that no node has noticed yet is waited
/// for.
pub(super) fn check_fault(cluster: &Cluster) -> Result<()> {
    eventually("during the fault", || {
        let responding: Vec<&Node> = cluster
            .nodes
            .iter()
            .filter(|node| node.is_running())
            .collect();
        let is_in_touch = |id: &&u32| {
            responding
                .iter()
                .any(|node| node.id == **id && !node.is_isolated)
        };
        let controllers = cluster.layout.controllers();
        let has_quorum = controllers.iter().filter(is_in_touch).count() * 2 > controllers.len();
        for node in &responding {
            if get(node, "/livez").is_none() {
                return Some(format!("node {} runs, and /livez fails", node.id));
            }
        }

        // A single controller is a majority by itself, and the others are then the ones that are
        // cut off.
        for node in responding
            .iter()
            .filter(|node| node.is_isolated && BROKERS.contains(&node.id))
        {
            if has_quorum && get(node, "/readyz").is_some() {
                return Some(format!(
                    "node {} is cut off from all others, and is ready",
                    node.id
                ));
            }
        }

        let is_broker_away = BROKERS.iter().filter(is_in_touch).count() < BROKERS.len();
        let metrics: Vec<String> = responding
            .iter()
            .filter_map(|node| get(node, "/metrics"))
            .collect();
        let is_alone =
            controllers.len() == 1 && responding.iter().any(|node| node.id == controllers[0]);
        let active = sum(&metrics, ACTIVE_CONTROLLERS);
        if active != u64::from(has_quorum || is_alone) {
            return Some(format!(
                "{active} controllers say that they lead, and a majority exists: {has_quorum}"
            ));
        }

        if has_quorum
            && is_broker_away
            && sum(&metrics, UNDER_REPLICATED) + sum(&metrics, OFFLINE) == 0
        {
            return Some("a broker is away, and the metrics miss no replica".to_owned());
        }

        if (is_broker_away || !has_quorum)
            && findings(cluster).is_ok_and(|findings| findings.is_empty())
        {
            return Some("a broker or the quorum is away, and `doctor` finds nothing".to_owned());
        }
        None
    })
}

/// Checks that nothing raises an alarm in a cluster that is whole again.
pub(super) fn check_whole(cluster: &Cluster) -> Result<()> {
    eventually("after the fault", || {
        if let Some(node) = cluster
            .nodes
            .iter()
            .find(|node| get(node, "/readyz").is_none())
        {
            return Some(format!("node {} is not ready", node.id));
        }

        let metrics: Vec<String> = cluster
            .nodes
            .iter()
            .filter_map(|node| get(node, "/metrics"))
            .collect();
        for (name, expected) in [(ACTIVE_CONTROLLERS, 1), (OFFLINE, 0), (UNDER_REPLICATED, 0)] {
            if sum(&metrics, name) != expected {
                return Some(format!("{name} adds up to {}", sum(&metrics, name)));
            }
        }

        // Its exit code is 1 if something is broken.
        findings(cluster).err().map(|error| format!("{error:#}"))
    })
}

fn eventually(when: &str, problem: impl Fn() -> Option<String>) -> Result<()> {
    let started = Instant::now();
    while let Some(problem) = problem() {
        if started.elapsed() > TIMEOUT {
            bail!("{} s {when}: {problem}", TIMEOUT.as_secs());
        }
        thread::sleep(Duration::from_millis(300));
    }
    Ok(())
}

/// Returns the body of a response with status 200. The request is sent from the node's own host, as
/// a kubelet's is.
fn get(node: &Node, path: &str) -> Option<String> {
    node.host.get(9644, path).ok()
}

/// The warnings of `doctor`.
fn findings(cluster: &Cluster) -> Result<Vec<String>> {
    let mut command = CLIENTS.command(&cluster.programs.mainstem.to_string_lossy());
    command.args([
        "doctor",
        "-o",
        "ndjson",
        "--bootstrap-server",
        &Cluster::bootstrap(),
    ]);
    let lines = process::capture(&mut command, b"", Duration::from_secs(20))?.ok()?;
    Ok(lines
        .lines()
        .filter(|line| line.contains(r#""severity":"warning""#))
        .map(str::to_owned)
        .collect())
}

fn sum(pages: &[String], name: &str) -> u64 {
    let values = pages
        .iter()
        .flat_map(|page| page.lines())
        .filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    values
        .filter_map(|value| value.parse::<f64>().ok())
        .sum::<f64>() as u64
}
