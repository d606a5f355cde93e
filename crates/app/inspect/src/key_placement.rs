//! Finds out whether the keys of a compacted topic are in the partitions that a producer would
//! choose.
//!
//! Clients hash keys differently, and compaction works within a partition. So a record in another
//! partition neither replaces nor deletes the value of its key. Nothing stores which hash a topic
//! has, so the newest records of some partitions are compared with the usual ones.
use crate::{rights::Rights, topics::optional_setting};
use client::{
    Admin, Cluster, Consumer, Error, OnUnknownTopic, Partitioner, Topic, TopicPartition,
    admin::AclOperation,
    consumer::{self, End, OnOutOfRange, Start},
    crc32, fnv1a, partition_for_key,
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::timeout;

/// How long the look may delay a record.
const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_PARTITIONS: usize = 16;
const RECORDS_PER_PARTITION: i64 = 32;
const FETCH_BYTES: i32 = 64 << 10;
const MAX_READ_BYTES: usize = 8 << 20;
const MAX_KEY_BYTES: usize = 4 << 10;

/// The function that turns a key into a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyHash {
    /// The default of Java's client and of ours.
    Murmur2,
    /// The default of librdkafka.
    Crc32,
    /// The default of Sarama.
    Fnv1a,
}

impl KeyHash {
    const ALL: [Self; 3] = [Self::Murmur2, Self::Crc32, Self::Fnv1a];

    /// Returns `None` for a partitioner that ignores keys, or is a function of the program.
    pub fn of(partitioner: &Partitioner) -> Option<Self> {
        match partitioner {
            Partitioner::Kafka | Partitioner::Murmur2 | Partitioner::Murmur2Random => {
                Some(Self::Murmur2)
            }
            Partitioner::Consistent | Partitioner::ConsistentRandom => Some(Self::Crc32),
            Partitioner::Fnv1a | Partitioner::Fnv1aRandom => Some(Self::Fnv1a),
            _ => None,
        }
    }

    /// Returns the name of the hash, with the client that is known for it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "Java's murmur2",
            Self::Crc32 => "librdkafka's CRC-32",
            Self::Fnv1a => "Sarama's FNV-1a",
        }
    }

    /// Returns the value of the property `partitioner` that chooses the hash.
    pub fn partitioner(self) -> &'static str {
        match self {
            Self::Murmur2 => "murmur2_random",
            Self::Crc32 => "consistent_random",
            Self::Fnv1a => "fnv1a_random",
        }
    }

    fn partition(self, key: &[u8], partitions: usize) -> usize {
        match self {
            Self::Murmur2 => partition_for_key(key, partitions),
            Self::Crc32 => crc32(key) as usize % partitions,
            Self::Fnv1a => fnv1a(key) as usize % partitions,
        }
    }
}

/// Keys, each with a partition that has it.
type Sample = BTreeSet<(Vec<u8>, usize)>;

/// The finding that a topic's keys are not where a producer would put them.
#[derive(Debug)]
pub struct Mismatch {
    /// The hash that the keys follow. `None` if the sample fits none, or several. Added partitions
    /// have that effect, too.
    pub hash: Option<KeyHash>,
    own: KeyHash,
    partitions: usize,
    /// The keys of the sample that `own` would put elsewhere.
    misplaced: Sample,
}

impl Mismatch {
    /// Compares a sample with the producer's hash. Returns `None` also if the topic is not
    /// compacted, or if the caller may not read its settings and records.
    pub async fn find(cluster: &Cluster, topic: &str, own: KeyHash) -> Option<Self> {
        let mut sample = Sample::new();
        let mut partitions = 0;
        let look = async {
            let topic = cluster.topic(topic, OnUnknownTopic::Fail).await.ok()?;
            partitions = topic.partitions.len();
            if partitions > 1 && is_compacted_and_readable(cluster, &topic.name).await {
                read_sample(cluster, &topic, &mut sample).await.ok()?;
            }
            Some(())
        };

        // What was read before a failure is a sample, too.
        let _ = timeout(TIMEOUT, Box::pin(look)).await;
        Self::judge(&sample, partitions, own)
    }

    fn judge(sample: &Sample, partitions: usize, own: KeyHash) -> Option<Self> {
        let fits = |hash: KeyHash, (key, partition): &(Vec<u8>, usize)| {
            hash.partition(key, partitions) == *partition
        };
        let count = |hash| sample.iter().filter(|it| fits(hash, it)).count();
        let mut misplaced = sample.clone();
        misplaced.retain(|it| !fits(own, it));
        if misplaced.is_empty() {
            return None;
        }

        // Earlier mistakes follow the producer's own hash, so another one need not fit all keys.
        let candidates: Vec<_> = KeyHash::ALL
            .into_iter()
            .filter(|hash| misplaced.iter().all(|it| fits(*hash, it)))
            .filter(|hash| count(*hash) >= count(own))
            .collect();
        let hash = match candidates[..] {
            [only] => Some(only),
            // A few records that were sent to a chosen partition say nothing about the others.
            [] if misplaced.len() * 4 < sample.len() => return None,
            _ => None,
        };

        Some(Self {
            hash,
            own,
            partitions,
            misplaced,
        })
    }

    /// Says in a sentence what was found, and why it matters.
    pub fn describe(&self, topic: &str) -> String {
        let own = self.own.name();
        let finding = match self.hash {
            Some(hash) => format!("seem to be placed by {}, and not by {own}", hash.name()),
            None => format!("are not all in the partitions that {own} chooses"),
        };
        format!(
            "the keys of the compacted topic `{topic}` {finding}, so a new record may neither \
             replace nor delete the value of its key"
        )
    }

    /// Returns the partition in which the topic's hash puts a key.
    pub fn partition_by_hash(&self, key: &[u8]) -> Option<usize> {
        Some(self.hash?.partition(key, self.partitions))
    }

    /// Returns the partition of a key by the topic's hash, or else where the sample has it.
    pub fn partition_of(&self, key: &[u8]) -> Option<usize> {
        self.partition_by_hash(key).or_else(|| {
            let (_, partition) = self.misplaced.iter().find(|(found, _)| found == key)?;
            Some(*partition)
        })
    }
}

async fn is_compacted_and_readable(cluster: &Cluster, topic: &str) -> bool {
    let admin = Admin::new(cluster);
    let policy = optional_setting(&admin, topic, "cleanup.policy").await;
    policy.is_some_and(|policy| policy.contains("compact"))
        && !Rights::on_topic(&admin, topic)
            .await
            .lack(AclOperation::Read)
}

async fn read_sample(cluster: &Cluster, topic: &Topic, sample: &mut Sample) -> Result<(), Error> {
    let config = consumer::Config {
        max_partition_bytes: FETCH_BYTES,
        max_wait: Duration::from_millis(10),
        on_out_of_range: OnOutOfRange::Earliest,
        allow_auto_create_topics: false,
        ..consumer::Config::default()
    };
    let led = topic.partitions.iter().filter(|it| it.leader.is_some());
    let starts: Vec<_> = led
        .take(MAX_PARTITIONS)
        .map(|it| TopicPartition::new(Arc::clone(&topic.name), it.index))
        .map(|at| (at, Start::BeforeLatest(RECORDS_PER_PARTITION)))
        .collect();
    let mut consumer = Consumer::new(cluster, config);
    consumer.assign(&starts, End::Latest).await?;

    let mut read_bytes = 0;
    while read_bytes < MAX_READ_BYTES
        && let Some(batch) = consumer.poll(TIMEOUT).await?
    {
        read_bytes += batch.batch().bytes().len();
        for record in batch.records() {
            // librdkafka spreads empty keys at random.
            let key = record?.key.unwrap_or_default();
            if (1..=MAX_KEY_BYTES).contains(&key.len()) {
                sample.insert((key.to_vec(), batch.at.partition as usize));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{KeyHash::*, *};

    const PARTITIONS: usize = 4;

    /// Returns the first keys, each where the hash puts it among this number of partitions.
    fn placed(hash: KeyHash, keys: usize, partitions: usize) -> Sample {
        let keys = (0..keys).map(|number| format!("member-{number}").into_bytes());
        keys.map(|key| (key.clone(), hash.partition(&key, partitions)))
            .collect()
    }

    #[test]
    fn a_sample_names_its_hash() {
        let all = |hash| placed(hash, 40, PARTITIONS);
        let stray = Sample::from([(
            b"stray".to_vec(),
            (Murmur2.partition(b"stray", PARTITIONS) + 1) % PARTITIONS,
        )]);

        for (case, sample, own, expected) in [
            ("empty", Sample::new(), Murmur2, None),
            ("the same", all(Murmur2), Murmur2, None),
            ("librdkafka", all(Crc32), Murmur2, Some(Some(Crc32))),
            ("Sarama", all(Fnv1a), Murmur2, Some(Some(Fnv1a))),
            ("Java", all(Murmur2), Crc32, Some(Some(Murmur2))),
            (
                "after mistakes",
                &all(Crc32) | &placed(Murmur2, 10, PARTITIONS),
                Murmur2,
                Some(Some(Crc32)),
            ),
            (
                "one chosen partition",
                &all(Murmur2) | &stray,
                Murmur2,
                None,
            ),
            (
                "added partitions",
                placed(Murmur2, 40, 3),
                Murmur2,
                Some(None),
            ),
        ] {
            let found = Mismatch::judge(&sample, PARTITIONS, own);
            assert_eq!(found.map(|it| it.hash), expected, "{case}");
        }
    }

    #[test]
    fn without_a_hash_only_sampled_keys_have_a_partition() {
        let sample = placed(Murmur2, 40, 3);
        let found = Mismatch::judge(&sample, PARTITIONS, Murmur2).unwrap();
        let (key, partition) = found.misplaced.first().unwrap();

        assert_eq!(found.partition_of(key), Some(*partition));
        assert_eq!(found.partition_by_hash(key), None);
        assert_eq!(found.partition_of(b"other"), None);
    }
}
