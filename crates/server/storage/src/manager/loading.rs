//! Opens the logs that the directories have at a start.
use super::{
    DirectorySlot, LogManager,
    marks::{CheckpointedOffsets, Checkpoints},
    unopened::{BrokenLog, UnopenedLog},
};
use crate::{
    Error, LogConfig, TopicPartition, damaged_places::report, directory::Directory, fs, names,
    parallel, properties, wal,
};
use parking_lot::Mutex;
use std::{path::PathBuf, sync::atomic::Ordering::Relaxed};

/// The log of the metadata quorum in a folder of Kafka's. It is not ours to touch.
const CLUSTER_METADATA: &str = "__cluster_metadata-0";

type LostLog = (TopicPartition, CheckpointedOffsets);

impl LogManager {
    /// Opens all logs and recovers those that need it, several at a time. `__cluster_metadata-0` is
    /// left alone.
    ///
    /// A log whose files make no sense is [set aside](Self::broken_logs); the others open.
    pub fn load(
        &self,
        now_ms: i64,
        config: &(dyn Fn(&TopicPartition) -> LogConfig + Sync),
    ) -> Result<(), Error> {
        let _changing = self.changing.lock();
        self.promote_complete_copies();
        let mut lost = Vec::new();
        for slot in self.online() {
            match self.load_slot(slot, now_ms, config) {
                Ok(found) => lost.extend(found.into_iter().map(|log| (slot, log))),
                Err(Error::DirectoryOffline { .. }) => {}
                // A disk too full to open the logs of is of no use.
                Err(error @ Error::NoSpace(_)) => {
                    drop(slot.directory.take_offline(error.to_string()));
                }
                Err(error) => return Err(error),
            }
        }

        // A log may have moved to a directory that is offline.
        if self.online().count() == self.slots.len() {
            for (slot, log) in lost {
                if let Err(error) = self.begin_lost_log(slot, &log, config(&log.0), now_ms) {
                    tracing::error!(partition = %log.0, %error, "the folder of a lost log cannot be made");
                }
            }
        }

        self.resume_moves();
        if self.online().next().is_none() {
            Err(Error::NoDirectory)
        } else {
            Ok(())
        }
    }

    /// Gives a log whose folder is gone a new one, in which all its offsets are missing. An empty
    /// log would give them out again, and other replicas would truncate theirs to it.
    fn begin_lost_log(
        &self,
        slot: &DirectorySlot,
        (partition, marks): &LostLog,
        config: LogConfig,
        now_ms: i64,
    ) -> Result<(), Error> {
        if self.get(partition).is_some() || self.broken.lock().contains_key(partition) {
            return Ok(());
        }
        let directory = &slot.directory;
        let folder = directory.folder_for(partition)?;
        report(&folder, 0, "the folder of the partition is missing");
        directory.note_loss();
        directory
            .fs
            .create_folder(&folder)
            .map_err(|error| directory.failed(&folder, &error))?;
        directory.sync_names()?;
        self.add(
            slot,
            self.open_log(slot, *marks, partition.clone(), folder, config, now_ms)?,
        )
    }

    /// Returns the logs that the checkpoints know, and whose folders are gone.
    fn load_slot(
        &self,
        slot: &DirectorySlot,
        now_ms: i64,
        config: &(dyn Fn(&TopicPartition) -> LogConfig + Sync),
    ) -> Result<Vec<LostLog>, Error> {
        let directory = &slot.directory;
        let mut checkpoints = self.read_checkpoints(slot)?;
        directory.set_recovery_points(checkpoints.recovery_points.clone());
        let entries = directory
            .fs
            .list(&directory.path)
            .map_err(|error| directory.failed(&directory.path, &error))?;
        checkpoints.flushed = wal::replay(directory, &entries, checkpoints.clean)?;
        checkpoints.check_log_starts(directory, &entries);
        if entries.iter().any(|entry| entry.name == names::SCRUBBER) {
            slot.scrubber.load(directory);
        }

        let others = entries
            .iter()
            .filter(|entry| entry.is_folder && names::is_out_of_use(&entry.name));
        let mut renamed: Vec<_> = others.map(|entry| entry.name.clone()).collect();
        let folders = self.sort_folders(directory, entries, now_ms);
        if checkpoints.clean {
            // An orderly stop writes no lines for a kept log, so they are about a later one.
            let kept = self.kept.lock();
            renamed.retain(|name| {
                names::parse_kept_folder(name)
                    .is_none_or(|(log, id)| !kept.contains_key(&(id, log.partition)))
            });
        }

        let mut lost = Vec::new();
        for partition in self
            .former_names
            .insert_missing(checkpoints.all(), &folders)
        {
            directory.forget_recovery_point(&partition);
            if checkpoints.is_lost(&partition, &renamed) {
                let marks = checkpoints.of(&partition);
                lost.push((partition, marks));
            }
        }

        let failure = Mutex::new(None);
        let threads = self.at_once(self.threads_per_directory.load(Relaxed));
        parallel::for_each(folders, threads, |(partition, folder)| {
            if failure.lock().is_some() {
                return;
            }
            let marks = checkpoints.of(&partition);
            let opened = self.open_log(
                slot,
                marks,
                partition.clone(),
                folder.clone(),
                config(&partition),
                now_ms,
            );

            match opened.and_then(|log| self.add(slot, log)) {
                Ok(()) => {}
                // The others open, and this one when it is asked for and there is room again.
                Err(
                    error @ (Error::Malformed { .. } | Error::Corrupt { .. } | Error::NoSpace(_)),
                ) => {
                    tracing::error!(%partition, %error, "the log cannot be opened and is set aside");
                    if !matches!(error, Error::NoSpace(_)) {
                        directory.last_run.doubt();
                    }
                    let log = UnopenedLog {
                        directory: directory.id(),
                        folder,
                        marks,
                    };
                    self.broken
                        .lock()
                        .insert(partition, BrokenLog { log, error });
                }
                Err(error) => *failure.lock() = Some(error),
            }
        });
        failure.into_inner().map_or(Ok(lost), Err)
    }

    /// Also takes away the sign of a clean shutdown, before anything is changed.
    fn read_checkpoints(&self, slot: &DirectorySlot) -> Result<Checkpoints, Error> {
        let directory = &slot.directory;
        let path = directory.path.join(names::CLEAN_SHUTDOWN);
        let fs = &*directory.fs;
        directory.last_run.open(fs, &directory.path);

        let failed = |error: std::io::Error| directory.failed(&path, &error);
        let content = fs::read_if_exists(fs, &path).map_err(failed)?;
        let text = content.as_deref().map(String::from_utf8_lossy);
        self.clean_epochs
            .lock()
            .push(text.as_deref().and_then(properties::decode_clean_shutdown));
        if content.is_some() {
            fs::remove_if_exists(fs, &path).map_err(failed)?;
            fs.sync_folder(&directory.path).map_err(failed)?;
        }

        let clean = content.is_some();
        let killed = directory.last_run.epoch().is_some();
        directory.flushed_logs.lock().had_power_cut = !clean && !killed;

        Ok(Checkpoints {
            clean,
            killed,
            lacks_starts: false,
            recovery_points: directory.read_checkpoint(names::RECOVERY_POINTS)?,
            high_watermarks: directory.read_checkpoint(names::HIGH_WATERMARKS)?,
            log_start_offsets: directory.read_checkpoint(names::LOG_START_OFFSETS)?,
            flushed: Default::default(),
        })
    }

    /// Returns the folders of logs, and takes note of the others.
    fn sort_folders(
        &self,
        directory: &Directory,
        entries: Vec<fs::Entry>,
        now_ms: i64,
    ) -> Vec<(TopicPartition, PathBuf)> {
        let mut folders = Vec::new();
        for entry in entries
            .into_iter()
            .filter(|entry| entry.is_folder && entry.name != CLUSTER_METADATA)
        {
            let path = directory.path.join(&entry.name);
            if names::is_deleted_folder(&entry.name) {
                if !self.note_kept(directory, &path) {
                    directory.remove_later(path, true, now_ms);
                }
            } else if let Some(partition) = names::parse_stray_folder(&entry.name) {
                self.note_stray(directory, path, partition);
            } else if let Some(partition) = names::parse_log_folder(&entry.name) {
                folders.push((partition, path));
            } else {
                tracing::debug!(path = %path.display(), "not a log");
            }
        }
        folders
    }
}
