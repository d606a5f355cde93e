//! The data directories of `mainstem cluster local`, one for each node.
//!
//! The file `server.properties` in a node's directory has everything that is known of the node. So
//! anybody can start it alone, and a change in the file also counts for the next start of the
//! cluster.
use crate::{
    commands::dev,
    failure::{Exit, Failure},
    output::joined,
    profiles,
};
use base::{NodeId, TopicId};
use config::{Properties, ServerConfig};
use host::process::STOP_COMMAND;
use std::{
    fs,
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
};
use storage::{LogManager, StorageOptions};
use terminal::{with_causes, word};

const KAFKA_PORT: u16 = 19092;
const CONTROLLER_PORT: u16 = 29092;
/// How many ports are tried for each kind of listener.
const MAX_PORT_ATTEMPTS: u16 = 100;
/// Number of nodes if nobody chose one. One of them may be lost.
const DEFAULT_NODE_COUNT: i32 = 3;

#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: i32,
    /// Where clients connect.
    pub(super) kafka: String,
    pub(super) directory: PathBuf,
}

impl Node {
    /// The file that `mainstem server` starts this node with.
    pub(super) fn settings(&self) -> PathBuf {
        self.directory.join("server.properties")
    }

    /// The command that starts this node, for a shell.
    pub(super) fn start_command(&self) -> String {
        format!(
            "mainstem server {}",
            word(&self.settings().to_string_lossy())
        )
    }

    /// Returns the process that uses the data directory, whoever started it.
    pub(super) fn owner(&self) -> Option<u32> {
        host::fs::lock_owner(&self.directory.join(".lock"))
    }

    fn read(id: i32, directory: PathBuf) -> Result<Self, Failure> {
        let mut node = Self {
            id,
            kafka: String::new(),
            directory,
        };
        let path = node.settings();
        let wrong =
            |reason: String| Failure::new(Exit::Usage, format!("{}: {reason}", path.display()));
        let bytes = fs::read(&path).map_err(|error| wrong(error.to_string()))?;
        let properties =
            config::read_properties(&bytes).map_err(|error| wrong(error.to_string()))?;
        let config =
            ServerConfig::from_properties(properties).map_err(|error| wrong(error.to_string()))?;

        if !config.log_dirs().contains(&node.directory) {
            return Err(wrong(format!(
                "`log.dirs` does not name {}",
                node.directory.display()
            ))
            .next_step("correct the files of all nodes if the directory was moved"));
        }

        let mut listeners = config.advertised_listeners.iter();
        let Some(kafka) = listeners.find(|listener| !config.is_controller_listener(&listener.name))
        else {
            return Err(wrong("`listeners` has no address for clients".to_owned()));
        };

        node.kafka = format!("{}:{}", kafka.host, kafka.port);
        Ok(node)
    }
}

/// Rejects a number of nodes that makes no sense, before anything is created.
pub(super) fn check_count(count: Option<i32>) -> Result<(), Failure> {
    let (what, next_step) = match count {
        None | Some(1 | 3..=9) => return Ok(()),
        Some(2) => (
            "a cluster of two nodes stops when one is lost",
            "use -n 3, or -n 1 for a single node",
        ),
        Some(..=0) => (
            "a cluster needs at least one node",
            "use -n 3, of which one may be lost",
        ),
        Some(_) => (
            "a cluster on one machine has at most 9 nodes",
            "use -n 5, of which two may be lost",
        ),
    };
    Err(Failure::new(Exit::Usage, what).next_step(next_step))
}

/// Returns the nodes that have their data below this directory. An empty directory gets new ones.
pub(super) fn open(directory: &Path, count: Option<i32>) -> Result<Vec<Node>, Failure> {
    let node_dir = |id: i32| directory.join(format!("node-{id}"));
    let known = (1..).take_while(|id| node_dir(*id).join("server.properties").is_file());
    let nodes = known
        .map(|id| Node::read(id, node_dir(id)))
        .collect::<Result<Vec<_>, _>>()?;
    let wrong = |what: &str| Failure::new(Exit::Usage, format!("{} {what}", directory.display()));

    if nodes.is_empty() {
        let mut entries =
            fs::read_dir(directory).map_err(|error| wrong(&format!("cannot be read: {error}")))?;
        if entries.next().is_some() {
            return Err(
                wrong("has other data than that of `mainstem cluster local`")
                    .next_step("choose an empty directory with --data-dir"),
            );
        }
        return create(directory, count.unwrap_or(DEFAULT_NODE_COUNT));
    }

    if let Some(count) = count.filter(|count| usize::try_from(*count) != Ok(nodes.len())) {
        return Err(wrong(&format!(
            "has a cluster with -n {}, not {count}",
            nodes.len()
        ))
        .next_step("leave -n out, or choose another directory with --data-dir"));
    }

    if let Some((id, pid)) = nodes.iter().find_map(|node| Some((node.id, node.owner()?))) {
        return Err(
            wrong(&format!("is in use: node {id} runs as process {pid}")).next_step(format!(
                "stop it with `{STOP_COMMAND} {pid}`, or choose another directory with --data-dir"
            )),
        );
    }
    Ok(nodes)
}

fn create(directory: &Path, count: i32) -> Result<Vec<Node>, Failure> {
    let kafka_ports = free_ports(KAFKA_PORT, count)?;
    let controller_ports = free_ports(CONTROLLER_PORT, count)?;
    let voters = (1..)
        .zip(&controller_ports)
        .map(|(id, port)| format!("{id}@127.0.0.1:{port}"));
    let voters = joined(voters);
    let cluster_id = TopicId(uuid::Uuid::new_v4()).to_string();
    let mut nodes = Vec::new();

    for ((id, kafka), controller) in (1..).zip(&kafka_ports).zip(&controller_ports) {
        let directory = directory.join(format!("node-{id}"));
        let log_dirs = dev::setting_of(&directory)?.to_owned();
        let unusable = |error: storage::Error| Failure::new(Exit::Other, with_causes(&error));
        let manager =
            LogManager::open(StorageOptions::new(vec![directory.clone()])).map_err(unusable)?;
        manager.format(&cluster_id, NodeId(id)).map_err(unusable)?;

        let listeners =
            format!("PLAINTEXT://127.0.0.1:{kafka},CONTROLLER://127.0.0.1:{controller}");
        let settings = settings(id, count, [listeners, voters.clone(), log_dirs]);
        nodes.push((
            Node {
                id,
                kafka: format!("127.0.0.1:{kafka}"),
                directory,
            },
            settings,
        ));
    }

    // The first node comes last: with its settings, the directory counts as a cluster.
    for (node, settings) in nodes.iter().rev() {
        let path = node.settings();
        fs::write(&path, profiles::to_text(settings)).map_err(|error| {
            Failure::new(
                Exit::Other,
                format!("cannot write {}: {error}", path.display()),
            )
        })?;
    }
    Ok(nodes.into_iter().map(|(node, _)| node).collect())
}

fn settings(id: i32, count: i32, [listeners, voters, log_dirs]: [String; 3]) -> Properties {
    let replicas = count.min(3);
    let in_sync = if count >= 3 { 2 } else { 1 };
    let settings = [
        ("node.id", id.to_string()),
        ("process.roles", "broker,controller".to_owned()),
        ("listeners", listeners),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("controller.quorum.voters", voters),
        ("log.dirs", log_dirs),
        ("default.replication.factor", replicas.to_string()),
        ("min.insync.replicas", in_sync.to_string()),
        ("offsets.topic.replication.factor", replicas.to_string()),
        (
            "transaction.state.log.replication.factor",
            replicas.to_string(),
        ),
        ("transaction.state.log.min.isr", in_sync.to_string()),
        (
            "share.coordinator.state.topic.replication.factor",
            replicas.to_string(),
        ),
        ("share.coordinator.state.topic.min.isr", in_sync.to_string()),
        // Somebody who kills a node to see what happens does not want to wait for Kafka's 9
        // seconds. There is no network that could be slow for a moment. The last node to stop waits
        // as long for controllers that are gone.
        ("broker.session.timeout.ms", "3000".to_owned()),
        ("broker.heartbeat.interval.ms", "500".to_owned()),
        // A developer starts one consumer and wants it to read at once.
        ("group.initial.rebalance.delay.ms", "0".to_owned()),
        ("mainstem.admin.listener", String::new()),
    ];
    settings.map(|(key, value)| (key.to_owned(), value)).into()
}

/// Returns this many free ports, from the first one on.
fn free_ports(first: u16, count: i32) -> Result<Vec<u16>, Failure> {
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    let count = usize::try_from(count).unwrap_or_default();
    let free: Vec<u16> = (first..first + MAX_PORT_ATTEMPTS)
        .filter(is_free)
        .take(count)
        .collect();

    if free.len() < count {
        let last = first + MAX_PORT_ATTEMPTS - 1;
        return Err(Failure::new(
            Exit::Other,
            format!(
                "only {} of the ports {first} to {last} are free, but {count} are needed",
                free.len()
            ),
        )
        .next_step("stop other clusters on this machine"));
    }
    Ok(free)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_those_of_a_cluster() {
        for (count, replicas, in_sync) in [(1, 1, 1), (3, 3, 2), (5, 3, 2)] {
            let texts = [
                "PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2",
                "1@127.0.0.1:2",
                "/d",
            ];
            let config =
                ServerConfig::from_properties(settings(1, count, texts.map(str::to_owned)))
                    .unwrap();
            assert!(config.unknown.is_empty());
            assert_eq!(config.node.default_replication_factor, replicas, "{count}");
            let get = |key: &str| config.properties[key].parse::<i32>().unwrap();
            for key in ["min.insync.replicas", "transaction.state.log.min.isr"] {
                assert_eq!(get(key), in_sync, "{count}");
            }
            assert_eq!(get("offsets.topic.replication.factor"), replicas, "{count}");
        }
    }

    #[test]
    fn a_folder_keeps_its_nodes_and_ports() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().canonicalize().unwrap();
        let new = open(&path, None).unwrap();
        let again = open(&path, Some(3)).unwrap();
        let all = |nodes: &[Node]| {
            nodes
                .iter()
                .map(|node| (node.id, node.kafka.clone()))
                .collect::<Vec<_>>()
        };
        assert_eq!((all(&new), new.len()), (all(&again), 3));

        let refused = open(&path, Some(5)).unwrap_err().line();
        assert!(
            refused.contains("has a cluster with -n 3, not 5"),
            "{refused}"
        );
    }
}
