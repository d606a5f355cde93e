//! `mainstem group reset`: shows a plan of [`inspect::offset_reset`], and then executes it.
use crate::{
    cluster::ClusterArguments,
    completion,
    confirm::{can_ask, is_confirmed},
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row, or_dash},
    times,
};
use clap::Args;
use clap_complete::engine::ArgValueCompleter;
use client::TopicPartition;
use inspect::{
    PartitionSelection,
    offset_reset::{Error, LogBound, NewOffset, Plan, Target, parse_offsets},
};
use jiff::ZonedDateTime;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};
use terminal::counted;

#[derive(Debug, Args)]
#[group(id = "target", required = true, multiple = false, args = ["to_earliest", "to_latest", "to_current", "to_offset", "to_datetime", "by_duration", "shift_by", "from_file"])]
pub(crate) struct Reset {
    /// Group to change. One that does not exist is created as a consumer group.
    #[arg(value_name = "GROUP", add = ArgValueCompleter::new(completion::groups))]
    group: String,
    /// Topic to change, or some of its partitions. Repeatable. Default: all topics in which the
    /// group has committed.
    #[arg(long = "topic", value_name = "TOPIC[:N,N...]", value_parser = super::selection, add = ArgValueCompleter::new(completion::topics))]
    topics: Vec<PartitionSelection>,
    /// Move to the first record.
    #[arg(long)]
    to_earliest: bool,
    /// Move to the end, so that the group reads only new records.
    #[arg(long)]
    to_latest: bool,
    /// Keep committed offsets, and move the partitions of --topic that have none to the end.
    #[arg(long)]
    to_current: bool,
    /// Move to this offset, or to the nearest one that the log has.
    #[arg(long, value_name = "N")]
    to_offset: Option<i64>,
    /// Move to the first record at this time or later: 2026-11-22T10:00:00Z, 2026-11-22,
    /// milliseconds since 1970, or how long ago, such as 24h or 7d.
    #[arg(long, value_name = "TIME", value_parser = times::time)]
    to_datetime: Option<i64>,
    /// Move to the first record of the last hour (1h or PT1H), the last 7 days (7d or P7D) and so
    /// on.
    #[arg(long, value_name = "SPAN", value_parser = |text: &str| ago(text, &ZonedDateTime::now()))]
    by_duration: Option<i64>,
    /// Move forward by this many records, or back if the number is negative.
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Move to the offsets in this file. Its lines are `topic,partition,offset`, or the output of
    /// `group offsets -o ndjson`.
    #[arg(long, value_name = "FILE")]
    from_file: Option<PathBuf>,
    /// Change the offsets without asking.
    #[arg(long)]
    execute: bool,
    /// Only show the new offsets.
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

/// Returns the time that was this long ago, in milliseconds since 1970.
fn ago(text: &str, now: &ZonedDateTime) -> Result<i64, String> {
    times::before(now, times::span(text)?)
}

impl Reset {
    fn target(&self) -> Result<Target, Failure> {
        Ok(if self.to_earliest {
            Target::Earliest
        } else if self.to_latest {
            Target::Latest
        } else if let Some(offset) = self.to_offset {
            Target::Offset(offset)
        } else if let Some(ms) = self.to_datetime.or(self.by_duration) {
            Target::Time(ms)
        } else if let Some(count) = self.shift_by {
            Target::Shift(count)
        } else if let Some(path) = &self.from_file {
            Target::Each(read_file(path)?)
        } else {
            Target::Current
        })
    }
}

impl Row for NewOffset {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TOPIC", |p| p.topic.clone()),
        Column::number("PARTITION", |p| p.partition.to_string()),
        Column::number("CURRENT-OFFSET", |p| or_dash(p.current_offset)),
        Column::number("NEW-OFFSET", |p| p.new_offset.to_string()),
        Column::number("CHANGE", |p| {
            p.change
                .map_or("-".to_owned(), |change| format!("{change:+}"))
        }),
        Column::text("NOTE", |p| {
            p.clamped_to.map_or("", LogBound::note).to_owned()
        }),
    ];

    fn name(&self) -> String {
        format!("{}:{}", self.topic, self.partition)
    }
}

pub(super) async fn run(arguments: Reset) -> Result<(), Failure> {
    let target = arguments.target()?;
    let admin = arguments.cluster.connect_to_change().await?;
    let plan = Plan::new(&admin, &arguments.group, &arguments.topics, &target).await?;
    output::list(arguments.output.format, plan.offsets())?;
    if let Some(warning) = plan.warning() {
        note!("warning: {warning}");
    }

    let scope = format!(
        "{} of group `{}`",
        counted(plan.offsets().len() as u64, "partition"),
        arguments.group
    );
    if !arguments.execute && !arguments.dry_run && !can_ask() {
        note!(
            "warning: nothing was changed, because there is no terminal on which to ask; use \
             --execute to change the offsets, or --dry-run to only show them"
        );
        return Ok(());
    }

    if !arguments.execute && (arguments.dry_run || !is_confirmed(&format!("Reset {scope}?"))) {
        note!("nothing was changed; use --execute to change the offsets");
        return Ok(());
    }

    plan.execute(&admin).await?;
    note!("reset {scope}");
    Ok(())
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (exit, next_step) = match error {
            Error::Client(error) => return error.into(),
            Error::GroupInUse { .. } => (
                Exit::Other,
                "stop its consumers first, because they would overwrite the new offsets",
            ),
            Error::NoOffsets(_) => (Exit::NotFound, "choose topics with --topic"),
        };
        Self::new(exit, error.to_string()).next_step(next_step)
    }
}

fn read_file(path: &Path) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let wrong = |reason: String| Failure::new(Exit::Usage, format!("{}: {reason}", path.display()));
    let text = base::text::read_file(path).map_err(|error| wrong(error.to_string()))?;
    parse_offsets(&text).map_err(|error| wrong(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_before_now() {
        let now = ZonedDateTime::now();
        for text in ["PT1H", "1h", "60m"] {
            assert_eq!(
                ago(text, &now).unwrap(),
                now.timestamp().as_millisecond() - 3_600_000,
                "{text}"
            );
        }
        assert!(ago("-PT1H", &now).is_err() && ago("soon", &now).is_err());
    }
}
