//! Pure: which topics of its own an application needs, and with how many partitions.
//!
//! A repartition topic has as many partitions as the largest of the topics that are read before it.
//! Topics whose records meet in a store must have equal numbers, because a task reads the same
//! partition of each. A changelog has one for each task. Names and settings are those of Kafka
//! Streams, so that an application can move from Java with its topics.

use crate::processing::topology::{Changelog, Subtopology};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// The number of partitions of each topic.
pub(crate) type Partitions = BTreeMap<Arc<str>, i32>;

/// A topic that belongs to the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InternalTopic {
    pub(crate) name: Arc<str>,
    pub(crate) partitions: i32,
    pub(crate) configs: Vec<(&'static str, String)>,
}

/// The topics of an application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Topics {
    /// Those that it owns.
    pub(crate) own: Vec<InternalTopic>,
    /// Those that its tasks read, its own among them.
    pub(crate) inputs: Partitions,
}

/// Plans the topics of an application. `existing` has the topics that the cluster has now.
///
/// The error names everything that does not fit.
pub(crate) fn plan(parts: &[Subtopology], existing: &Partitions) -> Result<Topics, Vec<String>> {
    let sources: BTreeSet<&Arc<str>> = parts.iter().flat_map(|part| &part.sources).collect_set();
    let missing = sources
        .iter()
        .filter(|topic| !existing.contains_key(**topic));
    let problems: Vec<String> = missing
        .map(|topic| format!("the input topic `{topic}` does not exist"))
        .collect();
    if !problems.is_empty() {
        return Err(problems);
    }

    let mut known: Partitions = sources
        .into_iter()
        .map(|topic| (Arc::clone(topic), existing[topic]))
        .collect_map();
    let mut problems = Vec::new();
    count_repartitions(parts, &mut known, &mut problems);
    for group in parts.iter().flat_map(|part| &part.copartitioned) {
        problems.extend(align(group, parts, &mut known));
    }

    let mut topics = Topics {
        own: Vec::new(),
        inputs: known,
    };
    for part in parts {
        let tasks = part
            .inputs()
            .filter_map(|topic| topics.inputs.get(topic))
            .max()
            .copied()
            .unwrap_or(0);

        for repartition in &part.repartition_sources {
            let partitions = topics.inputs.get(&repartition.topic).copied().unwrap_or(0);
            topics.own.push(InternalTopic {
                name: Arc::clone(&repartition.topic),
                partitions,
                configs: repartition_configs(),
            });
        }

        topics
            .own
            .extend(part.changelogs.iter().map(|changelog| InternalTopic {
                name: Arc::clone(&changelog.topic),
                partitions: tasks,
                configs: changelog_configs(changelog),
            }));
    }

    for topic in &topics.own {
        if let Some(found) = existing
            .get(&topic.name)
            .filter(|found| **found != topic.partitions)
        {
            problems.push(format!(
                "`{}` has {found} partitions and needs {}; delete the application's topics and \
                 its state to begin anew",
                topic.name, topic.partitions
            ));
        }
    }

    if problems.is_empty() {
        Ok(topics)
    } else {
        Err(problems)
    }
}

/// Finds the numbers for repartition topics, of which each may depend on others.
fn count_repartitions(parts: &[Subtopology], known: &mut Partitions, problems: &mut Vec<String>) {
    let mut left: Vec<_> = parts
        .iter()
        .flat_map(|part| &part.repartition_sources)
        .collect();

    // Topics whose writers read topics that are not counted yet have to wait. Those of a join by a
    // foreign key wait for each other, so in the end the topics that are known must do.
    let mut needs_all_inputs = true;
    while !left.is_empty() {
        let before = left.len();
        left.retain(|repartition| {
            let given = repartition
                .partitions
                .map(|given| i32::try_from(given).unwrap_or(i32::MAX));
            let writers = parts
                .iter()
                .filter(|part| part.repartition_sinks.contains(&repartition.topic));
            let counted = || {
                let counts: Vec<Option<i32>> = writers
                    .flat_map(Subtopology::inputs)
                    .map(|topic| known.get(topic).copied())
                    .collect();
                if needs_all_inputs && counts.contains(&None) {
                    None
                } else {
                    counts.into_iter().flatten().max()
                }
            };

            let Some(partitions) = given.or_else(counted) else {
                return true;
            };
            known.insert(Arc::clone(&repartition.topic), partitions);
            needs_all_inputs = true;
            false
        });

        if left.len() < before {
            continue;
        }
        if !needs_all_inputs {
            let topics = left.iter().map(|repartition| {
                format!(
                    "nothing tells how many partitions `{}` needs; set a number",
                    repartition.topic
                )
            });
            problems.extend(topics);
            return;
        }
        needs_all_inputs = false;
    }
}

/// Gives the topics of a group the same number of partitions. Returns what stands against it.
fn align(
    group: &BTreeSet<Arc<str>>,
    parts: &[Subtopology],
    known: &mut Partitions,
) -> Option<String> {
    let is_free = |topic: &Arc<str>| {
        let mut repartitions = parts.iter().flat_map(|part| &part.repartition_sources);
        repartitions
            .any(|repartition| repartition.topic == *topic && repartition.partitions.is_none())
    };
    let fixed: BTreeMap<&Arc<str>, i32> = group
        .iter()
        .filter(|topic| !is_free(topic))
        .filter_map(|topic| Some((topic, *known.get(topic)?)))
        .collect_map();
    let numbers: BTreeSet<i32> = fixed.values().copied().collect_set();

    if numbers.len() > 1 {
        let counts: Vec<String> = fixed
            .iter()
            .map(|(topic, count)| format!("`{topic}` has {count}"))
            .collect();
        return Some(format!(
            "topics that are joined need equal numbers of partitions: {}; repartition one of them",
            counts.join(", ")
        ));
    }

    let largest = || {
        group
            .iter()
            .filter_map(|topic| known.get(topic))
            .max()
            .copied()
    };

    let number = numbers.first().copied().or_else(largest)?;
    for topic in group.iter().filter(|topic| is_free(topic)) {
        known.insert(Arc::clone(topic), number);
    }
    None
}

fn repartition_configs() -> Vec<(&'static str, String)> {
    // Records are deleted when they were processed, however long that takes.
    vec![
        ("cleanup.policy", "delete".to_owned()),
        ("message.timestamp.type", "CreateTime".to_owned()),
        ("retention.ms", "-1".to_owned()),
        ("segment.bytes", (50 << 20).to_string()),
    ]
}

fn changelog_configs(changelog: &Changelog) -> Vec<(&'static str, String)> {
    let policy = if changelog.retention.is_some() {
        "compact,delete"
    } else {
        "compact"
    };
    let mut configs = vec![
        ("cleanup.policy", policy.to_owned()),
        ("message.timestamp.type", "CreateTime".to_owned()),
    ];
    configs.extend(
        changelog
            .retention
            .map(|retention| ("retention.ms", millis(retention))),
    );
    configs.extend(
        changelog
            .compaction_lag
            .map(|lag| ("min.compaction.lag.ms", millis(lag))),
    );
    configs
}

fn millis(time: Duration) -> String {
    i64::try_from(time.as_millis())
        .unwrap_or(i64::MAX)
        .to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{JoinWindows, StreamJoined, Tumbling, prelude::*, serde::Str};

    fn existing(topics: &[(&str, i32)]) -> Partitions {
        topics
            .iter()
            .map(|(topic, partitions)| (Arc::from(*topic), *partitions))
            .collect()
    }

    /// Orders by customer, joined with payments, counted in windows.
    fn parts() -> Vec<Subtopology> {
        let builder = StreamsBuilder::new();
        let read = |topic| builder.stream(topic, Consumed::with(Str, Str));
        let minute = Duration::from_secs(60);
        let joined = StreamJoined::with(Str, Str, Str).name("paid");
        read("orders")
            .select_key(|_, order| order.clone())
            .join_stream(
                &read("payments"),
                JoinWindows::of(minute),
                joined,
                |_, order, _| order.clone(),
            )
            .group_by_key(Grouped::with(Str, Str))
            .windowed_by(Tumbling::of(minute))
            .count(Materialized::named("counts"));
        builder.build().unwrap().subtopologies("app")
    }

    #[test]
    fn a_repartition_topic_fits_the_topic_that_it_is_joined_with() {
        let topics = plan(&parts(), &existing(&[("orders", 3), ("payments", 8)])).unwrap();
        let own = |name: &str| {
            topics
                .own
                .iter()
                .find(|topic| &*topic.name == name)
                .unwrap()
        };
        assert_eq!(own("app-paid-left-repartition").partitions, 8);

        let counts = own("app-counts-changelog");
        assert_eq!(counts.partitions, 8);
        assert!(
            counts
                .configs
                .contains(&("cleanup.policy", "compact,delete".to_owned()))
        );
        assert_eq!(topics.inputs[&Arc::from("orders")], 3);
    }

    #[test]
    fn topics_of_a_join_by_a_foreign_key_fit_the_tables() {
        let builder = StreamsBuilder::new();
        let table =
            |topic| builder.table(topic, Consumed::with(Str, Str), Materialized::named(topic));
        table("people").named("homes").join_foreign(
            &table("cities"),
            |_, city| Some(city.clone()),
            Materialized::named("homes").values(Str),
            |_, city| city.clone(),
        );

        let parts = builder.build().unwrap().subtopologies("app");
        let topics = plan(&parts, &existing(&[("people", 3), ("cities", 8)])).unwrap();
        let counts = topics
            .inputs
            .iter()
            .map(|(topic, count)| (&**topic, *count));
        let expected = [
            ("app-homes-subscription-registration-topic", 8),
            ("app-homes-subscription-response-topic", 3),
            ("cities", 8),
            ("people", 3),
        ];
        assert_eq!(counts.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn what_does_not_fit_is_named() {
        #[track_caller]
        fn check(parts: &[Subtopology], topics: &[(&str, i32)], expected: &str) {
            let problems = plan(parts, &existing(topics)).unwrap_err().join("; ");
            assert!(problems.contains(expected), "{problems}");
        }
        check(
            &parts(),
            &[("orders", 3)],
            "the input topic `payments` does not exist",
        );
        let grown = [("orders", 3), ("payments", 9), ("app-counts-changelog", 8)];
        check(
            &parts(),
            &grown,
            "`app-counts-changelog` has 8 partitions and needs 9",
        );

        let builder = StreamsBuilder::new();
        let read = |topic| builder.stream(topic, Consumed::with(Str, Str));
        let joined = StreamJoined::with(Str, Str, Str).name("both");
        let windows = JoinWindows::of(Duration::from_secs(1));
        read("left").join_stream(&read("right"), windows, joined, |_, left, _| left.clone());
        let parts = builder.build().unwrap().subtopologies("app");
        check(
            &parts,
            &[("left", 2), ("right", 4)],
            "`left` has 2, `right` has 4",
        );
    }
}
