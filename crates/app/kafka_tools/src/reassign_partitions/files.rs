//! The JSON files of the tool.
use super::{Assignment, Directories};
use crate::{Stop, render::join};
use ::client::{TopicPartition, admin::PartitionReplica};
use base::{CollectOrdered, NodeId};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Reads the file of `--topics-to-move-json-file`.
pub(super) fn topics(text: &str) -> Result<BTreeSet<String>, Stop> {
    let mut topics = BTreeSet::new();
    let mut twice = BTreeSet::new();
    for entry in entries(text, "topics")? {
        let name = entry.get("topic").and_then(Value::as_str);
        let name =
            name.ok_or_else(|| Stop::Failed(format!("Expected a topic, received {entry}")))?;
        if !topics.insert(name.to_owned()) {
            twice.insert(name.to_owned());
        }
    }

    if !twice.is_empty() {
        let twice = join(twice, ", ");
        return Err(Stop::Failed(format!(
            "List of topics to reassign contains duplicate entries: [{twice}]"
        )));
    }
    Ok(topics)
}

/// Reads the file of `--reassignment-json-file`, also with partitions that are named more than
/// once.
pub(super) fn assignment(text: &str) -> Result<Vec<(TopicPartition, Vec<NodeId>)>, Stop> {
    entries(text, "partitions")?.iter().map(partition).collect()
}

/// Reads the file of `--reassignment-json-file`, and refuses what cannot be carried out.
pub(super) fn whole_assignment(text: &str) -> Result<Assignment, Stop> {
    let list = assignment(text)?;
    if list.is_empty() {
        return Err(Stop::failed("Partition reassignment list cannot be empty"));
    }
    if list.iter().any(|(_, replicas)| replicas.is_empty()) {
        return Err(Stop::failed("Partition replica list cannot be empty"));
    }

    let mut found = BTreeMap::new();
    let mut twice = BTreeSet::new();
    let mut repeated = Vec::new();
    for (at, replicas) in list {
        let again = replicas
            .iter()
            .enumerate()
            .filter(|(place, id)| replicas[..*place].contains(id));
        let again: BTreeSet<NodeId> = again.map(|(_, id)| *id).collect_set();
        if !again.is_empty() {
            repeated.push(format!(
                "{at} contains multiple entries for {}",
                join(again, ",")
            ));
        }
        if found.insert(at.clone(), replicas).is_some() {
            twice.insert(at);
        }
    }

    if !twice.is_empty() {
        let twice = join(twice, ",");
        return Err(Stop::Failed(format!(
            "Partition reassignment contains duplicate topic partitions: {twice}"
        )));
    }

    if !repeated.is_empty() {
        let repeated = repeated.join(". ");
        return Err(Stop::Failed(format!(
            "Partition replica lists may not contain duplicate entries: {repeated}"
        )));
    }
    Ok(found)
}

/// The list of this name. Without it, the file says nothing.
fn entries(text: &str, name: &str) -> Result<Vec<Value>, Stop> {
    let mut json: Value = serde_json::from_str(text)
        .map_err(|error| Stop::Failed(format!("The input string is not a valid JSON: {error}")))?;
    if !json.is_object() {
        return Err(Stop::Failed(format!(
            "Expected JSON object, received {json}"
        )));
    }

    match json.get("version").map(Value::as_i64) {
        None | Some(Some(1)) => {}
        _ => {
            return Err(Stop::Failed(format!(
                "Not supported version field value {}",
                json["version"]
            )));
        }
    }

    match json.get_mut(name).map(Value::take) {
        None => Ok(Vec::new()),
        Some(Value::Array(entries)) => Ok(entries),
        Some(other) => Err(Stop::Failed(format!(
            "Expected JSON array, received {other}"
        ))),
    }
}

fn partition(entry: &Value) -> Result<(TopicPartition, Vec<NodeId>), Stop> {
    let number = |value: &Value| i32::try_from(value.as_i64()?).ok();
    let read = || {
        let at = TopicPartition::new(
            entry.get("topic")?.as_str()?,
            number(entry.get("partition")?)?,
        );
        let replicas = entry.get("replicas")?.as_array()?.iter();
        Some((
            at,
            replicas
                .map(|id| number(id).map(NodeId))
                .collect::<Option<Vec<_>>>()?,
        ))
    };

    let (at, replicas) = read().ok_or_else(|| {
        Stop::Failed(format!(
            "Expected a topic, a partition and its replicas, received {entry}"
        ))
    })?;
    let Some(directories) = entry.get("log_dirs") else {
        return Ok((at, replicas));
    };

    let directories = directories
        .as_array()
        .ok_or_else(|| Stop::Failed(format!("Expected JSON array, received {directories}")))?;
    if directories.len() != replicas.len() {
        let replicas = join(replicas, ", ");
        let directories = join(directories, ", ");
        return Err(Stop::Failed(format!(
            "Size of replicas list [{replicas}] is different from size of log dirs list \
             [{directories}] for partition {at}"
        )));
    }

    match directories.iter().find(|directory| !directory.is_string()) {
        Some(directory) => Err(Stop::Failed(format!(
            "Expected a log directory or \"any\" for partition {at}, received {directory}"
        ))),
        None => Ok((at, replicas)),
    }
}

/// Reads the log directories that the file of `--reassignment-json-file` names.
pub(super) fn directories(text: &str) -> Result<Directories, Stop> {
    let mut directories = Directories::new();
    for entry in entries(text, "partitions")? {
        let (at, replicas) = partition(&entry)?;
        let paths = entry
            .get("log_dirs")
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);

        for (broker, path) in replicas
            .into_iter()
            .zip(paths)
            .filter(|(_, path)| *path != "any")
        {
            directories.insert(
                PartitionReplica {
                    partition: at.clone(),
                    broker,
                },
                path.to_owned(),
            );
        }
    }
    Ok(directories)
}

/// Writes a file for `--reassignment-json-file`, in one line.
pub(super) fn write(assignment: &Assignment) -> String {
    let partitions: Vec<Value> = assignment
        .iter()
        .map(|(at, replicas)| {
            json!({
                "topic": &*at.topic,
                "partition": at.partition,
                "replicas": replicas.iter().map(|id| id.0).collect::<Vec<_>>(),
                "log_dirs": vec!["any"; replicas.len()],
            })
        })
        .collect();
    json!({ "version": 1, "partitions": partitions }).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check<T: std::fmt::Debug>(found: Result<T, Stop>, expected: &str, text: &str) {
        assert_eq!(found.unwrap_err().message(), expected, "{text}");
    }

    #[test]
    fn an_assignment_is_read_as_it_was_written() {
        let text = r#"{"version":1,"partitions":[{"topic":"bar","partition":0,"replicas":[7,8],"log_dirs":["any","any"]},{"topic":"foo","partition":1,"replicas":[4],"log_dirs":["any"]}]}"#;
        let read = whole_assignment(text).unwrap();
        assert_eq!(read[&TopicPartition::new("bar", 0)], [NodeId(7), NodeId(8)]);
        assert_eq!(write(&read), text);
    }

    #[test]
    fn topics_are_read_or_refused() {
        let read =
            topics(r#"{"topics": [{"topic": "foo"}, {"topic": "bar"}], "version": 1}"#).unwrap();
        assert_eq!(read, ["bar", "foo"].map(str::to_owned).into());
        for (text, expected) in [
            (
                r#"{"topics": [{"topic": "foo"}, {"topic": "foo"}]}"#,
                "List of topics to reassign contains duplicate entries: [foo]",
            ),
            (r#"{"topics": [{}]}"#, "Expected a topic, received {}"),
            (r#"{"topics": 1}"#, "Expected JSON array, received 1"),
            ("[]", "Expected JSON object, received []"),
            (r#"{"version": 2}"#, "Not supported version field value 2"),
        ] {
            check(topics(text), expected, text);
        }
    }

    #[test]
    fn what_cannot_be_carried_out_is_refused() {
        for (partitions, expected) in [
            ("", "Partition reassignment list cannot be empty"),
            (
                r#"{"topic":"a","partition":0,"replicas":[]}"#,
                "Partition replica list cannot be empty",
            ),
            (
                r#"{"topic":"a","partition":0,"replicas":[1]},{"topic":"a","partition":0,"replicas":[2]}"#,
                "Partition reassignment contains duplicate topic partitions: a-0",
            ),
            (
                r#"{"topic":"a","partition":0,"replicas":[1,2,1]}"#,
                "Partition replica lists may not contain duplicate entries: a-0 contains \
                 multiple entries for 1",
            ),
            (
                r#"{"topic":"a","partition":0,"replicas":["1"]}"#,
                r#"Expected a topic, a partition and its replicas, received {"topic":"a","partition":0,"replicas":["1"]}"#,
            ),
            (
                r#"{"topic":"a","partition":0,"replicas":[1,2],"log_dirs":["any"]}"#,
                r#"Size of replicas list [1, 2] is different from size of log dirs list ["any"] for partition a-0"#,
            ),
            (
                r#"{"topic":"a","partition":0,"replicas":[1],"log_dirs":[7]}"#,
                r#"Expected a log directory or "any" for partition a-0, received 7"#,
            ),
        ] {
            check(
                whole_assignment(&format!(r#"{{"partitions":[{partitions}]}}"#)),
                expected,
                partitions,
            );
        }
    }
}
