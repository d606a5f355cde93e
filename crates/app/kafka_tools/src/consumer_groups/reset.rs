//! Computes the new offsets for `--reset-offsets`.
use super::{Offsets, execution, plan, print_error, times};
use crate::{
    Outcome, Stop, errors,
    options::{Arguments, split},
    render::join,
};
use ::client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{CommittedOffset, DescribeGroupsOptions, GroupState, IsolationLevel, OffsetSpec},
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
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
            "WARN: No action will be performed as the --execute option is missing. In version 5.0, this command will \
             require either --dry-run or --execute to be specified. You should add the --dry-run option explicitly if \
             you are scripting this command and want to keep the current default behavior without prompting."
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
                    "Assignments can only be reset if the group '{group}' is inactive, but the current state is {other}."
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
    let offsets = target(args, admin, group, wanted).await?;
    let offsets: Offsets = offsets
        .into_iter()
        .map(|(at, offset)| {
            (
                at,
                CommittedOffset {
                    offset,
                    leader_epoch: -1,
                    metadata: String::new(),
                },
            )
        })
        .collect_map();

    if args.has("execute") {
        admin
            .alter_group_offsets(group, &offsets)
            .await
            .all::<Vec<_>>()?;
    }
    Ok(offsets)
}

pub(super) async fn committed(admin: &Admin, group: &str) -> Result<Offsets, Stop> {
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

pub(crate) type NewOffsets = BTreeMap<TopicPartition, i64>;

pub(crate) async fn target(
    args: &Arguments,
    admin: &Admin,
    group: &str,
    wanted: Partitions,
) -> Result<NewOffsets, Stop> {
    if let Some(offset) = first_number(args, "to-offset")? {
        return in_range(
            admin,
            wanted.into_iter().map(|at| (at, offset)).collect_map(),
        )
        .await;
    }

    if args.has("to-earliest") {
        return listed(admin, wanted, OffsetSpec::Earliest).await;
    }
    if args.has("to-latest") {
        return listed(admin, wanted, OffsetSpec::Latest).await;
    }

    if let Some(by) = args.number::<i64>("shift-by")? {
        let committed = committed(admin, group).await?;
        let mut shifted = NewOffsets::new();
        for at in wanted {
            let Some(offset) = committed.get(&at) else {
                let name = format!("{}-{}", at.topic, at.partition);
                return Err(args.usage_error(format!(
                    "Cannot shift offset for partition {name} since there is no current committed offset"
                )));
            };
            shifted.insert(at, offset.offset.saturating_add(by));
        }
        return in_range(admin, shifted).await;
    }

    if let Some(text) = args.all("to-datetime").next() {
        return at_time(admin, wanted, times::date_time(text).map_err(Stop::Failed)?).await;
    }
    if let Some(text) = args.get("by-duration")? {
        let age = times::duration(text)
            .ok_or_else(|| Stop::failed("Text cannot be parsed to a Duration"))?;
        return at_time(admin, wanted, times::before_now(age)).await;
    }

    if let Some(file) = args.all("from-file").next() {
        let text = fs::read_to_string(file).map_err(|_| {
            Stop::Failed(format!("java.io.IOException: Unable to read file {file}"))
        })?;
        let groups: Vec<&str> = args.all("group").collect();
        let Some(offsets) = plan::read(&text, &groups)
            .map_err(Stop::Failed)?
            .remove(group)
        else {
            print_error(&format!("No reset plan for group {group} found."))?;
            return Ok(NewOffsets::new());
        };
        return in_range(admin, offsets).await;
    }

    if args.has("to-current") {
        let committed = committed(admin, group).await?;
        let (known, unknown): (BTreeSet<_>, BTreeSet<_>) = wanted
            .into_iter()
            .partition(|at| committed.contains_key(at));
        let mut offsets = listed(admin, unknown, OffsetSpec::Latest).await?;
        offsets.extend(known.into_iter().filter_map(|at| {
            let offset = committed.get(&at)?.offset;
            Some((at, offset))
        }));
        return Ok(offsets);
    }

    let scenarios = join(SCENARIOS.iter().map(|name| format!("[{name}]")), ", ");
    Err(args.usage_error(format!(
        "Option '[reset-offsets]' requires one of the following scenarios: [{scenarios}]"
    )))
}

pub(crate) async fn listed(
    admin: &Admin,
    wanted: Partitions,
    spec: OffsetSpec,
) -> Result<NewOffsets, Stop> {
    let specs = wanted.into_iter().map(|at| (at, spec)).collect_map();
    let offsets = admin
        .list_offsets(&specs, IsolationLevel::ReadUncommitted)
        .await
        .all::<Vec<_>>();
    let offsets = offsets.map_err(|error| execution(&error))?;
    Ok(offsets
        .into_iter()
        .map(|(at, found)| (at, found.offset.unwrap_or(-1)))
        .collect_map())
}

/// A partition without a record at or after the time gets its log end offset.
async fn at_time(admin: &Admin, wanted: Partitions, ms: i64) -> Result<NewOffsets, Stop> {
    let found = listed(admin, wanted, OffsetSpec::Timestamp(ms)).await?;
    let (mut found, none): (NewOffsets, NewOffsets) =
        found.into_iter().partition(|(_, offset)| *offset >= 0);
    for at in none.keys() {
        tell!(
            "\nWarn: Partition {} from topic {} is empty. Falling back to latest known offset.",
            at.partition,
            at.topic
        );
    }
    found.extend(listed(admin, none.into_keys().collect_set(), OffsetSpec::Latest).await?);
    Ok(found)
}

/// Offsets outside the log become its beginning or end, with a warning.
async fn in_range(admin: &Admin, wanted: NewOffsets) -> Result<NewOffsets, Stop> {
    let earliest = listed(
        admin,
        wanted.keys().cloned().collect_set(),
        OffsetSpec::Earliest,
    )
    .await?;
    let latest = listed(
        admin,
        wanted.keys().cloned().collect_set(),
        OffsetSpec::Latest,
    )
    .await?;
    let mut kept = NewOffsets::new();

    for (at, offset) in wanted {
        let first = earliest[&at];
        let last = latest[&at];
        let bounded = if offset > last {
            last
        } else {
            offset.max(first)
        };

        if bounded != offset {
            let (is, bound) = if offset > last {
                ("higher", "latest")
            } else {
                ("lower", "earliest")
            };
            complain!(
                "WARN New offset ({offset}) is {is} than {bound} offset for topic partition {}-{}. Value will be set to \
                 {bounded}.",
                at.topic,
                at.partition
            );
        }
        kept.insert(at, bounded);
    }
    Ok(kept)
}

/// The first of several.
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
        .flat_map(|(group, offsets)| {
            offsets
                .iter()
                .map(move |(at, committed)| (group, at, committed.offset))
        })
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
