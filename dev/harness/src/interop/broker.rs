//! A broker of one node under test: ours or Apache Kafka, from the same settings file.

pub(crate) use super::ports::free_ports;

use super::{
    process::{self, Process},
    provision::{self, Tools},
};
use crate::workspace;
use anyhow::{Context, Result, bail};
use std::{
    fmt::Write as _,
    fs,
    net::TcpStream,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
    time::{Duration, Instant},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Mainstem,
    Kafka,
}

impl Kind {
    pub(crate) fn parse(name: &str) -> Result<Self> {
        match name {
            "mainstem" => Ok(Self::Mainstem),
            "kafka" => Ok(Self::Kafka),
            other => bail!("no broker `{other}`; there are `mainstem` and `kafka`"),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Mainstem => "mainstem",
            Self::Kafka => "kafka",
        }
    }

    /// What a broker prints when it takes part in its cluster.
    pub(super) fn ready(self) -> &'static str {
        match self {
            Self::Mainstem => "Transitioning from RECOVERY to RUNNING",
            Self::Kafka => "Kafka Server started",
        }
    }
}

/// What every suite takes for granted. Topics appear when they are first used, groups form at once.
const SETTINGS: &[(&str, &str)] = &[
    ("process.roles", "broker,controller"),
    ("node.id", "1"),
    ("inter.broker.listener.name", "PLAINTEXT"),
    ("controller.listener.names", "CONTROLLER"),
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    ),
    ("auto.create.topics.enable", "true"),
    ("num.partitions", "4"),
    ("offsets.topic.replication.factor", "1"),
    ("offsets.topic.num.partitions", "8"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
];

/// How Kafka's own script starts a broker.
pub(crate) const JAVA_RUNS_LONG: &[&str] = &[
    "-Xms1G",
    "-Xmx1G",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
];

/// The program under test, and how it was built.
static BINARY: OnceLock<(PathBuf, String)> = OnceLock::new();

pub(super) const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(180);

#[derive(Debug)]
pub(crate) struct Broker {
    pub(crate) kind: Kind,
    /// `HOST:PORT` that clients connect to.
    pub(crate) address: String,
    folder: PathBuf,
    libraries: PathBuf,
    process: Process,
    starts: u32,
    /// From the start of the process to the first connection that it took.
    pub(crate) ready_after: Duration,
}

impl Broker {
    /// Starts one on an empty folder; its data lies in `FOLDER/data`. Of the overrides, `listeners`
    /// are more than those that every broker has.
    pub(crate) fn start(
        tools: &Tools,
        kind: Kind,
        folder: &Path,
        overrides: &[(&str, &str)],
    ) -> Result<Self> {
        Self::start_watched(tools, kind, folder, overrides, |_, _| Ok(()))
    }

    /// Starts one on what the folder holds.
    pub(crate) fn open(
        tools: &Tools,
        kind: Kind,
        folder: &Path,
        overrides: &[(&str, &str)],
    ) -> Result<Self> {
        Self::open_watched(tools, kind, folder, overrides, |_, _| Ok(()))
    }

    /// As [`Self::start`]; `watch` runs as soon as the process does, and is told when that was and
    /// the address.
    pub(crate) fn start_watched(
        tools: &Tools,
        kind: Kind,
        folder: &Path,
        overrides: &[(&str, &str)],
        watch: impl FnOnce(Instant, &str) -> Result<()>,
    ) -> Result<Self> {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        Self::open_watched(tools, kind, folder, overrides, watch)
    }

    fn open_watched(
        tools: &Tools,
        kind: Kind,
        folder: &Path,
        overrides: &[(&str, &str)],
        watch: impl FnOnce(Instant, &str) -> Result<()>,
    ) -> Result<Self> {
        let address = configure(kind, folder, overrides)?;
        let libraries = tools.kafka_libraries();
        if kind == Kind::Kafka && !folder.join("data/meta.properties").exists() {
            let options: &[&str] = if has_controller(overrides) {
                &["--standalone"]
            } else {
                &[]
            };
            format(Kind::Kafka, &libraries, folder, options)?;
        }

        let (process, ready_after) = launch(kind, &libraries, folder, &address, 1, watch)?;
        Ok(Self {
            kind,
            address,
            folder: folder.to_path_buf(),
            libraries,
            process,
            starts: 1,
            ready_after,
        })
    }

    /// Starts one on a new folder that the storage tool of `formatter` has formatted with these
    /// options.
    pub(crate) fn start_formatted(
        tools: &Tools,
        kind: Kind,
        folder: &Path,
        (formatter, options): (Kind, &[&str]),
    ) -> Result<Self> {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        let address = configure(kind, folder, &[])?;
        let libraries = tools.kafka_libraries();
        format(
            formatter,
            &libraries,
            folder,
            &[&["--standalone"], options].concat(),
        )?;

        let (process, ready_after) = launch(kind, &libraries, folder, &address, 1, |_, _| Ok(()))?;
        Ok(Self {
            kind,
            address,
            folder: folder.to_path_buf(),
            libraries,
            process,
            starts: 1,
            ready_after,
        })
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// `HOST:PORT` of its controller, which its settings name.
    pub(crate) fn controller(&self) -> Result<String> {
        let settings = fs::read_to_string(self.folder.join("server.properties"))?;
        let found = settings
            .lines()
            .find_map(|line| line.strip_prefix("controller.quorum.bootstrap.servers="));
        Ok(found.context("no controller in the settings")?.to_owned())
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self) -> Result<()> {
        self.process.kill()
    }

    /// A clean stop.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.process.stop(Duration::from_secs(60))
    }

    /// Starts it again, after [`Self::kill`] or [`Self::stop`], at the same address.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.restart_watched(|_, _| Ok(()))
    }

    pub(crate) fn restart_watched(
        &mut self,
        watch: impl FnOnce(Instant, &str) -> Result<()>,
    ) -> Result<()> {
        self.starts += 1;
        (self.process, self.ready_after) = launch(
            self.kind,
            &self.libraries,
            &self.folder,
            &self.address,
            self.starts,
            watch,
        )?;
        Ok(())
    }
}

/// Returns the program under test; see [`build`].
pub(crate) fn binary() -> PathBuf {
    BINARY
        .get()
        .expect("it is built before anything runs it")
        .0
        .clone()
}

/// Returns a sentence that says which build the program under test is.
pub(crate) fn which_build() -> String {
    format!(
        "Mainstem is {}.",
        BINARY.get().expect("it is built before anything runs it").1
    )
}

/// Compiles the program under test with the profile `release`, unless `MAINSTEM_BINARY` names
/// another.
pub(crate) fn build() -> Result<()> {
    build_with("release")?;
    println!("--- {}", which_build());
    Ok(())
}

/// Like [`build`], with any profile and without output.
pub(super) fn build_with(profile: &str) -> Result<()> {
    let (binary, build) = match std::env::var_os("MAINSTEM_BINARY").map(PathBuf::from) {
        Some(named) => (
            std::path::absolute(&named)?,
            format!("the binary `{}`", named.display()),
        ),
        None => (
            workspace::build_binary(profile)?,
            format!("built with the profile `{profile}`"),
        ),
    };
    BINARY
        .set((binary, build))
        .map_err(|_| anyhow::anyhow!("the program under test was chosen before"))
}

/// Writes the settings of a broker into its folder; the address at which clients will find it.
fn configure(kind: Kind, folder: &Path, overrides: &[(&str, &str)]) -> Result<String> {
    fs::create_dir_all(folder)?;
    let [client, controller, admin] = free_ports()?;
    let settings = settings(
        client,
        controller,
        admin,
        &folder.join("data"),
        overrides,
        kind,
    );
    fs::write(folder.join("server.properties"), settings)?;
    Ok(format!("127.0.0.1:{client}"))
}

fn settings(
    client: u16,
    controller: u16,
    admin: u16,
    data: &Path,
    overrides: &[(&str, &str)],
    kind: Kind,
) -> String {
    let mut listeners = format!("PLAINTEXT://127.0.0.1:{client}");
    if has_controller(overrides) {
        listeners.push_str(&format!(",CONTROLLER://127.0.0.1:{controller}"));
    }
    for (_, more) in overrides.iter().filter(|(key, _)| *key == "listeners") {
        listeners.push_str(&format!(",{more}"));
    }

    let mut text = String::new();
    let mut line =
        |key: &str, value: &str| writeln!(text, "{key}={value}").expect("a string grows");
    for (key, value) in SETTINGS
        .iter()
        .chain(overrides)
        .filter(|(key, _)| *key != "listeners")
    {
        line(key, value);
    }

    line("listeners", &listeners);
    line("advertised.listeners", &listeners);
    if has_controller(overrides) {
        line(
            "controller.quorum.bootstrap.servers",
            &format!("127.0.0.1:{controller}"),
        );
    }

    line("log.dirs", &data.display().to_string());
    if kind == Kind::Mainstem {
        line("mainstem.admin.listener", &format!("127.0.0.1:{admin}"));
        line("mainstem.format.empty.folders", "true");
    }
    text
}

/// Others name the controllers of another node in `controller.quorum.bootstrap.servers`.
fn has_controller(overrides: &[(&str, &str)]) -> bool {
    !overrides.contains(&("process.roles", "broker"))
}

fn format(formatter: Kind, libraries: &Path, folder: &Path, options: &[&str]) -> Result<()> {
    let mut format = match formatter {
        Kind::Kafka => java(libraries, "kafka.tools.StorageTool"),
        Kind::Mainstem => {
            let mut command = process::command(binary());
            command.arg("kafka-storage");
            command
        }
    };
    format.args(["format", "--cluster-id", CLUSTER_ID, "--config"]);
    format.arg(folder.join("server.properties")).args(options);
    process::capture(&mut format, b"", START_TIMEOUT)?.ok()?;
    Ok(())
}

/// A Java program with Kafka's classes, tuned to start fast rather than to run long.
pub(crate) fn java(libraries: &Path, class: &str) -> Command {
    let mut command = process::command("java");
    command.args(java_arguments(libraries)).arg(class);
    command
}

/// What stands between `java` and the class.
pub(crate) fn java_arguments(libraries: &Path) -> Vec<String> {
    let tuning = [
        "-Xmx512m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-Xshare:auto",
        // A program that runs from its source has other modules than the archive of classes. Java
        // still uses the classes, but would report that on the standard output.
        "-Xlog:cds=off",
    ];
    let classes = class_archive(libraries);
    let classes = classes
        .exists()
        .then(|| format!("-XX:SharedArchiveFile={}", classes.display()));
    tuning
        .map(str::to_owned)
        .into_iter()
        .chain(classes)
        .chain(class_path(libraries))
        .collect()
}

fn class_archive(libraries: &Path) -> PathBuf {
    libraries.with_file_name("classes").join("tools.jsa")
}

/// Makes an archive of the classes that a tool with a connection loads: loading them is most of a
/// Java tool's time.
pub(super) fn archive_classes(tools: &Tools) -> Result<()> {
    let libraries = tools.kafka_libraries();
    let archive = class_archive(&libraries);

    // Java itself refuses what is not of its own version and of the same libraries.
    let java = provision::Toolchain::Java.require()?;
    let pom = fs::read_to_string(libraries.with_file_name("pom.xml"))?;
    provision::piece(
        archive.parent().context("a file lies in a folder")?,
        &format!("{java} {pom}"),
        || {
            let broker = Broker::start(tools, Kind::Mainstem, &tools.run_folder("classes"), &[])?;
            if archive.exists() {
                fs::remove_file(&archive)?;
            }
            let mut java = process::command("java");
            java.arg(format!("-XX:ArchiveClassesAtExit={}", archive.display()));
            java.args(java_arguments(&libraries))
                .arg("org.apache.kafka.tools.TopicCommand");
            java.args(["--describe", "--bootstrap-server", &broker.address]);
            process::capture(&mut java, b"", START_TIMEOUT)?.ok()?;
            Ok(())
        },
    )
}

pub(crate) fn class_path(libraries: &Path) -> [String; 3] {
    let configuration = libraries.with_file_name("log4j2.yaml");
    let class_path = format!("{}/*", libraries.display());
    [
        format!("-Dlog4j2.configurationFile={}", configuration.display()),
        "-cp".to_owned(),
        class_path,
    ]
}

fn launch(
    kind: Kind,
    libraries: &Path,
    folder: &Path,
    address: &str,
    starts: u32,
    watch: impl FnOnce(Instant, &str) -> Result<()>,
) -> Result<(Process, Duration)> {
    let properties = folder.join("server.properties");
    let mut command = match kind {
        Kind::Mainstem => {
            let mut command = process::command(binary());
            command.arg("server");
            command
        }
        Kind::Kafka => {
            let mut command = process::command("java");
            // Kafka reads the keys for tokens only from addresses that Java was told.
            let settings = fs::read_to_string(&properties)?;
            let keys = settings
                .lines()
                .find_map(|line| line.strip_prefix("sasl.oauthbearer.jwks.endpoint.url="));
            command.args(
                keys.map(|url| format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}")),
            );
            command
                .args(JAVA_RUNS_LONG)
                .args(class_path(libraries))
                .arg("kafka.Kafka");
            command
        }
    };
    command.arg(properties);

    let log = folder.join(format!("broker-{starts}.log"));
    let started = Instant::now();
    let mut process = Process::start(kind.name(), &mut command, &log)?;
    watch(started, address)?;

    let address: std::net::SocketAddr = address.parse()?;
    let connects =
        |_: &str| TcpStream::connect_timeout(&address, Duration::from_millis(200)).is_ok();
    process
        .until("connection", START_TIMEOUT, connects)
        .with_context(|| log.display().to_string())?;

    let ready_after = started.elapsed();
    let said = kind.ready();
    process.until(said, START_TIMEOUT, |output| output.contains(said))?;
    Ok((process, ready_after))
}
