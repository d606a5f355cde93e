//! `mainstem txn`: lists transactions, and ends those that hang.
use crate::{
    cluster::{self, ClusterArguments},
    completion,
    failure::{Exit, Failure},
    output::{self, Column, Document, Grid, OutputArguments, Row, Section, or_dash},
    times,
};
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCompleter;
use client::{
    Admin, TopicPartition,
    admin::{AbortTransaction, TransactionFilter, TransactionState},
};
use inspect::transactions::{self, OpenTransaction};
use jiff::Timestamp;
use serde::Serialize;
use std::{str::FromStr, time::Duration};

/// List, describe and end transactions.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem txn list --state Ongoing
  mainstem txn describe payments-1
  mainstem txn find-hanging
  mainstem txn abort payments-1")]
pub(crate) enum Command {
    /// List transactional ids with their state.
    #[command(before_help = "Examples:
  mainstem txn list
  mainstem txn list --state Ongoing --longer-than 10m -o json")]
    List(List),
    /// Show the state, the producer and the partitions of transactional ids.
    #[command(before_help = "Examples:
  mainstem txn describe payments-1")]
    Describe(Describe),
    /// Abort a transaction, even if its producer is gone.
    #[command(before_help = "Examples:
  mainstem txn abort payments-1             # also fences its producer
  mainstem txn abort --partition orders:3 --start-offset 1071")]
    Abort(Abort),
    /// List transactions that hang.
    ///
    /// A hanging transaction is open, and no coordinator will end it. Consumers with
    /// isolation.level=read_committed cannot read past it. `mainstem txn abort` ends it.
    #[command(before_help = "Examples:
  mainstem txn find-hanging
  mainstem txn find-hanging --topic orders --older-than 1h")]
    FindHanging(FindHanging),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only transactions in this state. Repeatable.
    #[arg(long = "state", value_name = "STATE", value_parser = |text: &str| TransactionState::from_str(text))]
    states: Vec<TransactionState>,
    /// Only transactions that have run for longer than this, such as 10m.
    #[arg(long, value_name = "SPAN", value_parser = span)]
    longer_than: Option<Duration>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// Transactional ids to describe.
    #[arg(required = true, value_name = "TRANSACTIONAL-ID", add = ArgValueCompleter::new(completion::transactional_ids))]
    ids: Vec<String>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
#[group(id = "which", required = true, args = ["id", "partition"])]
pub(crate) struct Abort {
    /// Transactional id whose open transaction to abort. Its producer is fenced.
    #[arg(value_name = "TRANSACTIONAL-ID", add = ArgValueCompleter::new(completion::transactional_ids))]
    id: Option<String>,
    /// Partition in which a transaction hangs.
    #[arg(long, value_name = "TOPIC:N", value_parser = partition, requires = "start_offset")]
    partition: Option<TopicPartition>,
    /// First offset of the hanging transaction, as `find-hanging` shows it. A transaction that its
    /// coordinator knows is refused.
    #[arg(long, value_name = "N", requires = "partition")]
    start_offset: Option<i64>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct FindHanging {
    /// Only transactions in this topic. Repeatable.
    #[arg(long = "topic", value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    topics: Vec<String>,
    /// Only transactions without a write for this long. Their coordinator may still end newer ones.
    #[arg(long, value_name = "SPAN", value_parser = span, default_value = "15m")]
    older_than: Duration,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

fn span(text: &str) -> Result<Duration, String> {
    times::length(times::span(text)?)
}

fn partition(text: &str) -> Result<TopicPartition, String> {
    let (topic, partition) = text.rsplit_once(':').ok_or("expected TOPIC:N")?;
    let partition = partition.parse().map_err(|_| "expected TOPIC:N")?;
    Ok(TopicPartition::new(topic, partition))
}

#[derive(Debug, Serialize)]
struct TransactionRow {
    transactional_id: String,
    coordinator: i32,
    producer_id: i64,
    state: String,
}

impl Row for TransactionRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TRANSACTIONAL-ID", |t| t.transactional_id.clone()),
        Column::number("COORDINATOR", |t| t.coordinator.to_string()),
        Column::number("PRODUCER-ID", |t| t.producer_id.to_string()),
        Column::text("STATE", |t| t.state.clone()),
    ];

    fn name(&self) -> String {
        self.transactional_id.clone()
    }
}

#[derive(Debug, Serialize)]
struct TransactionDocument {
    transactional_id: String,
    coordinator: i32,
    state: String,
    producer_id: i64,
    producer_epoch: i16,
    timeout_ms: u128,
    start_time_ms: Option<i64>,
    partitions: Vec<Partition>,
}

#[derive(Debug, Serialize)]
struct Partition {
    topic: String,
    partition: i32,
}

impl Row for Partition {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |p| p.topic.clone()),
        Column::number("PARTITION", |p| p.partition.to_string()),
    ];

    fn name(&self) -> String {
        format!("{}:{}", self.topic, self.partition)
    }
}

impl Document for TransactionDocument {
    fn name(&self) -> String {
        self.transactional_id.clone()
    }

    fn sections(&self) -> Vec<Section> {
        let started = self
            .start_time_ms
            .and_then(|ms| Timestamp::from_millisecond(ms).ok());
        let fields = vec![
            ("transactional id", self.transactional_id.clone()),
            ("coordinator", self.coordinator.to_string()),
            ("state", self.state.clone()),
            ("producer id", self.producer_id.to_string()),
            ("producer epoch", self.producer_epoch.to_string()),
            (
                "timeout",
                format!(
                    "{:?}",
                    Duration::from_millis(u64::try_from(self.timeout_ms).unwrap_or(u64::MAX))
                ),
            ),
            ("started", or_dash(started)),
        ];
        vec![
            Section::Fields(fields),
            Section::Grid(Grid::of(&self.partitions)),
        ]
    }
}

impl Row for OpenTransaction {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |h| h.topic.clone()),
        Column::number("PARTITION", |h| h.partition.to_string()),
        Column::number("START-OFFSET", |h| h.start_offset.to_string()),
        Column::number("PRODUCER-ID", |h| h.producer_id.to_string()),
        Column::number("PRODUCER-EPOCH", |h| h.producer_epoch.to_string()),
        Column::text("LAST-WRITE", |h| {
            or_dash(
                h.last_timestamp_ms
                    .and_then(|ms| Timestamp::from_millisecond(ms).ok()),
            )
        }),
    ];

    fn name(&self) -> String {
        format!("{}:{}", self.topic, self.partition)
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::List(arguments) => list(arguments).await,
        Command::Describe(arguments) => describe(arguments).await,
        Command::Abort(arguments) => abort(arguments).await,
        Command::FindHanging(arguments) => find_hanging(arguments).await,
    }
}

async fn admin(arguments: &ClusterArguments) -> Result<Admin, Failure> {
    let cluster = arguments.connect().await?;
    cluster::reach_brokers(&cluster).await?;
    Ok(Admin::new(&cluster))
}

async fn list(arguments: List) -> Result<(), Failure> {
    let filter = TransactionFilter {
        states: arguments.states,
        longer_than: arguments.longer_than,
        ..TransactionFilter::default()
    };
    let found = admin(&arguments.cluster)
        .await?
        .list_transactions(&filter)
        .await?
        .all()?;
    let row = |listing: client::admin::TransactionListing| TransactionRow {
        transactional_id: listing.transactional_id,
        coordinator: listing.coordinator.0,
        producer_id: listing.producer_id,
        state: listing.state.to_string(),
    };
    output::list(
        arguments.output.format,
        &found.into_iter().map(row).collect::<Vec<_>>(),
    )
}

async fn describe(arguments: Describe) -> Result<(), Failure> {
    let admin = admin(&arguments.cluster).await?;
    let mut documents = Vec::new();
    for (_, found) in admin.describe_transactions(&arguments.ids).await {
        let found = found?;
        documents.push(TransactionDocument {
            transactional_id: found.transactional_id,
            coordinator: found.coordinator.0,
            state: found.state.to_string(),
            producer_id: found.producer_id,
            producer_epoch: found.producer_epoch,
            timeout_ms: found.timeout.as_millis(),
            start_time_ms: found.start_time_ms,
            partitions: found
                .partitions
                .iter()
                .map(|at| Partition {
                    topic: at.topic.to_string(),
                    partition: at.partition,
                })
                .collect(),
        });
    }
    output::describe_all(arguments.output.format, &documents)
}

async fn abort(arguments: Abort) -> Result<(), Failure> {
    let admin = arguments.cluster.connect_to_change().await?;
    match (arguments.id, arguments.partition, arguments.start_offset) {
        (Some(id), ..) => fence(&admin, &id).await,
        (None, Some(at), Some(offset)) => abort_hanging(&admin, at, offset).await,
        _ => Err(Failure::new(
            Exit::Usage,
            "give a transactional id, or --partition with --start-offset",
        )),
    }
}

async fn fence(admin: &Admin, id: &str) -> Result<(), Failure> {
    let ids = [id.to_owned()];
    // Fencing would create an id that does not exist.
    let before = admin.describe_transactions(&ids).await.only()?;
    admin.fence_producers(&ids).await.only()?;
    output::say(&match before.state {
        TransactionState::Ongoing => {
            format!("fenced the producer of `{id}`, and aborted its open transaction")
        }
        state => {
            format!(
                "fenced the producer of `{id}`; it had no open transaction, and was in state \
                 {state}"
            )
        }
    })
}

async fn abort_hanging(admin: &Admin, at: TopicPartition, offset: i64) -> Result<(), Failure> {
    let open = transactions::open(admin, std::slice::from_ref(&at)).await?;
    let Some(open) = open.into_iter().find(|open| open.start_offset == offset) else {
        return Err(Failure::new(
            Exit::NotFound,
            format!("{at} has no open transaction that starts at offset {offset}"),
        )
        .next_step("`mainstem txn find-hanging` lists the hanging transactions"));
    };

    // Its coordinator could still commit it in its other partitions.
    if let Some(id) = transactions::transactional_id(admin, &open).await? {
        let what = format!(
            "the transaction at offset {offset} of {at} does not hang: it belongs to `{id}`"
        );
        let next_step = format!(
            "`mainstem txn abort {}` aborts it in all its partitions",
            terminal::word(&id)
        );
        return Err(Failure::new(Exit::Other, what).next_step(next_step));
    }

    let out_of_range = |_| {
        Failure::new(
            Exit::Other,
            format!(
                "the broker sent an invalid producer epoch, {}",
                open.producer_epoch
            ),
        )
    };

    let abort = AbortTransaction {
        producer_id: open.producer_id,
        producer_epoch: i16::try_from(open.producer_epoch).map_err(out_of_range)?,
        // Without an epoch, no coordinator has written a marker to the partition yet.
        coordinator_epoch: open.coordinator_epoch.unwrap_or(0),
        partition: at.clone(),
    };
    admin.abort_transaction(&abort).await?;
    output::say(&format!(
        "aborted the transaction of producer {} in {at}",
        open.producer_id
    ))
}

async fn find_hanging(arguments: FindHanging) -> Result<(), Failure> {
    let admin = admin(&arguments.cluster).await?;
    let topics = admin.list_topics().await?;
    if let Some(missing) = arguments
        .topics
        .iter()
        .find(|name| topics.iter().all(|topic| *topic.name != ***name))
    {
        return Err(client::Error::UnknownTopic(missing.clone()).into());
    }

    let is_wanted = |name: &str| {
        arguments.topics.is_empty() || arguments.topics.iter().any(|named| named == name)
    };
    let mut partitions = Vec::new();
    for topic in topics.iter().filter(|topic| is_wanted(&topic.name)) {
        for partition in &topic.partitions {
            let at = TopicPartition::new(topic.name.clone(), partition.index);
            match partition.leader {
                Some(_) => partitions.push(at),
                None => note!("warning: {at} has no leader, so it is not checked"),
            }
        }
    }

    let age_ms = i64::try_from(arguments.older_than.as_millis()).unwrap_or(i64::MAX);
    let before_ms = Timestamp::now().as_millisecond().saturating_sub(age_ms);
    output::list(
        arguments.output.format,
        &transactions::hanging(&admin, &partitions, before_ms).await?,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_and_spans_are_read() {
        assert_eq!(partition("a:b:3").unwrap(), TopicPartition::new("a:b", 3));
        assert!(partition("a").is_err() && partition("a:x").is_err());
        assert_eq!(span("15m").unwrap(), Duration::from_secs(900));
        assert_eq!(span("1d").unwrap(), Duration::from_secs(86_400));
        assert!(span("-1h").is_err() && span("long").is_err());
    }
}
