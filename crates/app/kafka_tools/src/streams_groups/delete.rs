//! `--delete`: deletes empty streams groups, and on request their internal topics.
use super::{description, listings, print_error, subtopologies};
use crate::{Outcome, errors, group_tools, options::Arguments, render::join};
use ::client::{
    Admin, Error,
    admin::{GroupState, StreamsGroupDescription, TopicRef},
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
};
use terminal::ForPeople;

pub(super) async fn delete(args: &Arguments, admin: &Admin, groups: Vec<String>) -> Outcome {
    let listed = listings(admin, Vec::new()).await?.into_iter();
    let states: BTreeMap<String, Option<GroupState>> = listed
        .map(|group| (group.group_id, group.state))
        .collect_map();
    let mut empty = Vec::new();
    let mut failed = BTreeMap::new();
    let mut topics = BTreeMap::new();

    for group in groups.into_iter().collect_set() {
        if let Some(reason) = obstacle(&group, states.get(&group).copied()) {
            failed.insert(group, reason);
            continue;
        }
        if args.has("delete-all-internal-topics") {
            topics.insert(
                group.clone(),
                internal_topics(&description(admin, &group).await?)?,
            );
        }
        empty.push(group);
    }

    let (deleted, refused) = group_tools::delete(admin, &empty).await;
    failed.extend(refused);
    topics.retain(|group, topics| !topics.is_empty() && !failed.contains_key(group));
    let mut topic_failures = BTreeMap::new();
    for (group, topics) in &topics {
        for (topic, error) in delete_topics(admin, topics).await {
            writeln!(
                ForPeople::stdout(),
                "Failed to delete internal topic: {topic}"
            )?;
            topic_failures.entry(group).or_insert(error);
        }
    }

    print_groups(&deleted, &failed)?;
    let out = &mut ForPeople::stdout();
    if !topic_failures.is_empty() {
        writeln!(out, "Deletion of some associated internal topics failed:")?;
        for (group, error) in topic_failures {
            let reason = errors::exception(&error);
            writeln!(
                out,
                "* Internal topics of the streams group '{group}' could not be deleted due to: \
                 {reason}"
            )?;
        }
    } else if !topics.is_empty() {
        let groups = join(topics.keys(), "', '");
        writeln!(
            out,
            "Deletion of associated internal topics of the streams groups ('{groups}') was \
             successful."
        )?;
    }
    Ok(())
}

/// Returns why a group with this listed state cannot be deleted, as Kafka's exception.
fn obstacle(group: &str, state: Option<Option<GroupState>>) -> Option<String> {
    match state {
        Some(None | Some(GroupState::Empty)) => None,
        Some(Some(_)) => Some(format!(
            "org.apache.kafka.common.errors.GroupNotEmptyException: Streams group '{group}' is \
             not EMPTY."
        )),
        None => Some(format!(
            "java.lang.IllegalArgumentException: Group '{group}' does not exist or is not a \
             streams group."
        )),
    }
}

fn print_groups(deleted: &[String], failed: &BTreeMap<String, String>) -> io::Result<()> {
    let out = &mut ForPeople::stdout();
    let names = join(deleted, "', '");
    if failed.is_empty() {
        return writeln!(
            out,
            "Deletion of requested streams groups ('{names}') was successful."
        );
    }

    writeln!(out, "\nError: Deletion of some streams groups failed:")?;
    for (group, reason) in failed {
        writeln!(
            out,
            "* Group '{group}' could not be deleted due to: {reason}"
        )?;
    }

    if !deleted.is_empty() {
        writeln!(
            out,
            "\nThese streams groups were deleted successfully: '{names}'."
        )?;
    }
    Ok(())
}

/// Returns the repartition and changelog topics that are the group's own. Says so of those that it
/// leaves out, unless they are input topics too.
pub(super) fn internal_topics(group: &StreamsGroupDescription) -> io::Result<BTreeSet<String>> {
    let inputs: BTreeSet<&String> = subtopologies(group)
        .flat_map(|part| &part.source_topics)
        .collect_set();
    let named = subtopologies(group).flat_map(|part| {
        part.repartition_source_topics
            .iter()
            .chain(&part.state_changelog_topics)
    });
    let id = &group.group_id;
    let mut own = BTreeSet::new();

    for topic in named
        .map(|topic| &topic.name)
        .filter(|topic| !inputs.contains(topic))
    {
        if is_named_by_streams(topic, id) {
            own.insert(topic.clone());
        } else {
            print_error(&format!(
                "The internal topic '{topic}' is not inferred as internal and thus will not be \
                 deleted with the group '{id}'."
            ))?;
        }
    }
    Ok(own)
}

fn is_named_by_streams(topic: &str, application: &str) -> bool {
    let ends = |name: &str, endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
    let numbered = topic
        .strip_suffix("-topic")
        .map(|name| name.trim_end_matches(|c: char| c.is_ascii_digit()));
    let joins = [
        "-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-",
        "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-",
    ];
    let named = [
        "-changelog",
        "-repartition",
        "-subscription-registration-topic",
        "-subscription-response-topic",
    ];
    topic
        .strip_prefix(application)
        .is_some_and(|rest| rest.starts_with('-'))
        && (ends(topic, &named) || numbered.is_some_and(|name| ends(name, &joins)))
}

/// Returns the topics that could not be deleted.
pub(super) async fn delete_topics(
    admin: &Admin,
    topics: &BTreeSet<String>,
) -> Vec<(String, Error)> {
    let names: Vec<TopicRef> = topics.iter().map(|topic| topic.as_str().into()).collect();
    let failure = |(topic, result)| match (topic, result) {
        (TopicRef::Name(name), Err(error)) => Some((name, error)),
        _ => None,
    };
    admin
        .delete_topics(&names)
        .await
        .into_iter()
        .filter_map(failure)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_topics_with_the_names_that_streams_gives_are_deleted() {
        for (topic, expected) in [
            ("app-counts-changelog", true),
            ("app-words-repartition", true),
            ("app-albums-subscription-response-topic", true),
            (
                "app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic",
                true,
            ),
            ("apple-counts-changelog", false),
            ("app-orders", false),
            ("app-7-topic", false),
        ] {
            assert_eq!(is_named_by_streams(topic, "app"), expected, "{topic}");
        }
    }
}
