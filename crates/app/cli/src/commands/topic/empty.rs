//! `mainstem topic empty`: deletes records, and keeps their topic.
use crate::{
    cluster::ClusterArguments,
    completion,
    confirm::{is_confirmed, is_typed},
    failure::Failure,
    output, times,
};
use base::CollectOrdered;
use clap::Args;
use clap_complete::engine::ArgValueCompleter;
use client::{
    Admin, Error, TopicPartition,
    admin::{GroupFilter, IsolationLevel, OffsetSpec},
};
use inspect::{
    PartitionSelection,
    counts::{Count, Counter},
};
use std::{collections::BTreeMap, time::Duration};
use terminal::counted;
use tokio::time::timeout;

/// A warning must not hold the command up for long.
const VIEW_SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Delete the records of a topic, and keep its settings and the offsets of its groups.
///
/// On a terminal the command asks first. In a script it does not. Records that arrive meanwhile
/// stay.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem topic empty orders
  mainstem topic empty orders --before-time 7d --dry-run
  mainstem topic empty orders -p 0 --before-offset 1500")]
pub(crate) struct Arguments {
    /// Topic to empty.
    #[arg(value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    name: String,
    /// Comma-separated partitions. Default: all.
    #[arg(short, long, value_name = "N,N...", value_delimiter = ',')]
    partition: Vec<i32>,
    /// Delete only the records before this offset.
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    before_offset: Option<i64>,
    /// Delete only the records before this time, such as 2026-11-22T10:00:00Z, or 7d for a week
    /// ago.
    #[arg(long, value_name = "TIME", value_parser = times::time, conflicts_with = "before_offset")]
    before_time: Option<i64>,
    /// Only show how many records would be deleted.
    #[arg(long)]
    dry_run: bool,
    /// Delete without asking.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterArguments,
}

pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let admin = arguments.cluster.connect_to_change().await?;
    let name = &arguments.name;
    let selection = PartitionSelection {
        topic: name.clone(),
        partitions: arguments.partition,
    };
    let partitions = selection.resolve(&admin).await?;
    let starts = offsets(&admin, &partitions, OffsetSpec::Earliest).await?;
    let mut ends = offsets(&admin, &partitions, OffsetSpec::Latest).await?;
    if let Some(ms) = arguments.before_time {
        // Negative times have other meanings in the request.
        ends.extend(offsets(&admin, &partitions, OffsetSpec::Timestamp(ms.max(0))).await?);
    }

    let mut ranges = BTreeMap::new();
    for (at, end) in &mut ends {
        let earliest = starts.get(at).copied().unwrap_or(0);
        let latest = *end;
        *end = arguments.before_offset.unwrap_or(latest);
        if *end > latest {
            return Err(Error::OffsetOutOfRange {
                partition: at.to_string(),
                offset: *end,
                earliest,
                latest,
            }
            .into());
        }
        ranges.insert(at.clone(), earliest..*end);
    }

    let total = Count::total(
        Counter::default()
            .count_each(admin.cluster(), &ranges)
            .await
            .into_values(),
    );
    let about = if total.is_some_and(|total| !total.is_exact) {
        "about "
    } else {
        ""
    };
    let records = counted(
        total.map_or(0, |total| total.records.unsigned_abs()),
        "record",
    );
    let what = format!("{about}{records} of topic `{name}`");

    if let Ok(Some(views @ 1..)) = timeout(VIEW_SEARCH_TIMEOUT, count_views(&admin, name)).await {
        note!(
            "warning: deleted records still count in {} of this topic; to start one anew, drop \
             it with DELETE TOPIC and create it again",
            counted(views, "materialized view")
        );
    }
    if let Some(writer) = inspect::sql_writer::SqlWriter::of(&admin, name).await {
        note!("warning: `{name}` {}", writer.advice_on_emptying());
    }
    if arguments.dry_run {
        return output::say(&format!("would delete {what}"));
    }

    if !arguments.yes && is_typed() && !is_confirmed(&format!("Delete {what}?")) {
        note!("nothing was deleted");
        return Ok(());
    }

    inspect::topics::delete_records(&admin, name, &ends).await?;
    output::say(&format!("deleted {what}"))
}

/// Counts the materialized views that read a topic, as far as the user may see their groups. They
/// cannot tell this deletion from retention, so they keep their rows.
async fn count_views(admin: &Admin, topic: &str) -> Option<u64> {
    let listed = admin.list_groups(&GroupFilter::default()).await.ok()?;
    let ids = listed.found.iter().map(|group| &group.group_id);

    let mut groups = Vec::new();
    for id in ids.filter(|id| id.starts_with("_confluent-ksql-") && id.contains("query_view.")) {
        let offsets = admin.group_offsets(id).await.unwrap_or_default();
        groups.push((id, offsets));
    }
    let readers = |topic: &str| -> Vec<&String> {
        groups
            .iter()
            .filter(|(_, offsets)| offsets.keys().any(|at| *at.topic == *topic))
            .map(|(id, _)| *id)
            .collect()
    };

    // A member has offsets of the topic too, once it has loaded its trunk's rows.
    let mut views = std::collections::BTreeSet::new();
    for id in readers(topic) {
        let log = family_log(admin, id).await;
        views.extend(log.map_or_else(|| vec![id], |log| readers(&log)));
    }
    Some(views.len() as u64)
}

/// Returns the topic that the members of a family read, if this is the group of its trunk. Unlike
/// the result log of a view, that topic is not compacted.
async fn family_log(admin: &Admin, group: &str) -> Option<String> {
    let (prefix, _) = group.rsplit_once('.')?;
    let log = format!("{prefix}.results");

    let policy = inspect::topics::optional_setting(admin, &log, "cleanup.policy").await?;
    (policy == "delete").then_some(log)
}

/// A partition without a record at or after a time is left out.
async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let specs = partitions.iter().map(|at| (at.clone(), spec)).collect_map();
    let listed: Vec<_> = admin
        .list_offsets(&specs, IsolationLevel::ReadUncommitted)
        .await
        .all()?;
    Ok(listed
        .into_iter()
        .filter_map(|(at, listed)| Some((at, listed.offset?)))
        .collect_map())
}
