//! What the checkpoints of a directory say about its logs.
//!
//! A log that could not be opened keeps what they said until it can. Without it, the log would give
//! offsets out twice and show deleted records again.
use super::{DirectorySlot, LogManager};
use crate::{
    Error, Log, TopicPartition, checkpoint::Offsets, directory::Directory, fs::Entry, names,
    parallel::try_each,
};
use base::{CollectOrdered, Offset};
use std::{collections::BTreeSet, sync::Arc};

/// Manifests that are synced at the same time.
const PARALLEL_MANIFESTS: usize = 8;

/// What one directory says about its logs before they are opened.
pub(super) struct Checkpoints {
    pub(super) clean: bool,
    /// Only the process ended. The system has kept all that it wrote.
    pub(super) killed: bool,
    /// The log start offsets may lack a line.
    pub(super) lacks_starts: bool,
    pub(super) recovery_points: Offsets,
    pub(super) high_watermarks: Offsets,
    pub(super) log_start_offsets: Offsets,
    /// What a damaged write-ahead log proves to have been durable.
    pub(super) flushed: Offsets,
}

/// What the checkpoints say about one log.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CheckpointedOffsets {
    pub(super) clean: bool,
    pub(super) killed: bool,
    pub(super) recovery_point: Offset,
    pub(super) high_watermark: Offset,
    pub(super) flushed: Offset,
    /// `None` without a checkpoint that could say it: then the log's own files do.
    pub(super) log_start_offset: Option<Offset>,
}

impl Checkpoints {
    pub(super) fn all(&self) -> [&Offsets; 3] {
        [
            &self.recovery_points,
            &self.high_watermarks,
            &self.log_start_offsets,
        ]
    }

    pub(super) fn of(&self, partition: &TopicPartition) -> CheckpointedOffsets {
        let offset = |offsets: &Offsets| {
            offsets
                .get(partition)
                .copied()
                .unwrap_or(Offset::ZERO)
                .max(Offset::ZERO)
        };
        CheckpointedOffsets {
            clean: self.clean,
            killed: self.killed,
            recovery_point: offset(&self.recovery_points),
            high_watermark: offset(&self.high_watermarks),
            flushed: offset(&self.flushed),
            // Without a line, a log starts with its first segment.
            log_start_offset: (!self.lacks_starts
                || self.log_start_offsets.contains_key(partition))
            .then(|| offset(&self.log_start_offsets)),
        }
    }

    /// Whether the folder of a log with records is gone, although the server has not renamed it to
    /// take it out of use.
    pub(super) fn is_lost(&self, partition: &TopicPartition, renamed: &[String]) -> bool {
        let marks = self.of(partition);
        // An orderly stop writes both lines, so one alone is damage. Long names are cut when a
        // folder is renamed.
        let had_records = marks.high_watermark > Offset::ZERO
            && (marks.recovery_point > Offset::ZERO || !self.clean);
        let name: String = format!("{partition}.").chars().take(200).collect();
        let is_valid = partition.to_string().parse::<TopicPartition>().is_ok();
        // An orderly stop writes no lines for a stray, so such a folder is that of an earlier log.
        let is_earlier = |folder: &str| self.clean && names::parse_stray_folder(folder).is_some();
        let was_renamed = renamed
            .iter()
            .any(|folder| folder.starts_with(&name) && !is_earlier(folder));
        had_records && is_valid && !was_renamed
    }

    /// Reports if the log start offsets have lost a line: deleted records could be served again.
    /// The leader epochs of the logs without a line then tell where those start.
    pub(super) fn check_log_starts(&mut self, directory: &Directory, entries: &[Entry]) {
        let path = directory.path.join(names::LOG_START_OFFSETS);
        let folders: BTreeSet<&str> = entries
            .iter()
            .map(|entry| entry.name.trim_start_matches(names::CASE_PREFIX))
            .collect_set();

        // After a crash, the line of a log that was deleted or moved may be left.
        let is_unknown = |name: &String| {
            let renamed = format!("{name}.");
            let was_renamed = || {
                folders
                    .range(&*renamed..)
                    .next()
                    .is_some_and(|next| next.starts_with(&renamed))
            };
            !folders.contains(&**name) && (self.clean || !was_renamed())
        };

        let what = match entries
            .iter()
            .find(|entry| entry.name == names::LOG_START_OFFSETS)
        {
            None if self.high_watermarks.is_empty() => return,
            None => "the file is missing".to_owned(),
            Some(file) if file.length == 0 => "the file is empty".to_owned(),
            Some(_) => match self
                .log_start_offsets
                .keys()
                .map(ToString::to_string)
                .find(is_unknown)
            {
                Some(name) => format!("it names {name}, which has no log here"),
                None => return,
            },
        };
        self.lacks_starts = true;
        tracing::warn!(
            path = %path.display(), what,
            "log start offsets may be lost, and are taken from the folders of the logs; if \
             deleted records are served, delete them again"
        );
    }
}

/// A checkpoint that is written anew from what the logs are now.
pub(super) struct Checkpoint {
    name: &'static str,
    of_log: fn(&Log) -> Option<Offset>,
    of_marks: fn(&CheckpointedOffsets) -> Option<Offset>,
}

pub(super) const HIGH_WATERMARKS: Checkpoint = Checkpoint {
    name: names::HIGH_WATERMARKS,
    of_log: |log| Some(log.high_watermark()),
    of_marks: |marks| Some(marks.high_watermark),
};

/// Of logs that start elsewhere than their first segment.
pub(super) const LOG_START_OFFSETS: Checkpoint = Checkpoint {
    name: names::LOG_START_OFFSETS,
    of_log: |log| Some(log.log_start_offset()).filter(|start| *start > log.first_segment()),
    of_marks: |marks| marks.log_start_offset.filter(|start| *start > Offset::ZERO),
};

impl LogManager {
    pub(super) fn write_checkpoints(&self, checkpoint: &Checkpoint) -> Result<(), Error> {
        self.on_each(|slot| self.write_checkpoint(slot, checkpoint))
    }

    pub(super) fn write_checkpoint(
        &self,
        slot: &DirectorySlot,
        checkpoint: &Checkpoint,
    ) -> Result<(), Error> {
        let _shared = self.checkpointing.read();
        self.write_checkpoint_with(slot, checkpoint, None)
    }

    /// `coming` is a log that is about to move here.
    pub(super) fn write_checkpoint_with(
        &self,
        slot: &DirectorySlot,
        checkpoint: &Checkpoint,
        coming: Option<&Arc<Log>>,
    ) -> Result<(), Error> {
        let directory = slot.directory.id();
        // In this order, because a log that is opened meanwhile goes from the first to the second.
        let mut offsets = self.marks_of_broken(directory, checkpoint.of_marks);
        let logs = self.logs();
        let here = logs
            .iter()
            .filter(|log| log.directory_id() == directory)
            .chain(coming);
        offsets.extend(
            here.clone()
                .filter_map(|log| Some((log.partition().clone(), (checkpoint.of_log)(log)?))),
        );

        if checkpoint.name == names::LOG_START_OFFSETS {
            // A start is believed only if the manifest has it, too.
            let moved = here
                .filter(|log| log.has_unwritten_start())
                .map(|log| &**log)
                .collect();
            try_each(
                moved,
                self.at_once(PARALLEL_MANIFESTS),
                Log::refresh_manifest,
            )?;
        }
        slot.directory.write_checkpoint(checkpoint.name, &offsets)
    }
}
