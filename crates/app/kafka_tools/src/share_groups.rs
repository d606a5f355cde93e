//! `kafka-share-groups`: list, describe and delete share groups, and move or delete their start
//! offsets (KIP-932).
//!
//! As with Kafka's tool, what the cluster refuses is printed on standard output, and the exit code
//! stays 0.
mod describe;
mod offsets;

use super::{
    Outcome, Stop, group_tools,
    options::{Arguments, Options, flag, value},
    render::join,
};
use ::client::{
    Admin,
    admin::{GroupFilter, GroupListing, GroupState, GroupType},
};
use base::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to list, describe, delete and manage the offsets of share groups.",
    options: &[
        group_tools::COMMON_OPTIONS,
        &[
            value("group", "String: group id", "The share group."),
            flag("all-groups", "All share groups."),
            value(
                "topic",
                "String: topic",
                "A topic; may be repeated. For a reset, TOPIC:0,1,2 selects partitions.",
            ),
            flag("all-topics", "All topics that the group has offsets of."),
            flag("list", "List the share groups."),
            flag(
                "describe",
                "Describe share groups, with their start offsets and lag.",
            ),
            flag("delete", "Delete share groups."),
            flag(
                "reset-offsets",
                "Reset the start offsets of a group without members.",
            ),
            flag(
                "delete-offsets",
                "Delete the offsets of a group without members for topics.",
            ),
            flag("execute", "Change the offsets."),
            flag("to-current", "Reset to the start offset, or to the end."),
            flag("members", "Describe the members."),
        ],
    ],
};

const ACTIONS: &[&str] = &[
    "list",
    "describe",
    "delete",
    "reset-offsets",
    "delete-offsets",
];
const STATES: &[GroupState] = &[GroupState::Stable, GroupState::Dead, GroupState::Empty];

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse_or_usage(words)?;
    check(&args)?;
    super::block_on(async { group_tools::report("share", act(&args).await) })
}

fn check(args: &Arguments) -> Outcome {
    let refuse = |message: &str| Err(args.usage_error(message));
    if let Some(message) = group_tools::misplaced(args, &["members", "offsets", "verbose", "state"])
    {
        return refuse(&message);
    }

    args.require_all(&["bootstrap-server"])?;
    let scopes = args.count(&["group", "all-groups"]);
    if args.has("describe") {
        if scopes == 0 {
            return refuse("Option [describe] takes one of these options: [all-groups], [group]");
        }
        group_tools::check_view(args)?;
    }

    if args.has("delete") {
        match scopes {
            0 => return refuse("Option [delete] takes the options [group] or [all-groups]."),
            2 => return refuse("Option [delete] takes either [group] or [all-groups], not both."),
            _ if args.count(&["topic", "all-topics"]) > 0 => {
                return refuse(
                    "Option [delete] does not take the options [topic] or [all-topics].",
                );
            }
            _ => {}
        }
    }

    if args.has("delete-offsets") && args.count(&["group", "topic"]) < 2 {
        return refuse("Option [delete-offsets] takes the following options: [group], [topic]");
    }
    if args.has("reset-offsets") {
        offsets::check_reset(args)?;
    }

    args.forbid("group", &["all-groups", "list"])?;
    args.forbid("topic", &["list", "describe", "delete"])?;
    if args.count(ACTIONS) != 1 {
        let list = join(ACTIONS.iter().map(|action| format!("--{action}")), ", ");
        return refuse(&format!("Command must include exactly one action: {list}."));
    }
    Ok(())
}

async fn act(args: &Arguments) -> Outcome {
    let admin = group_tools::admin(args).await?;
    if args.has("list") {
        let states = group_tools::states(args, STATES)?;
        group_tools::print_list(args, &share_groups(&admin, states).await?)
    } else if args.has("describe") {
        let groups = match args.has("all-groups") {
            true => share_groups(&admin, Vec::new())
                .await?
                .into_iter()
                .map(|group| group.group_id)
                .collect(),
            false => Vec::from_iter(args.all("group").map(str::to_owned)),
        };
        describe::describe(args, &admin, &groups).await
    } else if args.has("delete") {
        delete(args, &admin).await
    } else if args.has("reset-offsets") {
        offsets::reset(args, &admin).await
    } else {
        offsets::delete(args, &admin).await
    }
}

async fn share_groups(admin: &Admin, states: Vec<GroupState>) -> Result<Vec<GroupListing>, Stop> {
    let filter = GroupFilter {
        states,
        types: vec![GroupType::Share],
        ..GroupFilter::default()
    };
    Ok(admin.list_groups(&filter).await?.all()?)
}

/// DeleteGroups deletes a group of any type, so the type is checked first.
async fn delete(args: &Arguments, admin: &Admin) -> Outcome {
    const ERRORS: &str = "org.apache.kafka.common.errors";
    let listed = share_groups(admin, Vec::new()).await?.into_iter();
    let states: BTreeMap<String, Option<GroupState>> = listed
        .map(|group| (group.group_id, group.state))
        .collect_map();
    let named: BTreeSet<&str> = match args.has("all-groups") {
        true => states.keys().map(String::as_str).collect_set(),
        false => args.all("group").collect_set(),
    };
    let mut empty = Vec::new();
    let mut failed = BTreeMap::new();

    for group in named {
        let reason = match states.get(group) {
            None => {
                format!("{ERRORS}.GroupIdNotFoundException: Group '{group}' is not a share group.")
            }
            Some(None | Some(GroupState::Empty)) => {
                empty.push(group.to_owned());
                continue;
            }
            Some(Some(GroupState::Dead)) => {
                format!(
                    "java.lang.IllegalStateException: Share group '{group}' group state is DEAD."
                )
            }
            Some(_) => {
                format!("{ERRORS}.GroupNotEmptyException: Share group '{group}' is not EMPTY.")
            }
        };
        failed.insert(group.to_owned(), reason);
    }

    let (deleted, refused) = group_tools::delete(admin, &empty).await;
    failed.extend(refused);
    Ok(group_tools::print_deletion(
        "share",
        &deleted,
        &Vec::from_iter(failed),
    )?)
}
