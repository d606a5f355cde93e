//! `mainstem connect dlq`: replays a dead letter queue with [`inspect::dead_letters`].
use crate::{
    cluster::ClusterArguments,
    completion,
    failure::{Exit, Failure},
    output,
};
use clap::{Args, Subcommand, ValueEnum};
use clap_complete::engine::ArgValueCompleter;
use client::producer;
use inspect::dead_letters::{self, Error, InDoubt, Obstacle, Options, Report};

/// Work with dead letter queues: topics with the records that a connector, a query or an application could not process.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem connect dlq replay orders-dlq --dry-run
  mainstem connect dlq replay orders-dlq")]
pub(crate) enum Command {
    /// Send the records of a dead letter queue back to their topics, or to another one.
    ///
    /// Each record is sent once. The cluster remembers that in the group `mainstem-dlq-replay`, for
    /// as long as it keeps the offsets of groups. All consumers of the topic get the records again,
    /// not only the one that failed. For a sink of SQL, `RETRY REJECTED ROWS FROM sink` delivers
    /// them to that sink alone.
    ///
    /// It knows the headers of Connect, Streams, SQL, share groups, Spring Kafka, Spring Cloud
    /// Stream, Quarkus, NestJS and Watermill.
    #[command(before_help = "Examples:
  mainstem connect dlq replay orders-dlq --dry-run
  mainstem connect dlq replay orders-dlq
  mainstem connect dlq replay orders-dlq --to orders-again")]
    Replay(Replay),
}

#[derive(Debug, Args)]
pub(crate) struct Replay {
    /// Topic of the dead letter queue.
    #[arg(value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    topic: String,
    /// Topic for the records. Default: the one that the headers of each record name.
    #[arg(long, value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    to: Option<String>,
    /// Send only the records of this connector, if several share the queue.
    #[arg(long, value_name = "NAME")]
    connector: Option<String>,
    /// Begin with the first record, also if it was sent before.
    #[arg(long)]
    again: bool,
    /// What to do with records that an interrupted replay may have sent.
    #[arg(long, value_name = "ACTION", value_enum)]
    interrupted: Option<InterruptedAction>,
    /// Skip records that cannot be replayed: those without headers, those that lack their content,
    /// and records of sources that were not finished.
    #[arg(long)]
    skip_others: bool,
    /// Keep the headers with the error context.
    #[arg(long)]
    keep_headers: bool,
    /// Only count the records.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum InterruptedAction {
    /// Send them, perhaps for the second time.
    Send,
    /// Continue after them.
    Skip,
}

pub(super) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Replay(arguments) => replay(arguments).await,
    }
}

async fn replay(arguments: Replay) -> Result<(), Failure> {
    let options = Options {
        queue: arguments.topic.clone(),
        destination: arguments.to,
        from_beginning: arguments.again,
        in_doubt: arguments.interrupted.map(|action| match action {
            InterruptedAction::Send => InDoubt::Send,
            InterruptedAction::Skip => InDoubt::Skip,
        }),
        skip_not_replayable: arguments.skip_others,
        keep_headers: arguments.keep_headers,
        dry_run: arguments.dry_run,
    };
    options.check()?;
    if options.destination.is_none() && dead_letters::is_retry_topic(&options.queue) {
        note!(
            "warning: {} looks like a retry topic, whose records the application tries \
             again by itself, so a replay may repeat them",
            options.queue
        );
    }

    let mut config = producer::Config::default();
    let cluster = arguments.cluster.connect_producer(&mut config).await?;
    let replay = dead_letters::Replay::prepare(&cluster, config, options).await?;
    let (report, result) = replay.of_connector(arguments.connector).run().await;
    let queue = arguments.topic;
    let verb = if arguments.dry_run {
        "would send"
    } else {
        "sent"
    };
    for (topic, count) in &report.sent {
        output::say(&format!("{verb} {count} of {queue} to {topic}"))?;
    }
    if report.skipped > 0 {
        output::say(&format!("passed over {} of {queue}", report.skipped))?;
    }

    result?;
    if report == Report::default() {
        output::say(&format!("{queue} has no new records"))?;
    }
    Ok(())
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (exit, next_step) = match error {
            Error::Client(error) => return error.into(),
            Error::SameTopic(_) => (Exit::Usage, "choose another topic with --to"),
            Error::Interrupted { .. } => (
                Exit::Other,
                "choose `--interrupted send` or `--interrupted skip`",
            ),
            Error::NotReplayable {
                obstacle: Obstacle::Truncated | Obstacle::NoContent,
                ..
            } => (Exit::Other, "skip such records with --skip-others"),
            Error::NotReplayable { .. } => (
                Exit::Other,
                "choose a topic with --to, or skip such records with --skip-others",
            ),
        };
        Self::new(exit, error.to_string()).next_step(next_step)
    }
}
