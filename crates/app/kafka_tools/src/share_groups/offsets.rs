//! Resets and deletes the start offsets of a share group.
use crate::{
    Outcome, Stop,
    consumer_groups::reset,
    errors,
    group_tools::print_error,
    options::Arguments,
    render::{join, width},
};
use ::client::{
    Admin, ErrorCode, TopicPartition,
    admin::{DescribeGroupsOptions, GroupState, OffsetsOf, ShareGroupOffset},
};
use base::CollectOrdered;
use inspect::offset_reset::{self, OffsetKind, Offsets, Target};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
};
use terminal::ForPeople;

const SCOPES: &[&str] = &["all-topics", "from-file", "topic"];
const SCENARIOS: &[&str] = &[
    "from-file",
    "to-current",
    "to-datetime",
    "to-earliest",
    "to-latest",
    "to-offset",
];

pub(super) fn check_reset(args: &Arguments) -> Outcome {
    let refuse = |what: &str| Err(args.usage_error(format!("Option [reset-offsets] {what}")));
    match args.count(&["dry-run", "execute"]) {
        0 => return refuse("takes the option: [execute] or [dry-run]"),
        2 => return refuse("only accepts one of [execute] and [dry-run]"),
        _ if !args.has("group") => return refuse("takes the option: [group]"),
        _ => {}
    }
    for choices in [SCOPES, SCENARIOS] {
        let Some(first) = choices.iter().position(|name| args.has(name)) else {
            let list = join(choices.iter().map(|name| format!("[{name}]")), ", ");
            return refuse(&format!("takes one of these options: {list}"));
        };
        args.forbid(choices[first], &choices[first + 1..])?;
    }
    Ok(())
}

pub(super) async fn start_offsets(
    admin: &Admin,
    group: &str,
) -> Result<BTreeMap<TopicPartition, ShareGroupOffset>, Stop> {
    let all = OffsetsOf {
        group: group.to_owned(),
        partitions: None,
    };
    let listed = admin.list_share_group_offsets(&[all]).await.only()?;
    for (at, error) in &listed.failed {
        complain!(
            "WARN Skipping the offset of {}-{}: {}",
            at.topic,
            at.partition,
            errors::message(error)
        );
    }
    Ok(listed.offsets)
}

pub(super) async fn reset(args: &Arguments, admin: &Admin) -> Outcome {
    let group = args.require("group")?;
    let refuse = |message: &str| {
        complain!("{message}");
        Err(Stop::Quietly(1))
    };
    match admin
        .describe_share_groups(&[group.to_owned()], DescribeGroupsOptions::default())
        .await
        .only()
    {
        Ok(found) if matches!(found.state, GroupState::Empty | GroupState::Dead) => {}
        Ok(_) => return refuse(&format!("Share group '{group}' is not empty.")),
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {}
        Err(error) => return refuse(&errors::message(&error)),
    }

    let offsets = new_offsets(args, admin, group).await?;
    if args.has("execute") {
        offset_reset::commit(admin, group, OffsetKind::ShareStart, &offsets).await?;
    }

    let by_group = (!offsets.is_empty()).then(|| (group.to_owned(), offsets));
    reset::print(args, &by_group.into_iter().collect_map())
}

async fn new_offsets(args: &Arguments, admin: &Admin, group: &str) -> Result<Offsets, Stop> {
    let current = match args.has("all-topics") || args.has("to-current") {
        true => start_offsets(admin, group).await?,
        false => BTreeMap::new(),
    };
    let mut wanted = BTreeSet::new();
    for topic in args.all("topic") {
        wanted.extend(reset::partitions(args, admin, topic).await?);
    }
    if args.has("all-topics") {
        wanted.extend(current.keys().cloned());
    }

    reset::check_partitions(admin, &wanted).await?;
    if !args.has("to-current") {
        return reset::new_offsets(args, admin, group, wanted).await;
    }

    let current = current
        .into_iter()
        .map(|(at, offset)| (at, offset.start_offset))
        .collect_map();
    reset::resolve(admin, &wanted, &current, &Target::Current).await
}

pub(super) async fn delete(args: &Arguments, admin: &Admin) -> Outcome {
    let topics: BTreeSet<String> = args.all("topic").map(str::to_owned).collect_set();
    let results = admin
        .delete_share_group_offsets(args.require("group")?, &Vec::from_iter(topics))
        .await;
    let results: BTreeMap<String, _> = results.into_iter().collect_map();
    if let Some(error) = results.values().find_map(|result| result.as_ref().err()) {
        match error.code() {
            Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
            }
            Some(
                ErrorCode::INVALID_GROUP_ID
                | ErrorCode::GROUP_ID_NOT_FOUND
                | ErrorCode::GROUP_AUTHORIZATION_FAILED
                | ErrorCode::NON_EMPTY_GROUP,
            ) => print_error(&errors::message(error))?,
            _ => print_error(&format!(
                "Encounter some unknown error: {}",
                errors::exception(error)
            ))?,
        }
    }

    let out = &mut ForPeople::stdout();
    let width = width(15, results.keys().map(String::as_str));
    write!(out, "\n{:width$} STATUS", "TOPIC")?;
    for (topic, result) in &results {
        match result {
            Ok(()) => write!(out, "\n{topic:width$} Successful")?,
            Err(error) => write!(out, "\n{topic:width$} Error: {}", errors::message(error))?,
        }
    }
    Ok(writeln!(out)?)
}
