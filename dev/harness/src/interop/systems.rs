//! Links the binary for macOS and Windows, and uses the one for Windows under Wine, as tutorials
//! do. kcat on Linux reads what it stores.
//!
//! `MAINSTEM_WINDOWS_BINARY` names a binary to use instead. Wine ignores case and has Windows'
//! rules for sharing files, but it is not NTFS.

mod wine;

use super::{
    broker::free_ports,
    process::{self, Process},
    session::{CLIENT_TIMEOUT, Session, contains, same},
};
use crate::{
    cross::{self, Target},
    steps, workspace,
};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    env, fs,
    process::Command,
    thread,
    time::{Duration, Instant},
};
use wine::Wine;

const START: &str = r"bin\windows\kafka-server-start etc\kafka\server.properties";
const FREE_PORTS: &str = "--kafka-port 0 --admin-port 0 --connect-port 0 --sql-port 0 --registry-port 0 \
     --console-port 0";
const DATA: &str = "kafka/temp/new logs";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    session.check("the binary for macOS links", || {
        cross::build(Target::MacOs, "dev").map(drop)
    });
    cross::provision(Target::Windows)?;

    let binary = match env::var_os("MAINSTEM_WINDOWS_BINARY") {
        Some(path) => path.into(),
        None => cross::build(Target::Windows, "dev")?,
    };
    let wine = Wine::install(session.folder("wine"), &binary)?;
    session.check("the tests of real files pass on Windows", || {
        file_tests(&wine)
    });
    session.check("Wine: the README's five minutes", || five_minutes(&wine));

    session.check("Wine: a tutorial with ZooKeeper", || zookeeper(&wine));

    let server = Server::configure(&wine)?;
    let running = server.start("server")?;
    session.check("Wine: Kafka's tools are batch files", || server.tools());
    session.check("Wine: a second server is refused", || server.lock());
    session.check("Wine: retention", || server.retention());
    session.check("Wine: compaction", || server.compaction());
    session.check("Wine: a topic is deleted and created again", || {
        server.deletion()
    });
    session.check("Wine: topics of any name survive a kill", || {
        server.kill(running)
    });
    Ok(())
}

fn file_tests(wine: &Wine) -> Result<()> {
    let mut cargo = cross::windows_tests(&[
        "--package",
        "mainstem-host",
        "--package",
        "mainstem-storage",
        "--tests",
    ])?;
    cargo.args(["--", "files::", "fs::", "manager::", "systems::"]);
    // These match `files::`, but use no real file, and take minutes under Wine.
    cargo.args(["--skip", "lost_files::"]);
    // A quiet cargo would hide the names of the tests.
    cargo.arg("--format=pretty");
    contains(
        "the results",
        &steps::quiet(wine.set_environment(&mut cargo))?,
        "test systems::",
    )
}

fn five_minutes(wine: &Wine) -> Result<()> {
    steps::quiet(
        Command::new("cp")
            .arg("-r")
            .arg(workspace::root().join("examples"))
            .arg(wine.path("kafka")),
    )?;

    let dev = wine.start("dev", &format!("mainstem dev --json {FREE_PORTS}"), "}\n")?;
    let started: Value = serde_json::from_str(&dev.output())?;
    let field = |name: &str| {
        started[name]
            .as_str()
            .with_context(|| format!("no {name} in {started}"))
    };
    let mut variables = String::new();

    for (variable, part) in [
        ("BOOTSTRAP_SERVER", "kafka"),
        ("CONNECT_URL", "connect"),
        ("SQL_URL", "sql"),
    ] {
        variables += &format!("set MAINSTEM_{variable}={}\r\n", field(part)?);
    }

    let readme = fs::read_to_string(workspace::root().join("README.md"))?;
    let blocks = readme
        .split("```")
        .filter_map(|block| block.strip_prefix("text\n$ "));
    let transcript: Vec<_> = blocks.flat_map(|block| block.split("\n$ ")).collect();
    ensure!(!transcript.is_empty(), "the README has no commands");

    for step in transcript {
        let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
        // `cmd` has only double quotes.
        let typed = if command.ends_with('"') {
            command.to_owned()
        } else {
            command.replace('"', "\\\"").replace('\'', "\"")
        };
        let line = format!("{variables}{typed} 2>&1");
        let check = || same(command, &wine.run(&line)?, shown.trim_end());
        let only_reads = command.contains("'SELECT") || command.contains("consume slow");
        if only_reads {
            eventually(&check)
        } else {
            check()
        }?;
    }

    spool_folder(wine, &variables)?;
    let data = field("data_dir")?;
    contains("the data folder", data, r"\AppData\Local\mainstem\dev")?;
    wine.kill(
        &wine.path(&data.trim_start_matches(r"C:\").replace('\\', "/")),
        dev,
    )
}

/// A connector reads and moves a file, with a path in each form.
fn spool_folder(wine: &Wine, variables: &str) -> Result<()> {
    let settings = [
        "name=spool",
        "connector.class=com.github.jcustenborder.kafka.connect.spooldir.SpoolDirLineDelimitedSourceConnector",
        "topic=spool",
        "input.file.pattern=.*txt",
        r"input.path=C:\kafka\new",
        "finished.path=C:/kafka/finished",
        r"error.path=C:\\kafka\\failed",
    ];
    fs::write(wine.path("kafka/spool.properties"), settings.join("\r\n"))?;
    fs::create_dir_all(wine.path("kafka/new"))?;
    fs::write(wine.path("kafka/new/a.txt"), "spooled\r\n")?;
    wine.run(&format!(
        "{variables}mainstem connect create spool.properties"
    ))?;
    eventually(&|| {
        ensure!(
            wine.path("kafka/finished/a.txt").exists(),
            "the file was not moved"
        );
        contains(
            "the record",
            &wine.run(&format!("{variables}mainstem consume spool -n 1"))?,
            "spooled",
        )
    })
}

/// Uses the files of the archive, on free ports.
fn zookeeper(wine: &Wine) -> Result<()> {
    let [controller, broker] = free_ports()?.map(|port| port.to_string());
    wine.run(r"mainstem link-kafka-tools bin\windows")?;
    fs::create_dir_all(wine.path("kafka/etc/kafka"))?;
    for name in ["zookeeper.properties", "server.properties"] {
        let shipped =
            fs::read_to_string(workspace::root().join("packaging/config/kafka").join(name))?;
        let moved = shipped
            .replace("2181", &controller)
            // Without a drive, Wine takes these for folders of the host.
            .replace("/tmp/kafka-logs", "C:/tmp/kafka-logs")
            .replace("/tmp/zookeeper", "C:/tmp/zookeeper")
            .replace(":9092", &format!(":{broker}"))
            .replace('\n', "\r\n");
        fs::write(wine.path("kafka/etc/kafka").join(name), moved)?;
    }

    let line = concat!(
        "set PATH=C:\\kafka\\bin\\windows;%PATH%\r\n",
        r"zookeeper-server-start.bat etc\kafka\zookeeper.properties"
    );
    let _controller = wine.start("zookeeper", line, "binding to port")?;
    let _broker = wine.start("joined", START, "Listening on")?;
    let tool = |line: &str| wine.run(&format!(r"bin\windows\{line}"));
    tool(&format!(
        "kafka-topics.bat --zookeeper localhost:{controller} --create --topic t"
    ))?;
    let brokers = tool(&format!(
        "zookeeper-shell.bat localhost:{controller} ls /brokers/ids"
    ))?;
    contains("the brokers", &brokers, "[0]")?;
    ensure!(
        wine.path("tmp/kafka-logs/mainstem-joined").exists(),
        "the broker has not joined in the folder that tutorials name"
    );

    tool("kafka-server-stop.bat")?;
    tool("zookeeper-server-stop.bat").map(drop)
}

/// Repeats a check until it passes, or returns its last failure.
fn eventually(check: &dyn Fn() -> Result<()>) -> Result<()> {
    let deadline = Instant::now() + CLIENT_TIMEOUT;
    loop {
        match check() {
            Err(_) if Instant::now() < deadline => thread::sleep(Duration::from_millis(500)),
            result => return result,
        }
    }
}

struct Server<'a> {
    wine: &'a Wine,
    address: String,
}

impl<'a> Server<'a> {
    fn configure(wine: &'a Wine) -> Result<Self> {
        wine.run(r"mainstem link-kafka-tools bin\windows")?;
        let [address, controller] = free_ports()?.map(|port| format!("127.0.0.1:{port}"));
        let settings = [
            "node.id=1",
            "process.roles=broker,controller",
            &format!("listeners=PLAINTEXT://{address},CONTROLLER://{controller}"),
            &format!("controller.quorum.voters=1@{controller}"),
            "controller.listener.names=CONTROLLER",
            "mainstem.format.empty.folders=true",
            r"log.dirs=C:\kafka\temp\new logs",
            "offsets.topic.replication.factor=1",
            "group.initial.rebalance.delay.ms=0",
            "log.initial.task.delay.ms=0",
            "log.retention.check.interval.ms=500",
            "log.cleaner.backoff.ms=500",
            "log.segment.delete.delay.ms=0",
            "mainstem.admin.listener=",
        ];
        fs::create_dir_all(wine.path("kafka/etc/kafka"))?;
        fs::write(
            wine.path("kafka/etc/kafka/server.properties"),
            settings.join("\r\n"),
        )?;
        Ok(Self { wine, address })
    }

    fn start(&self, name: &str) -> Result<Process> {
        self.wine.start(name, START, "Listening on")
    }

    fn tool(&self, line: &str) -> Result<String> {
        self.wine.run(&format!(
            r"bin\windows\{line} --bootstrap-server {}",
            self.address
        ))
    }

    fn kcat(&self, arguments: &[&str], input: &str) -> Result<String> {
        let mut kcat = process::command("kcat");
        kcat.args(["-b", &self.address, "-K:"]).args(arguments);
        process::capture(&mut kcat, input.as_bytes(), CLIENT_TIMEOUT)?.ok()
    }

    fn create(&self, topic: &str, options: &str, records: &str) -> Result<()> {
        self.tool(&format!(
            "kafka-topics.bat --create --topic {topic} {options}"
        ))?;
        self.kcat(&["-P", "-t", topic], records).map(drop)
    }

    fn read(&self, topic: &str) -> Result<String> {
        self.kcat(&["-C", "-e", "-t", topic], "")
    }

    /// Waits until no name in a folder of the data begins like this.
    fn wait_until_removed(&self, folder: &str, start: &str) -> Result<()> {
        eventually(&|| {
            for entry in fs::read_dir(self.wine.path(DATA).join(folder))? {
                let name = entry?.file_name();
                ensure!(
                    !name.to_string_lossy().starts_with(start),
                    "{name:?} is still there"
                );
            }
            Ok(())
        })
    }

    fn tools(&self) -> Result<()> {
        let written = fs::read_to_string(self.wine.path("kafka/bin/windows/kafka-topics.bat"))?;
        same(
            "the batch file",
            &written,
            &cross::batch_file("kafka-topics"),
        )?;
        fs::write(self.wine.path("kafka/lines.txt"), "one\r\nZürich\r\n")?;
        self.tool("kafka-console-producer --topic lines < lines.txt")?;
        let read =
            self.tool("kafka-console-consumer --topic lines --from-beginning --max-messages 2")?;
        contains("the records", &read, "one\nZürich\n")
    }

    fn lock(&self) -> Result<()> {
        let same_data = format!("mainstem dev {FREE_PORTS} --data-dir \"C:/{DATA}\"");
        for (line, reason) in [
            (START, "another program listens"),
            (&same_data, "another server uses"),
        ] {
            let refusal = self.wine.run(line).err().context("it has started")?;
            contains("the refusal", &refusal.to_string(), reason)?;
        }
        Ok(())
    }

    fn retention(&self) -> Result<()> {
        self.create("expiring", "", "a:1\n")?;
        same("before", &self.read("expiring")?, "a:1\n")?;
        self.tool("kafka-configs --alter --topic expiring --add-config retention.ms=1")?;
        self.wait_until_removed("expiring-0", "00000000000000000000")?;
        same("afterwards", &self.read("expiring")?, "")
    }

    fn compaction(&self) -> Result<()> {
        let options = "--config cleanup.policy=compact --config segment.ms=1 --config \
             min.cleanable.dirty.ratio=0";
        self.create("compacted", options, "a:1\nb:1\na:2\n")?;
        for (records, expected) in [("b:2\n", "b:1\na:2\nb:2\n"), ("c:1\n", "a:2\nb:2\nc:1\n")] {
            self.kcat(&["-P", "-t", "compacted"], records)?;
            eventually(&|| same("the records", &self.read("compacted")?, expected))?;
        }
        Ok(())
    }

    fn deletion(&self) -> Result<()> {
        self.create("deleted", "", "a:old\n")?;
        same("before", &self.read("deleted")?, "a:old\n")?;
        self.tool("kafka-topics --delete --topic deleted")?;
        self.wait_until_removed("", "deleted-0")?;
        self.create("deleted", "", "a:new\n")?;
        same("afterwards", &self.read("deleted")?, "a:new\n")
    }

    fn kill(&self, running: Process) -> Result<()> {
        let topics = ["Orders", "orders", "nul", "con.events"];
        let records = |topic: &str| {
            (0..5_000)
                .map(|number| format!("{number}:{topic}\n"))
                .collect::<String>()
        };
        for topic in topics {
            self.create(topic, "", &records(topic))?;
        }
        ensure!(!running.errors().contains("ERROR"), "{}", running.errors());
        self.wine.kill(&self.wine.path(DATA), running)?;
        let _running = self.start("restarted")?;
        topics
            .into_iter()
            .try_for_each(|topic| same(topic, &self.read(topic)?, &records(topic)))
    }
}
