use base::ByteCount;
use config::{Durability as Setting, TimestampType as TimestampSetting, TopicConfig};
use host::threads::Threads;
use records::{BatchHeader, TimestampType};
use std::{path::PathBuf, sync::Arc, time::Duration};

/// When an append counts as written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Once the page cache has it. Survives the process, not the machine.
    Os,
    /// Once the disk has it.
    Flush,
    /// As `Flush` for the batches and markers of transactions, and as `Os` for all others.
    ///
    /// A transaction spans several logs, and the kernel writes each back in its own time. Without
    /// flushes, a power cut on all replicas could keep its offsets and lose its records.
    FlushTransactions,
}

impl Durability {
    /// Whether this batch counts as written only when the disk has it.
    pub(crate) fn requires_flush(self, header: &BatchHeader) -> bool {
        match self {
            Self::Os => false,
            Self::Flush => true,
            Self::FlushTransactions => header.is_transactional(),
        }
    }
}

/// The part of a topic's settings that its logs act on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LogConfig {
    /// The size at which a new segment begins.
    pub segment_bytes: ByteCount,
    /// The age at which a new segment begins.
    pub segment_ms: Duration,
    /// The maximum random time by which a segment ends earlier.
    pub segment_jitter_ms: Duration,
    /// The maximum size of a segment's offset index.
    pub segment_index_bytes: ByteCount,
    /// Bytes of log between two entries of the offset index.
    pub index_interval_bytes: ByteCount,
    /// Whether `cleanup.policy` has `delete`. Without it only the log start offset removes
    /// segments.
    pub delete: bool,
    /// Whether it has `compact`, which leaves gaps between offsets.
    pub compact: bool,
    /// The age at which a segment is removed; `None` is no limit.
    pub retention_ms: Option<Duration>,
    /// The size above which the oldest segments are removed; `None` is no limit.
    pub retention_bytes: Option<ByteCount>,
    /// How long the files of a removed segment stay.
    pub file_delete_delay_ms: Duration,
    /// The log is flushed after this many records.
    pub flush_messages: i64,
    /// The longest time before a record is flushed.
    pub flush_ms: Duration,
    /// Whether records keep the producer's timestamp, or get the broker's.
    pub timestamp_type: TimestampType,
    /// When a record counts as written.
    pub durability: Durability,
}

impl LogConfig {
    /// `replicas` decides what the durability `default` means.
    pub fn new(topic: &TopicConfig, replicas: usize) -> Self {
        let durability = match topic.mainstem_durability {
            Setting::Flush => Durability::Flush,
            // One record per flush is durability by another name, and group commit does it better.
            _ if topic.flush_messages == 1 => Durability::Flush,
            Setting::Os => Durability::Os,
            Setting::Default if replicas == 1 => Durability::Flush,
            Setting::Default => Durability::FlushTransactions,
        };
        Self {
            segment_bytes: topic.segment_size(),
            segment_ms: topic.segment_age(),
            segment_jitter_ms: topic.segment_jitter_ms,
            segment_index_bytes: topic.segment_index_bytes,
            index_interval_bytes: topic.index_interval_bytes,
            delete: topic.cleanup_policy.delete,
            compact: topic.cleanup_policy.compact,
            retention_ms: topic.retention_ms,
            retention_bytes: topic.retention_bytes,
            file_delete_delay_ms: topic.file_delete_delay_ms,
            flush_messages: topic.flush_messages,
            flush_ms: topic.flush_ms,
            timestamp_type: match topic.message_timestamp_type {
                TimestampSetting::CreateTime => TimestampType::CreateTime,
                TimestampSetting::LogAppendTime => TimestampType::LogAppendTime,
            },
            durability,
        }
    }
}

/// Kafka's defaults, with durability `os`.
impl Default for LogConfig {
    fn default() -> Self {
        Self {
            durability: Durability::Os,
            ..Self::new(&TopicConfig::default(), 3)
        }
    }
}

/// How the log directories of one server are run.
#[derive(Clone, Debug)]
pub struct StorageOptions {
    /// `log.dirs`
    pub directories: Vec<PathBuf>,
    /// `metadata.log.dir`. Where it is none of those, it is claimed and formatted as they are, and
    /// holds no logs of partitions.
    pub metadata_directory: Option<PathBuf>,
    /// Memory for the newest batches of all logs together.
    pub tail_cache: ByteCount,
    /// Files kept open between uses, over all directories. By default half of what the process may
    /// have open.
    pub open_files: usize,
    /// `num.recovery.threads.per.data.dir`
    pub recovery_threads_per_directory: usize,
    /// Bytes that may be appended to one log before its recovery point is moved up in the
    /// background; and to all logs together, four times as many. Bounds what must be read after a
    /// crash.
    pub unflushed_bytes: ByteCount,
    /// `producer.id.expiration.ms`
    pub producer_id_expiration: Duration,
    /// `producer.id.expiration.check.interval.ms`
    pub producer_id_expiration_check: Duration,
    /// Whether batches read from a file have their CRC checked before they are served.
    pub verify_crc_on_read: bool,
    /// Where files are; tests bring one that breaks.
    pub file_system: Arc<dyn crate::FileSystem>,
    /// How threads are made that flush logs, or open and close several at a time.
    pub threads: Threads,
}

impl StorageOptions {
    /// Returns the default options for these log directories.
    pub fn new(directories: impl IntoIterator<Item = impl Into<PathBuf>>) -> Self {
        Self {
            directories: directories.into_iter().map(Into::into).collect(),
            metadata_directory: None,
            tail_cache: ByteCount::mib(16),
            open_files: crate::descriptors::files_to_keep_open(),
            recovery_threads_per_directory: 2,
            unflushed_bytes: ByteCount::mib(128),
            producer_id_expiration: Duration::from_secs(24 * 3600),
            producer_id_expiration_check: Duration::from_secs(600),
            verify_crc_on_read: true,
            file_system: Arc::new(crate::fs::OsFileSystem),
            threads: Threads::default(),
        }
    }
}
