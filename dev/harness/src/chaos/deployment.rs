//! Runs the containers of a deployment as processes, each on a host of its own, and uses them as a person would.

use super::{
    isolation,
    network::{self, Host},
};
use crate::interop::process::{self, Process};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::{fs, path::Path, time::Duration};

pub(super) const COMMAND: &str = "deployment";
const TIMEOUT: Duration = Duration::from_secs(120);
/// What `packaging/Containerfile` sets.
const IMAGE: [(&str, &str); 2] =
    [("KAFKA_LOG_DIRS", "/var/lib/mainstem"), ("KAFKA_MAINSTEM_ADMIN_LISTENER", "0.0.0.0:9644")];
/// Mounts the first argument as the volume, and runs the others.
const WITH_VOLUME: &str = r#"mount --bind "$0" /var/lib/mainstem && exec "$@""#;

/// A container of the image.
#[derive(Debug)]
pub(crate) struct Container {
    /// Its host names, with spaces between them.
    pub(crate) name: String,
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: Vec<(String, String)>,
    /// Ports and paths that must respond with 200.
    pub(crate) probes: Vec<(u16, String)>,
}

/// Runs the containers in a network of their own.
pub(crate) fn check(containers: &[Container], mainstem: &Path, folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    let fields: Vec<_> =
        containers.iter().map(|it| json!([it.name, it.arguments, it.environment, it.probes])).collect();
    fs::write(folder.join("containers.json"), serde_json::to_string_pretty(&fields)?)?;
    let words =
        ["chaos-round", COMMAND, &mainstem.to_string_lossy(), &folder.to_string_lossy()].map(str::to_owned);
    process::capture(&mut isolation::command(&words)?, b"", TIMEOUT * 4)?.ok().map(drop)
}

/// The process that [`check`] starts.
pub(super) fn run_inside(words: &[String]) -> Result<()> {
    let [mainstem, folder] = words else { anyhow::bail!("`cargo xtask interop` runs this itself") };
    let folder = Path::new(folder);
    let fields: Vec<_> = serde_json::from_slice(&fs::read(folder.join("containers.json"))?)?;
    let containers = fields.into_iter().map(|(name, arguments, environment, probes)| Container {
        name,
        arguments,
        environment,
        probes,
    });
    let containers: Vec<(Host, Container)> = (1..).map(Host).zip(containers).collect();
    network::connect(&containers.iter().map(|(host, _)| *host).collect::<Vec<_>>())?;
    network::name(containers.iter().map(|(host, container)| (*host, container.name.clone())))?;
    isolation::run("mount", &["-t", "tmpfs", "tmpfs", "/var/lib"])?;
    fs::create_dir("/var/lib/mainstem")?;
    let start = |(host, container): &(Host, Container)| {
        let volume = folder.join(format!("volume-{}", host.0));
        fs::create_dir_all(&volume)?;
        let mut command = host.command("unshare");
        command
            .args(["--mount", "sh", "-c", WITH_VOLUME])
            .arg(volume)
            .arg(mainstem)
            .args(&container.arguments);
        command.envs(IMAGE).envs(container.environment.iter().cloned());
        Process::start(&container.name, &mut command, &folder.join(format!("container-{}.log", host.0)))
    };
    let mut processes: Vec<Process> = containers.iter().map(start).collect::<Result<_>>()?;
    let first = |command: &str| {
        containers.iter().position(|(_, it)| it.arguments.first().is_some_and(|word| word == command))
    };
    let [node, connect, sql] = ["server", "connect", "sql"].map(|command| first(command).context(command));
    let (node, connect, sql) = (node?, containers[connect?].0, containers[sql?].0);
    for ((host, container), process) in containers.iter().zip(&mut processes) {
        for (port, path) in &container.probes {
            eventually(process, || host.get(*port, path))?;
        }
    }

    let run = |host: Host, arguments: &[&str], input: &str| {
        process::capture(host.command(mainstem).args(arguments), input.as_bytes(), TIMEOUT)?.ok()
    };
    let statement = |text: &str| run(sql, &["sql", "-o", "json", "-e", text], "");
    let (watched, host) = (&mut processes[node], containers[node].0);
    eventually(watched, || connect.get(8083, "/health"))?;
    eventually(watched, || sql.get(8088, "/healthcheck"))?;
    let registry = containers[first("registry").context("registry")?].0;
    eventually(watched, || registry.get(8081, "/readyz"))?;
    fs::write(folder.join("lines.txt"), "tea\ntea\ncake\n")?;
    let file = folder.join("lines.txt");
    let config = json!({ "name": "lines", "config": {
        "connector.class": "FileStreamSource", "file": file, "topic": "lines",
        "value.converter": "org.apache.kafka.connect.storage.StringConverter" } });
    fs::write(folder.join("lines.json"), config.to_string())?;
    run(host, &["topic", "create", "lines"], "")?;
    run(connect, &["connect", "create", &folder.join("lines.json").to_string_lossy()], "")?;
    statement(
        "SET 'auto.offset.reset' = 'earliest'; CREATE STREAM lines (item STRING) WITH (KAFKA_TOPIC='lines', VALUE_FORMAT='DELIMITED'); \
         CREATE TABLE counts WITH (VALUE_FORMAT='AVRO') AS SELECT item, COUNT(*) AS n FROM lines GROUP BY item;",
    )?;
    let count = |expected: u32| {
        let rows = statement("SELECT n FROM counts WHERE item = 'tea';")?;
        ensure!(rows.contains(&format!("[{expected}]")), "the count of tea is {rows}, not {expected}");
        Ok(rows)
    };
    eventually(watched, || count(2))?;
    eventually(watched, || registry.get(8081, "/subjects/COUNTS-value/versions/1"))?;
    let topics: serde_json::Value =
        serde_json::from_str(&run(host, &["topic", "list", "--internal", "-o", "json"], "")?)?;
    for topic in topics.as_array().context("there is no list of topics")? {
        ensure!(topic["replication_factor"] == 3, "a topic has too few replicas: {topic}");
    }

    // A node comes back with its volume, and the pipeline goes on.
    processes[node].kill()?;
    processes[node] = start(&containers[node])?;
    eventually(&mut processes[node], || host.get(9644, "/readyz"))?;
    fs::write(&file, "tea\ntea\ncake\ntea\n")?;
    eventually(&mut processes[node], || count(3))?;
    for process in &mut processes {
        ensure!(process.ended()?.is_none(), "a container has ended: {}", process.errors());
    }
    Ok(())
}

/// Repeats an attempt until it succeeds, for as long as the process runs.
fn eventually(process: &mut Process, attempt: impl Fn() -> Result<String>) -> Result<()> {
    let started = std::time::Instant::now();
    while let Err(error) = attempt() {
        ensure!(process.ended()?.is_none(), "a container has ended: {}", process.errors());
        ensure!(started.elapsed() < TIMEOUT, error);
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}
