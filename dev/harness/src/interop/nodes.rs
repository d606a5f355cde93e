//! Three nodes, each broker and controller, that a test may kill, stop, start, freeze and thaw.
//!
//! A test asks over a socket on loopback, one line a connection: `kill 2` (as `kill -9`), `stop 2`
//! (as `kill`), `start 2`, `freeze 2` (as `kill -STOP`: the kernel still takes connections and
//! bytes for it), `thaw 2`, or `restore`, which thaws and starts all. The answer is `ok`, or what
//! went wrong. `start` is answered when the broker serves, and `stop` when it has ended. One thread
//! starts the nodes, because the kernel ends them with the thread that started them.

use super::{
    broker::{CLUSTER_ID, Kind, START_TIMEOUT, binary, class_path, free_ports, java},
    process::{self, Process},
    provision::Tools,
};
use anyhow::{Context, Result, anyhow, bail, ensure};
use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, mpsc},
    thread::JoinHandle,
    time::Duration,
};

pub(crate) const COUNT: usize = 3;
/// As a value in [`Setup::settings`], leaves a setting out, so that each broker has its own
/// default.
pub(crate) const DEFAULT: &str = "(default)";
/// How long a node may take to hand its partitions over and end.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Deaths are noticed fast; groups form at once; what the cluster itself keeps is on all nodes.
const SETTINGS: &[(&str, &str)] = &[
    ("process.roles", "broker,controller"),
    ("inter.broker.listener.name", "PLAINTEXT"),
    ("controller.listener.names", "CONTROLLER"),
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    ),
    ("auto.create.topics.enable", "false"),
    // A test says itself when leaders move.
    ("auto.leader.rebalance.enable", "false"),
    ("broker.heartbeat.interval.ms", "300"),
    ("broker.session.timeout.ms", "3000"),
    ("replica.lag.time.max.ms", "3000"),
    ("replica.fetch.wait.max.ms", "100"),
    (
        "replica.selector.class",
        "org.apache.kafka.common.replica.RackAwareReplicaSelector",
    ),
    ("offsets.topic.num.partitions", "3"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.num.partitions", "3"),
    ("share.coordinator.state.topic.replication.factor", "3"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("group.share.min.session.timeout.ms", "1000"),
    ("group.share.session.timeout.ms", "3000"),
    ("group.share.min.heartbeat.interval.ms", "200"),
    ("group.share.heartbeat.interval.ms", "200"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.record.lock.duration.ms", "5000"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.min.session.timeout.ms", "1000"),
    ("group.consumer.min.session.timeout.ms", "1000"),
    ("group.consumer.session.timeout.ms", "3000"),
    ("group.consumer.min.heartbeat.interval.ms", "200"),
    ("group.consumer.heartbeat.interval.ms", "200"),
    ("group.streams.min.heartbeat.interval.ms", "200"),
    ("group.streams.heartbeat.interval.ms", "200"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("num.network.threads", "1"),
    ("num.io.threads", "2"),
    ("log.cleaner.dedupe.buffer.size", "4194304"),
    ("mainstem.admin.listener", ""),
];

const JAVA_STARTS_FAST: &[&str] = &[
    "-Xmx256m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Xshare:auto",
];

/// One command and its answer may take this long on the socket itself.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(10);
const LONGEST_LINE: u64 = 64;

/// How the nodes are started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup<'a> {
    pub(crate) kind: Kind,
    /// Of nodes 1, 2 and 3.
    pub(crate) racks: [&'a str; COUNT],
    /// Options of `java`, for nodes of Apache Kafka.
    pub(crate) java: &'static [&'static str],
    /// Settings beside those that all have, or in their place.
    pub(crate) settings: &'a [(&'a str, &'a str)],
}

impl Setup<'_> {
    pub(crate) fn of(kind: Kind) -> Self {
        Self {
            kind,
            racks: ["a", "b", "c"],
            java: JAVA_STARTS_FAST,
            settings: &[],
        }
    }
}

/// End with this value.
#[derive(Debug)]
pub(crate) struct Nodes {
    /// `HOST:PORT` of each broker.
    pub(crate) addresses: Vec<String>,
    /// `HOST:PORT` of each controller.
    pub(crate) controllers: Vec<String>,
    nodes: Arc<Mutex<Vec<Node>>>,
    control: SocketAddr,
    keeper: Option<JoinHandle<()>>,
}

impl Nodes {
    /// Starts them on an empty folder, and returns when all serve.
    pub(crate) fn start(tools: &Tools, folder: &Path, setup: Setup<'_>) -> Result<Self> {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        let ports: [u16; 2 * COUNT] = free_ports()?;
        let address = |port: &u16| format!("127.0.0.1:{port}");
        let addresses: Vec<String> = ports[..COUNT].iter().map(address).collect();
        let controllers: Vec<String> = ports[COUNT..].iter().map(address).collect();
        let mut nodes = Vec::new();

        for (index, rack) in setup.racks.into_iter().enumerate() {
            let folder = folder.join(format!("{}", index + 1));
            fs::create_dir_all(&folder)?;
            let mut settings = settings(index, &addresses[index], &controllers, &folder);
            settings.insert("broker.rack", rack.to_owned());
            settings.extend(
                setup
                    .settings
                    .iter()
                    .map(|&(key, value)| (key, value.to_owned())),
            );
            settings.retain(|_, value| value != DEFAULT);

            let lines: String = settings
                .iter()
                .map(|(key, value)| format!("{key}={value}\n"))
                .collect();
            fs::write(folder.join("server.properties"), lines)?;

            let libraries = tools.kafka_libraries();
            let Setup { kind, java, .. } = setup;
            nodes.push(Node {
                kind,
                java,
                folder,
                libraries,
                process: None,
                starts: 0,
            });
        }

        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let control = listener.local_addr()?;
        let (started, outcome) = mpsc::channel();
        let nodes = Arc::new(Mutex::new(nodes));
        let kept = nodes.clone();
        let keeper = std::thread::spawn(move || {
            let result = start_first(&mut lock(&kept));
            let serves = result.is_ok();
            if started.send(result).is_ok() && serves {
                serve(&listener, &kept);
            }
        });

        let nodes = Self {
            addresses,
            controllers,
            nodes,
            control,
            keeper: Some(keeper),
        };
        outcome.recv().context("the keeper of the nodes ended")??;
        Ok(nodes)
    }

    /// `HOST:PORT,...` of the brokers.
    pub(crate) fn bootstrap(&self) -> String {
        self.addresses.join(",")
    }

    /// What the tests are told.
    pub(super) fn environment(&self) -> Vec<(String, String)> {
        [
            ("SEVERAL", self.bootstrap()),
            ("CONTROL", self.control.to_string()),
        ]
        .map(|(name, value)| (format!("MAINSTEM_TEST_{name}"), value))
        .into()
    }

    /// Carries out a command of those above.
    pub(crate) fn order(&self, line: &str) -> Result<()> {
        send_command(self.control, line)
    }

    /// The data folder of a node, by its id.
    pub(crate) fn data(&self, id: usize) -> PathBuf {
        lock(&self.nodes)[id - 1].data()
    }

    /// The processes of those that run.
    pub(crate) fn pids(&self) -> Vec<u32> {
        lock(&self.nodes)
            .iter()
            .filter_map(|node| node.process.as_ref())
            .map(Process::pid)
            .collect()
    }
}

fn lock(nodes: &Mutex<Vec<Node>>) -> MutexGuard<'_, Vec<Node>> {
    nodes.lock().expect("nobody panics with the nodes")
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // Without an answer the keeper has ended already.
        let _ = send_command(self.control, "end");
        if let Some(keeper) = self.keeper.take() {
            let _ = keeper.join();
        }
    }
}

fn send_command(control: SocketAddr, line: &str) -> Result<()> {
    let mut socket = TcpStream::connect_timeout(&control, SOCKET_TIMEOUT)?;
    socket.set_read_timeout(Some(START_TIMEOUT * 3))?;
    writeln!(socket, "{line}")?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer)?;
    ensure!(answer.trim_end() == "ok", "`{line}`: {answer}");
    Ok(())
}

fn settings(
    index: usize,
    client: &str,
    controllers: &[String],
    folder: &Path,
) -> BTreeMap<&'static str, String> {
    let voters = (1..)
        .zip(controllers)
        .map(|(id, address)| format!("{id}@{address}"));
    let listeners = format!("PLAINTEXT://{client},CONTROLLER://{}", controllers[index]);
    let own = [
        ("node.id", (index + 1).to_string()),
        ("listeners", listeners.clone()),
        ("advertised.listeners", listeners),
        (
            "controller.quorum.voters",
            voters.collect::<Vec<_>>().join(","),
        ),
        ("log.dirs", folder.join("data").display().to_string()),
    ];
    SETTINGS
        .iter()
        .map(|&(key, value)| (key, value.to_owned()))
        .chain(own)
        .collect()
}

#[derive(Debug)]
struct Node {
    kind: Kind,
    java: &'static [&'static str],
    folder: PathBuf,
    libraries: PathBuf,
    /// `None` while it is down.
    process: Option<Process>,
    starts: u32,
}

impl Node {
    fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    fn format(&self) -> Result<Process> {
        let mut format = match self.kind {
            Kind::Kafka => java(&self.libraries, "kafka.tools.StorageTool"),
            Kind::Mainstem => process::command(binary()),
        };
        if self.kind == Kind::Mainstem {
            format.arg("kafka-storage");
        }
        format.args(["format", "--cluster-id", CLUSTER_ID, "--config"]);
        format.arg(self.folder.join("server.properties"));
        Process::start("format", &mut format, &self.folder.join("format.log"))
    }

    /// Does nothing to one that runs.
    fn launch(&mut self) -> Result<()> {
        if self.process.is_some() {
            return Ok(());
        }
        self.starts += 1;

        let mut command = match self.kind {
            Kind::Kafka => {
                let mut command = process::command("java");
                command
                    .args(self.java)
                    .args(class_path(&self.libraries))
                    .arg("kafka.Kafka");
                command
            }
            Kind::Mainstem => {
                let mut command = process::command(binary());
                command.arg("server");
                command
            }
        };
        command.arg(self.folder.join("server.properties"));

        let log = self.folder.join(format!("broker-{}.log", self.starts));
        self.process = Some(Process::start(self.kind.name(), &mut command, &log)?);
        Ok(())
    }

    /// Returns when the broker takes part in the cluster.
    fn ready(&mut self) -> Result<()> {
        let said = self.kind.ready();
        let process = self.process.as_mut().context("the node is down")?;
        process.until(said, START_TIMEOUT, |output| output.contains(said))
    }

    /// Does nothing to one that runs, or is down.
    fn thaw(&mut self) -> Result<()> {
        self.process
            .as_ref()
            .map_or(Ok(()), |process| process.signal("CONT"))
    }

    fn kill(&mut self) -> Result<()> {
        let mut process = self.process.take().context("the node is down already")?;
        process.kill()
    }

    fn stop(&mut self) -> Result<()> {
        let mut process = self.process.take().context("the node is down already")?;
        process.stop(STOP_TIMEOUT)
    }
}

fn start_first(nodes: &mut [Node]) -> Result<()> {
    let formatting: Vec<Process> = nodes.iter().map(Node::format).collect::<Result<_>>()?;
    for mut format in formatting {
        let status = format.wait(START_TIMEOUT)?;
        ensure!(
            status.success(),
            "cannot format: {}{}",
            format.output(),
            format.errors()
        );
    }
    start_all(nodes)
}

/// All at once, as one alone waits for a majority.
fn start_all(nodes: &mut [Node]) -> Result<()> {
    nodes.iter_mut().try_for_each(Node::launch)?;
    nodes.iter_mut().try_for_each(Node::ready)
}

/// One connection after the other, until one says `end`.
fn serve(listener: &TcpListener, nodes: &Mutex<Vec<Node>>) {
    for socket in listener.incoming() {
        let Ok(mut socket) = socket else { continue };
        let Ok(line) = read_line(&socket) else {
            continue;
        };
        let answer = match line.as_str() {
            "end" => Ok(()),
            line => execute_command(line, &mut lock(nodes)),
        };
        let answer = answer.map_or_else(|error| format!("{error:#}"), |()| "ok".to_owned());
        // A test that no longer listens has said so itself.
        let _ = writeln!(socket, "{answer}");
        if line == "end" {
            return;
        }
    }
}

fn read_line(socket: &TcpStream) -> Result<String> {
    socket.set_read_timeout(Some(SOCKET_TIMEOUT))?;
    let mut line = String::new();
    BufReader::new(socket.take(LONGEST_LINE)).read_line(&mut line)?;
    Ok(line.trim_end().to_owned())
}

fn execute_command(line: &str, nodes: &mut [Node]) -> Result<()> {
    match Command::parse(line)? {
        Command::Restore => {
            nodes.iter_mut().try_for_each(Node::thaw)?;
            start_all(nodes)
        }
        Command::Kill(index) => nodes[index].kill(),
        Command::Stop(index) => nodes[index].stop(),
        Command::Freeze(index) => nodes[index]
            .process
            .as_ref()
            .context("the node is down")?
            .signal("STOP"),
        Command::Thaw(index) => nodes[index].thaw(),
        Command::Start(index) => {
            nodes[index].launch()?;
            nodes[index].ready()
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Command {
    Kill(usize),
    Stop(usize),
    Start(usize),
    Freeze(usize),
    Thaw(usize),
    Restore,
}

impl Command {
    fn parse(line: &str) -> Result<Self> {
        if line == "restore" {
            return Ok(Self::Restore);
        }
        let (verb, id) = line
            .split_once(' ')
            .ok_or_else(|| anyhow!("no command `{line}`"))?;
        let index = id
            .parse::<usize>()
            .ok()
            .and_then(|id| id.checked_sub(1))
            .filter(|index| *index < COUNT);
        let index = index.with_context(|| format!("no node `{id}`; there are 1 to {COUNT}"))?;

        match verb {
            "kill" => Ok(Self::Kill(index)),
            "stop" => Ok(Self::Stop(index)),
            "start" => Ok(Self::Start(index)),
            "freeze" => Ok(Self::Freeze(index)),
            "thaw" => Ok(Self::Thaw(index)),
            _ => bail!(
                "no command `{verb}`; there are `kill`, `stop`, `start`, `freeze`, `thaw` and \
                 `restore`"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_names_a_node_that_is_there() {
        for (line, expected) in [
            ("restore", Some(Command::Restore)),
            ("kill 1", Some(Command::Kill(0))),
            ("start 3", Some(Command::Start(2))),
            ("freeze 1", Some(Command::Freeze(0))),
            ("thaw 2", Some(Command::Thaw(1))),
            ("kill 0", None),
            ("kill 4", None),
            ("kill", None),
            ("stop 1", Some(Command::Stop(0))),
            ("end 1", None),
            ("", None),
        ] {
            assert_eq!(Command::parse(line).ok(), expected, "{line}");
        }
    }
}
