//! Keeps tasks from running ahead of records that they send to themselves.
//!
//! In a cycle of sub-topologies, such as a stream that is joined with its own re-keyed records,
//! nobody can wait for the writers: they are the readers. So the tasks go on in short slices of
//! stream time. A slice ends when all that it has sent into the cycle has come back and is
//! processed. No record is then later than by one slice.

use super::{StreamThread, committing::Scope};
use crate::{
    cluster::logs,
    model::{error::Error, ids::TaskId, record::OutputRecord},
    planning::dataflow::Dataflow,
};
use client::{
    TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};
use std::collections::{BTreeMap, HashMap};

/// The slice that the tasks of a cycle are in.
struct TimeSlice {
    /// Records up to this time may be processed.
    end: i64,
    /// Whether records were sent into the cycle since its end offsets were looked up.
    has_sent: bool,
    /// These end offsets.
    sent_up_to: BTreeMap<TopicPartition, i64>,
}

/// The current slice of each cycle.
#[derive(Default)]
pub(super) struct CycleSlices(HashMap<i32, TimeSlice>);

impl CycleSlices {
    pub(super) fn reset(&mut self, component: i32) {
        self.0.remove(&component);
    }

    /// Notes whether results go into a cycle.
    pub(super) fn note_sent(
        &mut self,
        dataflow: &Dataflow,
        component: i32,
        records: &[OutputRecord],
    ) {
        if let Some(slice) = self.0.get_mut(&component) {
            let topics = &dataflow.cycles[&component].topics;
            slice.has_sent |= records.iter().any(|record| topics.contains(&record.topic));
        }
    }
}

impl StreamThread {
    /// Returns the time up to which the tasks of a cycle may go. Begins the next slice if the last
    /// one is complete.
    pub(super) async fn slice_end(
        &mut self,
        component: i32,
        group: &[TaskId],
    ) -> Result<i64, Error> {
        let first = || TimeSlice {
            end: i64::MIN,
            has_sent: true,
            sent_up_to: BTreeMap::new(),
        };
        let slice = self.cycles.0.entry(component).or_insert_with(first);

        let Some(next) = group
            .iter()
            .filter_map(|id| self.tasks.active[id].task.next_time())
            .min()
        else {
            return Ok(slice.end);
        };

        if next <= slice.end
            || group
                .iter()
                .any(|id| self.tasks.active[id].task.pending_calls() > 0)
        {
            return Ok(slice.end);
        }

        if slice.has_sent {
            self.look_up_sent(component, group).await?;
        }
        let slice = self
            .cycles
            .0
            .get_mut(&component)
            .expect("no task has begun meanwhile");
        let tasks = || group.iter().map(|id| &self.tasks.active[id]);
        let is_on_its_way = |at: &TopicPartition| {
            self.inputs.consumer.position(at).map(|next| next.offset)
                < slice.sent_up_to.get(at).copied()
        };
        if !slice.has_sent && !tasks().any(|running| running.empty_inputs().any(is_on_its_way)) {
            slice.end = next.saturating_add(self.shared.dataflow.slice_ms);
        }
        Ok(slice.end)
    }

    /// Delivers what was sent, and looks up where the cycle's partitions of these tasks end then.
    async fn look_up_sent(&mut self, component: i32, group: &[TaskId]) -> Result<(), Error> {
        // Records of a transaction can be read only when it has ended.
        let postponed = if self.shared.config.is_exactly_once() {
            self.commit(Scope::All).await?
        } else {
            self.outputs.flush().await?
        };
        if postponed.is_some() {
            return Ok(());
        }

        let topics = &self.shared.dataflow.cycles[&component].topics;
        let inputs = group
            .iter()
            .flat_map(|id| self.tasks.active[id].inputs.keys());
        let own: Vec<_> = inputs
            .filter(|at| topics.contains(&at.topic))
            .cloned()
            .collect();
        let sent_up_to = logs::offsets(
            &self.shared,
            &own,
            OffsetSpec::Latest,
            IsolationLevel::ReadUncommitted,
        )
        .await?;

        if let Some(slice) = self.cycles.0.get_mut(&component) {
            (slice.has_sent, slice.sent_up_to) = (false, sent_up_to);
        }
        Ok(())
    }
}
