//! `--reset-offsets`: reads the options for [`inspect::offset_reset`], and prints its results as
//! Kafka's tool does.
use super::{execution, plan, print_error, times};
use crate::{
    Outcome, Stop, errors,
    options::{Arguments, split},
    render::join,
};
use ::client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{DescribeGroupsOptions, GroupState, OffsetSpec},
};
use base::CollectOrdered;
use inspect::offset_reset::{self, LogBound, OffsetKind, Offsets, Resolution, Rules, Target};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
};
use terminal::ForPeople;

const SCENARIOS: &[&str] = &[
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "to-current",
    "shift-by",
    "from-file",
];

pub(crate) fn check(args: &Arguments) -> Outcome {
    match (args.has("dry-run"), args.has("execute")) {
        (true, true) => {
            return Err(args.usage_error(
                "Option [reset-offsets] only accepts one of [execute] and [dry-run]",
            ));
        }
        (false, false) => complain!(
            "WARN: No action will be performed as the --execute option is missing. In version \
             5.0, this command will require either --dry-run or --execute to be specified. You \
             should add the --dry-run option explicitly if you are scripting this command and \
             want to keep the current default behavior without prompting."
        ),
        _ => {}
    }

    for scenario in SCENARIOS {
        let others: Vec<&str> = SCENARIOS
            .iter()
            .copied()
            .filter(|other| other != scenario)
            .collect();
        args.forbid(scenario, &others)?;
    }
    Ok(())
}

/// Why a `--topic` has no partitions.
pub(crate) enum TopicArgumentError {
    Topic(Error),
    Argument(Stop),
}

impl From<TopicArgumentError> for Stop {
    fn from(unknown: TopicArgumentError) -> Self {
        match unknown {
            TopicArgumentError::Topic(error) => Self::Failed(errors::message(&error)),
            TopicArgumentError::Argument(stop) => stop,
        }
    }
}

/// All partitions of `TOPIC`, or those of `TOPIC:0,1`.
pub(crate) async fn partitions(
    args: &Arguments,
    admin: &Admin,
    text: &str,
) -> Result<Vec<TopicPartition>, TopicArgumentError> {
    let argument = |message: String| TopicArgumentError::Argument(args.usage_error(message));
    let Some((topic, list)) = text.split_once(':') else {
        let topic = admin
            .describe_topic(text)
            .await
            .map_err(TopicArgumentError::Topic)?;
        return Ok(topic
            .partitions
            .iter()
            .map(|p| TopicPartition::new(text, p.index))
            .collect());
    };

    if topic.is_empty() || list.is_empty() || list.contains(':') {
        return Err(argument(format!(
            "Invalid topic arg '{text}', expected topic name and partitions"
        )));
    }

    let read = |partition: &str| {
        let wrong = || {
            argument(format!(
                "Invalid partition '{partition}' specified in topic arg '{text}''"
            ))
        };
        Ok(TopicPartition::new(
            topic,
            partition.parse().map_err(|_| wrong())?,
        ))
    };
    split(list, ',').into_iter().map(read).collect()
}

pub(super) async fn reset(args: &Arguments, admin: &Admin, groups: &[String]) -> Outcome {
    let mut new_offsets: BTreeMap<String, Offsets> = BTreeMap::new();
    for (group, answer) in admin
        .describe_consumer_groups(groups, DescribeGroupsOptions::default())
        .await
    {
        let state = match answer {
            Ok(group) => group.state,
            Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => GroupState::Dead,
            Err(error) => return Err(Stop::Failed(errors::exception(&error))),
        };
        let offsets = match state {
            GroupState::Empty | GroupState::Dead => reset_one(args, admin, &group).await?,
            other => {
                print_error(&format!(
                    "Assignments can only be reset if the group '{group}' is inactive, but the \
                     current state is {other}."
                ))?;
                Offsets::new()
            }
        };
        new_offsets.insert(group, offsets);
    }
    print(args, &new_offsets)
}

async fn reset_one(args: &Arguments, admin: &Admin, group: &str) -> Result<Offsets, Stop> {
    let mut wanted = Partitions::new();
    if args.has("all-topics") {
        wanted.extend(committed(admin, group).await?.into_keys());
    } else if args.has("topic") {
        for topic in args.all("topic") {
            wanted.extend(partitions(args, admin, topic).await?);
        }
    } else if !args.has("from-file") {
        return Err(
            args.usage_error("One of the reset scopes should be defined: --all-topics, --topic.")
        );
    }

    check_partitions(admin, &wanted).await?;
    let offsets = new_offsets(args, admin, group, wanted).await?;

    if args.has("execute") {
        offset_reset::commit(admin, group, OffsetKind::Committed, &offsets).await?;
    }
    Ok(offsets)
}

pub(super) async fn committed(admin: &Admin, group: &str) -> Result<super::Offsets, Stop> {
    admin
        .group_offsets(group)
        .await
        .map_err(|error| execution(&error))
}

type Partitions = BTreeSet<TopicPartition>;

/// All partitions of these topics, and those of them without a leader.
pub(crate) async fn existing_partitions(
    admin: &Admin,
    wanted: &Partitions,
) -> Result<(Partitions, Partitions), Error> {
    let topics: BTreeSet<&str> = wanted.iter().map(|at| &*at.topic).collect_set();
    let mut existing_partitions = Partitions::new();
    let mut leaderless = Partitions::new();
    for name in topics {
        let topic = admin.describe_topic(name).await?;
        for partition in &topic.partitions {
            let at = TopicPartition::new(name, partition.index);
            if partition.leader.is_none() {
                leaderless.insert(at.clone());
            }
            existing_partitions.insert(at);
        }
    }
    Ok((existing_partitions, leaderless))
}

pub(crate) async fn check_partitions(admin: &Admin, wanted: &Partitions) -> Outcome {
    let (existing_partitions, leaderless) = existing_partitions(admin, wanted)
        .await
        .map_err(|error| execution(&error))?;
    let names = |partitions: &[&TopicPartition]| {
        join(
            partitions
                .iter()
                .map(|at| format!("{}-{}", at.topic, at.partition)),
            ",",
        )
    };

    let missing: Vec<_> = wanted.difference(&existing_partitions).collect();
    if !missing.is_empty() {
        return Err(Stop::Failed(format!(
            "The partitions \"{}\" do not exist",
            names(&missing)
        )));
    }

    let leaderless: Vec<_> = wanted.intersection(&leaderless).collect();
    if !leaderless.is_empty() {
        return Err(Stop::Failed(format!(
            "The partitions \"{}\" have no leader",
            names(&leaderless)
        )));
    }
    Ok(())
}

/// Returns the offsets that the scenario on the command line gives these partitions.
pub(crate) async fn new_offsets(
    args: &Arguments,
    admin: &Admin,
    group: &str,
    wanted: Partitions,
) -> Result<Offsets, Stop> {
    let target = parse_target(args, group)?;

    let mut current = Offsets::new();
    if matches!(target, Target::Shift(_) | Target::Current) {
        for (at, committed) in committed(admin, group).await? {
            current.insert(at, committed.offset);
        }
    }

    if matches!(target, Target::Shift(_))
        && let Some(at) = wanted.iter().find(|at| !current.contains_key(at))
    {
        return Err(args.usage_error(format!(
            "Cannot shift offset for partition {}-{} since there is no current committed offset",
            at.topic, at.partition
        )));
    }

    // A file has its own partitions, whatever `--topic` says.
    let wanted = match &target {
        Target::Each(offsets) => offsets.keys().cloned().collect_set(),
        _ => wanted,
    };
    resolve(admin, &wanted, &current, &target).await
}

/// Returns the new offsets, and warns of each that differs from what was asked for.
pub(crate) async fn resolve(
    admin: &Admin,
    wanted: &Partitions,
    current: &Offsets,
    target: &Target,
) -> Result<Offsets, Stop> {
    let resolutions = offset_reset::resolve(admin, wanted, current, target, Rules::KAFKA)
        .await
        .map_err(|error| execution(&error))?;

    let mut offsets = Offsets::new();
    for resolution in resolutions {
        print_warning(&resolution);
        offsets.insert(resolution.at, resolution.offset);
    }
    Ok(offsets)
}

fn print_warning(resolution: &Resolution) {
    let at = &resolution.at;
    if resolution.is_time_after_log {
        tell!(
            "\nWarn: Partition {} from topic {} is empty. Falling back to latest known offset.",
            at.partition,
            at.topic
        );
    }

    let relation = match resolution.clamped_to() {
        Some(LogBound::End) => "higher than latest",
        Some(LogBound::Start) => "lower than earliest",
        None => return,
    };
    complain!(
        "WARN New offset ({}) is {relation} offset for topic partition {}-{}. Value will be set \
         to {}.",
        resolution.requested,
        at.topic,
        at.partition,
        resolution.offset
    );
}

fn parse_target(args: &Arguments, group: &str) -> Result<Target, Stop> {
    if let Some(offset) = first_number(args, "to-offset")? {
        return Ok(Target::Offset(offset));
    }
    if args.has("to-earliest") {
        return Ok(Target::Earliest);
    }
    if args.has("to-latest") {
        return Ok(Target::Latest);
    }
    if let Some(count) = args.number("shift-by")? {
        return Ok(Target::Shift(count));
    }

    if let Some(text) = args.all("to-datetime").next() {
        return Ok(Target::Time(times::date_time(text).map_err(Stop::Failed)?));
    }
    if let Some(text) = args.get("by-duration")? {
        let age = times::duration(text)
            .ok_or_else(|| Stop::failed("Text cannot be parsed to a Duration"))?;
        return Ok(Target::Time(times::before_now(age)));
    }

    if let Some(file) = args.all("from-file").next() {
        return read_file(args, file, group).map(Target::Each);
    }
    if args.has("to-current") {
        return Ok(Target::Current);
    }

    let scenarios = join(SCENARIOS.iter().map(|name| format!("[{name}]")), ", ");
    Err(args.usage_error(format!(
        "Option '[reset-offsets]' requires one of the following scenarios: [{scenarios}]"
    )))
}

/// Returns the group's offsets in the file of `--from-file`.
fn read_file(args: &Arguments, file: &str, group: &str) -> Result<Offsets, Stop> {
    let text = base::text::read_file(file)
        .map_err(|_| Stop::Failed(format!("java.io.IOException: Unable to read file {file}")))?;
    let groups: Vec<&str> = args.all("group").collect();
    let mut by_group = plan::read(&text, &groups).map_err(Stop::Failed)?;

    let offsets = by_group.remove(group);
    if offsets.is_none() {
        print_error(&format!("No reset plan for group {group} found."))?;
    }
    Ok(offsets.unwrap_or_default())
}

/// Lists offsets as Kafka's tools show them: -1 if a partition has none.
pub(crate) async fn listed(
    admin: &Admin,
    wanted: Partitions,
    spec: OffsetSpec,
) -> Result<Offsets, Stop> {
    let found = offset_reset::list_offsets(admin, &wanted, spec)
        .await
        .map_err(|error| execution(&error))?;

    let mut offsets: Offsets = wanted.into_iter().map(|at| (at, -1)).collect_map();
    offsets.extend(found);
    Ok(offsets)
}

/// Parses the first value of an option that may be repeated.
fn first_number(args: &Arguments, name: &str) -> Result<Option<i64>, Stop> {
    let Some(text) = args.all(name).next() else {
        return Ok(None);
    };
    let wrong = || Stop::Failed(format!("Cannot parse argument '{text}' of option {name}"));
    text.parse().map(Some).map_err(|_| wrong())
}

pub(crate) fn print(args: &Arguments, offsets: &BTreeMap<String, Offsets>) -> Outcome {
    let out = &mut ForPeople::stdout();
    let rows: Vec<(&String, &TopicPartition, i64)> = offsets
        .iter()
        .flat_map(|(group, offsets)| offsets.iter().map(move |(at, offset)| (group, at, *offset)))
        .collect();

    if args.has("export") {
        let is_single = args.all("group").count() == 1;
        for (group, at, offset) in rows {
            let group = if is_single {
                String::new()
            } else {
                format!("{},", plan::cell(group))
            };
            writeln!(
                out,
                "{group}{},{},{offset}",
                plan::cell(&at.topic),
                at.partition
            )?;
        }
        return Ok(writeln!(out)?);
    }

    let group_width = offsets
        .keys()
        .map(|group| group.chars().count())
        .max()
        .unwrap_or(0)
        .max(15);
    let topic_width = rows
        .iter()
        .map(|(_, at, _)| at.topic.chars().count())
        .max()
        .unwrap_or(0)
        .max(15);

    if !offsets.is_empty() {
        write!(
            out,
            "\n{:group_width$} {:topic_width$} {:10} NEW-OFFSET",
            "GROUP", "TOPIC", "PARTITION"
        )?;
    }

    for (group, at, offset) in rows {
        write!(
            out,
            "\n{group:group_width$} {:topic_width$} {:<10} {offset}",
            &*at.topic, at.partition
        )?;
    }
    Ok(writeln!(out)?)
}
