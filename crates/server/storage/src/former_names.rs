//! Names under which the checkpoints may still speak of a log that is gone.
//!
//! The checkpoints of a directory know a log by topic and index. What they say of a deleted one
//! would, after a crash, be believed of a new one with the same name: it would start or end at
//! offsets that it never had. So before a log gets such a name, the checkpoints are written anew.
use crate::{TopicPartition, checkpoint::Offsets};
use base::CollectOrdered;
use parking_lot::Mutex;
use std::{
    collections::{BTreeSet, HashMap},
    path::PathBuf,
};

#[derive(Debug, Default)]
pub(crate) struct FormerNames(Mutex<Names>);

#[derive(Debug, Default)]
struct Names {
    /// Each with the number of its last deletion.
    deleted: HashMap<TopicPartition, u64>,
    deletions: u64,
}

impl Names {
    fn insert(&mut self, partition: TopicPartition) {
        self.deletions += 1;
        self.deleted.insert(partition, self.deletions);
    }
}

impl FormerNames {
    /// A log was deleted.
    pub(crate) fn insert(&self, partition: TopicPartition) {
        self.0.lock().insert(partition);
    }

    /// Finds the names in the checkpoints of a directory that none of its logs has.
    pub(crate) fn insert_missing(
        &self,
        checkpoints: [&Offsets; 3],
        logs: &[(TopicPartition, PathBuf)],
    ) -> Vec<TopicPartition> {
        let logs: BTreeSet<_> = logs.iter().map(|(partition, _)| partition).collect_set();
        let names = checkpoints
            .into_iter()
            .flat_map(|checkpoint| checkpoint.keys());
        let missing: Vec<_> = names
            .filter(|partition| !logs.contains(partition))
            .cloned()
            .collect();
        let mut names = self.0.lock();
        missing
            .iter()
            .cloned()
            .for_each(|partition| names.insert(partition));
        missing
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().deleted.is_empty()
    }

    pub(crate) fn contains(&self, partition: &TopicPartition) -> bool {
        self.0.lock().deleted.contains_key(partition)
    }

    /// Runs `write`, which is told whether there are any names. Where there are, it writes all
    /// checkpoints; once it has succeeded, the names that there were before are forgotten.
    pub(crate) fn forget_after<E>(
        &self,
        write: impl FnOnce(bool) -> Result<(), E>,
    ) -> Result<(), E> {
        let (are_there_any, last) = {
            let names = self.0.lock();
            (!names.deleted.is_empty(), names.deletions)
        };
        write(are_there_any)?;
        self.0.lock().deleted.retain(|_, deletion| *deletion > last);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_known_until_the_checkpoints_are_written() {
        let names = FormerNames::default();
        let [a, b] = [0, 1].map(|index| TopicPartition::new("t", index));
        names.insert(a.clone());
        assert_eq!(
            names.forget_after(|_| Err("the disk is full")),
            Err("the disk is full")
        );

        let write = |are_there_any| {
            assert!(
                are_there_any && names.contains(&a),
                "somebody may ask while they are written"
            );
            // What is deleted now may be in what is written.
            names.insert(b.clone());
            Ok::<_, ()>(())
        };
        names.forget_after(write).expect("it is written");
        assert!(!names.contains(&a) && names.contains(&b));
    }
}
