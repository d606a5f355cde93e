//! `mainstem connect`: runs a worker of Kafka Connect, and controls any worker by its REST API.
mod api;
mod dlq;
mod iceberg;
mod jars;
mod plugins;
mod run;
mod snapshot;
mod state_folder;

use crate::{
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row, or_dash},
};
use api::{Api, connector_path};
use clap::{Args, Subcommand};
use inspect::health::{ConnectorStatus, TaskStatus, connector_state, trace_summary};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::path::PathBuf;
use web::Method;

/// Move data into topics and out of them by configuration.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem connect run worker.properties file-source.json
  mainstem connect preview file-source.json
  mainstem connect create file-source.json
  mainstem connect status")]
pub(crate) enum Command {
    Run(run::Arguments),
    /// List connectors with their state.
    #[command(before_help = "Examples:
  mainstem connect list
  mainstem connect list -o name")]
    List(List),
    /// Create connectors, or change their configuration.
    #[command(before_help = "Examples:
  mainstem connect create file-source.json jdbc-sink.properties")]
    Create(Files),
    Iceberg(iceberg::Arguments),
    Install(plugins::Install),
    Uninstall(plugins::Uninstall),
    Plugins(plugins::Plugins),
    /// Show the state of connectors and their tasks, with the reason for a failure.
    #[command(before_help = "Examples:
  mainstem connect status
  mainstem connect status file-source -o json")]
    Status(Status),
    /// Restart a connector and its tasks.
    #[command(before_help = "Examples:
  mainstem connect restart file-source
  mainstem connect restart file-source --failed")]
    Restart(Restart),
    /// Give the connectors and tasks of lost workers to the other workers now.
    ///
    /// Otherwise they wait for `scheduled.rebalance.max.delay.ms`. It needs Alter on the cluster.
    #[command(before_help = "Examples:
  mainstem connect reassign")]
    Reassign(WorkerArguments),
    /// Let a connector go on although data was lost.
    ///
    /// A task that finds a gap stays failed, also after restarts. `mainstem connect status` says
    /// what is missing.
    #[command(before_help = "Examples:
  mainstem connect accept-loss orders")]
    AcceptLoss(Names),
    Snapshot(snapshot::Arguments),
    /// Give connectors to another owner.
    ///
    /// It needs Alter on the cluster, unless the new owner is a group of yours.
    #[command(before_help = "Examples:
  mainstem connect hand-over shop-orders --to Group:shop")]
    HandOver(HandOver),
    /// Pause a connector. Its tasks stay, but move nothing.
    #[command(before_help = "Examples:
  mainstem connect pause file-source")]
    Pause(Names),
    /// Resume a connector that was paused or stopped.
    #[command(before_help = "Examples:
  mainstem connect resume file-source")]
    Resume(Names),
    /// Stop a connector. Then its offsets can be changed.
    #[command(before_help = "Examples:
  mainstem connect stop file-source")]
    Stop(Names),
    /// Delete a connector.
    #[command(before_help = "Examples:
  mainstem connect delete file-source")]
    Delete(Names),
    /// Show, set or reset the offsets of a connector.
    ///
    /// To set or reset offsets, stop the connector first.
    #[command(before_help = "Examples:
  mainstem connect offsets file-source
  mainstem connect offsets file-source --set offsets.json
  mainstem connect offsets file-source --reset")]
    Offsets(Offsets),
    /// Check configurations, and try to reach the systems that they name.
    #[command(before_help = "Examples:
  mainstem connect validate file-source.json")]
    Validate(Files),
    /// Show the first records that a connector would move, without moving them.
    #[command(before_help = "Examples:
  mainstem connect preview file-source.json
  mainstem connect preview file-source.json --max-records 3 -o json")]
    Preview(Preview),
    #[command(subcommand)]
    Dlq(dlq::Command),
}

#[derive(Debug, Args)]
pub(crate) struct WorkerArguments {
    /// URL of the worker's REST API, with http:// or https://. Default: `$MAINSTEM_CONNECT_URL`,
    /// then the profile, then `http://localhost:8083`.
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    #[command(flatten)]
    profile: crate::cluster::ProfileArgument,
    #[command(flatten)]
    login: super::rest::LoginArguments,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    wide: output::WideArguments,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    worker: WorkerArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Files {
    /// Configurations, as JSON or in a `.properties` file.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    worker: WorkerArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Connectors to show. Default: all.
    #[arg(value_name = "CONNECTOR")]
    names: Vec<String>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    worker: WorkerArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Names {
    /// Names of connectors.
    #[arg(required = true, value_name = "CONNECTOR")]
    names: Vec<String>,
    #[command(flatten)]
    worker: WorkerArguments,
}

#[derive(Debug, Args)]
pub(crate) struct HandOver {
    /// The new owner: `User:NAME` or `Group:NAME`.
    #[arg(long, value_name = "PRINCIPAL")]
    to: String,
    #[command(flatten)]
    connectors: Names,
}

#[derive(Debug, Args)]
pub(crate) struct Restart {
    /// Names of connectors.
    #[arg(required = true, value_name = "CONNECTOR")]
    names: Vec<String>,
    /// Restart only what has failed.
    #[arg(long)]
    failed: bool,
    #[command(flatten)]
    worker: WorkerArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Offsets {
    /// Name of the connector.
    #[arg(value_name = "CONNECTOR")]
    name: String,
    /// Set the offsets in this file.
    #[arg(long, value_name = "FILE", conflicts_with = "reset")]
    set: Option<PathBuf>,
    /// Delete all offsets, so that the connector starts from the beginning.
    #[arg(long)]
    reset: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    worker: WorkerArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Preview {
    /// Configuration, as JSON or in a `.properties` file.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Maximum number of records.
    #[arg(short = 'n', long, value_name = "N", default_value = "10")]
    max_records: usize,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    worker: WorkerArguments,
}

pub(crate) fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Run(arguments) => run::run(arguments),
        Command::List(List {
            wide,
            output,
            worker,
        }) => output::wide_list(output.format, &all(&Api::new(worker)?)?, wide),
        Command::Create(arguments) => create(arguments),
        Command::Install(arguments) => plugins::install(arguments),
        Command::Uninstall(arguments) => plugins::uninstall(arguments),
        Command::Plugins(arguments) => plugins::list(arguments),
        Command::Iceberg(arguments) => iceberg::run(arguments),
        Command::Status(Status {
            names,
            output,
            worker,
        }) => {
            let api = Api::new(worker)?;
            let (connectors, failure) = if names.is_empty() {
                (all(&api)?, None)
            } else {
                named(&api, &names)
            };
            if failure.is_none() || !connectors.is_empty() {
                output::list(
                    output.format,
                    &connectors.iter().flat_map(TaskRow::all).collect::<Vec<_>>(),
                )?;
            }
            failure.map_or(Ok(()), Err)
        }
        Command::Restart(Restart {
            names,
            failed,
            worker,
        }) => {
            let query = format!("restart?includeTasks=true&onlyFailed={failed}");
            each(worker, &names, &Method::POST, &query, "restarted")
        }
        Command::Reassign(worker) => reassign(worker),
        Command::HandOver(arguments) => hand_over(arguments),
        Command::AcceptLoss(Names { names, worker }) => {
            let api = Api::new(worker)?;
            names.iter().try_for_each(|name| api.accept_loss(name))
        }
        Command::Snapshot(arguments) => snapshot::run(arguments),
        Command::Pause(Names { names, worker }) => {
            each(worker, &names, &Method::PUT, "pause", "paused")
        }
        Command::Resume(Names { names, worker }) => {
            each(worker, &names, &Method::PUT, "resume", "resumed")
        }
        Command::Stop(Names { names, worker }) => {
            each(worker, &names, &Method::PUT, "stop", "stopped")
        }
        Command::Delete(Names { names, worker }) => delete(worker, &names),
        Command::Offsets(arguments) => offsets(arguments),
        Command::Validate(arguments) => validate(arguments),
        Command::Preview(arguments) => preview(arguments),
        Command::Dlq(command) => crate::runtime::block_on(dlq::run(command)),
    }
}

/// Sends the same request for each connector.
fn each(
    worker: WorkerArguments,
    names: &[String],
    method: &Method,
    what: &str,
    done: &str,
) -> Result<(), Failure> {
    let api = Api::new(worker)?;
    for name in names {
        let path = format!("{}/{what}", connector_path(name));
        api.send(method.clone(), &path, None)?;
        output::say(&format!("{done} {name}"))?;
    }
    Ok(())
}

fn delete(worker: WorkerArguments, names: &[String]) -> Result<(), Failure> {
    let api = Api::new(worker)?;
    for name in names {
        let path = connector_path(name);
        // Whoever may delete a connector need not be allowed to read it.
        let config = api.send(Method::GET, &format!("{path}/config"), None);
        api.send(Method::DELETE, &path, None)?;
        output::say(&format!("deleted {name}"))?;

        if let Some(slot) = config.as_ref().ok().and_then(remaining_slot) {
            note!(
                "warning: PostgreSQL keeps its log for the slot of {name}, if it has made one, \
                 until you run there: SELECT pg_drop_replication_slot('{slot}');"
            );
        }
    }
    Ok(())
}

/// Returns the replication slot that outlasts a connector with this configuration.
fn remaining_slot(config: &Value) -> Option<&str> {
    let class = config["connector.class"].as_str()?.rsplit('.').next()?;
    let has_slot = matches!(class, "PostgresConnector" | "Postgres");
    let drops_slot = config["slot.drop.on.stop"] == "true";
    (has_slot && !drops_slot).then(|| config["slot.name"].as_str().unwrap_or("debezium"))
}

fn reassign(worker: WorkerArguments) -> Result<(), Failure> {
    let response = Api::new(worker)?
        .send(Method::POST, "/reassign", None)
        .map_err(|failure| match failure.exit() {
            Exit::NotFound => Failure::new(
                Exit::Other,
                "this worker or its leader is Apache Kafka's or an older one, and cannot do that",
            )
            .next_step("restart the leader, because a new one waits for no lost worker"),
            _ => failure,
        })?;

    match response["moved"].as_u64() {
        None | Some(0) => output::say(
            "nothing waits for a lost worker; one counts as lost when its session has expired",
        ),
        Some(count) => output::say(&format!("connectors and tasks that move now: {count}")),
    }
}

fn hand_over(
    HandOver {
        to,
        connectors: Names { names, worker },
    }: HandOver,
) -> Result<(), Failure> {
    let api = Api::new(worker)?;
    for name in names {
        api.send(
            Method::PUT,
            &format!("{}/owner", connector_path(&name)),
            Some(&json!({ "owner": to })),
        )?;
        output::say(&format!("{name} belongs to {to}"))?;
    }
    Ok(())
}

fn create(Files { files, worker }: Files) -> Result<(), Failure> {
    let api = Api::new(worker)?;
    let configs = files
        .iter()
        .map(run::read_connector)
        .collect::<Result<Vec<_>, _>>()?;
    for (name, config) in configs {
        let is_new = api.send(Method::GET, &connector_path(&name), None).is_err();
        let earlier_owner = (!is_new).then(|| api.owner_of(&name)).flatten();
        api.send(
            Method::PUT,
            &format!("{}/config", connector_path(&name)),
            Some(&json!(config)),
        )?;
        output::say(&format!(
            "{} {name}",
            if is_new { "created" } else { "changed" }
        ))?;

        if let Some(earlier) = earlier_owner
            && let Some(owner) = api.owner_of(&name).filter(|owner| *owner != earlier)
        {
            note!(
                "warning: {name} now belongs to {owner}, and no longer to {earlier}; `mainstem connect hand-over` changes that"
            );
        }
    }
    Ok(())
}

#[derive(Debug, Serialize)]
struct ConnectorRow {
    name: String,
    #[serde(rename = "type")]
    connector_type: String,
    state: String,
    trace: Option<String>,
    tasks: Vec<TaskStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
}

impl ConnectorRow {
    fn new(status: Value) -> Result<Self, Failure> {
        let status: ConnectorStatus = serde_json::from_value(status).map_err(|error| {
            Failure::new(
                Exit::Other,
                format!("cannot read the status of a connector: {error}"),
            )
        })?;
        Ok(Self {
            name: status.name,
            owner: status.owner,
            connector_type: status.kind.unwrap_or_default(),
            state: status.connector.state,
            trace: status.connector.trace,
            tasks: status.tasks,
        })
    }
}

impl Row for ConnectorRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("CONNECTOR", |c| c.name.clone()),
        Column::text("TYPE", |c| c.connector_type.clone()),
        Column::text("STATE", |c| connector_state(&c.state, &c.tasks).to_owned()),
        Column::text("TASKS", |c| {
            let running = c.tasks.iter().filter(|task| task.is_running()).count();
            format!("{running}/{}", c.tasks.len())
        }),
    ];
    const WIDE_COLUMNS: &'static [Column<Self>] =
        &[Column::text("OWNER", |c| or_dash(c.owner.as_ref()))];

    fn name(&self) -> String {
        self.name.clone()
    }
}

/// A connector, or one of its tasks.
#[derive(Debug, Default, Serialize)]
struct TaskRow {
    connector: String,
    task: Option<usize>,
    state: String,
    worker: String,
    trace: Option<String>,
    /// When the task made its last step, in milliseconds since 1970. Only its own worker knows.
    last_progress_ms: Option<u64>,
    /// What the task waits for. Only its own worker knows.
    waits_for: Option<String>,
    health: Option<String>,
    progress: Value,
    warnings: Vec<String>,
}

impl TaskRow {
    fn all(connector: &ConnectorRow) -> Vec<Self> {
        let task = |task: TaskStatus| Self {
            connector: connector.name.clone(),
            task: task.id,
            state: task.state,
            worker: task.worker_id.unwrap_or_default(),
            trace: task.trace,
            last_progress_ms: task.last_progress_ms,
            waits_for: task.waits_for,
            health: task.health,
            progress: task.progress,
            warnings: task.warnings,
        };

        let tasks = connector.tasks.iter().cloned().map(task);
        let name = connector.name.clone();
        let state = connector.state.clone();
        let trace = connector.trace.clone();
        let own = Self {
            connector: name,
            state,
            trace,
            ..Self::default()
        };
        [own].into_iter().chain(tasks).collect()
    }
}

impl Row for TaskRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("CONNECTOR", |t| t.connector.clone()),
        Column::text("TASK", |t| or_dash(t.task)),
        Column::text("STATE", |t| t.state.clone()),
        Column::text("WORKER", |t| t.worker.clone()),
        Column::text("REASON", |t| {
            let first = t
                .trace
                .as_deref()
                .map(trace_summary)
                .or_else(|| Some(format!("waits for {}", t.waits_for.as_ref()?)));
            first
                .into_iter()
                .chain(t.warnings.iter().cloned())
                .collect::<Vec<_>>()
                .join("; ")
        }),
    ];

    fn name(&self) -> String {
        self.task.map_or_else(
            || self.connector.clone(),
            |task| format!("{}-{task}", self.connector),
        )
    }
}

/// Returns all connectors.
fn all(api: &Api) -> Result<Vec<ConnectorRow>, Failure> {
    // An outage of the Java worker must not hide the other connectors.
    let list = |path| api.send(Method::GET, path, None);
    let listed = match list("/connectors?expand=status") {
        Err(failure) if failure.exit() == Exit::Other => {
            let built_in = list("/connectors?expand=status&java=false")?;
            note!("warning: Java connectors are left out; {}", failure.line());
            built_in
        }
        listed => listed?,
    };

    let Value::Object(all) = listed else {
        return Ok(Vec::new());
    };
    all.into_iter()
        .map(|(_, mut parts)| ConnectorRow::new(parts["status"].take()))
        .collect()
}

/// Returns the connectors with these names that there are, and why another one cannot be shown.
fn named(api: &Api, names: &[String]) -> (Vec<ConnectorRow>, Option<Failure>) {
    let mut found = Vec::new();
    let mut failure = None::<Failure>;
    for name in names {
        match api
            .send(
                Method::GET,
                &format!("{}/status", connector_path(name)),
                None,
            )
            .and_then(ConnectorRow::new)
        {
            Ok(row) => found.push(row),
            Err(next) => {
                // The last one is the result of the command.
                if let Some(earlier) = failure.replace(next) {
                    earlier.print();
                }
            }
        }
    }
    (found, failure)
}

#[derive(Debug, Serialize)]
struct OffsetRow {
    partition: Map<String, Value>,
    offset: Value,
}

impl Row for OffsetRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("PARTITION", |o| json!(o.partition).to_string()),
        Column::text("OFFSET", |o| o.offset.to_string()),
    ];

    fn name(&self) -> String {
        json!(self.partition).to_string()
    }
}

fn offsets(
    Offsets {
        name,
        set,
        reset,
        output,
        worker,
    }: Offsets,
) -> Result<(), Failure> {
    let api = Api::new(worker)?;
    let path = format!("{}/offsets", connector_path(&name));
    if reset {
        api.send(Method::DELETE, &path, None)?;
        return output::say(&format!("reset the offsets of {name}"));
    }

    if let Some(file) = set {
        let json: Value = run::read_json(&file)?;
        // What `-o json` printed is the list alone.
        let body = if json.is_array() {
            json!({ "offsets": json })
        } else {
            json
        };
        api.send(Method::PATCH, &path, Some(&body))?;
        return output::say(&format!("set the offsets of {name}"));
    }

    let response = api.send(Method::GET, &path, None)?;
    let row = |entry: &Value| {
        Some(OffsetRow {
            partition: entry["partition"].as_object()?.clone(),
            offset: entry["offset"].clone(),
        })
    };
    let rows: Vec<_> = response["offsets"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(row)
        .collect();
    output::list(output.format, &rows)
}

/// Returns the path of a request about the plug-in that a configuration names.
fn of_plugin(config: &Map<String, Value>, what: &str) -> String {
    let class = config
        .get("connector.class")
        .and_then(Value::as_str)
        .unwrap_or("unnamed");
    format!(
        "/connector-plugins/{}/config/{what}",
        web::percent_encode(class)
    )
}

fn validate(Files { files, worker }: Files) -> Result<(), Failure> {
    let api = Api::new(worker)?;
    let mut count = 0;
    for file in &files {
        let (name, config) = run::read_connector(file)?;
        let response = api.send(
            Method::PUT,
            &of_plugin(&config, "validate"),
            Some(&json!(config)),
        )?;
        let values = response["configs"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|entry| &entry["value"]);
        let errors = values.flat_map(|value| {
            let errors = value["errors"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            errors.map(|error| {
                format!(
                    "{name}: {}: {error}",
                    value["name"].as_str().unwrap_or_default()
                )
            })
        });

        let errors: Vec<_> = errors.collect();
        errors.iter().for_each(|error| note!("{error}"));
        if errors.is_empty() {
            output::say(&format!("{name} is valid"))?;
        }
        count += errors.len();
    }

    match count {
        0 => Ok(()),
        1 => Err(Failure::new(Exit::Usage, "found 1 error")),
        count => Err(Failure::new(Exit::Usage, format!("found {count} errors"))),
    }
}

#[derive(Debug, Serialize)]
struct RecordRow(Value);

impl Row for RecordRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |r| r.text("topic")),
        Column::text("KEY", |r| r.text("key")),
        Column::text("VALUE", |r| r.text("value")),
    ];

    fn name(&self) -> String {
        self.text("value")
    }
}

impl RecordRow {
    fn text(&self, field: &str) -> String {
        or_dash(self.0[field].as_str())
    }
}

fn preview(
    Preview {
        file,
        max_records,
        output,
        worker,
    }: Preview,
) -> Result<(), Failure> {
    let api = Api::new(worker)?;
    let (_, config) = run::read_connector(&file)?;
    let path = format!("{}?count={max_records}", of_plugin(&config, "preview"));
    let mut response = api.send(Method::PUT, &path, Some(&json!(config)))?;
    let Value::Array(records) = response["records"].take() else {
        return Ok(());
    };

    output::list(
        output.format,
        &records.into_iter().map(RecordRow).collect::<Vec<_>>(),
    )?;

    let warnings = response["warnings"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str);
    warnings.for_each(|warning| note!("{warning}"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_has_all_causes() {
        let ours = "Tolerance exceeded\nCaused by: no JSON\nCaused by: a comma is missing";
        assert_eq!(
            trace_summary(ours),
            "Tolerance exceeded: no JSON: a comma is missing"
        );

        let java = "org.apache.kafka.connect.errors.ConnectException: Tolerance exceeded\n\tat org.apache.A.b(A.java:1)\n\
                    Caused by: org.apache.kafka.connect.errors.DataException: no JSON\n\t... 13 more";
        assert_eq!(
            trace_summary(java),
            "org.apache.kafka.connect.errors.ConnectException: Tolerance exceeded: \
             org.apache.kafka.connect.errors.DataException: no JSON"
        );
        assert_eq!(
            trace_summary("away\nCaused by: no route\nStarts again after 10s"),
            "away: no route; starts again after 10s"
        );
        assert_eq!(trace_summary(""), "");
    }
}
