//! What the plan of a query means for watermarks, and how they reach a push query or a pull query.
//!
//! Persistent queries get theirs from Streams. The server only tells it which query writes which topic.
use super::{Server, ordered::WatermarkGate};
use crate::{
    engine::{WATERMARK_MODE, find_setting},
    plan::{JoinType, Step},
};
use client::Admin;
use std::{collections::BTreeMap, sync::Arc};
use streams::{Watermark, WatermarkTracker};
use tokio::sync::mpsc;

/// Returns the topic that a persistent query writes.
pub(super) fn sink_topic(plan: &Step) -> Option<&str> {
    match plan {
        Step::StreamSink(sink) | Step::TableSink(sink) => Some(&sink.topic_name),
        _ => None,
    }
}

/// Whether a query only moves rows to other partitions, as a repartition topic does.
pub(super) fn only_repartitions(plan: &Step) -> bool {
    let has_new_key =
        |step: &&Step| matches!(step, Step::StreamSelectKey(_) | Step::StreamSelectKeyV1(_));
    !plan.has_state() && plan.steps().iter().any(has_new_key)
}

/// Whether the results of a query take their timestamps from a column.
pub(super) fn retimes_results(plan: &Step) -> bool {
    matches!(plan, Step::StreamSink(sink) | Step::TableSink(sink) if sink.timestamp_column.is_some())
}

fn has_clock(step: &Step) -> bool {
    step.operator()
        .is_some_and(|(operator, _)| operator.has_clock())
}

/// Whether a plan has an operator that sorts its rows by time, so that it always needs watermarks.
pub(super) fn sorts_by_time(plan: &Step) -> bool {
    plan.steps().into_iter().any(has_clock)
}

/// The steps whose rows reach windows.
fn before_windows(plan: &Step) -> Vec<&Step> {
    let has_windows = |step: &&Step| {
        matches!(
            step,
            Step::StreamWindowedAggregate(_) | Step::StreamStreamJoin(_)
        ) || has_clock(step)
    };
    plan.steps()
        .into_iter()
        .filter(has_windows)
        .flat_map(Step::inputs)
        .flat_map(Step::steps)
        .collect()
}

/// The source of a transient query's watermarks.
pub(super) struct TransientWatermarks {
    tracker: WatermarkTracker,
    is_retimed: bool,
    /// Whether the history needs them, too. Else only later records do, of which one topic can be ahead.
    pub(super) covers_history: bool,
}

impl Server {
    /// Returns `None` if the rows of a transient query reach its windows in the order of time.
    pub(super) async fn watermarks_for(
        &self,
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
        let settings = self
            .0
            .parts
            .queries
            .applications()?
            .transient_settings(settings)?;
        let tracker = WatermarkTracker::new(
            &Admin::new(self.0.parts.cluster.client()?),
            &settings,
            &topics,
        )?;
        let delays_rows = |step: &&Step| matches!(step, Step::StreamStreamJoin(it) if it.join_type != JoinType::Inner && it.grace_millis.is_some());
        let is_retimed = streams
            .iter()
            .any(|source| source.timestamp_column.is_some());
        let covers_history =
            sorts_by_time(plan) || steps.iter().any(delays_rows) || tracker.is_needed().await;
        (covers_history || awaits_all).then_some(TransientWatermarks {
            tracker,
            is_retimed,
            covers_history,
        })
    }
}

impl TransientWatermarks {
    /// Looks watermarks up for as long as somebody takes them. Returns the two sides of the gate.
    pub(super) fn spawn(mut self) -> (WatermarkGate, mpsc::UnboundedReceiver<Arc<Watermark>>) {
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
