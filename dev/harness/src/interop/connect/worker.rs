//! A Connect worker in a group, ours or Apache Kafka's, from the same settings file.

use crate::interop::{
    broker::{self, Broker, Kind, START_TIMEOUT},
    process::{self, Process},
    provision::Tools,
};
use anyhow::{Context, Result, ensure};
use std::{
    fmt::Write as _,
    fs,
    io::{Read, Write as _},
    net::TcpStream,
    path::{Path, PathBuf},
    time::Duration,
};

const STRINGS: &str = "org.apache.kafka.connect.storage.StringConverter";

/// What every worker has. Topics of a group can have one replica only, as there is one broker.
const SETTINGS: &[(&str, &str)] = &[
    ("key.converter", STRINGS),
    ("value.converter", STRINGS),
    ("config.storage.topic", "connect-configs"),
    ("config.storage.replication.factor", "1"),
    ("offset.storage.topic", "connect-offsets"),
    ("offset.storage.replication.factor", "1"),
    ("offset.storage.partitions", "2"),
    ("status.storage.topic", "connect-statuses"),
    ("status.storage.replication.factor", "1"),
    ("status.storage.partitions", "2"),
];

/// What a worker in Java is tuned for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Java {
    StartsFast,
    /// With the options of Kafka's own script.
    RunsLong,
}

const JAVA_LONG_RUN: [&str; 6] = [
    "-Xms256M",
    "-Xmx2G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
];

#[derive(Debug)]
pub(crate) struct Worker {
    kind: Kind,
    java: Java,
    libraries: PathBuf,
    folder: PathBuf,
    port: u16,
    process: Process,
    starts: u32,
}

impl Worker {
    /// Starts one, and waits until it has joined its group.
    pub(crate) fn start(
        tools: &Tools,
        kind: Kind,
        java: Java,
        folder: &Path,
        broker: &Broker,
        more: &[(&str, &str)],
    ) -> Result<Self> {
        Self::start_at(tools, kind, java, folder, &broker.address, more)
    }

    /// Does the same for the cluster with these bootstrap servers.
    pub(crate) fn start_at(
        tools: &Tools,
        kind: Kind,
        java: Java,
        folder: &Path,
        bootstrap: &str,
        more: &[(&str, &str)],
    ) -> Result<Self> {
        fs::create_dir_all(folder)?;
        let [port] = broker::free_ports()?;
        let mut text =
            format!("bootstrap.servers={bootstrap}\nlisteners=http://127.0.0.1:{port}\n");
        for (key, value) in SETTINGS.iter().chain(more) {
            writeln!(text, "{key}={value}")?;
        }

        fs::write(folder.join("worker.properties"), text)?;
        let libraries = tools.connect_libraries();
        let process = launch(kind, java, &libraries, folder, 1)?;
        let mut worker = Self {
            kind,
            java,
            libraries,
            folder: folder.to_path_buf(),
            port,
            process,
            starts: 1,
        };
        worker.join()?;
        Ok(worker)
    }

    fn join(&mut self) -> Result<()> {
        let port = self.port;
        let is_ready =
            |_: &str| request(port, "GET", "/health", "").is_ok_and(|(status, _)| status == 200);
        let timeout = match self.kind {
            Kind::Mainstem => START_TIMEOUT,
            // On a busy machine, it needs most of a minute before it first asks for its group.
            Kind::Kafka => 3 * START_TIMEOUT,
        };
        self.process.until("worker in its group", timeout, is_ready)
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self) -> Result<()> {
        self.process.kill()
    }

    /// Starts it again with the same settings.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.starts += 1;
        self.process = launch(
            self.kind,
            self.java,
            &self.libraries,
            &self.folder,
            self.starts,
        )?;
        self.join()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Whether the worker leads its group, by its own log. Only our workers say so there.
    pub(crate) fn leads(&self) -> bool {
        let log = self.process.errors();
        let last = log.lines().rfind(|line| line.contains("joined the group"));
        last.is_some_and(|line| line.contains("is_leader=true"))
    }

    /// Sends a request. Returns the status and the body of the answer.
    pub(crate) fn request(&self, method: &str, path: &str, body: &str) -> Result<(u16, String)> {
        request(self.port, method, path, body)
    }

    /// Creates a connector, once the group is ready for it.
    pub(crate) fn put(&self, name: &str, config: &str) -> Result<()> {
        process::until("connector", START_TIMEOUT, || {
            let (status, said) =
                self.request("PUT", &format!("/connectors/{name}/config"), config)?;
            ensure!([200, 201, 409].contains(&status), "{status} {said}");
            Ok((status != 409).then_some(()))
        })
    }
}

fn launch(kind: Kind, java: Java, libraries: &Path, folder: &Path, starts: u32) -> Result<Process> {
    const CLASS: &str = "org.apache.kafka.connect.cli.ConnectDistributed";
    let mut command = match (kind, java) {
        (Kind::Mainstem, _) => {
            let mut command = process::command(broker::binary());
            command.args(["connect", "run"]);
            command
        }
        (Kind::Kafka, Java::StartsFast) => broker::java(libraries, CLASS),
        (Kind::Kafka, Java::RunsLong) => {
            let mut command = process::command("java");
            command
                .args(JAVA_LONG_RUN)
                .args(broker::class_path(libraries))
                .arg(CLASS);
            command
        }
    };

    // Without colours, a log can be searched.
    command
        .arg(folder.join("worker.properties"))
        .env("NO_COLOR", "1");
    Process::start(
        kind.name(),
        &mut command,
        &folder.join(format!("worker-{starts}.log")),
    )
}

fn request(port: u16, method: &str, path: &str, body: &str) -> Result<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(Duration::from_secs(95)))?;
    let kind = if body.is_empty() {
        ""
    } else {
        "Content-Type: application/json\r\n"
    };
    let length = body.len();
    write!(
        stream,
        "{method} {path} HTTP/1.0\r\nHost: 127.0.0.1:{port}\r\n{kind}Content-Length: {length}\r\n\r\n{body}"
    )?;

    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer
        .split_once("\r\n\r\n")
        .context("the answer has no end of its headers")?;
    let status = head
        .split(' ')
        .nth(1)
        .context("the answer has no status")?
        .parse()?;
    Ok((status, body.to_owned()))
}
