//! A worker's part in `DELETE FROM view`. [`DeletionRequest`] has the protocol.
use super::Epochs;
use crate::{
    deletion_request::DeletionRequest,
    error::Result,
    exchange::{DELETION, PUBLISHER},
    store::Context,
};
use bytes::Bytes;
use incremental::GroupDeletion;
use streams::{InputRecord, WorkerContext};

/// A message that only closes the segment before it.
const FILLER: &[u8] = &[DELETION];

impl Epochs {
    /// Takes the requests at the head of the inbox. Returns whether it has done anything.
    pub(super) fn take_deletions(&mut self, task: &mut WorkerContext<'_>) -> Result<bool> {
        let mut has_worked = self.close_inbox_segment(task);
        while let Some(record) = task.inbox.peek() {
            if record.value.as_deref() != Some(FILLER) {
                let Some(request) = request_in(record)? else {
                    break;
                };
                self.control.deletions.push_back(request);
                self.control.last_deletion_ms = Some(task.wall_time());
            }
            task.inbox.take();
            has_worked = true;
        }
        Ok(has_worked)
    }

    /// Lets the last request leave the disk, if deletions have a deadline. Brokers close a segment only
    /// for a later record, and the inbox of a single worker gets no barriers.
    fn close_inbox_segment(&mut self, task: &mut WorkerContext<'_>) -> bool {
        let Some(interval_ms) = self.job.purge_interval_ms else {
            return false;
        };

        // The inbox has this interval as its `segment.ms`.
        let now_ms = task.wall_time();
        let last_deletion_ms = &mut self.control.last_deletion_ms;
        let is_due = last_deletion_ms
            .take_if(|time_ms| now_ms - *time_ms > interval_ms)
            .is_some();
        if is_due {
            task.send(PUBLISHER, Bytes::from_static(FILLER));
        }
        is_due
    }

    /// Returns the groups that a new epoch removes. A request for another revision removes none.
    pub(super) fn next_deletion(&mut self) -> Option<GroupDeletion> {
        let control = &mut self.control;
        while let Some(request) = control.deletions.front() {
            if let Some(groups) = request.groups_of(self.job.generation) {
                return Some(groups.clone());
            }
            control.report.deletions_end = request.end_offset;
            control.deletions.pop_front();
        }
        None
    }

    /// Ends the deletion of an epoch whose stages have all ended, before that is published.
    pub(super) fn complete_deletion(&mut self, context: &mut Context<'_, '_>) -> Result<()> {
        let control = &mut self.control;
        if control.barrier.deletion.take().is_none() {
            return Ok(());
        }

        // Only worker 0 has the request. No row of this epoch can match it.
        if let Some(request) = control.deletions.pop_front() {
            for change in request.row_deletions() {
                control
                    .publisher
                    .accept(&self.job, &change, true, context)?;
            }
            control.report.deletions_end = request.end_offset;
        }
        Ok(())
    }
}

fn request_in(record: &InputRecord) -> Result<Option<DeletionRequest>> {
    DeletionRequest::read(record.value.as_deref().unwrap_or_default(), record.offset)
}
