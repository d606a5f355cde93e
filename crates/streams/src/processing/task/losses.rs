//! Remembers that input was deleted before the task had read it, or that its position was lost. The
//! counts are committed with the offsets, so they outlive restarts until somebody accepts the loss.
use super::{OffsetMetadata, Task, TimeEntry};
use crate::model::{drops::DropReason, log_fingerprint::LogFingerprint};
use std::sync::Arc;

/// The name of the count in [`Handle::skipped_records`](crate::Handle::skipped_records).
const LOST_POSITIONS: &str = "lostPositions";

impl Task {
    /// Counts offsets that the task will never read.
    pub(crate) fn note_loss(&mut self, offsets: u64, wall_time: i64) {
        self.engine.errors.count(DropReason::Lost.name(), offsets);
        self.last_loss = Some(wall_time);
    }

    /// Sets the log that the task commits offsets of. Returns whether the metadata of an earlier
    /// commit names a topic that this one has replaced.
    pub(crate) fn identify_log(
        &mut self,
        topic: &Arc<str>,
        log: LogFingerprint,
        metadata: &str,
    ) -> bool {
        self.logs.insert(Arc::clone(topic), log);
        let earlier = OffsetMetadata::decode(metadata).get(TimeEntry::Log);
        earlier.is_some_and(|earlier| log.replaces(LogFingerprint(earlier)))
    }

    /// Whether the metadata of a commit says that its topic is a copy that was promoted by force.
    pub(crate) fn is_promoted_by_force(metadata: &str) -> bool {
        OffsetMetadata::decode(metadata)
            .get(TimeEntry::ForcedLog)
            .is_some()
    }

    /// Sets how often the outputs were restored from a backup, which is committed with the offsets.
    pub(crate) fn set_output_restores(&mut self, count: i64) {
        self.output_restores = count;
    }

    /// Reads that count from the metadata of a commit. `None` if a person has set the offset.
    pub(crate) fn output_restores_in(metadata: &str) -> Option<i64> {
        let count = OffsetMetadata::decode(metadata).get(TimeEntry::OutputRestores);
        (!metadata.is_empty()).then_some(count.unwrap_or(0))
    }

    /// Notes that the task goes on from a position that its results do not belong to.
    pub(crate) fn note_lost_position(&mut self, wall_time: i64) {
        self.engine.errors.count(LOST_POSITIONS, 1);
        self.last_loss = Some(wall_time);
    }

    /// Whether that has happened, and nobody has accepted it.
    pub(crate) fn has_lost_position(&self) -> bool {
        self.skipped_records().contains_key(LOST_POSITIONS)
    }

    /// Forgets the losses, unless one was found after this time. Returns whether it has.
    pub(crate) fn accept_losses(&mut self, until: i64) -> bool {
        let is_accepted = self.last_loss.take_if(|found| *found <= until).is_some();
        if is_accepted {
            self.engine.errors.skipped.remove(DropReason::Lost.name());
            self.engine.errors.skipped.remove(LOST_POSITIONS);
        }
        is_accepted
    }

    /// The number of lost offsets that nobody has accepted, if there are any.
    pub(crate) fn lost_offsets(&self) -> Option<u64> {
        self.skipped_records().get(DropReason::Lost.name()).copied()
    }
}
