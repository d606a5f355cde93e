//! Exactly once from end to end: a Connect source, a SQL aggregate and a JDBC sink, while brokers,
//! workers and servers are killed.

mod mixed_group;

use super::{
    broker::{self, Kind},
    connect::worker::{Java, Worker},
    nodes::{self, Nodes, Setup},
    process::{self, Process},
    provision::Tools,
    session::{CLIENT_TIMEOUT, Session},
};
use anyhow::{Context as _, Result};
use serde_json::json;
use std::{
    fs::{self, File},
    io::Write as _,
    path::PathBuf,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    thread,
    time::Duration,
};

const KINDS: u64 = 5;
/// How long the pipeline may stand still after a kill.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);

const BROKERS: &[(&str, &str)] = &[
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("transaction.state.log.min.isr", "2"),
    (
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        "1000",
    ),
];

const WORKERS: &[(&str, &str)] = &[
    ("group.id", "pipeline"),
    ("exactly.once.source.support", "enabled"),
    ("config.storage.replication.factor", "3"),
    ("offset.storage.replication.factor", "3"),
    ("status.storage.replication.factor", "3"),
    ("session.timeout.ms", "4000"),
    ("heartbeat.interval.ms", "500"),
    ("consumer.session.timeout.ms", "4000"),
    ("consumer.heartbeat.interval.ms", "500"),
    ("scheduled.rebalance.max.delay.ms", "0"),
    ("offset.flush.interval.ms", "500"),
];

const STATEMENTS: &str = "
    CREATE STREAM parts (id BIGINT, kind INT) WITH (KAFKA_TOPIC='parts', PARTITIONS=3, VALUE_FORMAT='JSON');
    CREATE TABLE totals AS SELECT kind, COUNT(*) AS n, SUM(id) AS ids FROM parts GROUP BY kind
        EMIT CHANGES;";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let tools = session.tools;
    let folder = session.folder("processes");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    session.check(
        "the database has exact totals after brokers, workers and SQL servers were killed",
        || totals(tools, folder.join("totals")),
    );
    session.check(
        "a source repeats no line in a group with Apache Kafka Connect",
        || mixed_group::run(tools, &folder.join("mixed")),
    );
    Ok(())
}

fn totals(tools: &Tools, folder: PathBuf) -> Result<()> {
    let setup = Setup {
        settings: BROKERS,
        ..Setup::of(Kind::Mainstem)
    };
    let nodes = Nodes::start(tools, &folder.join("nodes"), setup)?;
    let worker = |name: &str| {
        Worker::start_at(
            tools,
            Kind::Mainstem,
            Java::StartsFast,
            &folder.join(name),
            &nodes.bootstrap(),
            WORKERS,
        )
    };

    let workers = [worker("worker-1")?, worker("worker-2")?];
    let mut pipeline = Pipeline {
        nodes,
        workers,
        servers: Vec::new(),
        folder,
    };
    pipeline.create()?;

    let input = File::create(pipeline.input())?;
    let is_over = AtomicBool::new(false);
    let (killed, written) = thread::scope(|scope| {
        let writer = scope.spawn(|| write_lines(input, &is_over));
        let killed = pipeline.kill_each();
        is_over.store(true, SeqCst);
        (killed, writer.join().expect("the writer does not panic"))
    });
    killed.and_then(|()| pipeline.has_totals(written?))
}

struct Pipeline {
    workers: [Worker; 2],
    servers: Vec<Process>,
    nodes: Nodes,
    folder: PathBuf,
}

impl Pipeline {
    fn input(&self) -> PathBuf {
        self.folder.join("parts.jsonl")
    }

    fn database(&self) -> PathBuf {
        self.folder.join("totals.db")
    }

    /// Starts another SQL server, and returns its URL.
    fn add_server(&mut self) -> Result<String> {
        let [port] = broker::free_ports()?;
        let url = format!("http://127.0.0.1:{port}");
        let mut command = process::command(broker::binary());
        command.args([
            "sql",
            "server",
            "--override",
            "ksql.streams.session.timeout.ms=4000",
        ]);
        command.args([
            "--override",
            &format!("bootstrap.servers={}", self.nodes.bootstrap()),
        ]);
        command.args(["--override", &format!("listeners={url}")]);

        let mut server = Process::start(
            "mainstem sql server",
            &mut command,
            &self.folder.join(format!("sql-{port}.log")),
        )?;
        server.until("address", RECOVERY_TIMEOUT, |said| {
            said.contains("SQL is ready at")
        })?;
        self.servers.push(server);
        Ok(url)
    }

    fn create(&mut self) -> Result<()> {
        self.query("CREATE TABLE TOTALS (KIND INTEGER PRIMARY KEY, N INTEGER, IDS INTEGER)")?;
        let url = self.add_server()?;
        self.add_server()?;
        let mut sql = process::command(broker::binary());
        process::capture(
            sql.args(["sql", "--url", &url, "-e", STATEMENTS]),
            b"",
            CLIENT_TIMEOUT,
        )?
        .ok()?;

        let source = json!({
            "connector.class": "FileStreamSource",
            "file": self.input(),
            "topic": "parts",
            "last.line.delay.ms": -1,
            "exactly.once.support": "required",
            // So nearly every kill meets an open transaction.
            "transaction.boundary": "interval",
            "transaction.boundary.interval.ms": 500,
            "errors.restart.delay.ms": 500,
        });

        let sink = json!({
            "connector.class": "JdbcSink",
            "connection.url": format!("jdbc:sqlite:{}", self.database().display()),
            "topics": "TOTALS",
            "key.converter": "org.apache.kafka.connect.converters.IntegerConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": false,
            "insert.mode": "upsert",
            "pk.mode": "record_key",
            "pk.fields": "KIND",
            "errors.restart.delay.ms": 500,
        });
        self.workers[0].put("parts", &source.to_string())?;
        self.workers[1].put("totals", &sink.to_string())
    }

    /// Kills each process in turn, and starts it again. Records must flow before each kill.
    fn kill_each(&mut self) -> Result<()> {
        for index in 0..nodes::COUNT {
            self.makes_progress()?;
            self.nodes.order(&format!("kill {}", index + 1))?;
            self.makes_progress()?;
            self.workers[index % 2].kill()?;
            self.servers.remove(0).kill()?;
            self.nodes.order(&format!("start {}", index + 1))?;
            self.workers[index % 2].restart()?;
            self.add_server()?;
        }
        self.makes_progress()
    }

    /// Waits until the database has changed twice, because the first change can be one that was
    /// under way.
    fn makes_progress(&self) -> Result<()> {
        for _ in 0..2 {
            let before = self.rows()?;
            process::until("new totals", RECOVERY_TIMEOUT, || {
                Ok((self.rows()? != before).then_some(()))
            })?;
        }
        Ok(())
    }

    fn has_totals(&self, lines: u64) -> Result<()> {
        let row = |kind: u64| {
            let ids = (0..lines).filter(|id| id % KINDS == kind);
            format!("({kind}, {}, {})\n", ids.clone().count(), ids.sum::<u64>())
        };
        let expected: String = (0..KINDS).map(row).collect();
        let is_exact = || Ok((self.rows()? == expected).then_some(()));
        let exact = process::until("exact totals", RECOVERY_TIMEOUT, is_exact);
        exact.with_context(|| {
            format!(
                "expected\n{expected}found\n{}",
                self.rows().unwrap_or_default()
            )
        })?;
        println!("            {lines} lines, each counted once");
        Ok(())
    }

    fn rows(&self) -> Result<String> {
        thread::sleep(Duration::from_millis(100));
        self.query("SELECT KIND, N, IDS FROM TOTALS ORDER BY KIND")
    }

    /// Runs a statement in the database, and returns its rows.
    fn query(&self, statement: &str) -> Result<String> {
        const SCRIPT: &str = "import sqlite3, sys
for row in sqlite3.connect(sys.argv[1], timeout=30).execute(sys.argv[2]): print(row)";
        let mut python = process::command("python3");
        python
            .args(["-c", SCRIPT])
            .arg(self.database())
            .arg(statement);
        process::capture(&mut python, b"", CLIENT_TIMEOUT)?.ok()
    }
}

fn line(id: u64) -> String {
    format!("{}\n", json!({ "id": id, "kind": id % KINDS }))
}

/// Writes about 500 lines a second, and returns how many.
fn write_lines(mut file: File, is_over: &AtomicBool) -> Result<u64> {
    let mut next = 0;
    while !is_over.load(SeqCst) {
        file.write_all((next..next + 10).map(line).collect::<String>().as_bytes())?;
        next += 10;
        thread::sleep(Duration::from_millis(20));
    }
    Ok(next)
}
