//! Decides where an input goes on whose position is not in its log, and reports what is lost.
use super::{Inputs, TaskSet};
use crate::{
    cluster::positions::{is_loss_accepted, report_loss, report_lost_position},
    instance::{failures::has_lost_position, shared::now_ms},
    model::{drops::DropReason, error::Error},
};
use client::{
    Error::{LogTruncated, OffsetOutOfRange},
    TopicPartition,
    consumer::Start,
};
use std::time::SystemTime;

impl Inputs {
    pub(super) fn pass_gap(
        &mut self,
        tasks: &mut TaskSet,
        gap: client::Error,
    ) -> Result<(), Error> {
        let shared = &self.shared;
        let reset = shared.main.config.on_out_of_range.start(SystemTime::now());
        let Some(reset) = reset else {
            return Err(gap.into());
        };
        let Some((at, id)) = self
            .readers
            .iter()
            .find(|(at, _)| has_lost_position(&gap, at))
        else {
            return Ok(());
        };

        let application = &shared.config.application_id;
        match gap {
            OffsetOutOfRange {
                offset, earliest, ..
            } if offset < earliest => {
                let count = earliest.abs_diff(offset);
                let loss = format!(
                    "{count} offsets of {at}, from {offset} on, were deleted before they were read"
                );
                report_loss(shared, &loss)?;

                shared.metrics.count_drops(vec![(DropReason::Lost, count)]);
                if !is_loss_accepted(shared)
                    && let Some(running) = tasks.active.get_mut(id)
                {
                    running.task.note_loss(count, now_ms());
                    running.has_worked = true;
                }
                // Any later start would lose records that are still there.
                self.consumer.seek(at, earliest)?;
            }
            _ if self.is_recreated(tasks, at) => {
                // The monitor stops the application, unless only a pattern names the topic.
                tracing::warn!("{application}: {gap}; it goes on at {reset:?}");
                self.resets.push((at.clone(), reset));
            }
            _ => {
                // The results have all that is left, so an earlier start would count it twice.
                let start = match gap {
                    OffsetOutOfRange { latest, .. } if shared.config.is_exactly_once() => {
                        Start::Offset(latest)
                    }
                    LogTruncated {
                        divergent: Some(offset),
                        ..
                    } => Start::Offset(offset),
                    _ => reset,
                };
                self.resets.push((at.clone(), start));

                // New records can take the lost offsets before the next start, which would then
                // find no gap. So the loss is committed before it stops the application.
                let loss = format!("{at} has lost its end, which was processed already ({gap})");
                self.loss_to_commit = report_lost_position(shared, &loss).err();
                if let Some(running) = tasks.active.get_mut(id) {
                    if !is_loss_accepted(shared) {
                        running.task.note_lost_position(now_ms());
                    }
                    running.has_worked = true;
                }
            }
        }
        Ok(())
    }

    /// Returns the loss that stops the application, once each input has its new position.
    pub(crate) fn take_loss_to_commit(&mut self) -> Option<Error> {
        let is_ready = self.resets.is_empty();
        self.loss_to_commit.take_if(|_| is_ready)
    }

    /// Moves a task to its consumer's new position. It would otherwise commit the old one until the
    /// next record, and a restart would skip the records that take the lost offsets.
    pub(super) fn rewind_task(
        &self,
        tasks: &mut TaskSet,
        at: &TopicPartition,
    ) -> Result<(), Error> {
        let running = self.readers.get(at).and_then(|id| tasks.active.get_mut(id));
        if let Some(running) = running
            && let Some(position) = self.consumer.position(at)
            && running.task.waiting_in(at) == 0
        {
            let time = running.task.partition_time(at);
            running.task.seek(at, Some(position.offset), time)?;
            running.has_worked = true;
        }
        Ok(())
    }

    /// Whether the consumer reads another topic of this name than the tasks have begun with.
    fn is_recreated(&self, tasks: &TaskSet, at: &TopicPartition) -> bool {
        let metadata = self.shared.main.cluster.metadata();
        let known = tasks.layout.topics.get(&at.topic);
        known
            .zip(metadata.topics.get(&*at.topic))
            .is_some_and(|(known, present)| known.is_other_topic(present.id))
    }
}
