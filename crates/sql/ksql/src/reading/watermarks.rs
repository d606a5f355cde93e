//! Brings the watermarks of persistent queries to a push query or pull query that reads their
//! results.
use crate::{
    persistent::applications::Queries,
    reading::ordered::WatermarkGate,
    watermarks::{before_windows, sorts_by_time},
};
use client::Admin;
use ksql_plan::plan::{JoinType, Step};
use sql_catalog::engine::{WATERMARK_MODE, find_setting};
use sql_runtime::{context::environment::Environment, runtime::applications::ApplicationHost};
use std::{collections::BTreeMap, sync::Arc};
use streams::{Watermark, WatermarkTracker};
use tokio::sync::mpsc;

/// The source of a transient query's watermarks.
pub(crate) struct TransientWatermarks {
    tracker: WatermarkTracker,
    is_retimed: bool,
    /// Whether the history needs them, too. Else only later records do, of which one topic can be
    /// ahead.
    pub(crate) covers_history: bool,
}

/// Returns `None` if the rows of a transient query reach its windows in the order of time.
pub(crate) async fn watermarks_for(
    environment: &Environment,
    queries: &dyn Queries,
    plan: &Step,
    settings: &BTreeMap<String, String>,
) -> Option<TransientWatermarks> {
    let steps = before_windows(plan);
    let tables = plan.table_topics();
    let sources = steps.iter().filter_map(|step| step.as_source());
    let streams: Vec<_> = sources
        .filter(|source| !tables.contains(&source.topic_name.as_str()))
        .collect();
    if streams.is_empty() {
        return None;
    }

    let topics: Vec<&str> = streams
        .iter()
        .map(|source| source.topic_name.as_str())
        .collect();
    let awaits_all = topics.len() > 1 && find_setting(settings, WATERMARK_MODE).is_none();
    let settings = queries.applications()?.transient_settings(settings)?;
    let tracker = WatermarkTracker::new(
        &Admin::new(environment.cluster.client()?),
        &settings,
        &topics,
    )?;

    let is_retimed = streams
        .iter()
        .any(|source| source.timestamp_column.is_some());
    let covers_history =
        sorts_by_time(plan) || steps.iter().copied().any(delays_rows) || tracker.is_needed().await;
    (covers_history || awaits_all).then_some(TransientWatermarks {
        tracker,
        is_retimed,
        covers_history,
    })
}

impl TransientWatermarks {
    /// Looks watermarks up for as long as somebody takes them. Returns the two sides of the gate.
    pub(crate) fn spawn(mut self) -> (WatermarkGate, mpsc::UnboundedReceiver<Arc<Watermark>>) {
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            let mut has_warned = false;
            while let Ok(room) = sender.reserve().await {
                match self.tracker.look_up(self.is_retimed).await {
                    Ok(Some(watermark)) => room.send(Arc::new(watermark)),
                    Err(error) if !std::mem::replace(&mut has_warned, true) => {
                        tracing::warn!("the windows of a push query stay open: {error}");
                    }
                    Ok(None) | Err(_) => {}
                }
                tokio::time::sleep(WatermarkTracker::INTERVAL).await;
            }
        });
        WatermarkGate::new(receiver)
    }
}

/// Whether a step is an outer join that holds unmatched rows back until its window closes.
fn delays_rows(step: &Step) -> bool {
    let Step::StreamStreamJoin(join) = step else {
        return false;
    };
    join.join_type != JoinType::Inner && join.grace_millis.is_some()
}
