//! The settings of topics.

use crate::{Scope, Setting, Type, Value, config, macros::choice};
use base::{ByteCount, ColdSort};
use std::{sync::LazyLock, time::Duration};

choice! {
    /// `compression.type`: how batches are compressed on the disk.
    pub enum TopicCompression {
        /// Batches are stored without compression.
        Uncompressed = "uncompressed",
        /// Batches are stored with Zstandard.
        Zstd = "zstd",
        /// Batches are stored with LZ4.
        Lz4 = "lz4",
        /// Batches are stored with Snappy.
        Snappy = "snappy",
        /// Batches are stored with gzip.
        Gzip = "gzip",
        /// Batches stay as the producer sent them.
        Producer = "producer",
    }
}

choice! {
    /// `message.timestamp.type`: where a record's timestamp comes from.
    pub enum TimestampType {
        /// From the producer.
        CreateTime = "CreateTime",
        /// From the broker, when it appends the record.
        LogAppendTime = "LogAppendTime",
    }
}

choice! {
    /// `mainstem.durability`: when a record counts as written.
    pub enum Durability {
        /// `flush` for a topic with one replica, because there is no other copy. Other topics flush
        /// only transactions.
        Default = "default",
        /// When it is in the operating system's page cache, as in Kafka.
        Os = "os",
        /// When it is on the disk.
        Flush = "flush",
    }
}

choice! {
    /// `mainstem.replication`: how records reach the followers in other racks.
    pub enum ReplicationPath {
        /// The leader sends them, as in Kafka.
        Direct = "direct",
        /// The leader uploads them, and the followers download them.
        Bucket = "bucket",
    }
}

/// `cleanup.policy`: what happens to old records. If both fields are false, all records stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CleanupPolicy {
    /// Whether old segments are removed by age and size.
    pub delete: bool,
    /// Whether only the last record of each key is kept.
    pub compact: bool,
}

impl CleanupPolicy {
    /// Retention only, which is the default.
    pub const DELETE: Self = Self {
        delete: true,
        compact: false,
    };
    /// Compaction only.
    pub const COMPACT: Self = Self {
        delete: false,
        compact: true,
    };
}

impl Value for CleanupPolicy {
    const TYPE: Type = Type::List;

    fn parse(text: &str) -> Option<Self> {
        let mut policy = Self {
            delete: false,
            compact: false,
        };
        for word in Vec::<String>::parse(text)? {
            match word.as_str() {
                "delete" => policy.delete = true,
                "compact" => policy.compact = true,
                _ => return None,
            }
        }
        Some(policy)
    }

    fn to_text(&self) -> Option<String> {
        let words = [(self.compact, "compact"), (self.delete, "delete")];
        Some(
            words
                .iter()
                .filter(|(on, _)| *on)
                .map(|(_, word)| *word)
                .collect::<Vec<_>>()
                .join(","),
        )
    }
}

/// Checks lists of throttled replicas.
struct ReplicaList;

impl ReplicaList {
    const FORM: &str = "`*`, or `partition:broker` pairs separated by commas";
}

impl Value for ReplicaList {
    const TYPE: Type = Type::List;

    fn parse(text: &str) -> Option<Self> {
        let pair = |pair: &String| {
            let (partition, broker) = pair.split_once(':')?;
            Some((partition.parse::<u32>().ok()?, broker.parse::<u32>().ok()?))
        };
        let pairs = Vec::<String>::parse(text)?;
        (pairs == ["*"] || pairs.iter().all(|text| pair(text).is_some())).then_some(Self)
    }

    fn to_text(&self) -> Option<String> {
        None
    }
}

/// Kafka's largest time, which means "never".
const FOREVER: Duration = Duration::from_millis(i64::MAX as u64);
const DAY: Duration = Duration::from_secs(24 * 3600);

config! {
    /// The settings of a topic. A topic that does not set a value uses the broker's.
    pub struct TopicConfig: Scope::Topic {
        /// What happens to old records. `delete` removes segments by age and size. `compact` keeps the last record of
        /// each key, and removes the others some time after they were replaced. `compact,delete` does both. An empty list
        /// keeps everything.
        "cleanup.policy" => cleanup_policy: CleanupPolicy = CleanupPolicy::DELETE,
            list_of(&["compact", "delete"]), falls_back_to(&["log.cleanup.policy"]);
        /// Compression level for gzip, from 1 to 9. A higher level saves space and costs time. -1 is the library's
        /// default.
        "compression.gzip.level" => compression_gzip_level: i32 = -1,
            between(1, 9), also(-1), falls_back_to(&["compression.gzip.level"]);
        /// Compression level for LZ4. It has no effect, because the LZ4 library has only one level.
        "compression.lz4.level" => compression_lz4_level: i32 = 9,
            between(1, 17), falls_back_to(&["compression.lz4.level"]);
        /// How batches are stored. `producer` keeps them as they were sent. With any other value, the broker converts
        /// batches that arrive in another form, which costs time.
        "compression.type" => compression_type: TopicCompression = TopicCompression::Producer,
            one_of(TopicCompression::NAMES), falls_back_to(&["compression.type"]);
        /// Compression level for Zstandard, from -131072 to 22. A higher level saves space and costs time.
        "compression.zstd.level" => compression_zstd_level: i32 = 3,
            between(-131_072, 22), falls_back_to(&["compression.zstd.level"]);
        /// How long compaction keeps a record that deletes a key, from the time when it was first compacted. A consumer
        /// that reads the whole topic in less time learns about every deletion. The record stays longer while a replica
        /// of its partition is not in sync.
        "delete.retention.ms" => delete_retention_ms: Duration = DAY,
            at_least(0), falls_back_to(&["log.cleaner.delete.retention.ms"]);
        /// Whether share groups can use this topic for records that they gave up.
        "errors.deadletterqueue.group.enable" => errors_deadletterqueue_group_enable: bool = false;
        /// How long the files of a removed segment stay on the disk.
        "file.delete.delay.ms" => file_delete_delay_ms: Duration = Duration::from_secs(60),
            at_least(0), falls_back_to(&["log.segment.delete.delay.ms"]);
        /// The log is flushed to the disk after this many records, also with `mainstem.durability=os`.
        "flush.messages" => flush_messages: i64 = i64::MAX,
            at_least(1), falls_back_to(&["log.flush.interval.messages"]);
        /// Longest time before a record is flushed to the disk, also with `mainstem.durability=os`.
        "flush.ms" => flush_ms: Duration = FOREVER,
            at_least(0), falls_back_to(&["log.flush.interval.ms", "log.flush.scheduler.interval.ms"]);
        /// Replicas that copy within `follower.replication.throttled.rate` of their broker while they are not in sync, as
        /// `partition:broker` pairs. `*` means all.
        "follower.replication.throttled.replicas" => follower_replication_throttled_replicas: Vec<String> =
            Vec::new(), form::<ReplicaList>(ReplicaList::FORM);
        /// Bytes of log between two entries of the offset index. A smaller value finds offsets faster and needs more
        /// memory.
        "index.interval.bytes" => index_interval_bytes: ByteCount = ByteCount::kib(4),
            at_least(0), INT, falls_back_to(&["log.index.interval.bytes"]);
        /// Segment size without the lower limit of `segment.bytes`. For tests.
        "internal.segment.bytes" => internal_segment_bytes: Option<ByteCount> = None, INT, NO_DEFAULT, INTERNAL;
        /// Replicas that, as leaders, send within `leader.replication.throttled.rate` of their broker to followers that are
        /// not in sync, as `partition:broker` pairs. `*` means all.
        "leader.replication.throttled.replicas" => leader_replication_throttled_replicas: Vec<String> =
            Vec::new(), form::<ReplicaList>(ReplicaList::FORM);
        /// Size of the part of a tiered partition that stays on the local disk. -2 means `retention.bytes`.
        "local.retention.bytes" => local_retention_bytes: i64 = -2,
            at_least(-2), falls_back_to(&["log.local.retention.bytes"]);
        /// How long records of a tiered partition stay on the local disk. -2 means `retention.ms`.
        "local.retention.ms" => local_retention_ms: i64 = -2,
            at_least(-2), falls_back_to(&["log.local.retention.ms"]);
        /// When a record counts as written. `flush`: when it is on the disk. `os`: when the operating system has it,
        /// which is faster, but a power cut can lose records. `default` is `flush` for topics with one replica and
        /// for transactions, and otherwise `os`. Schemas, connectors and SQL statements are always flushed.
        "mainstem.durability" => mainstem_durability: Durability = Durability::Default,
            one_of(Durability::NAMES), falls_back_to(&["mainstem.durability"]);
        /// Time after which a record is compacted even if less of the log is new than `min.cleanable.dirty.ratio` says.
        /// A new segment begins after this time at the latest.
        "max.compaction.lag.ms" => max_compaction_lag_ms: Duration = FOREVER,
            at_least(1), falls_back_to(&["log.cleaner.max.compaction.lag.ms"]);
        /// Largest batch, as it is stored. When it is decompressed, its records can have up to 128 times this size, or
        /// 128 MiB if that is more.
        "max.message.bytes" => max_message_bytes: ByteCount = ByteCount(1024 * 1024 + 12),
            at_least(0), INT, falls_back_to(&["message.max.bytes"]);
        /// How far in the future a record's timestamp can lie. Records beyond that are refused. Ignored with
        /// `LogAppendTime`.
        "message.timestamp.after.max.ms" => message_timestamp_after_max_ms: Duration = Duration::from_secs(3600),
            at_least(0), falls_back_to(&["log.message.timestamp.after.max.ms"]);
        /// How far in the past a record's timestamp can lie. Records beyond that are refused. Ignored with
        /// `LogAppendTime`.
        "message.timestamp.before.max.ms" => message_timestamp_before_max_ms: Duration = FOREVER,
            at_least(0), falls_back_to(&["log.message.timestamp.before.max.ms"]);
        /// `CreateTime` keeps the timestamps of the producer. `LogAppendTime` replaces them with the broker's time.
        "message.timestamp.type" => message_timestamp_type: TimestampType = TimestampType::CreateTime,
            one_of(TimestampType::NAMES), falls_back_to(&["log.message.timestamp.type"]);
        /// A log is compacted when more than this share of it is new since the last time, from 0 to 1. A smaller value
        /// saves space and costs time.
        "min.cleanable.dirty.ratio" => min_cleanable_dirty_ratio: f64 = 0.5,
            between(0, 1), falls_back_to(&["log.cleaner.min.cleanable.ratio"]);
        /// Time for which every record stays, even if a newer one has its key.
        "min.compaction.lag.ms" => min_compaction_lag_ms: Duration = Duration::ZERO,
            at_least(0), falls_back_to(&["log.cleaner.min.compaction.lag.ms"]);
        /// Number of replicas, including the leader, that must be in sync for a write with `acks=all`.
        "min.insync.replicas" => min_insync_replicas: i32 = 1,
            at_least(1), falls_back_to(&["min.insync.replicas"]);
        /// Whether a new segment file gets its full size at once.
        "preallocate" => preallocate: bool = false, falls_back_to(&["log.preallocate"]), NOT_YET;
        /// Bytes of a partition that can wait before they are copied to remote storage. -1 means as many as stay on
        /// the local disk.
        "remote.copy.lag.bytes" => remote_copy_lag_bytes: i64 = -1,
            at_least(-1), falls_back_to(&["log.remote.copy.lag.bytes"]);
        /// How long records can wait before they are copied to remote storage. -1 means as long as they stay on the
        /// local disk.
        "remote.copy.lag.ms" => remote_copy_lag_ms: i64 = 0,
            at_least(-1), falls_back_to(&["log.remote.copy.lag.ms"]);
        /// Whether copying to remote storage is stopped. What is there already stays readable.
        "remote.log.copy.disable" => remote_log_copy_disable: bool = false;
        /// Whether the data in remote storage is deleted when `remote.storage.enable` is turned off.
        "remote.log.delete.on.disable" => remote_log_delete_on_disable: bool = false;
        /// Whether closed segments are copied to `mainstem.remote.url`, and leave the local disks as `local.retention.*` says.
        "remote.storage.enable" => remote_storage_enable: bool = false;
        /// Size of each partition above which its oldest segments are removed. -1 means no limit.
        "retention.bytes" => retention_bytes: Option<ByteCount> = None, falls_back_to(&["log.retention.bytes"]);
        /// A segment is removed when its newest record is older than this. -1 keeps everything.
        "retention.ms" => retention_ms: Option<Duration> = Some(7 * DAY),
            at_least(-1), falls_back_to(&["log.retention.ms", "log.retention.minutes", "log.retention.hours"]);
        /// Size at which a new segment begins. Retention removes whole segments, so smaller ones free space sooner,
        /// but need more files.
        "segment.bytes" => segment_bytes: ByteCount = ByteCount::gib(1),
            at_least(ByteCount::mib(1)), INT, falls_back_to(&["log.segment.bytes"]);
        /// Size of a segment's offset index. A new segment begins when the index is full.
        "segment.index.bytes" => segment_index_bytes: ByteCount = ByteCount::mib(10),
            at_least(4), INT, falls_back_to(&["log.index.size.max.bytes"]);
        /// A new segment begins up to this much earlier than `segment.ms` says, at random, so that not all partitions
        /// begin one at the same time.
        "segment.jitter.ms" => segment_jitter_ms: Duration = Duration::ZERO,
            at_least(0), falls_back_to(&["log.roll.jitter.ms", "log.roll.jitter.hours"]);
        /// Age at which a new segment begins, even if the current one is not full.
        "segment.ms" => segment_ms: Duration = 7 * DAY,
            at_least(1), falls_back_to(&["log.roll.ms", "log.roll.hours"]);
        /// Whether a replica that is out of sync can become leader when no other is left. The partition can then be
        /// used again, but records are lost.
        "unclean.leader.election.enable" => unclean_leader_election_enable: bool = false,
            falls_back_to(&["unclean.leader.election.enable"]);
    }
}

config! {
    /// Limits of a topic for the records that it takes, and their path to its followers.
    #[non_exhaustive]
    pub struct RecordLimits: Scope::Topic {
        /// Makes the topic a copy with the offsets of another, which is named as `CLUSTER-ID:TOPIC-ID`. Producers get
        /// POLICY_VIOLATION. `mainstem mirror --keep-offsets` sets it, and `mainstem mirror finish` removes it.
        "mainstem.copy.of" => mainstem_copy_of: Option<String> = None, NO_DEFAULT, INTERNAL;
        /// The only transactional id that may write the topic. Other producers get POLICY_VIOLATION. SQL sets it on the
        /// topics of tables. It is listed only when it is asked for by name, so that mirrors do not copy it.
        "mainstem.writer" => mainstem_writer: Option<String> = None, NO_DEFAULT, INTERNAL;
        /// Maximum size of one record of a compressed batch, after decompression. A producer that sends a larger one gets
        /// INVALID_RECORD. Records that are stored already stay readable, and are still compacted.
        "max.decompressed.message.bytes" => max_decompressed_message_bytes: ByteCount = ByteCount(2_147_483_639),
            between(1, 2_147_483_639), INT, falls_back_to(&["max.decompressed.message.bytes"]);
        /// How records reach the followers in other racks. `bucket` saves the traffic between zones, and producers wait
        /// some hundred milliseconds longer. It needs `broker.rack`, and `mainstem.replication.url` or a remote tier.
        "mainstem.replication" => mainstem_replication: ReplicationPath = ReplicationPath::Direct,
            one_of(ReplicationPath::NAMES), INTERNAL;
    }
}

/// All settings of a topic, sorted by key.
pub(crate) static ALL: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let mut all = [TopicConfig::settings(), RecordLimits::settings()].concat();
    all.cold_sort_by_key(|setting| setting.key);
    all
});

impl TopicConfig {
    /// Sets a setting of retention or compaction to the value that keeps all records. Does nothing
    /// for others.
    pub(crate) fn keep_records(&mut self, key: &str) {
        match key {
            "cleanup.policy" => {
                self.cleanup_policy = CleanupPolicy {
                    delete: false,
                    compact: false,
                }
            }
            "delete.retention.ms" => self.delete_retention_ms = FOREVER,
            "min.compaction.lag.ms" => self.min_compaction_lag_ms = FOREVER,
            "retention.bytes" => self.retention_bytes = None,
            "retention.ms" => self.retention_ms = None,
            _ => {}
        }
    }

    /// Returns the size at which a new segment begins.
    pub fn segment_size(&self) -> ByteCount {
        self.internal_segment_bytes.unwrap_or(self.segment_bytes)
    }

    /// Returns the age at which a new segment begins. Compaction never reaches the newest segment,
    /// so `max.compaction.lag.ms` is also a limit.
    pub fn segment_age(&self) -> Duration {
        if self.cleanup_policy.compact {
            self.segment_ms.min(self.max_compaction_lag_ms)
        } else {
            self.segment_ms
        }
    }
}
