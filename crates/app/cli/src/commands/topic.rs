mod empty;

use super::retried::{Before, partition_counts};
use super::{
    config::{source_name, with_numbers},
    relations,
    results::Descriptions,
};
use crate::{
    cluster::ClusterArguments,
    completion,
    confirm::{is_confirmed, is_typed},
    failure::Failure,
    output::{
        self, Column, Document, Format, Grid, OutputArguments, Row, Section, WideArguments, joined,
        or_dash,
    },
    resource::ResourceType,
    text::key_value,
};
use base::CollectOrdered;
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCompleter;
use client::{
    Admin, Error, ErrorCode, Partition, Topic, TopicPartition,
    admin::{
        ConfigChange, CreateOptions, DescribeConfigsOptions, IsolationLevel, NewPartitions,
        NewTopic, OffsetSpec, Resource, TopicRef,
    },
};
use inspect::{
    counts::{Count, Counter},
    topics::{is_platform_topic, optional_setting},
};
use serde::Serialize;
use std::{collections::BTreeMap, time::Duration};
use terminal::{byte_size, counted};

/// A broker that does not respond must not hold up what the others know.
const SIZE_TIMEOUT: Duration = Duration::from_secs(2);

/// Create, list, describe, alter, empty and delete topics.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem topic create orders --partitions 6 --config retention.ms=7d
  mainstem topic list -o name
  mainstem topic describe orders
  mainstem topic alter orders --partitions 12 --delete-config retention.ms")]
pub(crate) enum Command {
    /// Create topics.
    #[command(before_help = "Examples:
  mainstem topic create orders
  mainstem topic create orders payments -p 6 --config retention.ms=7d
  mainstem topic create accounts -r 3 --config cleanup.policy=compact
  mainstem topic create orders --if-not-exists")]
    Create(Create),
    /// List topics, with the bytes that all their replicas have on disk.
    #[command(before_help = "Examples:
  mainstem topic list
  mainstem topic list --internal -o json
  mainstem topic list -o name | grep ^orders")]
    List(List),
    /// Show the partitions, offsets and settings of topics.
    #[command(before_help = "Examples:
  mainstem topic describe orders
  mainstem topic describe orders -o yaml")]
    Describe(Describe),
    /// Add partitions to a topic, or change its settings.
    #[command(before_help = "Examples:
  mainstem topic alter orders --partitions 12
  mainstem topic alter orders --config retention.ms=1h -c retention.bytes=5GiB
  mainstem topic alter orders --delete-config segment.bytes")]
    Alter(Alter),
    Empty(empty::Arguments),
    /// Delete topics and all their records.
    ///
    /// On a terminal the command asks first. In a script it does not.
    #[command(before_help = "Examples:
  mainstem topic delete orders payments
  mainstem topic delete orders --yes")]
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Topics to create.
    #[arg(required = true, value_name = "TOPIC")]
    names: Vec<String>,
    /// Number of partitions. Default: the broker's `num.partitions`.
    #[arg(short, long, value_name = "N", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Replication factor: the number of replicas of each partition. Default: the broker's
    /// `default.replication.factor`.
    #[arg(short, long, value_name = "N", allow_negative_numbers = true, value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Setting of the topics. Repeatable.
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = key_value, add = ArgValueCompleter::new(completion::topic_settings))]
    configs: Vec<(String, String)>,
    /// Succeed if a topic exists already. Its partitions and settings stay as they are.
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Include the internal topics of the cluster. Without this, a wide table also hides those of
    /// SQL, Connect and the registry.
    #[arg(long)]
    internal: bool,
    #[command(flatten)]
    wide: WideArguments,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// Topics to describe.
    #[arg(required = true, value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    names: Vec<String>,
    #[command(flatten)]
    wide: WideArguments,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
#[group(id = "change", required = true, multiple = true, args = ["partitions", "configs", "delete_configs"])]
pub(crate) struct Alter {
    /// Topic to change.
    #[arg(value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    name: String,
    /// New number of partitions. It must be higher than the current one.
    #[arg(short, long, value_name = "N", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Setting to change. Repeatable.
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = key_value, add = ArgValueCompleter::new(completion::topic_settings))]
    configs: Vec<(String, String)>,
    /// Setting to remove from the topic, so that the broker's value applies again. Repeatable.
    #[arg(long = "delete-config", value_name = "KEY", add = ArgValueCompleter::new(completion::topic_setting_keys))]
    delete_configs: Vec<String>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Topics to delete.
    #[arg(required = true, value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    names: Vec<String>,
    /// Delete without asking.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Serialize)]
struct TopicRow {
    name: String,
    id: String,
    internal: bool,
    partitions: usize,
    replication_factor: usize,
    size_bytes: Option<u64>,
}

impl Row for TopicRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |t| t.name.clone()),
        Column::number("PARTITIONS", |t| t.partitions.to_string()),
        Column::number("REPLICAS", |t| t.replication_factor.to_string()),
    ];
    const WIDE_COLUMNS: &'static [Column<Self>] = &[Column::number("SIZE", |t| {
        or_dash(t.size_bytes.map(byte_size))
    })];

    fn name(&self) -> String {
        self.name.clone()
    }
}

#[derive(Debug, Serialize)]
struct TopicDocument {
    name: String,
    id: String,
    internal: bool,
    replication_factor: usize,
    partitions: Vec<PartitionRow>,
    configs: Vec<Setting>,
    #[serde(skip)]
    is_wide: bool,
}

#[derive(Debug, Serialize)]
struct PartitionRow {
    partition: i32,
    leader: Option<i32>,
    leader_epoch: i32,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    start_offset: Option<i64>,
    /// Where the leader's disk begins, if the topic is tiered.
    #[serde(skip_serializing_if = "Option::is_none")]
    local_start_offset: Option<i64>,
    end_offset: Option<i64>,
    records: Option<i64>,
    records_estimated: bool,
    size_bytes: Option<u64>,
}

impl PartitionRow {
    fn count(&self) -> Option<Count> {
        self.records.map(|records| Count {
            records,
            is_exact: !self.records_estimated,
        })
    }
}

#[derive(Debug, Serialize)]
struct Setting {
    name: String,
    value: Option<String>,
    source: &'static str,
    read_only: bool,
    sensitive: bool,
}

impl Row for PartitionRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("PARTITION", |p| p.partition.to_string()),
        Column::text("LEADER", |p| {
            p.leader
                .map_or("none".to_owned(), |leader| leader.to_string())
        }),
        Column::text("REPLICAS", |p| joined(&p.replicas)),
        Column::text("ISR", |p| joined(&p.isr)),
        Column::number("START", |p| or_dash(p.start_offset)),
        Column::number("END", |p| or_dash(p.end_offset)),
    ];
    const WIDE_COLUMNS: &'static [Column<Self>] = &[
        Column::number("RECORDS", |p| or_dash(p.count())),
        Column::number("SIZE", |p| or_dash(p.size_bytes.map(byte_size))),
    ];

    fn name(&self) -> String {
        self.partition.to_string()
    }
}

impl Document for TopicDocument {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn sections(&self) -> Vec<Section> {
        let counts: Option<Vec<Count>> = self.partitions.iter().map(PartitionRow::count).collect();
        let size: Option<u64> = self
            .partitions
            .iter()
            .map(|partition| partition.size_bytes)
            .sum();
        let mut fields = vec![
            ("topic", self.name.clone()),
            ("id", self.id.clone()),
            ("partitions", self.partitions.len().to_string()),
            ("replicas", self.replication_factor.to_string()),
        ];

        let remote_offsets: Option<i64> = self
            .partitions
            .iter()
            .map(|partition| Some(partition.local_start_offset? - partition.start_offset?))
            .sum();
        fields.extend(remote_offsets.map(|count| ("only in the tier", format!("{count} offsets"))));
        if self.is_wide {
            fields.push(("records", or_dash(counts.and_then(Count::total))));
            fields.push(("size", or_dash(size.map(byte_size))));
        }

        // Only settings of this topic itself. `mainstem config describe --all` shows the others.
        for config in self
            .configs
            .iter()
            .filter(|config| config.source == "topic")
        {
            let value = config.value.as_deref().unwrap_or("(hidden)");
            fields.push(("config", format!("{}={value}", config.name)));
        }

        let grid = if self.is_wide {
            Grid::wide(&self.partitions)
        } else {
            Grid::of(&self.partitions)
        };
        vec![Section::Fields(fields), Section::Grid(grid)]
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Create(arguments) => create(arguments).await,
        Command::List(arguments) => list(arguments).await,
        Command::Describe(arguments) => describe(arguments).await,
        Command::Alter(arguments) => alter(arguments).await,
        Command::Empty(arguments) => Box::pin(empty::run(arguments)).await,
        Command::Delete(arguments) => delete(arguments).await,
    }
}

async fn create(arguments: Create) -> Result<(), Failure> {
    check_keys(arguments.configs.iter().map(|(key, _)| key))?;
    let admin = arguments.cluster.connect_to_change().await?;
    let topic = |name: &String| NewTopic {
        name: name.clone(),
        partitions: arguments.partitions,
        replication_factor: arguments.replication_factor,
        configs: with_numbers(&arguments.configs),
        ..Default::default()
    };

    let topics: Vec<NewTopic> = arguments.names.iter().map(topic).collect();
    let counts = partition_counts(&admin, &arguments.names).await;
    let missing = counts.iter().filter(|(_, count)| count.is_none());
    let before = Before::new(&admin, missing.map(|(name, _)| name.clone()));
    let results = admin.create_topics(&topics, CreateOptions::default()).await;
    if arguments.if_not_exists {
        let existing = topics
            .iter()
            .filter(|it| matches!(counts.get(&it.name), Some(Some(_))));
        for topic in existing {
            Box::pin(warn_of_other_settings(&admin, topic)).await;
        }
    }

    super::results::print_each(results, |name, created| {
        let partitions = match created {
            Err(error) if before.is_own_success(name, &error, ErrorCode::TOPIC_ALREADY_EXISTS) => {
                None
            }
            Err(error)
                if arguments.if_not_exists
                    && error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) =>
            {
                if let (Some(Some(found)), Some(wanted)) = (counts.get(name), arguments.partitions)
                    && usize::try_from(wanted) != Ok(*found)
                {
                    let found = counted(*found as u64, "partition");
                    note!("warning: topic `{name}` keeps its {found}, and does not get {wanted}");
                }
                return Ok(format!("topic `{name}` exists already"));
            }
            created => created?.partitions,
        };
        let partitions = partitions
            .or(arguments.partitions)
            .and_then(|count| u64::try_from(count).ok());
        let count = partitions.map_or(String::new(), |count| {
            format!(" with {}", counted(count, "partition"))
        });
        Ok(format!("created topic `{name}`{count}"))
    })
}

/// Names the settings that an existing topic does not get.
async fn warn_of_other_settings(admin: &Admin, topic: &NewTopic) {
    let name = &topic.name;
    for (key, wanted) in &topic.configs {
        let found = optional_setting(admin, name, key).await;
        if let Some(found) = found.filter(|found| found != wanted) {
            note!("warning: topic `{name}` keeps {key}={found}, and does not get {wanted}");
        }
    }
}

async fn list(arguments: List) -> Result<(), Failure> {
    let cluster = arguments.cluster.connect().await?;
    let format = arguments.output.format;
    let topics = cluster.all_topics().await?;
    let is_wide = arguments.wide.is_wide(format);
    let sizes = if is_wide {
        sizes(&Admin::new(&cluster)).await
    } else {
        Sizes::new()
    };

    // A script that copies all topics must also get those with schemas and statements.
    let is_hidden = |topic: &Topic| {
        inspect::is_internal(topic)
            || (is_wide && format == Format::Table && is_platform_topic(&topic.name))
    };
    let shown = topics
        .iter()
        .filter(|topic| arguments.internal || !is_hidden(topic));
    let mut rows: Vec<TopicRow> = shown
        .map(|topic| TopicRow {
            name: topic.name.to_string(),
            id: topic.id.to_string(),
            internal: topic.internal,
            partitions: topic.partitions.len(),
            replication_factor: replication_factor(topic),
            size_bytes: topic
                .partitions
                .iter()
                .map(|it| sizes.get(&TopicPartition::new(topic.name.clone(), it.index)))
                .sum(),
        })
        .collect();
    if !is_wide || format != Format::Table {
        return output::list(format, &rows);
    }

    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.to_string()));
    let known = relations::find(&cluster, &arguments.cluster, &names).await;
    if !arguments.internal {
        relations::fold(&mut rows, |row| known.is_internal_topic(&row.name));
    }
    let owners = Vec::from_iter(rows.iter().map(|row| known.of_topic(&row.name)));
    relations::print(&rows, &owners)
}

type Sizes = BTreeMap<TopicPartition, u64>;

async fn sizes(admin: &Admin) -> Sizes {
    tokio::time::timeout(SIZE_TIMEOUT, Box::pin(inspect::topics::sizes(admin)))
        .await
        .unwrap_or_default()
}

fn replication_factor(topic: &Topic) -> usize {
    topic
        .partitions
        .first()
        .map_or(0, |partition| partition.replicas.len())
}

async fn describe(arguments: Describe) -> Result<(), Failure> {
    let cluster = arguments.cluster.connect().await?;
    crate::cluster::reach_brokers(&cluster).await?;
    let admin = Admin::new(&cluster);
    let sizes = if arguments.wide.is_wide(arguments.output.format) {
        Some(sizes(&admin).await)
    } else {
        None
    };
    let mut results = Descriptions::default();
    for name in &arguments.names {
        results.add(describe_one(&admin, name, sizes.as_ref()).await);
    }
    results.show(arguments.output.format)
}

/// Records are counted only for a wide description, which has sizes.
async fn describe_one(
    admin: &Admin,
    name: &str,
    sizes: Option<&Sizes>,
) -> Result<TopicDocument, Failure> {
    let topic = admin.describe_topic(name).await?;
    let resource = Resource::Topic(name.to_owned());
    let configs = admin
        .describe_configs(&[resource], &DescribeConfigsOptions::default())
        .await
        .only()?;
    let earliest = offsets(admin, &topic, OffsetSpec::Earliest).await?;
    let latest = offsets(admin, &topic, OffsetSpec::Latest).await?;
    let is_tiered = configs.iter().any(|config| {
        config.name == "remote.storage.enable" && config.value.as_deref() == Some("true")
    });
    let local_starts = if is_tiered {
        offsets(admin, &topic, OffsetSpec::EarliestLocal)
            .await
            .unwrap_or_default()
    } else {
        Offsets::new()
    };

    let at = |index: i32| TopicPartition::new(topic.name.clone(), index);
    let logs = latest
        .iter()
        .filter(|_| sizes.is_some())
        .filter_map(|(index, end)| Some((at(*index), *earliest.get(index)?..*end)))
        .collect_map();
    let counts = Counter::default().count_each(admin.cluster(), &logs).await;
    let row = |partition: &Partition| {
        let count = counts.get(&at(partition.index));
        PartitionRow {
            partition: partition.index,
            leader: partition.leader.map(|leader| leader.0),
            leader_epoch: partition.leader_epoch,
            replicas: partition.replicas.iter().map(|node| node.0).collect(),
            isr: partition.isr.iter().map(|node| node.0).collect(),
            start_offset: earliest.get(&partition.index).copied(),
            local_start_offset: local_starts.get(&partition.index).copied(),
            end_offset: latest.get(&partition.index).copied(),
            records: count.map(|count| count.records),
            records_estimated: count.is_some_and(|count| !count.is_exact),
            size_bytes: sizes
                .and_then(|sizes| sizes.get(&at(partition.index)))
                .copied(),
        }
    };

    let configs = configs.into_iter().map(|config| Setting {
        name: config.name,
        value: config.value,
        source: source_name(config.source),
        read_only: config.read_only,
        sensitive: config.sensitive,
    });
    Ok(TopicDocument {
        name: topic.name.to_string(),
        id: topic.id.to_string(),
        internal: topic.internal,
        replication_factor: replication_factor(&topic),
        partitions: topic.partitions.iter().map(row).collect(),
        configs: configs.collect(),
        is_wide: sizes.is_some(),
    })
}

type Offsets = BTreeMap<i32, i64>;

/// Returns the offsets of all partitions that have a leader.
async fn offsets(admin: &Admin, topic: &Topic, spec: OffsetSpec) -> Result<Offsets, Error> {
    let led = topic
        .partitions
        .iter()
        .filter(|partition| partition.leader.is_some());
    let specs = led
        .map(|partition| {
            (
                TopicPartition::new(topic.name.clone(), partition.index),
                spec,
            )
        })
        .collect_map();

    let listed: Vec<_> = admin
        .list_offsets(&specs, IsolationLevel::ReadUncommitted)
        .await
        .all()?;
    Ok(listed
        .into_iter()
        .filter_map(|(at, listed)| Some((at.partition, listed.offset?)))
        .collect_map())
}

/// Rejects misspelled topic settings before asking the broker.
fn check_keys<'a>(keys: impl Iterator<Item = &'a String>) -> Result<(), Failure> {
    ResourceType::Topic.check_keys(&keys.map(String::as_str).collect::<Vec<_>>())
}

async fn alter(arguments: Alter) -> Result<(), Failure> {
    check_keys(
        arguments
            .configs
            .iter()
            .map(|(key, _)| key)
            .chain(&arguments.delete_configs),
    )?;

    let admin = arguments.cluster.connect_to_change().await?;
    let sets = with_numbers(&arguments.configs)
        .into_iter()
        .map(|(key, value)| ConfigChange::Set(key, value));
    let deletes = arguments
        .delete_configs
        .iter()
        .map(|key| ConfigChange::Delete(key.clone()));
    let changes: Vec<ConfigChange> = sets.chain(deletes).collect();

    // So that a missing topic gives the same error for every kind of change.
    let present = admin
        .describe_topic(&arguments.name)
        .await?
        .partitions
        .len();

    if !changes.is_empty() {
        let resource = Resource::Topic(arguments.name.clone());
        admin
            .alter_configs(&[(resource, changes)], false)
            .await
            .only()?;
    }

    if let Some(count) = arguments.partitions {
        let topic = NewPartitions {
            topic: arguments.name.clone(),
            total: count,
            assignment: None,
        };
        let wanted = usize::try_from(count).unwrap_or(0);
        let before = Before::new(&admin, (present < wanted).then(|| arguments.name.clone()));

        if let Err(error) = admin.create_partitions(&[topic], false).await.only() {
            // The same code also refuses a number that is too large.
            let is_done =
                before.is_own_success(&arguments.name, &error, ErrorCode::INVALID_PARTITIONS)
                    && admin
                        .describe_topic(&arguments.name)
                        .await?
                        .partitions
                        .len()
                        == wanted;
            if !is_done {
                return Err(error.into());
            }
        }
    }
    output::say(&format!("altered topic `{}`", arguments.name))
}

async fn delete(arguments: Delete) -> Result<(), Failure> {
    let admin = arguments.cluster.connect_to_change().await?;
    if !arguments.yes && is_typed() {
        let names = arguments
            .names
            .iter()
            .map(|name| format!("`{name}`"))
            .collect::<Vec<_>>()
            .join(", ");
        let noun = if arguments.names.len() == 1 {
            "topic"
        } else {
            "topics"
        };
        if !is_confirmed(&format!("Delete {noun} {names} and all records?")) {
            note!("nothing was deleted");
            return Ok(());
        }
    }

    let topics: Vec<TopicRef> = arguments
        .names
        .iter()
        .map(|name| name.as_str().into())
        .collect();
    let existing = partition_counts(&admin, &arguments.names)
        .await
        .into_iter()
        .filter(|(_, count)| count.is_some());
    let before = Before::new(&admin, existing.map(|(name, _)| name));
    super::results::print_each(admin.delete_topics(&topics).await, |topic, deleted| {
        let name = match topic {
            TopicRef::Name(name) => name.clone(),
            TopicRef::Id(id) => id.to_string(),
        };
        const UNKNOWN: ErrorCode = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        deleted.or_else(|error| match error.code() {
            _ if before.is_own_success(&name, &error, UNKNOWN) => Ok(()),
            Some(UNKNOWN) => Err(Error::UnknownTopic(name.clone())),
            _ => Err(error),
        })?;
        Ok(format!("deleted topic `{name}`"))
    })
}
