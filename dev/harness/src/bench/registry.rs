//! What many schemas cost a registry: the time to its start, memory, and lookups by id. And what an empty one adds to `dev`.
//!
//! The clients run on the same machine as the server, each with one connection and one request at a time.
//!
//! Not here: assertions. A metric that falls short of its goal is for a person to look at.

use super::{RUN_TIMEOUT, http::Connection};
use crate::interop::{
    broker::{self, Broker, Kind},
    process::{self, Process},
    provision, registry,
};
use anyhow::{Context, Result, bail, ensure};
use serde_json::json;
use std::{
    fmt::Write,
    fs, thread,
    time::{Duration, Instant},
};

const VERSIONS: u64 = 5;

#[derive(Debug)]
pub(crate) struct Options {
    schemas: u64,
    clients: u64,
    seconds: u64,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            schemas: 100_000,
            clients: 16,
            seconds: 5,
        };
        let mut words = arguments.iter();

        while let Some(word) = words.next() {
            let value = words
                .next()
                .and_then(|value| value.parse().ok())
                .filter(|value| *value > 0);
            let value = value.with_context(|| format!("`{word}` needs a number above 0"))?;
            match word.as_str() {
                "--schemas" => options.schemas = value,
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
    let folder = tools.run_folder("bench-registry");
    let logs = tools.logs("bench-registry")?;
    let broker = Broker::start(&tools, Kind::Mainstem, &folder, &[])?;
    fill(&broker, options.schemas)?;
    let began = Instant::now();
    let (server, url) = registry::start_server(&broker.address, &[], &logs.join("server.log"))?;
    ensure!(
        has_schema(&mut Connection::open(port_of(&url)?)?, options.schemas)?,
        "the last schema is missing"
    );
    let ready = began.elapsed().as_secs_f64();
    let lookups = look_up(port_of(&url)?, options)? / options.seconds;
    let peak = memory(&server, "VmHWM:")?;

    let (dev, addresses) = registry::start_dev(&logs.join("dev.log"))?;
    // The roles look for their topics in the background.
    thread::sleep(Duration::from_secs(1));
    let before = memory(&dev, "RssAnon:")?;
    let mut connection =
        Connection::open(port_of(addresses["registry"].as_str().unwrap_or_default())?)?;
    ensure!(
        connection.request("GET", "/subjects", "")? == "[]",
        "the registry of dev is not empty"
    );
    let added = memory(&dev, "RssAnon:")? - before;

    println!(
        "{} schemas, {} clients\n\n| metric | goal | Mainstem |\n|---|---|---|",
        options.schemas, options.clients
    );
    println!("| start to the first answer, s | under 2 | {ready:.2} |");
    println!("| peak resident memory, MiB | under 200 | {peak:.0} |");
    println!("| lookups by id, a second | 50,000 | {lookups} |");
    println!("| memory that its first client adds to `mainstem dev`, MiB | under 3 | {added:.1} |");
    Ok(())
}

fn port_of(url: &str) -> Result<u16> {
    Ok(url.rsplit(':').next().unwrap_or_default().parse()?)
}

/// Writes Avro records of about 650 bytes to the topic.
fn fill(broker: &Broker, schemas: u64) -> Result<()> {
    let field = |number| json!({ "name": format!("field_{number}"), "type": ["null", "string"], "default": null });
    let fields = Vec::from_iter((0..10).map(field));
    let mut lines = String::new();
    for id in 1..=schemas {
        let subject = format!("topic-{}-value", (id - 1) / VERSIONS);
        let version = (id - 1) % VERSIONS + 1;
        let schema = json!({ "type": "record", "name": format!("Record{id}"), "fields": fields })
            .to_string();
        let key =
            json!({ "keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1 });
        let value = json!({ "subject": subject, "version": version, "id": id, "schema": schema, "deleted": false });
        writeln!(lines, "{key} {value}")?;
    }

    let run = |arguments: &[&str], input: &str| {
        let mut command = process::command(broker::binary());
        process::capture(
            command.args(arguments).args(["-b", &broker.address]),
            input.as_bytes(),
            RUN_TIMEOUT,
        )?
        .ok()
    };
    run(
        &[
            "topic",
            "create",
            "_schemas",
            "--partitions",
            "1",
            "--config",
            "cleanup.policy=compact",
        ],
        "",
    )?;
    run(&["produce", "_schemas", "-K", " "], &lines).map(drop)
}

fn has_schema(connection: &mut Connection, id: u64) -> Result<bool> {
    Ok(connection
        .request("GET", &format!("/schemas/ids/{id}"), "")?
        .contains(&format!("Record{id}\\")))
}

/// Asks for ids all over the registry, checks each answer, and returns how many there were.
fn look_up(port: u16, options: &Options) -> Result<u64> {
    let end = Instant::now() + Duration::from_secs(options.seconds);
    let client = |mut state: u64| {
        let mut connection = Connection::open(port)?;
        let mut count = 0;
        while Instant::now() < end {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            let id = (state >> 24) % options.schemas + 1;
            ensure!(has_schema(&mut connection, id)?, "schema {id} is missing");
            count += 1;
        }
        Ok(count)
    };
    thread::scope(|scope| {
        let clients: Vec<_> = (0..options.clients)
            .map(|number| scope.spawn(move || client(number)))
            .collect();
        clients
            .into_iter()
            .map(|client| client.join().expect("a client does not panic"))
            .sum()
    })
}

/// Returns a line of the process's status in MiB.
fn memory(process: &Process, name: &str) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{}/status", process.pid()))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(name))
        .with_context(|| format!("no {name}"))?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
}
