//! Keeps tasks from running ahead of records that they send to themselves.
//!
//! In a circle of sub-topologies, such as a stream that is joined with its own re-keyed records, nobody can wait for the
//! writers: they are the readers. So the tasks go on in short spans of stream time. A span ends when all that it has sent into
//! the circle has come back and is processed. No record is then later than by one span.

use super::{StreamThread, committing::Scope};
use crate::{
    cluster::logs,
    model::{error::Error, ids::TaskId, record::OutputRecord},
    planning::dataflow::Flow,
};
use client::{
    TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};
use std::collections::BTreeMap;

/// The span that the tasks of a circle are in.
struct Span {
    /// Records up to this time may be processed.
    end: i64,
    /// Whether records were sent into the circle since its end offsets were looked up.
    has_sent: bool,
    /// These end offsets.
    sent_up_to: BTreeMap<TopicPartition, i64>,
}

/// The current span of each circle.
#[derive(Default)]
pub(super) struct CycleSlices(BTreeMap<i32, Span>);

impl CycleSlices {
    pub(super) fn reset(&mut self, unit: i32) {
        self.0.remove(&unit);
    }

    /// Notes whether results go into a circle.
    pub(super) fn note_sent(&mut self, flow: &Flow, unit: i32, records: &[OutputRecord]) {
        if let Some(span) = self.0.get_mut(&unit) {
            let topics = &flow.circles[&unit].topics;
            span.has_sent |= records.iter().any(|record| topics.contains(&record.topic));
        }
    }
}

impl StreamThread {
    /// Returns the time up to which the tasks of a circle may go. Begins the next span if the last one is complete.
    pub(super) async fn span_end(&mut self, unit: i32, group: &[TaskId]) -> Result<i64, Error> {
        let first = || Span { end: i64::MIN, has_sent: true, sent_up_to: BTreeMap::new() };
        let span = self.cycles.0.entry(unit).or_insert_with(first);
        let Some(next) = group.iter().filter_map(|id| self.tasks.active[id].task.next_time()).min() else {
            return Ok(span.end);
        };
        if next <= span.end || group.iter().any(|id| self.tasks.active[id].task.pending_calls() > 0) {
            return Ok(span.end);
        }
        if span.has_sent {
            self.look_up_sent(unit, group).await?;
        }
        let span = self.cycles.0.get_mut(&unit).expect("no task has begun meanwhile");
        let tasks = || group.iter().map(|id| &self.tasks.active[id]);
        let is_on_its_way = |at: &TopicPartition| {
            self.inputs.consumer.position(at).map(|next| next.offset) < span.sent_up_to.get(at).copied()
        };
        if !span.has_sent && !tasks().any(|running| running.empty_inputs().any(is_on_its_way)) {
            span.end = next.saturating_add(self.shared.flow.span_ms);
        }
        Ok(span.end)
    }

    /// Delivers what was sent, and looks up where the circle's partitions of these tasks end then.
    async fn look_up_sent(&mut self, unit: i32, group: &[TaskId]) -> Result<(), Error> {
        // Records of a transaction can be read only when it has ended.
        let postponed = if self.shared.config.is_exactly_once() {
            self.commit(Scope::All).await?
        } else {
            self.outputs.flush().await?
        };
        if postponed.is_some() {
            return Ok(());
        }
        let topics = &self.shared.flow.circles[&unit].topics;
        let inputs = group.iter().flat_map(|id| self.tasks.active[id].inputs.keys());
        let own: Vec<_> = inputs.filter(|at| topics.contains(&at.topic)).cloned().collect();
        let sent_up_to =
            logs::offsets(&self.shared, &own, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?;
        if let Some(span) = self.cycles.0.get_mut(&unit) {
            (span.has_sent, span.sent_up_to) = (false, sent_up_to);
        }
        Ok(())
    }
}
