//! Resets the offsets of a group in two requests: one computes them, and the other commits what the
//! person has seen.
use super::{Reply, body, done, exact, groups::Group, integer};
use crate::{access::Access, error::Error};
use axum::{Json, body::Bytes, extract::Query, http::StatusCode};
use client::TopicPartition;
use inspect::{
    PartitionSelection,
    offset_reset::{LogBound, Plan, Target},
};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PlanRequest {
    /// Empty for all topics with committed offsets.
    #[serde(default)]
    topics: Vec<String>,
    to: String,
    /// The offset, the time in milliseconds, or the number of records.
    #[serde(default)]
    value: String,
}

pub(super) async fn plan(access: Access, Query(Group { id }): Query<Group>, bytes: Bytes) -> Reply {
    let PlanRequest { topics, to, value } = body(&bytes)?;
    let target = match to.as_str() {
        "earliest" => Target::Earliest,
        "latest" => Target::Latest,
        "current" => Target::Current,
        "offset" => Target::Offset(integer("the offset", &value)?),
        // Negative timestamps have meanings of their own in ListOffsets.
        "time" => Target::Time(integer("the time", &value)?.max(0)),
        "shift" => Target::Shift(integer("the number of records", &value)?),
        _ => {
            let known = "earliest, latest, current, offset, time or shift";
            return Err(Error::bad_request(format!(
                "`{to}` is no target; use {known}"
            )));
        }
    };

    let selections: Vec<_> = topics
        .into_iter()
        .map(|topic| PartitionSelection {
            topic,
            partitions: Vec::new(),
        })
        .collect();

    let plan = Box::pin(Plan::new(&access.admin, &id, &selections, &target)).await?;
    let offsets = plan.offsets().iter().map(|new| {
        json!({
            "topic": new.topic,
            "partition": new.partition,
            "current": exact(new.current_offset),
            "offset": new.new_offset.to_string(),
            "note": new.clamped_to.map(LogBound::note),
            "isTimeAfterLog": new.is_time_after_log,
        })
    });
    Ok(Json(
        json!({ "offsets": offsets.collect::<Value>(), "warning": plan.warning() }),
    ))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewOffset {
    topic: String,
    partition: i32,
    offset: String,
}

/// Commits exactly these offsets, or none of them if one is outside its log.
pub(super) async fn commit(
    access: Access,
    Query(Group { id }): Query<Group>,
    bytes: Bytes,
) -> Reply {
    let mut offsets = BTreeMap::new();
    for NewOffset {
        topic,
        partition,
        offset,
    } in body::<Vec<NewOffset>>(&bytes)?
    {
        offsets.insert(
            TopicPartition::new(topic, partition),
            integer("an offset", &offset)?,
        );
    }

    let plan = Box::pin(Plan::new(&access.admin, &id, &[], &Target::Each(offsets))).await?;
    if let Some((new, bound)) = plan
        .offsets()
        .iter()
        .find_map(|new| Some((new, new.clamped_to?)))
    {
        let side = if bound == LogBound::Start {
            "begins"
        } else {
            "ends"
        };
        let topic = &new.topic;
        let partition = new.partition;
        let offset = new.new_offset;
        let message = format!(
            "the log of {topic}-{partition} {side} at offset {offset}; nothing was changed"
        );
        return Err(Error::new(StatusCode::CONFLICT, message));
    }

    plan.execute(&access.admin).await?;
    done(&access)
}
