//! Lists the logs of a directory that have flushed all that they acknowledged, in one broker epoch.
//!
//! A power cut takes no committed record from these, so their replicas stay eligible to lead. The
//! settings at the next start cannot tell that, because they may have changed just before the cut,
//! or since. So a log is listed only after a flush, and the file is removed before any log stops
//! flushing.
use crate::{Durability, Error, Log, directory::Directory, fs, names, notes};
use base::{BrokerEpoch, TopicId};
use std::{collections::BTreeMap, sync::Arc};

/// The broker epoch for each topic and partition index.
pub(crate) type Entries = BTreeMap<(TopicId, i32), BrokerEpoch>;

/// What this process has written. An earlier one's file is void from the next registration on.
#[derive(Debug, Default)]
pub(crate) struct FlushedLogs {
    entries: Entries,
    /// Whether the file may exist. That is so after a write that has failed, too.
    has_file: bool,
    /// Whether the last run ended otherwise than in order or by a kill. Only then does its list
    /// count: without a power cut, any doubt about the logs comes from damage.
    pub(crate) had_power_cut: bool,
}

impl FlushedLogs {
    /// Reads the file. A damaged one lists nothing.
    pub(crate) fn read(directory: &Directory) -> Result<Entries, Error> {
        let path = directory.path.join(names::FLUSHED_LOGS);
        let lines = notes::read(directory, &path)?.unwrap_or_default();
        let entries = lines.iter().filter_map(|(topic, numbers)| {
            let [index, epoch] = *numbers.first_chunk()?;
            let key = (topic.parse().ok()?, index.try_into().ok()?);
            Some((key, BrokerEpoch(epoch)))
        });
        Ok(entries.collect())
    }

    /// Lists those of the logs that are in this directory, and flush every batch.
    pub(crate) fn update(
        &mut self,
        directory: &Directory,
        logs: &[Arc<Log>],
        epoch: BrokerEpoch,
    ) -> Result<(), Error> {
        let mut entries = Entries::new();
        for log in logs {
            let Some(key) = key_if_flushing(log, directory) else {
                continue;
            };
            if self.entries.contains_key(&key) || log.flush_acknowledged().is_ok() {
                entries.insert(key, epoch);
            }
        }
        if entries == self.entries {
            return Ok(());
        }

        let topics: Vec<_> = entries.keys().map(|(topic, _)| topic.to_string()).collect();
        let lines: Vec<_> = topics
            .iter()
            .zip(entries.keys())
            .map(|(topic, (_, index))| (topic.as_str(), vec![i64::from(*index), epoch.0]))
            .collect();

        self.has_file = true;
        notes::write(directory, &directory.path.join(names::FLUSHED_LOGS), &lines)?;
        self.entries = entries;
        Ok(())
    }

    /// Removes the file durably. Unlike a shorter list, that also works on a full disk.
    pub(crate) fn revoke(&mut self, directory: &Directory) -> Result<(), Error> {
        if self.has_file {
            let path = directory.path.join(names::FLUSHED_LOGS);
            self.entries.clear();
            fs::remove_if_exists(&*directory.fs, &path)
                .and_then(|()| directory.fs.sync_folder(&directory.path))
                .map_err(|error| directory.failed_to_sync(&path, &error))?;
            self.has_file = false;
        }
        Ok(())
    }
}

/// Returns the key of a log that is in this directory, and flushes every batch.
pub(crate) fn key_if_flushing(log: &Log, directory: &Directory) -> Option<(TopicId, i32)> {
    let is_flushing = log.config().durability == Durability::Flush;
    let key = (log.topic_id()?, log.partition().partition);
    (is_flushing && log.directory_id() == directory.id()).then_some(key)
}
