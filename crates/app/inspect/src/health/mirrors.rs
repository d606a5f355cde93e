//! Checks the mirrors that write to a cluster. They have no REST API, so their status topics are read.
use super::{
    CheckError, Part, Problem, ServerGroup, connectors::LOSS_ADVICE, members::MIRROR_SUFFIX,
    results::Outcome, server_groups, trace_summary,
};
use crate::doctor::Severity::{Broken, Warning};
use client::{
    Cluster, Consumer, Error, Topic, TopicPartition,
    consumer::{self, End, OnOutOfRange, Start},
};
use serde_json::Value;
use std::{collections::BTreeMap, time::Duration};

pub(super) async fn check(cluster: &Cluster) -> Outcome {
    let mut problems: Option<Vec<Problem>> = None;
    for topic in cluster.all_topics().await? {
        let source = topic
            .name
            .strip_prefix("mm2-status.")
            .and_then(|rest| rest.strip_suffix(".internal"));
        let Some(source) = source else { continue };
        let found = async {
            Ok(problem(
                source,
                &Box::pin(statuses(cluster, &topic)).await?,
                &server_groups(cluster).await?,
            ))
        };
        let unknown = |error: CheckError| Some(error.problem(Part::Mirrors, &subject(source)));
        let found = found.await.unwrap_or_else(unknown);
        problems.get_or_insert_default().extend(found);
    }
    Ok(problems.map(Into::into))
}

/// Returns the latest status of each connector and task.
async fn statuses(cluster: &Cluster, topic: &Topic) -> Result<Vec<Value>, Error> {
    let starts = Vec::from_iter(topic.partitions.iter().map(|it| {
        (
            TopicPartition::new(topic.name.clone(), it.index),
            Start::Offset(0),
        )
    }));
    let mut latest = BTreeMap::<String, Value>::new();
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
            if key.starts_with("status-task-") || key.starts_with("status-connector-") {
                latest.insert(
                    key.into_owned(),
                    serde_json::from_slice(record.value.unwrap_or_default()).unwrap_or_default(),
                );
            }
        }
    }
    Ok(latest.into_values().collect())
}

fn subject(source: &str) -> String {
    format!("mirror from `{source}`")
}

pub(super) fn problem(source: &str, statuses: &[Value], groups: &[ServerGroup]) -> Option<Problem> {
    let problem = |severity, what: &str, next_step: &str| {
        Some(Problem::new(
            Part::Mirrors,
            severity,
            &subject(source),
            what,
            next_step,
        ))
    };

    let in_state = |state: &'static str| {
        statuses
            .iter()
            .filter(move |status| status["state"] == state)
    };
    if let Some(trace) = in_state("FAILED").find_map(|status| status["trace"].as_str()) {
        return match trace.split_once(LOSS_ADVICE) {
            Some((loss, _)) => problem(
                Broken,
                &format!("has stopped at a loss of data: {}", trace_summary(loss)),
                "to go on without that data, start it with `--accept-loss`",
            ),
            None => problem(
                Broken,
                &format!("has failed: {}", trace_summary(trace)),
                "remove the cause, and start it again",
            ),
        };
    }

    let is_own = |group: &ServerGroup| {
        group.id.strip_suffix(MIRROR_SUFFIX) == Some(source)
            || statuses
                .iter()
                .filter_map(|status| status["worker_id"].as_str())
                .any(|id| group.has_worker(id))
    };

    if !groups.iter().any(is_own) {
        // A mirror that is stopped in order gives up its tasks.
        let severity = if in_state("RUNNING").next().is_some() {
            Broken
        } else {
            Warning
        };
        let next_step = format!(
            "start it again; after a cutover, `mainstem topic delete mm2-status.{source}.internal --yes` ends this finding and keeps its offsets"
        );
        return problem(severity, "does not run", &next_step);
    }

    let trace = in_state("RUNNING").find_map(|status| status["trace"].as_str())?;
    problem(
        Broken,
        &format!("gets no work done: {}", trace_summary(trace)),
        "repair what it waits for; it then goes on by itself",
    )
}
