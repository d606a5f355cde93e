//! `mainstem group`: shows groups of every kind and changes their offsets.
mod reset;

use super::relations;
use super::results::Descriptions;
use super::retried::Before;
use crate::{
    cluster::{self, ClusterArguments},
    completion,
    failure::{Exit, Failure},
    output::{
        self, Column, Document, Format, Grid, OutputArguments, Row, Section, WideArguments, or_dash,
    },
};
use base::CollectOrdered;
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCompleter;
use client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{
        GroupDescription, GroupFilter, GroupListing, GroupMember, GroupState, GroupType,
        IsolationLevel, OffsetSpec, StreamsMember, StreamsTasks,
    },
};
use inspect::{
    PartitionSelection,
    counts::{Count, Counter},
    groups, time_lag,
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    str::FromStr,
    time::Duration,
};
use terminal::counted;

/// After this time, a list is shown without lags.
const LAGS_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time to fetch the records whose age is the time lag.
const TIME_LAG_TIMEOUT: Duration = Duration::from_secs(3);

/// List, describe and delete consumer, share and streams groups, and change their offsets.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem group list
  mainstem group describe billing
  mainstem group offsets billing -o ndjson
  mainstem group reset billing --to-datetime 2026-11-22T10:00:00Z")]
pub(crate) enum Command {
    /// List groups.
    #[command(before_help = "Examples:
  mainstem group list
  mainstem group list --type share --state stable -o json")]
    List(List),
    /// Show the members, offsets and lag of groups.
    ///
    /// The time lag is the age of the oldest record that the group has not processed. It needs the
    /// right to read the topics. The offset of a share group is that of its first record that is
    /// not finished. A streams group also shows its tasks.
    #[command(before_help = "Examples:
  mainstem group describe billing
  mainstem group describe billing shipping -o json")]
    Describe(Describe),
    /// List the committed offsets of a group.
    #[command(before_help = "Examples:
  mainstem group offsets billing
  mainstem group offsets billing -o ndjson > billing.offsets")]
    Offsets(Offsets),
    /// Change the committed offsets of a group.
    ///
    /// The command first shows the new offsets. Then it changes them if you agree, or if you use
    /// --execute.
    #[command(
        before_help = "Examples:
  mainstem group reset billing --to-earliest             # shows, then asks
  mainstem group reset billing --topic orders:0,1 --shift-by -100 --execute
  mainstem group reset billing --by-duration PT1H --execute
  mainstem group offsets billing -o ndjson > saved       # saves the offsets
  mainstem group reset billing --from-file saved         # restores them",
        override_usage = "mainstem group reset [OPTIONS] <GROUP> <--to-...|--by-duration SPAN|--shift-by \
             N|--from-file FILE>"
    )]
    Reset(Box<reset::Reset>),
    /// Delete the committed offsets of a group for some topics or partitions.
    #[command(before_help = "Examples:
  mainstem group delete-offsets billing --topic orders
  mainstem group delete-offsets billing --topic orders:0,1")]
    DeleteOffsets(DeleteOffsets),
    /// Delete groups and their committed offsets.
    ///
    /// Only groups without members can be deleted.
    #[command(before_help = "Examples:
  mainstem group delete billing")]
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only groups of this type: classic, consumer, share or streams. Repeatable.
    #[arg(long = "type", value_name = "TYPE", value_parser = |text: &str| GroupType::from_str(text))]
    types: Vec<GroupType>,
    /// Only groups in this state, such as stable or empty. Repeatable.
    #[arg(long = "state", value_name = "STATE", value_parser = |text: &str| GroupState::from_str(text))]
    states: Vec<GroupState>,
    /// Include the group of SQL servers, and on a terminal the groups of views.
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
    /// Groups to describe.
    #[arg(required = true, value_name = "GROUP", add = ArgValueCompleter::new(completion::groups))]
    groups: Vec<String>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Offsets {
    /// Group whose offsets to list.
    #[arg(value_name = "GROUP", add = ArgValueCompleter::new(completion::groups))]
    group: String,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteOffsets {
    /// Group whose offsets to delete.
    #[arg(value_name = "GROUP", add = ArgValueCompleter::new(completion::groups))]
    group: String,
    /// Topic, or some of its partitions. Repeatable.
    #[arg(long = "topic", required = true, value_name = "TOPIC[:N,N...]", value_parser = selection, add = ArgValueCompleter::new(completion::topics))]
    topics: Vec<PartitionSelection>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

/// Parses `TOPIC` or `TOPIC:N,N...`.
fn selection(text: &str) -> Result<PartitionSelection, String> {
    let Some((topic, partitions)) = text.split_once(':') else {
        return Ok(PartitionSelection {
            topic: text.to_owned(),
            partitions: Vec::new(),
        });
    };
    let partitions: Result<Vec<i32>, _> = partitions.split(',').map(str::parse).collect();
    let partitions = partitions.map_err(|_| "expected TOPIC or TOPIC:N,N...".to_owned())?;
    Ok(PartitionSelection {
        topic: topic.to_owned(),
        partitions,
    })
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Groups to delete.
    #[arg(required = true, value_name = "GROUP", add = ArgValueCompleter::new(completion::groups))]
    groups: Vec<String>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Serialize)]
struct GroupRow {
    group: String,
    #[serde(rename = "type")]
    group_type: Option<&'static str>,
    protocol: String,
    state: Option<&'static str>,
    lag: Option<i64>,
    lag_estimated: bool,
}

impl Row for GroupRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("GROUP", |g| g.group.clone()),
        Column::text("TYPE", |g| or_dash(g.group_type)),
        Column::text("PROTOCOL", |g| {
            or_dash(Some(&g.protocol).filter(|name| !name.is_empty()))
        }),
        Column::text("STATE", |g| or_dash(g.state)),
    ];
    const WIDE_COLUMNS: &'static [Column<Self>] = &[Column::number("LAG", |g| {
        or_dash(g.lag.map(|records| Count {
            records,
            is_exact: !g.lag_estimated,
        }))
    })];

    fn name(&self) -> String {
        self.group.clone()
    }
}

#[derive(Debug, Serialize)]
struct GroupDocument {
    group: String,
    #[serde(rename = "type")]
    group_type: &'static str,
    protocol: String,
    state: &'static str,
    assignor: String,
    coordinator: i32,
    /// A classic group has no epochs.
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    assignment_epoch: Option<i32>,
    members: Vec<Member>,
    partitions: Vec<Partition>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tasks: Vec<Task>,
}

/// A task of a streams group on one member.
#[derive(Debug, Serialize)]
struct Task {
    task: String,
    role: &'static str,
    member: String,
    process: String,
}

impl Row for Task {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TASK", |t| t.task.clone()),
        Column::text("ROLE", |t| t.role.to_owned()),
        Column::text("MEMBER", |t| t.member.clone()),
        Column::text("PROCESS", |t| t.process.clone()),
    ];

    fn name(&self) -> String {
        self.task.clone()
    }
}

#[derive(Debug, Serialize)]
struct Member {
    member: String,
    instance: Option<String>,
    client: String,
    host: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<i32>,
    assignment: Vec<AssignedPartition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    target_assignment: Option<Vec<AssignedPartition>>,
}

#[derive(Debug, Serialize)]
struct AssignedPartition {
    topic: String,
    partition: i32,
}

impl Row for Member {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("MEMBER", |m| m.member.clone()),
        Column::text("INSTANCE", |m| or_dash(m.instance.as_ref())),
        Column::text("CLIENT", |m| m.client.clone()),
        Column::text("HOST", |m| m.host.clone()),
        Column::number("PARTITIONS", |m| m.assignment.len().to_string()),
    ];

    fn name(&self) -> String {
        self.member.clone()
    }
}

/// A partition of a topic that the group reads.
#[derive(Debug, Serialize)]
struct Partition {
    topic: String,
    partition: i32,
    current_offset: Option<i64>,
    log_end_offset: Option<i64>,
    lag: Option<i64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    lag_estimated: bool,
    /// The age of the record at the committed offset.
    lag_ms: Option<i64>,
    member: Option<String>,
}

impl Row for Partition {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |p| p.topic.clone()),
        Column::number("PARTITION", |p| p.partition.to_string()),
        Column::number("CURRENT-OFFSET", |p| or_dash(p.current_offset)),
        Column::number("LOG-END-OFFSET", |p| or_dash(p.log_end_offset)),
        Column::number("LAG", |p| or_dash(p.lag)),
        Column::text("MEMBER", |p| or_dash(p.member.as_ref())),
    ];

    fn name(&self) -> String {
        format!("{}:{}", self.topic, self.partition)
    }
}

impl Document for GroupDocument {
    fn name(&self) -> String {
        self.group.clone()
    }

    fn sections(&self) -> Vec<Section> {
        let mut fields = vec![
            ("group", self.group.clone()),
            ("type", self.group_type.to_owned()),
            ("state", self.state.to_owned()),
            (
                "assignor",
                or_dash(Some(&self.assignor).filter(|name| !name.is_empty())),
            ),
            ("coordinator", self.coordinator.to_string()),
            ("members", self.members.len().to_string()),
            ("lag", total_lag(&self.partitions)),
        ];
        fields.extend(longest_time_lag(&self.partitions).map(|lag| ("time lag", lag)));
        if let (Some(epoch), Some(assignment)) = (self.epoch, self.assignment_epoch) {
            fields.push(("epoch", format!("{epoch} (assignment {assignment})")));
        }

        let mut sections = vec![
            Section::Fields(fields),
            Section::Grid(Grid::of(&self.partitions)),
        ];
        if !self.members.is_empty() {
            sections.push(Section::Grid(Grid::of(&self.members)));
        }
        if !self.tasks.is_empty() {
            sections.push(Section::Grid(Grid::of(&self.tasks)));
        }
        sections
    }
}

/// Returns the lag of the whole group. It names the partitions without a committed offset,
/// because a consumer that begins at their end will not read what they add.
fn total_lag(partitions: &[Partition]) -> String {
    let lags: Vec<i64> = partitions
        .iter()
        .filter_map(|partition| partition.lag)
        .collect();
    let known = if lags.is_empty() {
        "unknown".to_owned()
    } else {
        lags.into_iter().fold(0, groups::add_lags).to_string()
    };

    // A script expects a number.
    let is_marked =
        partitions.iter().any(|partition| partition.lag_estimated) && output::width().is_some();
    let known = if is_marked {
        format!("~{known}")
    } else {
        known
    };

    match partitions
        .iter()
        .filter(|partition| partition.current_offset.is_none())
        .count()
    {
        all if all == partitions.len() => format!("{known} (no committed offset)"),
        0 => known,
        some => format!(
            "{known} (no committed offset in {})",
            counted(some as u64, "partition")
        ),
    }
}

/// Returns `None` for a group without lag.
fn longest_time_lag(partitions: &[Partition]) -> Option<String> {
    let lagging = || {
        partitions
            .iter()
            .filter(|partition| partition.lag.is_some_and(|lag| lag > 0))
    };
    lagging().next()?;

    let Some(ms) = lagging().filter_map(|partition| partition.lag_ms).max() else {
        return Some("unknown".to_owned());
    };
    let prefix = if lagging().any(|partition| partition.lag_ms.is_none()) {
        "at least "
    } else {
        ""
    };
    Some(format!(
        "{prefix}{:#}",
        jiff::SignedDuration::from_secs(ms / 1000)
    ))
}

#[derive(Debug, Serialize)]
struct OffsetRow {
    topic: String,
    partition: i32,
    offset: i64,
    metadata: String,
}

impl Row for OffsetRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |c| c.topic.clone()),
        Column::number("PARTITION", |c| c.partition.to_string()),
        Column::number("OFFSET", |c| c.offset.to_string()),
        Column::text("METADATA", |c| c.metadata.clone()),
    ];

    fn name(&self) -> String {
        format!("{}:{}", self.topic, self.partition)
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::List(arguments) => list(arguments).await,
        Command::Describe(arguments) => describe(arguments).await,
        Command::Offsets(arguments) => offsets(arguments).await,
        Command::Reset(arguments) => reset::run(*arguments).await,
        Command::DeleteOffsets(arguments) => delete_offsets(arguments).await,
        Command::Delete(arguments) => delete(arguments).await,
    }
}

/// Connects, and checks that brokers can be reached: each group has its own coordinator.
pub(super) async fn admin(arguments: &ClusterArguments) -> Result<Admin, Failure> {
    let cluster = arguments.connect().await?;
    cluster::reach_brokers(&cluster).await?;
    Ok(Admin::new(&cluster))
}

async fn list(arguments: List) -> Result<(), Failure> {
    let admin = admin(&arguments.cluster).await?;
    let mut listed = admin.list_groups(&GroupFilter::default()).await?.all()?;
    listed.retain(|it| arguments.internal || !groups::is_of_sql_servers(it));

    // Older brokers cannot filter. All their groups are classic.
    let is_wanted = |group: &GroupListing| {
        (arguments.types.is_empty()
            || arguments
                .types
                .contains(&group.group_type.unwrap_or(GroupType::Classic)))
            && (arguments.states.is_empty()
                || group
                    .state
                    .is_some_and(|state| arguments.states.contains(&state)))
    };

    let groups: Vec<_> = listed.into_iter().filter(is_wanted).collect();
    let mut lags = Vec::new();
    if arguments.wide.is_wide(arguments.output.format) {
        lags = tokio::time::timeout(LAGS_TIMEOUT, Box::pin(total_lags(&admin, &groups)))
            .await
            .unwrap_or_default();
    }

    lags.resize(groups.len(), None);
    let mut rows: Vec<GroupRow> = groups
        .into_iter()
        .zip(lags)
        .map(|(group, lag)| GroupRow {
            group: group.group_id,
            group_type: group.group_type.map(GroupType::word),
            protocol: group.protocol_type,
            state: group.state.map(GroupState::word),
            lag: lag.map(|lag| lag.records),
            lag_estimated: lag.is_some_and(|lag| !lag.is_exact),
        })
        .collect();
    let format = arguments.output.format;
    if !arguments.wide.is_wide(format) || format != Format::Table {
        return output::list(format, &rows);
    }

    let names = Vec::from_iter(rows.iter().map(|row| row.group.clone()));
    let known = relations::find(admin.cluster(), &arguments.cluster, &names).await;
    if !arguments.internal {
        relations::fold(&mut rows, |row| known.is_internal_group(&row.group));
    }
    let owners = Vec::from_iter(rows.iter().map(|row| known.of_group(&row.group)));
    relations::print(&rows, &owners)
}

/// Returns the lag of each group. It is unknown if that of one partition is.
async fn total_lags(admin: &Admin, listed: &[GroupListing]) -> Vec<Option<Count>> {
    let Ok(topics) = admin.list_topics().await else {
        return Vec::new();
    };
    let fetched = groups::progress_of_all(admin, &topics, listed.to_vec()).await;
    let positions: Vec<_> = fetched
        .into_iter()
        .map(|group| group.positions.unwrap_or_default())
        .collect();

    let ends = log_ends(admin, positions.iter().flat_map(BTreeMap::keys))
        .await
        .unwrap_or_default();
    let lags = Counter::default()
        .lags_of_groups(admin.cluster(), &positions, &ends)
        .await;
    let mut totals = Vec::new();

    for ((group, positions), lags) in listed.iter().zip(&positions).zip(lags) {
        warn_beyond_end(&group.group_id, &lags);
        let records = lags
            .values()
            .map(|lag| lag.records)
            .reduce(groups::add_lags);
        let total = records.map(|records| Count {
            records,
            is_exact: lags.values().all(|lag| lag.is_exact),
        });
        totals.push(total.filter(|_| lags.len() == positions.len()));
    }
    totals
}

fn warn_beyond_end(group: &str, lags: &BTreeMap<TopicPartition, Count>) {
    if let Some((at, _)) = lags.iter().find(|(_, lag)| lag.records < 0) {
        let group = terminal::visible(group);
        note!(
            "warning: the offset of group `{group}` is beyond the end of {at}; `mainstem doctor` \
             says what to do"
        );
    }
}

async fn describe(arguments: Describe) -> Result<(), Failure> {
    let admin = admin(&arguments.cluster).await?;
    let mut results = Descriptions::default();
    for name in &arguments.groups {
        results.add(describe_one(&admin, name).await.map_err(Failure::from));
    }
    results.show(arguments.output.format)
}

async fn describe_one(admin: &Admin, name: &str) -> Result<GroupDocument, Error> {
    let groups::Group {
        description: group,
        streams,
        ..
    } = groups::describe(admin, name).await?;
    let partitions = partitions(admin, &group).await?;
    let assigned = |partitions: &[TopicPartition]| {
        let assigned = |at: &TopicPartition| AssignedPartition {
            topic: at.topic.to_string(),
            partition: at.partition,
        };
        partitions.iter().map(assigned).collect()
    };

    let members = group.members.iter().map(|member| Member {
        host: host(member),
        member: member.member_id.clone(),
        instance: member.instance_id.clone(),
        client: member.client_id.clone(),
        epoch: member.member_epoch,
        assignment: assigned(&member.assignment),
        target_assignment: member.target_assignment.as_deref().map(assigned),
    });
    Ok(GroupDocument {
        members: members.collect(),
        group: group.group_id,
        group_type: group.group_type.word(),
        protocol: group.protocol_type,
        state: group.state.word(),
        assignor: group.assignor,
        coordinator: group.coordinator.0,
        epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        partitions,
        tasks: streams
            .iter()
            .flat_map(|streams| &streams.members)
            .flat_map(tasks)
            .collect(),
    })
}

fn tasks(member: &StreamsMember) -> Vec<Task> {
    let StreamsTasks {
        active,
        standby,
        warmup,
    } = &member.assignment;
    let mut tasks = Vec::new();

    for (role, by_subtopology) in [
        ("active", active),
        ("standby", standby),
        ("warm-up", warmup),
    ] {
        for (subtopology, partitions) in by_subtopology {
            tasks.extend(partitions.iter().map(|partition| Task {
                task: format!("{subtopology}_{partition}"),
                role,
                member: member.member_id.clone(),
                process: member.process_id.clone(),
            }));
        }
    }
    tasks
}

/// Returns the host without the slash that Kafka puts before it.
fn host(member: &GroupMember) -> String {
    member.host.trim_start_matches('/').to_owned()
}

async fn partitions(admin: &Admin, group: &GroupDescription) -> Result<Vec<Partition>, Error> {
    let topics = admin.list_topics().await?;
    let positions = groups::whole_positions(admin, &topics, group).await?;
    // In a share group, several members read one partition.
    let mut owners: BTreeMap<&TopicPartition, Vec<&str>> = BTreeMap::new();
    for member in &group.members {
        member
            .assignment
            .iter()
            .for_each(|at| owners.entry(at).or_default().push(&member.member_id));
    }

    let known: BTreeSet<&TopicPartition> =
        positions.keys().chain(owners.keys().copied()).collect_set();
    let ends = log_ends(admin, known.iter().copied()).await?;
    let lags = Counter::default()
        .lags(admin.cluster(), &positions, &ends)
        .await;
    warn_beyond_end(&group.group_id, &lags);

    let lag = |at: &TopicPartition| lags.get(at).map(|lag| lag.records);
    let lagging = positions
        .iter()
        .filter(|(at, _)| lag(at).is_some_and(|lag| lag > 0));
    let lagging = lagging
        .map(|(at, position)| (at.clone(), position.offset))
        .collect_map();
    let ages = time_lag::measure(admin.cluster(), &lagging, TIME_LAG_TIMEOUT).await;
    let partition = |at: &TopicPartition| {
        let position = positions.get(at);
        let end = ends.get(at).copied();
        Partition {
            topic: at.topic.to_string(),
            partition: at.partition,
            current_offset: position.and_then(groups::Position::committed),
            log_end_offset: end,
            lag: lag(at),
            lag_estimated: lags.get(at).is_some_and(|lag| !lag.is_exact),
            lag_ms: if lag(at) == Some(0) {
                Some(0)
            } else {
                ages.get(at).copied()
            },
            member: owners.get(at).map(|members| members.join(",")),
        }
    };
    Ok(known.into_iter().map(partition).collect())
}

/// Returns the log end offsets of all partitions that have a leader. A deleted topic can still have
/// committed offsets.
async fn log_ends<'a>(
    admin: &Admin,
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let topics = admin.list_topics().await?;
    let has_leader = |at: &TopicPartition| {
        let topic = topics.iter().find(|topic| topic.name == at.topic);
        let partition = topic.and_then(|topic| topic.partition(at.partition));
        partition.is_some_and(|partition| partition.leader.is_some())
    };
    let specs = partitions
        .filter(|at| has_leader(at))
        .map(|at| (at.clone(), OffsetSpec::Latest))
        .collect_map();
    let ends: Vec<_> = admin
        .list_offsets(&specs, IsolationLevel::ReadUncommitted)
        .await
        .all()?;
    Ok(ends
        .into_iter()
        .filter_map(|(at, listed)| Some((at, listed.offset?)))
        .collect_map())
}

async fn offsets(arguments: Offsets) -> Result<(), Failure> {
    let admin = admin(&arguments.cluster).await?;
    let group_type = groups::describe(&admin, &arguments.group)
        .await?
        .description
        .group_type;
    let committed = groups::positions(&admin, &arguments.group, Some(group_type)).await?;
    let rows: Vec<OffsetRow> = committed
        .into_iter()
        .map(|(at, committed)| OffsetRow {
            topic: at.topic.to_string(),
            partition: at.partition,
            offset: committed.offset,
            metadata: committed.metadata,
        })
        .collect();
    output::list(arguments.output.format, &rows)
}

async fn delete_offsets(arguments: DeleteOffsets) -> Result<(), Failure> {
    let admin = arguments.cluster.connect_to_change().await?;
    let described = groups::describe(&admin, &arguments.group).await;
    if described.is_ok_and(|group| group.description.group_type == GroupType::Share) {
        return delete_share_offsets(&admin, &arguments).await;
    }

    let mut partitions = Vec::new();
    for selection in &arguments.topics {
        partitions.extend(selection.resolve(&admin).await?);
    }

    let committed = admin.group_offsets(&arguments.group).await?;
    // A group goes with its last offset.
    let before = Before::new(
        &admin,
        (!committed.is_empty()).then(|| arguments.group.clone()),
    );
    super::results::print_each(
        admin
            .delete_group_offsets(&arguments.group, &partitions)
            .await,
        |at, deleted| {
            unless_own(&before, &arguments.group, deleted)?;
            Ok(match committed.get(at) {
                Some(removed) => {
                    format!(
                        "deleted offset {} of group `{}` for {at}",
                        removed.offset, arguments.group
                    )
                }
                None => format!(
                    "group `{}` had no committed offset for {at}",
                    arguments.group
                ),
            })
        },
    )
}

async fn delete_share_offsets(admin: &Admin, arguments: &DeleteOffsets) -> Result<(), Failure> {
    let group = &arguments.group;
    if let Some(selection) = arguments
        .topics
        .iter()
        .find(|selection| !selection.partitions.is_empty())
    {
        let what = format!(
            "`{group}` is a share group, whose offsets can be deleted only for whole topics"
        );
        return Err(Failure::new(Exit::Usage, what)
            .next_step(format!("use --topic {}", terminal::word(&selection.topic))));
    }

    let topics: Vec<String> = arguments
        .topics
        .iter()
        .map(|selection| selection.topic.clone())
        .collect();
    super::results::print_each(
        admin.delete_share_group_offsets(group, &topics).await,
        |topic, deleted| {
            deleted?;
            Ok(format!(
                "deleted the offsets of group `{group}` for topic `{topic}`"
            ))
        },
    )
}

async fn delete(arguments: Delete) -> Result<(), Failure> {
    let admin = arguments.cluster.connect_to_change().await?;
    let mut existing = Vec::new();
    for group in &arguments.groups {
        existing.extend(groups::describe(&admin, group).await.map(|_| group.clone()));
    }
    let before = Before::new(&admin, existing);
    super::results::print_each(
        admin.delete_groups(&arguments.groups).await,
        |group, deleted| {
            unless_own(&before, group, deleted)?;
            Ok(format!("deleted group `{group}`"))
        },
    )
}

/// A group that this command has deleted is not missing.
fn unless_own(before: &Before<'_>, group: &str, deleted: Result<(), Error>) -> Result<(), Error> {
    match deleted {
        Err(error) if before.is_own_success(group, &error, ErrorCode::GROUP_ID_NOT_FOUND) => Ok(()),
        deleted => deleted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_shows_its_lag_and_its_members() {
        let partition = |partition, current_offset, member: Option<&str>| Partition {
            topic: "t".to_owned(),
            partition,
            current_offset,
            log_end_offset: Some(9),
            lag: current_offset.map(|current| 9 - current),
            lag_estimated: false,
            lag_ms: current_offset.map(|_| 125_400),
            member: member.map(str::to_owned),
        };

        let member = Member {
            member: "m-1".to_owned(),
            instance: None,
            client: "c".to_owned(),
            host: "127.0.0.1".to_owned(),
            assignment: vec![AssignedPartition {
                topic: "t".to_owned(),
                partition: 0,
            }],
            epoch: None,
            target_assignment: None,
        };

        let described = GroupDocument {
            group: "g".to_owned(),
            group_type: "Classic",
            protocol: "consumer".to_owned(),
            state: "Stable",
            assignor: "range".to_owned(),
            coordinator: 1,
            epoch: None,
            assignment_epoch: None,
            tasks: Vec::new(),
            members: vec![member],
            partitions: vec![partition(0, Some(4), Some("m-1")), partition(1, None, None)],
        };

        let sections = described.sections();
        let [
            Section::Fields(fields),
            Section::Grid(partitions),
            Section::Grid(members),
        ] = sections.as_slice()
        else {
            panic!("{sections:?}")
        };

        assert!(
            fields.contains(&("lag", "5 (no committed offset in 1 partition)".to_owned())),
            "{fields:?}"
        );
        assert!(
            fields.contains(&("time lag", "2m 5s".to_owned())),
            "{fields:?}"
        );
        assert_eq!(
            partitions.draw(false),
            "TOPIC  PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG  MEMBER\n\
             t              0               4               9    5  m-1\n\
             t              1               -               9    -  -"
        );
        assert_eq!(
            members.draw(false),
            "MEMBER  INSTANCE  CLIENT  HOST       PARTITIONS\nm-1     -         c       127.0.0.1           1"
        );

        for (partitions, lag) in [
            (
                vec![partition(0, Some(4), None), partition(1, Some(9), None)],
                "5",
            ),
            (
                vec![partition(0, None, None)],
                "unknown (no committed offset)",
            ),
            (Vec::new(), "unknown (no committed offset)"),
        ] {
            assert_eq!(total_lag(&partitions), lag);
        }

        let unused = GroupDocument {
            members: Vec::new(),
            ..described
        };
        assert_eq!(unused.sections().len(), 2);
    }
}
