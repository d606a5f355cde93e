//! Takes logs out of use: deletes them, or sets them aside.
use super::{LogManager, unopened::UnopenedLog};
use crate::{DirectoryId, Error, TopicPartition, names, policy};
use std::sync::atomic::Ordering::{Acquire, Relaxed};

impl LogManager {
    /// Takes a log out of use. Its folder is renamed at once and removed by
    /// [`maintain`](Self::maintain) after `file.delete.delay.ms`.
    pub fn delete(&self, partition: &TopicPartition, now_ms: i64) -> Result<(), Error> {
        self.delete_all(std::slice::from_ref(partition), now_ms)
            .pop()
            .map_or(Ok(()), |(_, error)| Err(error))
    }

    /// [Deletes](Self::delete) logs, and makes that durable for all at once. Returns those that
    /// stay, and why.
    pub fn delete_all(
        &self,
        partitions: &[TopicPartition],
        now_ms: i64,
    ) -> Vec<(TopicPartition, Error)> {
        self.take_out(partitions, |partition| {
            let Some(log) = self.get(partition) else {
                return self.delete_broken(partition, now_ms);
            };
            let folder = names::deleted_folder_name(partition, uuid::Uuid::new_v4());
            let due_ms = now_ms.saturating_add(policy::millis(log.config().file_delete_delay_ms));
            log.directory()
                .remove_later(log.close_for_deletion(&folder)?, true, due_ms);
            Ok(log.directory_id())
        })
    }

    /// Takes logs out of use whose topics nobody knows, and keeps all that they have. The folders
    /// are renamed as Kafka does; if the topic is there again, so is its log. Returns those that
    /// stay, and why.
    pub fn set_aside(&self, partitions: &[TopicPartition]) -> Vec<(TopicPartition, Error)> {
        self.take_out(partitions, |partition| {
            let log = self
                .get(partition)
                .ok_or_else(|| self.why_not_open(partition))?;
            log.flush()?;
            let folder =
                log.close_for_deletion(&names::stray_folder_name(partition, uuid::Uuid::new_v4()))?;
            tracing::warn!(
                %partition, folder = %folder.display(),
                "no topic of the cluster owns this log; it is set aside and stays. `mainstem \
                 dump` shows what it has. To serve it again, create the topic, stop the server, \
                 put this folder in place of the new partition's and remove `partition.metadata` \
                 from it. If nobody needs it, remove the folder"
            );
            if let Some(topic_id) = log.topic_id() {
                let stray = UnopenedLog::set_aside(log.directory_id(), folder);
                self.strays
                    .lock()
                    .insert((topic_id, partition.partition), stray);
            }
            Ok(log.directory_id())
        })
    }

    /// `take_out` returns the directory that the log lies in.
    pub(super) fn take_out(
        &self,
        partitions: &[TopicPartition],
        take_out: impl Fn(&TopicPartition) -> Result<DirectoryId, Error>,
    ) -> Vec<(TopicPartition, Error)> {
        let _changing = self.changing.lock();
        let mut failed = Vec::new();
        let mut touched = vec![false; self.slots.len()];
        for partition in partitions {
            let taken = match self.closed.load(Acquire) {
                true => Err(Error::Closed(partition.clone())),
                false => {
                    self.moves.cancel(partition);
                    take_out(partition)
                }
            };

            match taken {
                Ok(directory) => {
                    let was_open = self.logs.write().remove(partition).is_some();
                    self.former_names.insert(partition.clone());
                    let slot = self
                        .slots
                        .iter()
                        .position(|slot| slot.directory.id() == directory);
                    let slot = slot.expect("a log lies in one of the directories");
                    self.slots[slot]
                        .log_count
                        .fetch_sub(usize::from(was_open), Relaxed);
                    touched[slot] = true;
                }
                Err(error) => failed.push((partition.clone(), error)),
            }
        }

        for (slot, _) in self
            .slots
            .iter()
            .zip(touched)
            .filter(|(_, touched)| *touched)
        {
            if let Err(error) = slot.directory.sync_names() {
                // The names are durable with the next that are made so; if the power fails before,
                // the logs go at the next start.
                tracing::warn!(%error, "deletions may have to be done again after a loss of power");
            }
        }
        failed
    }
}
