//! SQL on a cluster: the guide's statements as people type them, servers that are killed, and
//! ksqlDB's clients.

use super::{
    broker::{self, Broker, Kind},
    built,
    process::{self, Process},
    provision::Tools,
    session::{CLIENT_TIMEOUT, Session, contains, same},
};
use crate::workspace;
use anyhow::{Context as _, Result, ensure};
use std::{fs, path::PathBuf, time::Duration};

/// A server that is silent for so long is dead to the others.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);

/// Orders for the topic that three servers share.
const ORDERS: u32 = 600;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let guide = fs::read_to_string(workspace::root().join("docs/ksqldb/README.md"))?;
    let statements = guide
        .split("```sql\n")
        .nth(1)
        .and_then(|rest| rest.split("```").next());
    let statements = statements.context("docs/ksqldb/README.md has no statements")?;
    let broker = session.broker(&[])?;
    let folder = session.folder("servers");
    fs::create_dir_all(&folder)?;
    let fixture = Fixture {
        broker: &broker,
        folder,
    };

    session.check(
        "the guide's statements work at the command line and survive kill -9",
        || guide_works(&fixture, statements),
    );
    session.check(
        "the same statements run from a file, without a prompt",
        || headless(session.tools, statements),
    );
    session.check(
        "three servers share a query, and two go on when one is killed",
        || three_servers(&fixture),
    );

    let clients = session.tools.sql_clients();
    let server = Server::start(&fixture, "clients_", &[])?;
    for (name, program, script) in [
        ("jetblack-ksql-dbapi", "python3", "jetblack.py"),
        ("ksql-python-ng", "python3", "ksql_python.py"),
        ("ksqldb-client", "node", "client.js"),
    ] {
        session.check(name, || {
            let mut client = process::command(program);
            client
                .arg(workspace::root().join("interop/ksql").join(script))
                .arg(&server.url);
            client
                .env("PYTHONPATH", clients.join("python"))
                .env("NODE_PATH", clients.join("node_modules"));
            process::capture(&mut client, b"", CLIENT_TIMEOUT)?
                .ok()
                .map(drop)
        });
    }
    Ok(())
}

/// Runs ksqlDB's query cases on brokers in the test program. `shared-tests` runs a sample of them.
pub(super) fn run_cases(session: &mut Session<'_>) -> Result<()> {
    let shared = workspace::shared();
    let obstacle = (!shared.is_dir()).then(|| format!("there is no folder {}", shared.display()));
    built::check_tests_of(
        session,
        "cargo xtask interop sql-cases",
        obstacle.as_deref(),
        Duration::from_secs(1200),
    )
}

pub(super) fn run_changes(session: &mut Session<'_>) -> Result<()> {
    let check = "rebuilt queries and loaded histories have the rows of a batch computation";
    under_faults(session, Kind::Mainstem, &["changes.py"], check)
}

pub(super) fn run_nexmark(session: &mut Session<'_>) -> Result<()> {
    under_faults(
        session,
        Kind::Mainstem,
        &["nexmark.py"],
        "all results equal DuckDB's",
    )
}

pub(super) fn run_chains(session: &mut Session<'_>, kind: Kind) -> Result<()> {
    let faults = if session.budget.is_zero() {
        "--faults=1"
    } else {
        "--faults=3"
    };
    session.random_rounds(|session, seed| {
        let seed = format!("--seed={seed}");
        let check = format!("windows and joins equal SQLite's, with {seed} {faults}");
        under_faults(
            session,
            kind,
            &["chains.py", "--rounds=6", &seed, faults],
            &check,
        )
    })
}

/// Runs a script that starts and kills its own servers. Its options follow its name.
fn under_faults(session: &mut Session<'_>, kind: Kind, script: &[&str], check: &str) -> Result<()> {
    // Readers wait for the transactions of a killed server.
    let settings = [
        (
            "transaction.abort.timed.out.transaction.cleanup.interval.ms",
            "1000",
        ),
        // Results of old events must outlive retention.
        ("log.retention.check.interval.ms", "2000"),
    ];
    let broker = session.broker_of(kind, kind.name(), &settings)?;
    let mut python = process::command("python3");
    python
        .arg(workspace::root().join("interop/ksql").join(script[0]))
        .arg(broker::binary())
        .arg(&broker.address);
    python.arg(session.folder("servers")).args(&script[1..]);
    python.env(
        "PYTHONPATH",
        process::python_path([super::sql_peers::duckdb(session.tools)]),
    );
    session.check(check, || {
        process::capture(&mut python, b"", Duration::from_secs(1800))?
            .ok()
            .map(drop)
    });
    Ok(())
}

/// What the servers of this suite have in common.
struct Fixture<'a> {
    broker: &'a Broker,
    /// Where their logs are.
    folder: PathBuf,
}

/// A server for SQL, which ends with this value.
struct Server {
    process: Process,
    url: String,
}

impl Server {
    fn start(fixture: &Fixture<'_>, service: &str, more: &[&str]) -> Result<Self> {
        let [port] = broker::free_ports()?;
        let url = format!("http://127.0.0.1:{port}");
        let mut command = process::command(broker::binary());
        command.args(["sql", "server"]);
        for setting in [
            format!("bootstrap.servers={}", fixture.broker.address),
            format!("listeners={url}"),
            format!("ksql.service.id={service}"),
            format!(
                "ksql.streams.session.timeout.ms={}",
                SESSION_TIMEOUT.as_millis()
            ),
            "ksql.streams.commit.interval.ms=200".to_owned(),
        ] {
            command.args(["--override", &setting]);
        }

        let log = fixture.folder.join(format!("{service}{port}.log"));
        let mut process = Process::start("mainstem sql server", command.args(more), &log)?;
        process.until("address", CLIENT_TIMEOUT, |said| {
            said.contains("SQL is ready at")
        })?;
        Ok(Self { process, url })
    }

    fn run(&self, arguments: &[&str]) -> Result<process::Outcome> {
        let mut command = process::command(broker::binary());
        command.args(["sql", "--url", &self.url, "--dialect", "ksql"]);
        process::capture(command.args(arguments), b"", CLIENT_TIMEOUT)
    }

    fn execute(&self, statements: &str) -> Result<String> {
        self.run(&["-e", statements])?.ok()
    }

    /// Asks until the answer has this text.
    fn until(&self, query: &str, expected: &str) -> Result<()> {
        let poll = || {
            let said = self.execute(query)?;
            Ok(said.contains(expected).then_some(()))
        };
        process::until(&format!("{expected:?} for {query}"), CLIENT_TIMEOUT, poll)
    }
}

const TOTAL: &str = "SELECT * FROM totals WHERE country = 'CH';";

fn guide_works(fixture: &Fixture<'_>, statements: &str) -> Result<()> {
    let file = fixture.folder.join("guide.sql");
    fs::write(&file, statements)?;
    let file = file.to_string_lossy();
    let mut server = Server::start(fixture, "guide_", &[])?;
    server.run(&["-f", &file])?.ok()?;
    server.until(TOTAL, "20.0")?;

    server.process.kill()?;
    let server = Server::start(fixture, "guide_", &[])?;
    contains(
        "the queries after a restart",
        &server.execute("SHOW QUERIES;")?,
        "CTAS_TOTALS",
    )?;
    server.execute(
        "INSERT INTO orders VALUES (2, 'Bern', 30); INSERT INTO orders VALUES (3, 'Bern', 5);",
    )?;
    server.until(TOTAL, "50.0")?;

    let mistake = server
        .run(&["-e", "SELECT cuontry FROM totals;"])?
        .refused()?;
    contains("a misspelled column", &mistake, "Did you mean COUNTRY?")?;
    let in_use = server.run(&["-e", "DROP STREAM large;"])?.refused()?;
    contains("a stream that is read", &in_use, "CTAS_TOTALS")
}

/// A broker of its own, as the statements name the same topics.
fn headless(tools: &Tools, statements: &str) -> Result<()> {
    let folder = tools.run_folder("sql").join("headless");
    let broker = Broker::start(tools, broker::Kind::Mainstem, &folder, &[])?;
    let fixture = Fixture {
        broker: &broker,
        folder: folder.clone(),
    };
    let (definitions, rows) = statements
        .split_once("INSERT INTO")
        .context("the guide inserts rows")?;
    let file = folder.join("queries.sql");
    fs::write(&file, definitions)?;

    let server = Server::start(
        &fixture,
        "headless_",
        &["--queries-file", &file.to_string_lossy()],
    )?;
    server.execute(&format!("INSERT INTO{rows}"))?;
    server.until(TOTAL, "20.0")?;

    let refused = server.run(&["-e", "DROP TABLE totals;"])?.refused()?;
    contains(
        "a statement beside the file",
        &refused,
        "runs a file of statements",
    )
}

fn three_servers(fixture: &Fixture<'_>) -> Result<()> {
    let mut servers = Vec::new();
    for _ in 0..3 {
        servers.push(Server::start(fixture, "three_", &[])?);
    }

    servers[0].execute(
        "CREATE STREAM parts (id INT KEY, kind INT) WITH (KAFKA_TOPIC='parts', PARTITIONS=6, VALUE_FORMAT='JSON');
         CREATE TABLE kinds AS SELECT kind, COUNT(*) AS n, SUM(id) AS ids FROM parts GROUP BY kind;",
    )?;

    let insert = |server: &Server, ids: std::ops::Range<u32>| {
        let rows = ids.map(|id| format!("INSERT INTO parts VALUES ({id}, {});", id % 3));
        server.execute(&rows.collect::<String>()).map(drop)
    };
    insert(&servers[1], 0..ORDERS / 2)?;

    let half = u64::from(ORDERS / 6).to_string();
    servers[2].until("SELECT n FROM kinds WHERE kind = 1;", &half)?;
    servers.remove(0).process.kill()?;
    insert(&servers[0], ORDERS / 2..ORDERS)?;
    for kind in 0..3 {
        let ids = (0..ORDERS).filter(|id| id % 3 == kind);
        let count = ids.clone().count();
        let sum = ids.sum::<u32>();
        let expected = format!("[{kind},{count},{sum}]");
        let query = format!("SELECT * FROM kinds WHERE kind = {kind};");
        let poll = || {
            let said = servers[1].run(&["-o", "json", "-e", &query])?.ok()?;
            Ok(said.lines().any(|line| line == expected).then_some(()))
        };
        process::until(&format!("{expected} from {query}"), CLIENT_TIMEOUT, poll)?;
    }

    ensure!(servers.len() == 2, "two servers are left");
    same(
        "both servers",
        &servers[0].execute("SELECT * FROM kinds;")?,
        &servers[1].execute("SELECT * FROM kinds;")?,
    )
}
