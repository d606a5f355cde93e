//! Warns before records go to other partitions of a compacted topic than those that have their
//! keys.
use client::{Cluster, Partitioner, producer::Record};
use inspect::key_placement::{KeyHash, Mismatch};

/// The hash of this command, until it has been compared with that of the topic.
#[derive(Debug, Default)]
pub(super) struct KeyCheck(Option<KeyHash>);

impl KeyCheck {
    pub(super) fn new(partitioner: &Partitioner) -> Self {
        Self(KeyHash::of(partitioner))
    }

    /// Looks at the topic once, at the first record whose key chooses its partition.
    pub(super) async fn check(&mut self, cluster: &Cluster, records: &[Record<'_>]) {
        let Some(own) = self.0 else {
            return;
        };
        let mut hashed = records.iter().filter(|record| record.partition.is_none());
        let Some((topic, key)) = hashed.find_map(|record| Some((record.topic, record.key?))) else {
            return;
        };

        self.0 = None;
        if let Some(mismatch) = Box::pin(Mismatch::find(cluster, topic, own)).await {
            let remedy = remedy(&mismatch, topic, key);
            note!("warning: {}; {remedy}", mismatch.describe(topic));
        }
    }
}

fn remedy(mismatch: &Mismatch, topic: &str, first_key: &[u8]) -> String {
    match mismatch.hash.zip(mismatch.partition_by_hash(first_key)) {
        Some((hash, partition)) => format!(
            "send the records with `-X partitioner={}`, or those of the first key with \
             `-p {partition}`",
            hash.partitioner()
        ),
        None => match mismatch.partition_of(first_key) {
            Some(partition) => format!("send the records of the first key with `-p {partition}`"),
            None => format!(
                "find the partition with `mainstem consume {topic} -e -k KEY -o table`, and name \
                 it with -p"
            ),
        },
    }
}
