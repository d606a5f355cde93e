//! Decides where an input goes on whose position is not in its log, and reports what is lost.
use super::{Inputs, TaskSet};
use crate::{
    cluster::positions::report_loss,
    instance::{
        failures::has_lost_position,
        settings::OnLoss,
        shared::{Shared, now_ms},
    },
    model::{drops::DropReason, error::Error},
};
use client::{
    Error::{LogTruncated, OffsetOutOfRange},
    TopicPartition,
    consumer::Start,
};
use std::time::SystemTime;

/// An application that has stopped at a gap finds it again at its next start, which comes after the
/// time that a person has accepted losses until. So that time counts for this much longer.
const RESTART_ALLOWANCE_MS: i64 = 10 * 60 * 1000;

/// Returns whether somebody has accepted that input was deleted unread. Otherwise it fails, unless
/// the settings ask for a report only.
fn check_deleted_input(shared: &Shared, loss: &str) -> Result<bool, Error> {
    if shared.tuning.on_loss == OnLoss::Report {
        return Ok(false);
    }

    let now = now_ms();
    if shared.tuning.losses_accepted_until >= now - RESTART_ALLOWANCE_MS {
        return Ok(true);
    }
    Err(Error::Group {
        application: shared.config.application_id.clone(),
        reason: format!(
            "{loss}; to go on without them, start it within ten minutes with \
             `mainstem.accept.lost.input.until.ms` at the present time, which is {now}, or in SQL \
             run `ALTER QUERY ... ACCEPT LOSS`. That covers all gaps of those ten minutes"
        ),
    })
}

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
                let is_accepted = check_deleted_input(shared, &loss)?;
                tracing::error!("{application}: {loss}; the results lack them");

                shared.metrics.count_drops(vec![(DropReason::Lost, count)]);
                if !is_accepted && let Some(running) = tasks.active.get_mut(id) {
                    running.task.note_loss(count, now_ms());
                    running.has_worked = true;
                }
                // Any later start would lose records that are still there.
                self.consumer.seek(at, earliest)?;
            }
            OffsetOutOfRange { offset, latest, .. } if !self.is_recreated(tasks, at) => {
                let loss = format!(
                    "{at} has lost its end: it was processed up to offset {offset}, and ends at \
                     {latest}"
                );
                report_loss(shared, &loss)?;
                if let Some(running) = tasks.active.get_mut(id) {
                    running.task.note_lost_position(now_ms());
                    running.has_worked = true;
                }

                // The results have all that is left, so an earlier start would count it twice.
                let start = if shared.config.is_exactly_once() {
                    Start::Offset(latest)
                } else {
                    reset
                };
                self.resets.push((at.clone(), start));
            }
            _ => {
                let start = match gap {
                    LogTruncated {
                        divergent: Some(offset),
                        ..
                    } => Start::Offset(offset),
                    _ => reset,
                };
                tracing::warn!("{application}: {gap}; it goes on at {start:?}");
                self.resets.push((at.clone(), start));
            }
        }
        Ok(())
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
