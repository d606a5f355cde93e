//! What a large table costs a SQL server: memory, the time to the first answer after a restart, and pull queries by key.
//!
//! A query counts records with distinct keys into a table, under a memory budget for state. The clients of the pull queries
//! run on the same machine as the server and the broker, each with one connection and one request at a time.
//!
//! Not here: assertions. A metric that falls short of its goal is for a person to look at.

use super::{RUN_TIMEOUT, http::Connection, processor_seconds};
use crate::interop::{
    broker::{self, Broker, Kind},
    process::{self, Process},
    provision,
};
use anyhow::{Context, Result, bail, ensure};
use std::{
    fs::{self, File},
    io::{BufWriter, Write},
    path::Path,
    thread,
    time::{Duration, Instant},
};

/// How long the query may take for all keys.
const LOAD_TIMEOUT: Duration = Duration::from_secs(3600);
const PARTITIONS: u64 = 4;

#[derive(Debug)]
pub(crate) struct Options {
    keys: u64,
    budget_mib: u64,
    clients: u64,
    seconds: u64,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            keys: 20_000_000,
            budget_mib: 256,
            clients: 8,
            seconds: 10,
        };
        let mut words = arguments.iter();

        while let Some(word) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("`{word}` needs a value"))?;
            let value = value.parse().ok().filter(|value| *value > 0);
            let value = value.with_context(|| format!("`{word}` needs a number above 0"))?;
            match word.as_str() {
                "--keys" => options.keys = value,
                "--budget-mib" => options.budget_mib = value,
                "--clients" => options.clients = value,
                "--seconds" => options.seconds = value,
                other => bail!("no option `{other}`"),
            }
        }
        Ok(options)
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[])?;
    broker::build()?;
    let folder = tools.run_folder("bench-sql");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    let broker = Broker::start(&tools, Kind::Mainstem, &folder.join("broker"), &[])?;
    let [port] = broker::free_ports()?;
    let budget = format!(
        "mainstem.sql.state.memory.bytes={}",
        options.budget_mib << 20
    );
    let start = || start_server(&broker, port, &folder, &[&budget]);
    let mut server = start()?;
    execute(
        port,
        &format!(
            "CREATE STREAM events (k STRING KEY, n INT) WITH (kafka_topic='events', partitions={PARTITIONS}, value_format='JSON');"
        ),
    )?;
    produce(&broker, &folder, options.keys)?;

    let began = Instant::now();
    execute(
        port,
        "CREATE TABLE totals AS SELECT k, SUM(n) AS n FROM events GROUP BY k;",
    )?;
    // Some of the last keys are in each partition.
    for key in options.keys.saturating_sub(16 * PARTITIONS)..options.keys {
        await_key(port, key, Duration::from_millis(250))?;
    }
    let rate = options.keys as f64 / began.elapsed().as_secs_f64();
    let mut rows = vec![("keys into the table, a second", "", format!("{rate:.0}"))];
    rows.push((
        "peak resident memory while it is built, MiB",
        "under 400",
        format!("{:.0}", peak_memory(&server)?),
    ));

    for (what, goal, is_killed) in [
        (
            "start to the first answer, after a stop, s",
            "under 2",
            false,
        ),
        ("start to the first answer, after kill -9, s", "", true),
    ] {
        if is_killed {
            server.kill()
        } else {
            server.stop(RUN_TIMEOUT)
        }?;

        let began = Instant::now();
        server = start()?;
        await_key(port, options.keys / 2, Duration::from_millis(10))?;
        rows.push((what, goal, format!("{:.2}", began.elapsed().as_secs_f64())));
        if !is_killed {
            let before = processor_seconds(server.pid())?;
            let latencies = pull(port, options)?;
            let cost = (processor_seconds(server.pid())? - before) * 1e6 / latencies.len() as f64;
            let percentile = |share: usize| {
                format!(
                    "{:.2}",
                    latencies[latencies.len() * share / 100].as_secs_f64() * 1e3
                )
            };
            rows.extend([
                (
                    "pull queries by key, a second",
                    "10,000",
                    (latencies.len() as u64 / options.seconds).to_string(),
                ),
                (
                    "processor time of the server for each, µs",
                    "",
                    format!("{cost:.0}"),
                ),
                ("their p50, ms", "", percentile(50)),
                ("their p99, ms", "under 5", percentile(99)),
                (
                    "peak resident memory while it serves them, MiB",
                    "under 400",
                    format!("{:.0}", peak_memory(&server)?),
                ),
            ]);
        }
    }

    let Options {
        keys,
        budget_mib,
        clients,
        ..
    } = options;
    let mut page = format!(
        "{} A table of {keys} keys in {PARTITIONS} partitions, a budget of {budget_mib} MiB, {clients} clients, on {} cores.\n\n\
         | what | goal | measured |\n|---|---:|---:|\n",
        broker::which_build(),
        thread::available_parallelism().map_or(0, usize::from),
    );
    for (what, goal, measured) in rows {
        page += &format!("| {what} | {goal} | {measured} |\n");
    }
    println!("\n{page}");
    fs::write(tools.logs("bench")?.join("sql.md"), page)?;
    drop((server, broker));
    Ok(fs::remove_dir_all(folder)?)
}

pub(super) fn start_server(
    broker: &Broker,
    port: u16,
    folder: &Path,
    settings: &[&str],
) -> Result<Process> {
    let mut command = process::command(broker::binary());
    command.args(["sql", "server"]);
    for setting in [
        format!("bootstrap.servers={}", broker.address),
        format!("listeners=http://127.0.0.1:{port}"),
        format!("ksql.streams.state.dir={}", folder.join("state").display()),
    ] {
        command.args(["--override", &setting]);
    }
    command.args(settings.iter().flat_map(|setting| ["--override", setting]));
    let mut server = Process::start("mainstem sql server", &mut command, &folder.join("sql.log"))?;
    server.until("address", RUN_TIMEOUT, |said| {
        said.contains("SQL is ready at")
    })?;
    Ok(server)
}

pub(super) fn execute(port: u16, statement: &str) -> Result<()> {
    let mut command = process::command(broker::binary());
    command.args([
        "sql",
        "--url",
        &format!("http://127.0.0.1:{port}"),
        "-e",
        statement,
    ]);
    process::capture(&mut command, b"", RUN_TIMEOUT)?
        .ok()
        .map(drop)
}

/// Returns the nth key. Keys are written in no order, as real ones are.
fn key_name(number: u64) -> String {
    format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn produce(broker: &Broker, folder: &Path, keys: u64) -> Result<()> {
    let path = folder.join("events.txt");
    let mut file = BufWriter::new(File::create(&path)?);
    for key in 0..keys {
        writeln!(file, "{} {{\"n\":{key}}}", key_name(key))?;
    }

    file.flush()?;
    let mut command = process::command(broker::binary());
    command
        .args([
            "produce",
            "events",
            "-K",
            " ",
            "-b",
            &broker.address,
            "--lines",
        ])
        .arg(&path);
    process::capture(&mut command, b"", RUN_TIMEOUT)?.ok()?;
    Ok(fs::remove_file(path)?)
}

fn await_key(port: u16, key: u64, pause: Duration) -> Result<()> {
    process::until(&format!("the row of key {key}"), LOAD_TIMEOUT, || {
        let is_found = has_row(&mut Connection::open(port)?, key)?;
        if !is_found {
            thread::sleep(pause);
        }
        Ok(is_found.then_some(()))
    })
}

/// Asks for keys all over the table, checks each answer, and returns the latencies in order.
fn pull(port: u16, options: &Options) -> Result<Vec<Duration>> {
    let end = Instant::now() + Duration::from_secs(options.seconds);
    let client = |number: u64| {
        let mut connection = Connection::open(port)?;
        let mut latencies = Vec::new();
        let mut state = number;
        while Instant::now() < end {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            let key = (state >> 24) % options.keys;
            let began = Instant::now();
            ensure!(
                has_row(&mut connection, key)?,
                "the row of key {key} is missing"
            );
            latencies.push(began.elapsed());
        }
        Ok(latencies)
    };

    let mut latencies = thread::scope(|scope| {
        let clients: Vec<_> = (0..options.clients)
            .map(|number| scope.spawn(move || client(number)))
            .collect();
        clients
            .into_iter()
            .map(|client| client.join().expect("a client does not panic"))
            .collect::<Result<Vec<_>>>()
    })?
    .concat();
    ensure!(!latencies.is_empty(), "no pull query was answered");
    latencies.sort();
    Ok(latencies)
}

/// Returns whether a pull query gives the right row for a key.
fn has_row(connection: &mut Connection, key: u64) -> Result<bool> {
    let body = format!(
        r#"{{"ksql":"SELECT n FROM totals WHERE k = '{}';"}}"#,
        key_name(key)
    );
    Ok(connection
        .request("POST", "/query", &body)?
        .contains(&format!(r#""columns":[{key}]"#)))
}

/// In MiB.
pub(super) fn peak_memory(server: &Process) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{}/status", server.pid()))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .context("no VmHWM")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
}
