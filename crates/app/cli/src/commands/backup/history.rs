//! `mainstem backup list --topic`: what each restore point has of one topic.
use super::{BucketArguments, time};
use crate::{
    failure::{Exit, Failure},
    output::{Column, Row, or_dash},
};
use backup::topic::TopicState;
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct HistoryRow {
    timeline: String,
    point: u64,
    time: String,
    time_ms: i64,
    topic_id: Option<String>,
    partitions: Option<usize>,
    offsets: Option<i64>,
    /// What has happened since the point before.
    change: Option<String>,
}

impl Row for HistoryRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TIMELINE", |row| row.timeline.clone()),
        Column::number("POINT", |row| row.point.to_string()),
        Column::text("TIME", |row| row.time.clone()),
        Column::text("ID", |row| or_dash(row.topic_id.as_ref())),
        Column::number("PARTITIONS", |row| or_dash(row.partitions)),
        Column::number("OFFSETS", |row| or_dash(row.offsets)),
        Column::text("CHANGE", |row| or_dash(row.change.as_ref())),
    ];

    fn name(&self) -> String {
        self.point.to_string()
    }
}

pub(super) async fn list(
    bucket: &BucketArguments,
    topic: &str,
) -> Result<Vec<HistoryRow>, Failure> {
    let warn = |error: &backup::Error| note!("warning: {error}");
    let mut rows = Vec::new();
    for repository in bucket.timelines(&bucket.settings()?).await? {
        let points = repository.points().await?.into_iter();
        let points: Vec<_> = points
            .filter_map(|point| point.inspect_err(warn).ok())
            .collect();

        let mut before = None;
        for (point, state) in points
            .iter()
            .zip(repository.topic_history(&points, topic).await)
        {
            let Ok(state) = state.inspect_err(warn) else {
                continue;
            };
            let change = before
                .replace(state)
                .and_then(|before| change(before, state));
            if state.is_none() && change.is_none() {
                continue;
            }

            rows.push(HistoryRow {
                timeline: repository.timeline().to_owned(),
                point: point.number,
                time: time(point.time_ms),
                time_ms: point.time_ms,
                topic_id: state.map(|state| state.id.to_string()),
                partitions: state.map(|state| state.partitions),
                offsets: state.map(|state| state.end - state.start),
                change,
            });
        }
    }

    if rows.is_empty() {
        return Err(Failure::new(
            Exit::NotFound,
            format!("no restore point has a topic `{topic}`"),
        ));
    }
    Ok(rows)
}

fn change(before: Option<TopicState>, after: Option<TopicState>) -> Option<String> {
    Some(match (before, after) {
        (None, Some(_)) => "created".to_owned(),
        (Some(_), None) => "deleted".to_owned(),
        (Some(before), Some(after)) if before.id != after.id => "created again".to_owned(),
        (Some(before), Some(after)) if before.start < after.start => {
            format!("{} removed", after.start - before.start)
        }
        _ => return None,
    })
}
