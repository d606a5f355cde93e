//! Kafka's file `cleaner-offset-checkpoint`, one in each log directory: up to which offset each log
//! was compacted.
//!
//! The file is read when it is first needed. An offset that is too small costs only time. One that
//! is too large would leave old records in the log, so it is lowered before anything is appended to
//! a log that was truncated.
use crate::{Error, TopicPartition, checkpoint::Offsets, directory::Directory, names};
use base::Offset;
use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(crate) struct CleanedOffsets(Mutex<Option<Offsets>>);

impl Directory {
    /// `None` if the log was never compacted.
    pub(crate) fn cleaned_offset(
        &self,
        partition: &TopicPartition,
    ) -> Result<Option<Offset>, Error> {
        self.change_cleaned_offsets(|offsets| (offsets.get(partition).copied(), false))
    }

    pub(crate) fn set_cleaned_offset(
        &self,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Result<(), Error> {
        self.change_cleaned_offsets(|offsets| {
            let is_news = offsets.insert(partition.clone(), offset) != Some(offset);
            ((), is_news)
        })
    }

    /// A log ends at `end` now.
    pub(crate) fn lower_cleaned_offset(
        &self,
        partition: &TopicPartition,
        end: Offset,
    ) -> Result<(), Error> {
        self.change_cleaned_offsets(|offsets| match offsets.get_mut(partition) {
            Some(offset) if *offset > end => {
                *offset = end;
                ((), true)
            }
            _ => ((), false),
        })
    }

    /// A log is gone. Another one may get its name.
    pub(crate) fn forget_cleaned_offset(&self, partition: &TopicPartition) -> Result<(), Error> {
        self.change_cleaned_offsets(|offsets| ((), offsets.remove(partition).is_some()))
    }

    /// Writes the file if `change` returns true beside its result.
    fn change_cleaned_offsets<T>(
        &self,
        change: impl FnOnce(&mut Offsets) -> (T, bool),
    ) -> Result<T, Error> {
        let mut known = self.cleaned_offsets.0.lock();
        let offsets = match &mut *known {
            Some(offsets) => offsets,
            none => none.insert(self.read_checkpoint(names::CLEANED_OFFSETS)?),
        };
        let (result, has_changed) = change(offsets);
        if has_changed {
            self.write_checkpoint(names::CLEANED_OFFSETS, offsets)?;
        }
        Ok(result)
    }
}
