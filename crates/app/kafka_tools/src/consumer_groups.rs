//! `kafka-consumer-groups`: list, describe and delete groups that consume, and move or delete their
//! offsets.
//!
//! As with Kafka's tool, what the cluster refuses is printed on standard output, and the exit code
//! stays 0.
pub(crate) mod describe;
mod plan;
pub(crate) mod reset;
pub(super) mod times;

use super::{
    Outcome, Stop, errors,
    group_tools::{self, execution, print_error},
    options::{Arguments, Options, flag, maybe_value, split, value},
    render::join,
};
use ::client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{CommittedOffset, GroupFilter, GroupListing, GroupState, GroupType},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to list, describe, delete and manage the offsets of consumer groups.",
    options: &[
        group_tools::COMMON_OPTIONS,
        group_tools::COMMIT_OPTIONS,
        &[
            flag("all-groups", "All groups."),
            value(
                "topic",
                "String: topic",
                "A topic, or TOPIC:0,1,2 for some of its partitions; may be repeated.",
            ),
            flag("all-topics", "All topics that the group has offsets of."),
            flag("describe", "Describe groups, with their offsets and lag."),
            flag("members", "Describe the members."),
            maybe_value(
                "type",
                "String",
                "List types, or groups of some types, with commas.",
            ),
            value(
                "validate-regex",
                "String: regex",
                "Check a regular expression.",
            ),
        ],
    ],
};

const ACTIONS: &[&str] = &[
    "list",
    "describe",
    "delete",
    "reset-offsets",
    "delete-offsets",
    "validate-regex",
];
const SCOPE: &str = "[group], [all-groups]";

type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse_or_usage(words)?;
    check(&args)?;
    if let Some(regex) = args.get("validate-regex")? {
        let verdict = match regex::Regex::new(regex) {
            Ok(_) => "valid".to_owned(),
            Err(error) => format!(
                "invalid: {}",
                error.to_string().lines().last().unwrap_or_default().trim()
            ),
        };
        return Ok(writeln!(
            ForPeople::stdout(),
            "The regular expression `{regex}` is {verdict}."
        )?);
    }
    super::block_on(async { group_tools::report("consumer", act(&args).await) })
}

fn check(args: &Arguments) -> Outcome {
    if args.count(ACTIONS) != 1 {
        let list = join(ACTIONS.iter().map(|action| format!("--{action}")), ", ");
        return Err(args.usage_error(format!("Command must include exactly one action: {list}")));
    }

    if args.has("validate-regex") {
        return Ok(());
    }
    args.require_all(&["bootstrap-server"])?;
    if let Some(message) =
        group_tools::misplaced(args, &["members", "verbose", "offsets", "state", "type"])
    {
        return Err(args.usage_error(message));
    }

    let has_scope = args.count(&["group", "all-groups"]) > 0;
    for action in ["describe", "delete", "reset-offsets"] {
        if args.has(action) && !has_scope {
            return Err(args.usage_error(format!(
                "Option [{action}] takes one of these options: {SCOPE}"
            )));
        }
    }

    if args.has("describe") {
        group_tools::check_view(args)?;
    }
    if args.has("delete") && args.has("topic") {
        let message =
            "The consumer does not support topic-specific offset deletion from a consumer group.";
        return Err(args.usage_error(message));
    }

    if args.has("delete-offsets") && args.count(&["group", "topic"]) < 2 {
        return Err(args
            .usage_error("Option [delete-offsets] takes the following options: [group], [topic]"));
    }

    if args.has("reset-offsets") {
        reset::check(args)?;
    }
    args.forbid("group", &["all-groups", "list"])?;
    args.forbid("topic", &["list", "describe"])
}

async fn act(args: &Arguments) -> Outcome {
    let admin = group_tools::admin(args).await?;
    if args.has("list") {
        return list(args, &admin).await;
    }
    if args.has("delete-offsets") {
        return delete_offsets(args, &admin, args.all("topic"), BTreeSet::new()).await;
    }
    let groups = groups(args, &admin).await?;
    if args.has("describe") {
        describe::describe(args, &admin, &groups).await
    } else if args.has("delete") {
        delete(&admin, &groups).await
    } else {
        reset::reset(args, &admin, &groups).await
    }
}

/// Those named, or all that consume.
async fn groups(args: &Arguments, admin: &Admin) -> Result<Vec<String>, Stop> {
    if !args.has("all-groups") {
        return Ok(args.all("group").map(str::to_owned).collect());
    }
    Ok(consuming(admin, GroupFilter::default())
        .await?
        .into_iter()
        .map(|group| group.group_id)
        .collect())
}

/// Consumer groups, classic ones whose members consume, and those that only have offsets.
async fn consuming(admin: &Admin, filter: GroupFilter) -> Result<Vec<GroupListing>, Stop> {
    let mut groups = admin.list_groups(&filter).await?.all()?;
    groups.retain(|group| {
        matches!(
            group.group_type,
            None | Some(GroupType::Classic | GroupType::Consumer)
        ) && matches!(group.protocol_type.as_str(), "consumer" | "")
    });
    Ok(groups)
}

async fn list(args: &Arguments, admin: &Admin) -> Outcome {
    let filter = GroupFilter {
        states: group_tools::states(args, STATES)?,
        types: types(args)?,
        ..GroupFilter::default()
    };
    let groups = consuming(admin, filter).await?;
    let with_type = args.has("type");
    let with_state = args.has("state");
    let out = &mut ForPeople::stdout();

    if !with_type && !with_state {
        for group in groups {
            writeln!(out, "{}", group.group_id)?;
        }
        return Ok(());
    }

    let width = groups
        .iter()
        .map(|group| group.group_id.chars().count())
        .max()
        .unwrap_or(0)
        .max(15)
        + 10;

    let mut row = |group: &str, group_type: &str, state: &str| -> io::Result<()> {
        write!(out, "{group:width$}")?;
        if with_type {
            write!(out, " {group_type:20}")?;
        }
        if with_state {
            write!(out, " {state:20}")?;
        }
        writeln!(out)
    };
    row("GROUP", "TYPE", "STATE")?;
    for group in &groups {
        let group_type = group.group_type.unwrap_or(GroupType::Unknown);
        let state = group.state.unwrap_or(GroupState::Unknown);
        row(&group.group_id, group_type.word(), state.word())?;
    }
    Ok(())
}

const STATES: &[GroupState] = &[
    GroupState::Stable,
    GroupState::PreparingRebalance,
    GroupState::CompletingRebalance,
    GroupState::Assigning,
    GroupState::Reconciling,
    GroupState::Empty,
    GroupState::Dead,
];

fn types(args: &Arguments) -> Result<Vec<GroupType>, Stop> {
    const TYPES: &[GroupType] = &[GroupType::Classic, GroupType::Consumer];
    let Some(text) = args.get("type")?.filter(|text| !text.is_empty()) else {
        return Ok(Vec::new());
    };
    let parsed = split(text, ',')
        .into_iter()
        .map(|kind| kind.trim().parse().ok().filter(|kind| TYPES.contains(kind)));
    parsed.collect::<Option<Vec<_>>>().ok_or_else(|| {
        let text = text.to_lowercase();
        args.usage_error(format!(
            "Invalid types list '{text}'. Valid types are: {}",
            join(TYPES, ", ")
        ))
    })
}

async fn delete(admin: &Admin, groups: &[String]) -> Outcome {
    let (deleted, failed) = group_tools::delete(admin, groups).await;
    Ok(group_tools::print_deletion("consumer", &deleted, &failed)?)
}

/// Deletes the offsets of these topic arguments and of these further partitions.
pub(crate) async fn delete_offsets(
    args: &Arguments,
    admin: &Admin,
    topics: impl IntoIterator<Item = &str>,
    mut partitions: BTreeSet<TopicPartition>,
) -> Outcome {
    let group = args.require("group")?.to_owned();
    let mut results: BTreeMap<(String, i32), Option<Error>> = BTreeMap::new();
    for topic in topics {
        match reset::partitions(args, admin, topic).await {
            Ok(found) => partitions.extend(found),
            Err(reset::TopicArgumentError::Topic(error)) => {
                results.insert((topic.to_owned(), -1), Some(error));
            }
            Err(reset::TopicArgumentError::Argument(stop)) => return Err(stop),
        }
    }

    let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
    let mut first = None;
    for (at, answer) in admin.delete_group_offsets(&group, &partitions).await {
        first = first.or_else(|| answer.as_ref().err().cloned());
        results.insert((at.topic.to_string(), at.partition), answer.err());
    }

    let out = &mut ForPeople::stdout();
    match first.as_ref().map(|error| (error.code(), error)) {
        None => writeln!(
            out,
            "Request succeeded for deleting offsets from group {group}."
        )?,
        Some((
            Some(
                ErrorCode::INVALID_GROUP_ID
                | ErrorCode::GROUP_ID_NOT_FOUND
                | ErrorCode::GROUP_AUTHORIZATION_FAILED
                | ErrorCode::NON_EMPTY_GROUP,
            ),
            error,
        )) => writeln!(out, "\nError: {}", errors::message(error))?,
        Some((
            Some(
                ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC
                | ErrorCode::TOPIC_AUTHORIZATION_FAILED
                | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ),
            _,
        )) => writeln!(
            out,
            "\nError: Encountered some partition-level error, see the follow-up details."
        )?,
        Some((_, error)) => {
            let reason = errors::message(error);
            writeln!(out, "\nError: Encountered some unknown error: {reason}")?;
        }
    }

    let width = results
        .keys()
        .map(|(topic, _)| topic.len())
        .max()
        .unwrap_or(0)
        .max(15);

    // As text, so that partition 10 comes before partition 2.
    let mut results: Vec<_> = results.into_iter().collect();
    results.sort_by_cached_key(|((topic, partition), _)| format!("{topic}{partition}"));
    write!(
        out,
        "\n{:width$} {:10} {:15}",
        "TOPIC", "PARTITION", "STATUS"
    )?;

    for ((topic, partition), error) in &results {
        let partition = if *partition < 0 {
            "-".to_owned()
        } else {
            partition.to_string()
        };
        let status = match error {
            Some(error) => format!("Error: {}", errors::exception(error)),
            None => "Successful".to_owned(),
        };
        write!(out, "\n{topic:width$} {partition:10} {status:15}")?;
    }
    Ok(writeln!(out)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_take_their_options() {
        for (line, mistake) in [
            ("--list --bootstrap-server b", None),
            ("--list --state --bootstrap-server b", None),
            ("--describe --all-groups --state --bootstrap-server b", None),
            ("--validate-regex a.*", None),
            (
                "--list",
                Some("Missing required argument \"[bootstrap-server]\""),
            ),
            (
                "--describe --bootstrap-server b",
                Some("Option [describe] takes one of these options: [group], [all-groups]"),
            ),
            (
                "--describe --group g --members --state --bootstrap-server b",
                Some(
                    "Option [describe] takes at most one of these options: [members], [offsets], \
                     [state]",
                ),
            ),
            (
                "--list --members --bootstrap-server b",
                Some("Option(s) [members] are unavailable given other options on the command line"),
            ),
            (
                "--reset-offsets --group g --to-latest --to-earliest --dry-run \
                 --bootstrap-server b",
                Some("Option \"[to-earliest]\" can't be used with option \"[to-latest]\""),
            ),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let found = OPTIONS.parse(&words).and_then(|args| check(&args)).err();
            assert_eq!(found.as_ref().map(Stop::message), mistake, "{line}");
        }
    }
}
