//! Correcting what a reader finds wrong, where the log itself tells what is right.
use super::Log;
use crate::{
    Error,
    damaged_places::{place_in_log, whole_batch},
    open_files::FileKind,
    segment::HeaderScan,
};
use base::Offset;

impl Log {
    /// If damage has changed nothing of a batch but what no checksum covers, and its neighbours
    /// tell what that was, writes it. Returns whether another look finds more.
    ///
    /// Not to be called with the writer's lock held.
    pub(crate) fn correct_header(&self, error: &Error) -> Result<bool, Error> {
        let Some((base, position)) = place_in_log(error) else {
            return Ok(false);
        };
        if self.files.damaged.end_of(base, position).is_some() {
            return Ok(false);
        }

        let file = self.files.open_to_read(base, FileKind::Log)?;
        let batch = whole_batch(&*file, position, u32::MAX);
        if batch
            .map_err(|error| self.files.failed(base, FileKind::Log, &error))?
            .is_none()
        {
            return Ok(false);
        }

        // Nothing is truncated meanwhile.
        let _writer = self.writer.lock();
        let segment = self.view.read().segment_at(base);
        if segment.base() != base {
            return Ok(true);
        }

        let file = self.files.log_file(base)?;
        let before = self.last_indexed(&segment, position.saturating_sub(1), Offset::MAX)?;
        let from = before.map_or(0, |entry| entry.position);
        let mut headers =
            HeaderScan::new(&*file, from, segment.size()).up_to(self.end_of(&segment));
        while headers
            .next_sound(&self.files, base)?
            .is_some_and(|(found, _)| found < position)
        {}

        Ok(self.files.damaged.end_of(base, position).is_none()
            && self.files.damaged.allow_retry(base, position))
    }
}
