//! `mainstem cluster local`: runs the nodes of a cluster as processes on this machine.
use super::nodes::{self, Node};
use crate::{
    commands::{dev::DataDir, roles},
    failure::{Exit, Failure},
    output::{self, joined, or_dash},
};
use clap::Args;
use host::process;
use serde_json::json;
use std::{
    collections::BTreeMap,
    env,
    fs::{self, File},
    io::{self, BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// Run a cluster of several nodes on this machine.
///
/// Each node is a process of its own, a broker and a controller. Kill one to see how the others go
/// on. Only programs on this machine can connect.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem cluster local
  mainstem cluster local -n 5 --data-dir ./cluster
  mainstem cluster local --json")]
pub(crate) struct Arguments {
    /// Number of nodes. Default: 3, or as many as the data directory has.
    #[arg(
        short = 'n',
        long = "nodes",
        value_name = "N",
        allow_negative_numbers = true
    )]
    count: Option<i32>,
    /// Data directory, which the next start opens again. Default: a temporary directory, which is
    /// deleted at the end.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Print only one line of JSON, with all nodes, as soon as they are ready.
    #[arg(long)]
    json: bool,
}

const LOG_FILE: &str = "mainstem.log";

pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    nodes::check_count(arguments.count)?;
    let mut signals = roles::listen_for_signals()?;
    let directory = match &arguments.data_dir {
        Some(path) => DataDir::kept(path).map_err(|failure| {
            failure.next_step("choose another directory with --data-dir, or leave it out")
        })?,
        None => DataDir::temporary()?,
    };
    let started = Instant::now();
    let mut cluster = Cluster::of(nodes::open(directory.path(), arguments.count)?);
    let running = async {
        cluster.start().await?;
        let text = match arguments.json {
            true => cluster.json(),
            false => cluster.screen(
                started.elapsed(),
                directory.path(),
                arguments.data_dir.is_some(),
            ),
        };
        // A closed standard output does not stop the cluster.
        let _ = output::print(&text);
        cluster.watch().await;
        Ok(())
    };

    let result = tokio::select! {
        result = running => result,
        _ = signals.next() => {
            note!("stopping all nodes");
            Ok(())
        }
    };
    tokio::select! {
        () = cluster.stop() => result,
        () = roles::second_signal(&mut signals) => {
            cluster.signal(process::kill);
            Err(Failure::new(Exit::Other, "a second signal stopped the nodes before all logs were closed")
                .next_step("the next start recovers them"))
        }
    }
}

/// The nodes, and the processes that this command started for them.
struct Cluster {
    nodes: Vec<Node>,
    /// By the id of the node. A node that somebody else started again is not here.
    processes: BTreeMap<i32, u32>,
    events: UnboundedReceiver<(i32, Event)>,
    sender: UnboundedSender<(i32, Event)>,
}

enum Event {
    Ready,
    Ended(io::Result<ExitStatus>),
}

impl Cluster {
    fn of(nodes: Vec<Node>) -> Self {
        let (sender, events) = unbounded_channel();
        Self {
            nodes,
            processes: BTreeMap::new(),
            events,
            sender,
        }
    }

    /// Starts all nodes, and returns when each of them takes part.
    async fn start(&mut self) -> Result<(), Failure> {
        for node in &self.nodes {
            let pid = start(node, self.sender.clone()).map_err(|error| {
                Failure::new(
                    Exit::Other,
                    format!("cannot start node {}: {error}", node.id),
                )
            })?;
            self.processes.insert(node.id, pid);
        }

        for _ in 0..self.nodes.len() {
            if let (id, Event::Ended(_)) = self.next().await {
                let node = self.nodes.iter().find(|node| node.id == id);
                let last = node.map_or_else(String::new, |node| {
                    last_line(&node.directory.join(LOG_FILE))
                });
                return Err(Failure::new(
                    Exit::Other,
                    format!("node {id} did not start: {last}"),
                ));
            }
        }
        Ok(())
    }

    /// Returns what happened to a node next.
    async fn next(&mut self) -> (i32, Event) {
        let (id, event) = self
            .events
            .recv()
            .await
            .expect("this cluster has a sender, too");
        if matches!(event, Event::Ended(_)) {
            self.processes.remove(&id);
        }
        (id, event)
    }

    /// Says which nodes end. It does not start them again.
    async fn watch(&mut self) {
        loop {
            let (id, Event::Ended(status)) = self.next().await else {
                continue;
            };
            let how = status.map_or_else(|error| error.to_string(), |status| status.to_string());
            let running = self
                .nodes
                .iter()
                .filter(|node| node.owner().is_some())
                .count();
            let needed = self.nodes.len() / 2 + 1;
            let others = match running >= needed {
                true => "the others go on".to_owned(),
                false => {
                    format!(
                        "the cluster waits, because it needs {needed} of {} nodes",
                        self.nodes.len()
                    )
                }
            };

            let again = self
                .nodes
                .iter()
                .find(|node| node.id == id)
                .map(Node::start_command);
            note!(
                "node {id} has ended ({how}); {others}; to start it again: {}",
                again.unwrap_or_default()
            );
        }
    }

    /// Stops all nodes, also those that somebody else started again, and returns when they have
    /// closed their logs.
    async fn stop(&mut self) {
        self.signal(process::terminate);
        while !self.processes.is_empty() {
            self.next().await;
        }
        while self.nodes.iter().any(|node| node.owner().is_some()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn signal(&self, send: fn(u32) -> io::Result<()>) {
        for node in &self.nodes {
            if let Some(pid) = self.process(node) {
                // It may have ended meanwhile.
                let _ = send(pid);
            }
        }
    }

    fn process(&self, node: &Node) -> Option<u32> {
        self.processes
            .get(&node.id)
            .copied()
            .or_else(|| node.owner())
    }

    fn json(&self) -> String {
        let node = |node: &Node| {
            json!({
                "id": node.id,
                "pid": self.process(node),
                "kafka": node.kafka,
                "data_dir": node.directory.to_string_lossy(),
            })
        };
        format!(
            "{}\n",
            json!({ "nodes": self.nodes.iter().map(node).collect::<Vec<_>>() })
        )
    }

    fn screen(&self, after: Duration, directory: &Path, is_kept: bool) -> String {
        let count = self.nodes.len();
        let nodes = if count == 1 { "node" } else { "nodes" };
        let ready = format!("{count} {nodes} ready in {:.2} s", after.as_secs_f64());
        let mut lines = vec![
            format!("Mainstem {}  {ready}", env!("CARGO_PKG_VERSION")),
            String::new(),
        ];
        for node in &self.nodes {
            let pid = or_dash(self.process(node));
            lines.push(format!("  Node {}  {}  process {pid}", node.id, node.kafka));
        }

        let fate = if is_kept {
            ""
        } else {
            "  (deleted at the end)"
        };
        lines.push(format!("  Data    {}{fate}", directory.display()));

        let servers = joined(self.nodes.iter().map(|node| &node.kafka));
        lines.extend([
            String::new(),
            "Clients connect with:".to_owned(),
            format!("  --bootstrap-server {servers}"),
        ]);

        if let Some(node) = self.nodes.last() {
            lines.extend([
                String::new(),
                format!("Kill node {}, and start it again:", node.id),
                format!(
                    "  {} {}",
                    process::KILL_COMMAND,
                    or_dash(self.process(node))
                ),
                format!("  {}", node.start_command()),
            ]);
        }

        lines.extend([
            String::new(),
            "Press Ctrl-C to stop the cluster.\n".to_owned(),
        ]);
        lines.join("\n")
    }
}

/// Starts a node. A thread sends when it is ready and when it has ended.
fn start(node: &Node, events: UnboundedSender<(i32, Event)>) -> io::Result<u32> {
    let mut command = Command::new(env::current_exe()?);
    command
        .arg("server")
        .arg(node.settings())
        .arg("--stop-with-stdin");

    // A server prefers these to its file.
    for (name, _) in env::vars_os().filter(|(name, _)| is_for_server(&name.to_string_lossy())) {
        command.env_remove(name);
    }

    let log = File::create(node.directory.join(LOG_FILE))?;
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(log);

    // A terminal sends Ctrl-C to a whole process group. This command tells the nodes itself.
    let mut child = process::in_own_group(&mut command).spawn()?;
    let pid = child.id();
    let stdin = child.stdin.take();
    let stdout = child.stdout.take();
    let id = node.id;
    thread::spawn(move || {
        // Stays open until the node has ended. If this process ends first, the node notices.
        let _stdin = stdin;
        let mut lines = stdout.map(|stdout| BufReader::new(stdout).lines());
        // A server prints its first line when it takes part in its cluster.
        if let Some(Some(Ok(_))) = lines.as_mut().map(Iterator::next) {
            let _ = events.send((id, Event::Ready));
        }
        let _ = events.send((id, Event::Ended(child.wait())));
    });
    Ok(pid)
}

fn is_for_server(variable: &str) -> bool {
    variable.starts_with("KAFKA_") || variable == "CLUSTER_ID"
}

/// Returns the last line of a log, which says why a server did not start.
fn last_line(log: &Path) -> String {
    let text = fs::read(log)
        .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        .unwrap_or_default();
    let last = text
        .lines()
        .rfind(|line| !line.trim().is_empty())
        .unwrap_or("its log is empty");
    last.strip_prefix("error: ").unwrap_or(last).to_owned()
}
