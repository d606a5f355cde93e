//! `--reset-offsets`: moves the offsets of input topics, and can delete the internal topics with
//! that.
use super::{delete, description, execution, input_partitions, print_error};
use crate::{
    Outcome, Stop,
    consumer_groups::reset::{self, check_partitions, partitions},
    errors,
    options::Arguments,
};
use ::client::{
    Admin, ErrorCode, TopicPartition,
    admin::{GroupState, StreamsGroupDescription},
};
use base::CollectOrdered;
use inspect::offset_reset::{self, OffsetKind, Offsets};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
};
use terminal::ForPeople;

pub(super) async fn reset(args: &Arguments, admin: &Admin, groups: &[String]) -> Outcome {
    let mut new_offsets = BTreeMap::new();
    for id in groups {
        new_offsets.insert(id.clone(), reset_one(args, admin, id).await?);
    }
    if args.has("export") {
        return reset::print(args, &new_offsets);
    }

    let out = &mut ForPeople::stdout();
    if !new_offsets.is_empty() {
        write!(
            out,
            "\n{:30} {:30} {:10} {:15}",
            "GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"
        )?;
    }

    for (group, offsets) in &new_offsets {
        for (at, offset) in offsets {
            write!(
                out,
                "\n{group:30} {:30} {:<10} {:<15}",
                &*at.topic, at.partition, offset
            )?;
        }
    }
    Ok(writeln!(out)?)
}

async fn reset_one(args: &Arguments, admin: &Admin, id: &str) -> Result<Offsets, Stop> {
    // An application can be given offsets before its first start.
    let group = match description(admin, id).await {
        Ok(group) => Some(group),
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => None,
        Err(error) => return Err(execution(&error)),
    };
    let state = group.as_ref().map_or(GroupState::Dead, |group| group.state);

    if !matches!(state, GroupState::Empty | GroupState::Dead) {
        print_error(&format!(
            "Assignments can only be reset if the group '{id}' is inactive, but the current state \
             is {state}."
        ))?;
        return Ok(Offsets::new());
    }

    let Some(wanted) = scope(args, admin, id).await? else {
        print_error(&format!(
            "One or more topics are not part of the group '{id}'."
        ))?;
        return Ok(Offsets::new());
    };

    let offsets = reset::new_offsets(args, admin, id, wanted).await?;

    if args.has("execute") {
        offset_reset::commit(admin, id, OffsetKind::Committed, &offsets).await?;
        if let Some(group) = &group {
            delete_internal_topics(args, admin, group).await?;
        }
    }
    Ok(offsets)
}

/// Returns the partitions to reset, or `None` if the group has no offset for one that was named.
async fn scope(
    args: &Arguments,
    admin: &Admin,
    id: &str,
) -> Result<Option<BTreeSet<TopicPartition>>, Stop> {
    if args.has("all-input-topics") {
        return input_partitions(admin, id).await.map(Some);
    }
    if !args.has("input-topic") && !args.has("from-file") {
        return Err(args.usage_error(
            "One of the reset scopes should be defined: --all-input-topics, --input-topic.",
        ));
    }

    let mut wanted = BTreeSet::new();
    for topic in args.all("input-topic") {
        wanted.extend(partitions(args, admin, topic).await?);
    }

    check_partitions(admin, &wanted).await?;
    let committed = admin.group_offsets(id).await?;
    Ok(wanted
        .iter()
        .all(|at| committed.contains_key(at))
        .then_some(wanted))
}

async fn delete_internal_topics(
    args: &Arguments,
    admin: &Admin,
    group: &StreamsGroupDescription,
) -> Outcome {
    let topics = match args.has("delete-all-internal-topics") {
        true => delete::internal_topics(group)?,
        false => args
            .all("delete-internal-topic")
            .map(str::to_owned)
            .collect_set(),
    };

    let reason = match delete::delete_topics(admin, &topics).await.first() {
        None => return Ok(()),
        Some((_, error)) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
            "because the topics do not exist.".to_owned()
        }
        Some((_, error)) => format!("due to {}", errors::exception(error)),
    };
    Ok(print_error(&format!(
        "Deleting internal topics for group '{}' failed {reason}",
        group.group_id
    ))?)
}
