//! What a start does with the `-future` folders that it finds, also with those of Kafka.
use crate::{
    Log, LogManager, TopicPartition, directory::Directory, fs, log::is_folder_of,
    manager::unopened::read_topic_id, names,
};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

impl LogManager {
    /// Finishes the moves that a crash has interrupted after their logs were renamed. To be called
    /// before the logs are opened.
    pub(in crate::manager) fn promote_complete_copies(&self) {
        // The log may be in a directory that is offline.
        if self.online().count() < self.slots.len() {
            return;
        }

        for directory in self.slots.iter().map(|slot| &*slot.directory) {
            for folder in future_folders(directory) {
                let Some(partition) = complete_copy_of(directory, &folder) else {
                    continue;
                };
                if self
                    .slots
                    .iter()
                    .any(|slot| may_have_log(&slot.directory, &partition))
                {
                    continue;
                }

                let fs = &*directory.fs;
                // The copy was never closed, even if the directory was.
                let promoted =
                    fs::remove_if_exists(fs, &directory.path.join(names::CLEAN_SHUTDOWN))
                        .and_then(|()| {
                            directory
                                .folder_for(&partition)
                                .map_err(std::io::Error::other)
                        })
                        .and_then(|to| fs.rename(&folder, &to))
                        .and_then(|()| fs.sync_folder(&directory.path));

                match promoted {
                    Ok(()) => {
                        tracing::info!(%partition, "the move to another log directory is finished after the restart");
                    }
                    // Else an empty log would be made.
                    Err(error) => drop(directory.fatal(&folder, &error)),
                }
            }
        }
    }

    /// Begins the moves anew that the last run has not finished. To be called when the logs are
    /// open.
    pub(in crate::manager) fn resume_moves(&self) {
        for slot in self.online() {
            let directory = &*slot.directory;
            for folder in future_folders(directory) {
                let Some(log) = self.log_of_future(&folder) else {
                    tracing::warn!(
                        folder = %folder.display(),
                        "this is the copy of a log that was moving here, and the log is not \
                         open; if it is lost for good, remove the folder"
                    );
                    continue;
                };

                let partition = log.partition().clone();
                let is_wanted = log
                    .topic_id()
                    .is_none_or(|id| is_folder_of(read_topic_id(directory, &folder), id))
                    && log.directory_id() != directory.id()
                    && !self.moves.running.lock().contains_key(&partition);
                if is_wanted && let Err(error) = self.begin_move(log, slot) {
                    tracing::error!(%partition, %error, "the log stays in its log directory, because its move has failed");
                }
                directory.discard_folder(&folder, &partition);
            }
        }
    }

    fn log_of_future(&self, folder: &Path) -> Option<Arc<Log>> {
        let name = folder.file_name()?.to_str()?;
        let (named, unique) = names::parse_future_folder(name)?;
        // The name of a long topic is cut.
        let is_named = |log: &Arc<Log>| names::future_folder_name(log.partition(), unique) == name;
        self.get(&named)
            .or_else(|| self.logs().into_iter().find(is_named))
    }
}

/// Whether the directory has a folder of the partition, also if that cannot be found out.
fn may_have_log(directory: &Directory, partition: &TopicPartition) -> bool {
    let Ok(entries) = directory.fs.list(&directory.path) else {
        return true;
    };
    entries
        .iter()
        .any(|entry| names::parse_log_folder(&entry.name).as_ref() == Some(partition))
}

fn future_folders(directory: &Directory) -> Vec<PathBuf> {
    // Loading meets the same failure, and takes the directory offline.
    let entries = directory
        .fs
        .list(&directory.path)
        .unwrap_or_default()
        .into_iter();
    let futures = entries
        .filter(|entry| entry.is_folder && names::parse_future_folder(&entry.name).is_some());
    futures
        .map(|entry| directory.path.join(entry.name))
        .collect()
}

/// The partition of which a folder is a complete copy.
fn complete_copy_of(directory: &Directory, folder: &Path) -> Option<TopicPartition> {
    let path = folder.join(names::MOVE_COMPLETE);
    let content = fs::read_if_exists(&*directory.fs, &path)
        .map_err(|error| directory.fatal(&path, &error))
        .ok()??;
    String::from_utf8(content)
        .ok()?
        .strip_suffix('\n')?
        .parse()
        .ok()
}
