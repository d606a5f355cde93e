//! `kafka-streams-groups`: list, describe and delete streams groups (KIP-1071), and move or delete
//! their offsets.
//!
//! Rows are sorted, where Kafka's tool prints them in the order of a hash map. Unlike Kafka's tool,
//! it deletes no topics after a reset that it has refused.
mod delete;
mod describe;
mod reset;
mod topology;

use super::{
    Outcome, Stop, consumer_groups,
    group_tools::{self, execution, print_error},
    options::{Arguments, Options, flag, value},
    render::join,
};
use ::client::{
    Admin, Error, TopicPartition,
    admin::{
        DescribeGroupsOptions, GroupFilter, GroupListing, GroupState, GroupType,
        StreamsGroupDescription, Subtopology,
    },
};
use base::CollectOrdered;
use std::collections::BTreeSet;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to list, describe, delete and manage the offsets of streams groups.",
    options: &[
        group_tools::COMMON_OPTIONS,
        group_tools::COMMIT_OPTIONS,
        &[
            flag("all-groups", "All streams groups."),
            value(
                "input-topic",
                "String: topic",
                "An input topic, or TOPIC:0,1,2 for some of its partitions; may be repeated.",
            ),
            flag(
                "all-input-topics",
                "All input topics of the group's topology.",
            ),
            flag("describe", "Describe groups, with their lag."),
            value(
                "delete-internal-topic",
                "String",
                "Delete this internal topic after a reset; may be repeated.",
            ),
            flag(
                "delete-all-internal-topics",
                "Also delete the group's repartition and changelog topics.",
            ),
            flag("members", "Describe the members and their tasks."),
            flag(
                "topology",
                "Describe the processors of the topology, if the broker stores them.",
            ),
        ],
    ],
};

const STATES: &[GroupState] = &[
    GroupState::Stable,
    GroupState::Dead,
    GroupState::Empty,
    GroupState::Assigning,
    GroupState::Reconciling,
    GroupState::NotReady,
];

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse(words)?;
    check(&args)?;
    super::block_on(async {
        match act(&args).await {
            Err(Stop::Failed(message)) => {
                print_error(&format!(
                    "Executing streams group command failed due to {message}"
                ))?;
                Err(Stop::Failed(message))
            }
            other => other,
        }
    })
}

fn check(args: &Arguments) -> Outcome {
    if let Some(message) = group_tools::misplaced(
        args,
        &["state", "members", "offsets", "topology", "verbose"],
    ) {
        return Err(Stop::Failed(message));
    }

    args.require_all(&["bootstrap-server"])?;
    if let Some(message) = mistake(args) {
        return Err(args.usage_error(message));
    }
    if args.has("reset-offsets") {
        consumer_groups::reset::check(args)?;
    }

    args.forbid("group", &["all-groups", "list"])?;
    args.forbid("input-topic", &["list", "describe", "delete"])?;
    if args.count(&[
        "list",
        "describe",
        "reset-offsets",
        "delete",
        "delete-offsets",
    ]) != 1
    {
        return Err(args.usage_error(
            "Command must include exactly one action: --list, --describe, --delete, \
             --reset-offsets, or --delete-offsets.",
        ));
    }
    Ok(())
}

/// Returns the first of Kafka's messages about options that do not go together.
fn mistake(args: &Arguments) -> Option<String> {
    let has_topics = args.count(&["input-topic", "all-input-topics"]) > 0;
    let resets = args.has("reset-offsets");
    let executes = args.has("execute");
    let needs_groups = ["describe", "delete", "reset-offsets"]
        .into_iter()
        .find(|action| args.has(action));
    if let Some(action) = needs_groups.filter(|_| args.count(&["group", "all-groups"]) == 0) {
        return Some(format!(
            "Option [{action}] takes one of these options: [all-groups], [group]"
        ));
    }

    if args.has("delete-offsets") && has_topics && args.all("group").count() > 1 {
        let groups = join(args.all("group"), ", ");
        return Some(format!(
            "Option [delete-offsets] supports only one [group] at a time, but found: [{groups}]"
        ));
    }

    let deletes_all = args.has("delete-all-internal-topics");
    let rules = [
        (
            args.count(&["members", "offsets", "state", "topology"]) > 1,
            "Option [describe] takes at most one of these options: [members], [offsets], \
             [state], [topology]",
        ),
        (
            args.has("describe") && args.all("state").next().is_some(),
            "Option [describe] does not take a value for [state]",
        ),
        (
            args.has("delete") && has_topics,
            "Kafka Streams does not support topic-specific offset deletion from a streams group.",
        ),
        (
            args.has("delete-offsets") && !(has_topics && args.has("group")),
            "Option [delete-offsets] takes the [group] and one of these options: \
             [all-input-topics], [input-topic]",
        ),
        (
            resets && !executes && !args.has("dry-run"),
            "Option [reset-offsets] takes the option: [execute] or [dry-run]",
        ),
        (
            deletes_all && !resets && !args.has("delete"),
            "Option [delete-all-internal-topics] takes one of these options: [delete], \
             [reset-offsets]",
        ),
        (
            deletes_all && resets && !executes,
            "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.",
        ),
        (
            args.has("delete-internal-topic") && !(resets && executes),
            "Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.",
        ),
        (
            !resets && (executes || args.has("dry-run")),
            "Only Option [reset-offsets] accepts [execute] or [dry-run]",
        ),
    ];
    rules
        .into_iter()
        .find(|(is_broken, _)| *is_broken)
        .map(|(_, message)| message.to_owned())
}

async fn act(args: &Arguments) -> Outcome {
    let admin = group_tools::admin(args).await?;
    if args.has("list") {
        let states = group_tools::states(args, STATES)?;
        return group_tools::print_list(args, &listings(&admin, states).await?);
    }

    if args.has("delete-offsets") {
        if !args.has("all-input-topics") {
            return consumer_groups::delete_offsets(
                args,
                &admin,
                args.all("input-topic"),
                BTreeSet::new(),
            )
            .await;
        }
        let partitions = input_partitions(&admin, args.require("group")?).await?;
        return consumer_groups::delete_offsets(args, &admin, [], partitions).await;
    }

    let groups: Vec<String> = match args.has("all-groups") {
        true => listings(&admin, Vec::new())
            .await?
            .into_iter()
            .map(|group| group.group_id)
            .collect(),
        false => args.all("group").map(str::to_owned).collect(),
    };

    if args.has("describe") {
        describe::describe(args, &admin, &groups).await
    } else if args.has("delete") {
        delete::delete(args, &admin, groups).await
    } else {
        reset::reset(args, &admin, &groups).await
    }
}

/// Filters the states here, because Kafka's brokers find no group by the name `NotReady`.
async fn listings(admin: &Admin, states: Vec<GroupState>) -> Result<Vec<GroupListing>, Stop> {
    let filter = GroupFilter {
        types: vec![GroupType::Streams],
        ..GroupFilter::default()
    };
    let mut groups = admin.list_groups(&filter).await?.all()?;
    groups.retain(|group| {
        states.is_empty() || group.state.is_some_and(|state| states.contains(&state))
    });
    Ok(groups)
}

async fn description(admin: &Admin, group: &str) -> Result<StreamsGroupDescription, Error> {
    admin
        .describe_streams_groups(&[group.to_owned()], DescribeGroupsOptions::default())
        .await
        .only()
}

fn subtopologies(group: &StreamsGroupDescription) -> impl Iterator<Item = &Subtopology> {
    group
        .topology
        .iter()
        .flat_map(|topology| topology.subtopologies.iter().flatten())
}

/// Returns the partitions of the topology's input topics for which the group has an offset.
async fn input_partitions(admin: &Admin, id: &str) -> Result<BTreeSet<TopicPartition>, Stop> {
    let group = description(admin, id)
        .await
        .map_err(|error| execution(&error))?;
    let inputs: BTreeSet<&str> = subtopologies(&group)
        .flat_map(|part| &part.source_topics)
        .map(String::as_str)
        .collect_set();
    let committed = admin.group_offsets(id).await?;
    Ok(committed
        .into_keys()
        .filter(|at| inputs.contains(&*at.topic))
        .collect_set())
}
