//! `mainstem streams`: shows and resets stream processing applications, with [`inspect::streams`].
use super::{group, results::Descriptions};
use crate::{
    cluster::ClusterArguments,
    completion,
    confirm::{can_ask, is_confirmed},
    failure::{Exit, Failure},
    output::{self, Column, Document, Grid, OutputArguments, Row, Section, or_dash},
    times,
};
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCompleter;
use client::Admin;
use inspect::{
    offset_reset::{NewOffset, Target},
    streams::{Application, ApplicationTopic, Error, Member, Reset, ResetOptions, Role},
};
use serde::Serialize;
use terminal::counted;

/// Describe and reset applications of Kafka Streams and of the Streams library.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem streams describe billing
  mainstem streams reset billing")]
pub(crate) enum Command {
    /// Show the members, topics and lag of applications.
    #[command(before_help = "Examples:
  mainstem streams describe billing
  mainstem streams describe billing -o json")]
    Describe(Describe),
    /// Make an application start over: delete its internal topics, and move its input offsets.
    ///
    /// The command first shows the changes. Then it makes them if you agree, or if you use
    /// --execute. All instances must have stopped. Output topics stay as they are.
    #[command(before_help = "Examples:
  mainstem streams reset billing                  # shows, then asks
  mainstem streams reset billing --to-datetime 7d --execute")]
    Reset(ResetArguments),
}

#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// Ids of the applications.
    #[arg(required = true, value_name = "APPLICATION", add = ArgValueCompleter::new(completion::groups))]
    applications: Vec<String>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct ResetArguments {
    /// Id of the application.
    #[arg(value_name = "APPLICATION", add = ArgValueCompleter::new(completion::groups))]
    application: String,
    /// Input topic whose offsets to move. Repeatable. Default: all that the application has read.
    #[arg(long = "input-topic", value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    input_topics: Vec<String>,
    /// Internal topic to delete. Repeatable. Default: all that no other application could own.
    #[arg(long = "internal-topic", value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    internal_topics: Vec<String>,
    /// Start at the end of the inputs, not at their first records.
    #[arg(long)]
    to_latest: bool,
    /// Start at the first record at this time or later: 2026-11-22T10:00:00Z, 2026-11-22,
    /// milliseconds since 1970, or how long ago, such as 24h or 7d.
    #[arg(long, value_name = "TIME", value_parser = times::time, conflicts_with = "to_latest")]
    to_datetime: Option<i64>,
    /// Remove the members of stopped instances from the group, without waiting for their session
    /// timeout.
    #[arg(long)]
    force: bool,
    /// Reset without asking.
    #[arg(long)]
    execute: bool,
    /// Only show the changes.
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Describe(arguments) => {
            let admin = group::admin(&arguments.cluster).await?;
            let mut results = Descriptions::default();
            for id in &arguments.applications {
                results.add(existing(&admin, id).await);
            }
            results.show(arguments.output.format)
        }
        Command::Reset(arguments) => reset(arguments).await,
    }
}

async fn existing(admin: &Admin, id: &str) -> Result<Application, Failure> {
    let application = Application::describe(admin, id).await?;
    if !application.exists() {
        let failure = Failure::new(
            Exit::NotFound,
            format!("application `{id}` has no group and no internal topics"),
        );
        return Err(failure.next_step("`mainstem group list` shows the ids of all groups"));
    }
    Ok(application)
}

async fn reset(arguments: ResetArguments) -> Result<(), Failure> {
    let admin = group::admin(&arguments.cluster).await?;
    let application = existing(&admin, &arguments.application).await?;
    let mut inputs = arguments.input_topics;
    if inputs.is_empty() {
        let read = application
            .topics
            .iter()
            .filter(|topic| topic.role == Role::Input);
        inputs.extend(read.map(|topic| topic.topic.clone()));
    }

    let end = if arguments.to_latest {
        Target::Latest
    } else {
        Target::Earliest
    };
    let mut options = ResetOptions::default();
    options.inputs = vec![(inputs, arguments.to_datetime.map_or(end, Target::Time))];
    (options.internal_topics, options.force) = (arguments.internal_topics, arguments.force);
    options.forget_topology = true;

    let reset = Reset::plan(&admin, &application, &options).await?;
    let changes = Changes {
        application: application.id.clone(),
        offsets: reset.offsets().cloned().collect(),
        deleted_topics: reset.deletions().to_vec(),
        forgets_topology: reset.forgets_topology(),
    };
    output::describe(arguments.output.format, &changes)?;

    for topic in application
        .topics
        .iter()
        .filter(|topic| !reset.deletions().contains(&topic.topic))
    {
        if let Some(other) = &topic.other_owner {
            note!(
                "warning: `{}` stays, because it could belong to `{other}`; if it does not, name \
                 it with --internal-topic",
                topic.topic
            );
        }
    }

    let scope = format!(
        "the offsets of {} and {}",
        counted(changes.offsets.len() as u64, "partition"),
        counted(changes.deleted_topics.len() as u64, "internal topic")
    );
    let is_agreed = || !arguments.dry_run && can_ask() && is_confirmed(&format!("Reset {scope}?"));
    if !arguments.execute && !is_agreed() {
        note!("nothing was changed; use --execute to reset the application");
        return Ok(());
    }

    reset.execute(&admin).await?;
    note!("reset {scope}; instances in Java also need `KafkaStreams.cleanUp()` before they start");
    Ok(())
}

/// What a reset changes.
#[derive(Debug, Serialize)]
struct Changes {
    application: String,
    offsets: Vec<NewOffset>,
    deleted_topics: Vec<String>,
    forgets_topology: bool,
}

impl Document for Changes {
    fn name(&self) -> String {
        self.application.clone()
    }

    fn sections(&self) -> Vec<Section> {
        let mut fields = vec![("application", self.application.clone())];
        fields.extend(
            self.deleted_topics
                .iter()
                .map(|topic| ("delete topic", topic.clone())),
        );
        fields.extend(
            self.forgets_topology
                .then(|| ("forget", "the topology of the streams group".to_owned())),
        );
        vec![
            Section::Fields(fields),
            Section::Grid(Grid::of(&self.offsets)),
        ]
    }
}

impl Document for Application {
    fn name(&self) -> String {
        self.id.clone()
    }

    fn sections(&self) -> Vec<Section> {
        let fields = vec![
            ("application", self.id.clone()),
            ("protocol", or_dash(self.protocol)),
            ("state", or_dash(self.state)),
            ("members", self.members.len().to_string()),
        ];
        let mut sections = vec![
            Section::Fields(fields),
            Section::Grid(Grid::of(&self.topics)),
        ];
        if !self.members.is_empty() {
            sections.push(Section::Grid(Grid::of(&self.members)));
        }
        sections
    }
}

impl Row for ApplicationTopic {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |t| t.topic.clone()),
        Column::text("ROLE", |t| t.role.word().to_owned()),
        Column::number("PARTITIONS", |t| t.partitions.to_string()),
        Column::number("LAG", |t| or_dash(t.lag)),
        Column::text("NOTE", |t| {
            t.other_owner
                .as_ref()
                .map(|id| format!("could belong to {id}"))
                .unwrap_or_default()
        }),
    ];

    fn name(&self) -> String {
        self.topic.clone()
    }
}

impl Row for Member {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("CLIENT", |m| m.client.clone()),
        Column::text("HOST", |m| m.host.clone()),
        Column::text("ACTIVE", |m| output::joined(&m.active)),
        Column::text("STANDBY", |m| {
            m.standby
                .as_ref()
                .map_or_else(|| "unknown".to_owned(), output::joined)
        }),
    ];

    fn name(&self) -> String {
        self.member.clone()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => error.into(),
            Error::Offsets(error) => error.into(),
            Error::Running { .. } => Self::new(Exit::Other, error.to_string()).next_step(
                "stop all instances; if they were killed, wait for their session timeout, or use \
                 --force",
            ),
            _ => Self::new(Exit::Usage, error.to_string())
                .next_step("`mainstem streams describe` lists its topics"),
        }
    }
}
