//! The schema registry with confluent-kafka's client and serializers and with franz-go's client, on
//! our broker and on Apache Kafka.

use super::{
    broker::{self, Kind, START_TIMEOUT},
    process::{self, Process},
    provision::{self, Tools},
    session::{CLIENT_TIMEOUT, Session},
};
use crate::workspace;
use anyhow::{Context, Result};
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
};

const PYTHON_CLIENT: &str = "confluent-kafka[avro,json,protobuf,schemaregistry]==2.17.0";
const GO_CLIENT: &str = "github.com/twmb/franz-go/pkg/sr v1.9.0";
const BROKER: &[(&str, &str)] = &[
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.min.session.timeout.ms", "1000"),
];

fn source(file: &str) -> PathBuf {
    workspace::root().join("interop/registry").join(file)
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    provision::python_packages(&tools.registry_clients().join("python"), &[PYTHON_CLIENT])?;

    let folder = tools.registry_clients().join("go");
    let source = fs::read_to_string(source("client.go"))?;
    provision::piece(&folder, &format!("{GO_CLIENT}\n{source}"), || {
        fs::write(folder.join("client.go"), &source)?;
        provision::go_module(&folder, GO_CLIENT, &["build", "-mod=mod", "client.go"])
    })
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let tools = session.tools;
    let logs = session.logs()?;
    let (_dev, addresses) = start_dev(&logs.join("dev.log"))?;
    let address = |name: &str| {
        addresses[name]
            .as_str()
            .with_context(|| format!("dev names no {name}"))
    };
    let kafka = address("kafka")?;
    let url = address("registry")?;
    session.check("confluent-kafka: the client", || {
        python(tools, &["client", url])
    });
    session.check("confluent-kafka: the serializers of all formats", || {
        python(tools, &["serializers", kafka, url])
    });
    session.check("SQL and Connect in dev need no setting", || {
        python(
            tools,
            &["parts", kafka, url, address("connect")?, address("sql")?],
        )
    });

    session.check("franz-go: the client", || {
        let mut go = process::command(tools.registry_clients().join("go/client"));
        process::capture(go.arg(url), b"", CLIENT_TIMEOUT)?
            .ok()
            .map(drop)
    });

    for kind in [Kind::Mainstem, Kind::Kafka] {
        let name = format!(
            "the leader of three is killed while 20 clients register, on {}",
            kind.name()
        );
        if !session.selected(&name) {
            continue;
        }

        let broker = session.broker_of(kind, kind.name(), BROKER)?;
        let settings = [
            "kafkagroup.session.timeout.ms=3000",
            "kafkagroup.heartbeat.interval.ms=300",
        ];
        let start = |number| {
            start_server(
                &broker.address,
                &settings,
                &logs.join(format!("{}-{number}.log", kind.name())),
            )
        };
        session.check(&name, || {
            let servers = [start(1)?, start(2)?, start(3)?];
            python(tools, &["client", &servers[0].1])?;
            let [first, second, third] = servers
                .each_ref()
                .map(|(server, url)| format!("{url}={}", server.pid()));
            python(tools, &["failover", &first, &second, &third])
        });
    }
    Ok(())
}

fn python(tools: &Tools, arguments: &[&str]) -> Result<()> {
    let mut python = process::command("python3");
    python.arg(source("clients.py")).args(arguments).env(
        "PYTHONPATH",
        process::python_path([tools.registry_clients().join("python")]),
    );
    process::capture(&mut python, b"", 6 * CLIENT_TIMEOUT)?
        .ok()
        .map(drop)
}

/// Returns the process and its line of addresses.
pub(crate) fn start_dev(log: &Path) -> Result<(Process, Value)> {
    let mut command = process::command(broker::binary());
    command.args(["dev", "--ephemeral", "--json"]);
    command.args(
        ["kafka", "admin", "registry", "connect", "sql", "console"]
            .map(|role| format!("--{role}-port=0")),
    );
    let mut dev = Process::start("mainstem dev", &mut command, log)?;
    dev.until("its addresses", START_TIMEOUT, |said| said.contains("}\n"))?;
    let addresses = serde_json::from_str(&dev.output())?;
    Ok((dev, addresses))
}

/// Returns a server that has read its topic, and its URL.
pub(crate) fn start_server(
    brokers: &str,
    settings: &[&str],
    log: &Path,
) -> Result<(Process, String)> {
    let [port] = broker::free_ports()?;
    let url = format!("http://127.0.0.1:{port}");
    let mut command = process::command(broker::binary());
    command.args([
        "registry",
        "server",
        &format!("--override=kafkastore.bootstrap.servers={brokers}"),
    ]);
    command.arg(format!("--override=listeners={url}"));
    command.args(
        settings
            .iter()
            .map(|setting| format!("--override={setting}")),
    );

    let mut server = Process::start("mainstem registry server", &mut command, log)?;
    server.until("it is ready", START_TIMEOUT, |said| {
        said.contains("is ready at")
    })?;
    Ok((server, url))
}
