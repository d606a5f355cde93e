//! `mainstem connect install`, `uninstall` and `plugins`: the plug-ins in Java of a worker.

use super::{
    WorkerArguments,
    api::Api,
    jars::{Jars, plugin_name},
};
use crate::{
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row},
};
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};
use web::{Method, percent_encode};

/// Half of what a worker takes in one request.
const PIECE_BYTES: u64 = 1 << 20;

/// Install a connector, converter or transformation that is written in Java.
///
/// The jars go to all running workers of the group, which then start or restart their Java. Each
/// needs a JDK 17 or later, and Maven or a folder with Apache Kafka 4. It needs Alter on the
/// cluster.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem connect install debezium-connector-sqlserver.tar.gz
  mainstem connect install kafka-connect-jdbc.zip ojdbc11.jar   # with a driver
  mainstem connect install target/libs --name weather --kafka-home /opt/kafka")]
pub(crate) struct Install {
    /// A zip, a tar.gz, a folder or a jar. Several of them make one plug-in.
    #[arg(required = true, value_name = "PATH")]
    sources: Vec<PathBuf>,
    /// Name of the plug-in. It replaces one of the same name. Default: the name of the first path,
    /// without its version.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Folder of Apache Kafka on the workers' machines, unless their settings name one. They
    /// remember it. Default: their `$KAFKA_HOME`, or else Maven fetches Kafka's jars.
    #[arg(long, value_name = "DIR")]
    kafka_home: Option<PathBuf>,
    #[command(flatten)]
    worker: WorkerArguments,
}

/// Remove an installed plug-in that no connector uses.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem connect uninstall debezium-connector-sqlserver")]
pub(crate) struct Uninstall {
    /// Name of the plug-in.
    #[arg(value_name = "PLUGIN")]
    name: String,
    #[command(flatten)]
    worker: WorkerArguments,
}

/// List the installed plug-ins with their classes.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem connect plugins")]
pub(crate) struct Plugins {
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    worker: WorkerArguments,
}

#[derive(Debug, Deserialize, Serialize)]
struct ClassRow {
    plugin: String,
    class: String,
    #[serde(rename = "type")]
    kind: String,
    version: String,
    built_in: bool,
}

impl Row for ClassRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("PLUGIN", |row| row.plugin.clone()),
        Column::text("TYPE", |row| row.kind.clone()),
        Column::text("CLASS", |row| row.class.clone()),
        Column::text("VERSION", |row| row.version.clone()),
    ];

    fn name(&self) -> String {
        self.class.clone()
    }
}

pub(super) fn install(arguments: Install) -> Result<(), Failure> {
    let jars = Jars::collect(&arguments.sources)?;
    let name = arguments
        .name
        .unwrap_or_else(|| plugin_name(&arguments.sources[0]));
    let kafka_home = arguments.kafka_home.map(|home| {
        host::fs::canonical(&home)
            .unwrap_or(home)
            .display()
            .to_string()
    });

    let change = Change::new(arguments.worker, &name)?;
    for (jar, path) in &jars.files {
        change.upload(jar, path)?;
    }
    note!("starting Java with {name}; the first time can take some minutes");
    let classes = change.finish(
        &Method::POST,
        &json!({ "bytes": jars.bytes, "kafka_home": kafka_home }),
    )?;

    output::say(&format!("installed {name}"))?;
    let is_connector = |row: &ClassRow| matches!(row.kind.as_str(), "source" | "sink");
    let has_connectors = classes.iter().any(is_connector);
    for row in classes
        .iter()
        .filter(|row| is_connector(row) || !has_connectors)
    {
        output::say(&format!("  {} {} {}", row.kind, row.class, row.version))?;
        if row.built_in && has_connectors {
            note!(
                "{} is also built in; a connector uses Java's with `mainstem.java.worker=true`",
                row.class
            );
        }
    }
    Ok(())
}

pub(super) fn uninstall(Uninstall { name, worker }: Uninstall) -> Result<(), Failure> {
    Change::new(worker, &name)?.finish(&Method::DELETE, &json!({}))?;
    output::say(&format!("uninstalled {name}"))
}

pub(super) fn list(Plugins { output, worker }: Plugins) -> Result<(), Failure> {
    let listing = Api::new(worker)?.send(Method::GET, "/java-plugins", None)?;
    output::list(output.format, &rows(listing)?)
}

fn rows(listing: Value) -> Result<Vec<ClassRow>, Failure> {
    serde_json::from_value(listing).map_err(|error| {
        Failure::new(
            Exit::Other,
            format!("the worker's list of classes is invalid: {error}"),
        )
    })
}

/// The requests that change one plug-in.
struct Change {
    api: Api,
    id: String,
    path: String,
}

impl Change {
    fn new(worker: WorkerArguments, plugin: &str) -> Result<Self, Failure> {
        Ok(Self {
            api: Api::new(worker)?,
            id: format!("{:016x}", rand::random::<u64>()),
            path: format!("/java-plugins/{}", percent_encode(plugin)),
        })
    }

    fn request(&self, method: Method, rest: &str) -> web::Request {
        self.api
            .request(method, &format!("{}{rest}", self.path))
            .header("X-Mainstem-Change", &self.id)
    }

    fn upload(&self, jar: &str, path: &Path) -> Result<(), Failure> {
        let unreadable =
            |error: io::Error| Failure::new(Exit::Other, format!("cannot read {jar}: {error}"));
        let file = File::open(path).map_err(unreadable)?;
        let mut offset = 0;
        loop {
            let mut piece = Vec::new();
            let length = (&file)
                .take(PIECE_BYTES)
                .read_to_end(&mut piece)
                .map_err(unreadable)?;
            if length == 0 {
                return Ok(());
            }

            let request = self.request(Method::PUT, &format!("/jars/{jar}?offset={offset}"));
            self.api.exchange(request.body(piece)).map_err(|failure| match failure.exit() {
                Exit::NotFound => failure.next_step("that worker cannot install plug-ins; upgrade it to this release of Mainstem"),
                _ => failure,
            })?;
            offset += length;
        }
    }

    /// The worker holds each request for a while, so this loop needs no pause.
    fn finish(&self, method: &Method, body: &Value) -> Result<Vec<ClassRow>, Failure> {
        loop {
            let response = self
                .api
                .exchange(self.request(method.clone(), "").json(body.to_string()))?;
            if response["done"] != false {
                return rows(response["classes"].clone());
            }
        }
    }
}
