//! Checks the mirrors that write to a cluster. They have no REST API, so their status topics are
//! read.
mod standby;

use super::{
    CheckError, Part, Problem, ServerGroup, members::MIRROR_SUFFIX, report::REPAIR_AWAITED,
    results::Outcome, server_groups, trace_summary,
};
use crate::doctor::{
    Diagnosis,
    Severity::{Broken, Warning},
};
use client::{
    Cluster, Consumer, Error, Topic, TopicPartition,
    consumer::{self, End, OnOutOfRange, Start},
};
use connect_api::status::Trace;
use serde_json::Value;
use std::{collections::BTreeMap, time::Duration};

/// Checks each mirror that has a status topic. Without any, the platform lacks this part.
pub(super) async fn check(cluster: &Cluster) -> Outcome {
    let mut has_mirror = false;
    let mut problems = Vec::new();

    let topics = cluster.all_topics().await?;
    for topic in &topics {
        if *topic.name == *copies::ledger::TOPIC {
            has_mirror = true;
            match Box::pin(standby::check(cluster, topic, &topics)).await {
                Ok(found) => problems.extend(found),
                Err(error) => {
                    problems.push(error.problem(Part::Mirrors, "mirrors that keep offsets"));
                }
            }
        }

        let Some(source) = source_of(&topic.name) else {
            continue;
        };
        has_mirror = true;

        // A mirror that cannot be checked must not hide the others.
        match check_mirror(cluster, source, topic).await {
            Ok(problem) => problems.extend(problem),
            Err(error) => problems.push(error.problem(Part::Mirrors, &subject(source))),
        }
    }
    Ok(has_mirror.then(|| problems.into()))
}

/// Returns the alias of the source cluster, if this is the status topic of a mirror.
fn source_of(topic: &str) -> Option<&str> {
    topic.strip_prefix("mm2-status.")?.strip_suffix(".internal")
}

async fn check_mirror(
    cluster: &Cluster,
    source: &str,
    topic: &Topic,
) -> Result<Option<Problem>, CheckError> {
    let statuses = Box::pin(statuses(cluster, topic)).await?;
    let groups = server_groups(cluster).await?;
    Ok(problem(source, &statuses, &groups))
}

/// Returns the latest status of each connector and task.
async fn statuses(cluster: &Cluster, topic: &Topic) -> Result<Vec<Value>, Error> {
    let mut latest = latest_values(cluster, topic).await?;
    latest.retain(|key, _| key.starts_with("status-task-") || key.starts_with("status-connector-"));
    Ok(latest
        .values()
        .map(|value| serde_json::from_slice(value).unwrap_or_default())
        .collect())
}

/// Reads a compacted topic.
async fn latest_values(
    cluster: &Cluster,
    topic: &Topic,
) -> Result<BTreeMap<String, Vec<u8>>, Error> {
    let starts = Vec::from_iter(topic.partitions.iter().map(|it| {
        (
            TopicPartition::new(topic.name.clone(), it.index),
            Start::Offset(0),
        )
    }));
    let mut latest = BTreeMap::new();
    let config = consumer::Config {
        on_out_of_range: OnOutOfRange::Earliest,
        allow_auto_create_topics: false,
        ..consumer::Config::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    consumer.assign(&starts, End::Latest).await?;

    while !consumer.is_finished() {
        let Some(batch) = consumer.poll(Duration::from_millis(100)).await? else {
            continue;
        };
        for record in batch.records() {
            let record = record?;
            let key = String::from_utf8_lossy(record.key.unwrap_or_default());
            latest.insert(key.into_owned(), record.value.unwrap_or_default().to_vec());
        }
    }
    Ok(latest)
}

fn subject(source: &str) -> String {
    format!("mirror from `{source}`")
}

/// Returns the most serious problem of the mirror from `source`.
pub(super) fn problem(source: &str, statuses: &[Value], groups: &[ServerGroup]) -> Option<Problem> {
    let diagnosis = if let Some(trace) = first_trace(statuses, "FAILED") {
        failure(trace)
    } else if !has_process(source, statuses, groups) {
        absence(source, statuses)
    } else {
        // A running task publishes a trace only while it is stuck.
        let reason = trace_summary(first_trace(statuses, "RUNNING")?);
        Diagnosis::new(
            Broken,
            format!("gets no work done: {reason}"),
            REPAIR_AWAITED,
        )
    };
    Some(Problem::of(Part::Mirrors, diagnosis.about(subject(source))))
}

fn first_trace<'a>(statuses: &'a [Value], state: &str) -> Option<&'a str> {
    statuses
        .iter()
        .filter(|status| status["state"] == state)
        .find_map(|status| status["trace"].as_str())
}

/// Whether the mirror's group has a member. A group without the default name is known by its
/// workers.
fn has_process(source: &str, statuses: &[Value], groups: &[ServerGroup]) -> bool {
    groups.iter().any(|group| {
        let mut workers = statuses
            .iter()
            .filter_map(|status| status["worker_id"].as_str());
        group.id.strip_suffix(MIRROR_SUFFIX) == Some(source)
            || workers.any(|worker| group.has_worker(worker))
    })
}

fn failure(trace: &str) -> Diagnosis {
    match Trace(trace).loss() {
        Some(loss) => Diagnosis::new(
            Broken,
            format!("has stopped at a loss of data: {}", trace_summary(loss)),
            "to go on without that data, start it with `--accept-loss`",
        ),
        None => Diagnosis::new(
            Broken,
            format!("has failed: {}", trace_summary(trace)),
            "remove the cause, and start it again",
        ),
    }
}

fn absence(source: &str, statuses: &[Value]) -> Diagnosis {
    // A mirror that is stopped in order gives up its tasks.
    let has_crashed = statuses.iter().any(|status| status["state"] == "RUNNING");
    let severity = if has_crashed { Broken } else { Warning };

    let next_step = format!(
        "start it again; after a cutover, `mainstem topic delete mm2-status.{source}.internal \
         --yes` ends this finding and keeps its offsets"
    );
    Diagnosis::new(severity, "does not run", next_step)
}
