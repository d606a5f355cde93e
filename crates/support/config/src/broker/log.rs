//! The folders of partition logs and the work on all of them. Settings for the logs of one topic
//! are in `topic.rs`.

use crate::{Scope, config, known};
use base::ByteCount;
use std::time::Duration;

config! {
    /// The folders of partition logs and the work on all of them. [`TopicConfig`](crate::TopicConfig) has the settings for
    /// the logs of one topic.
    pub struct LogConfig: Scope::Broker {
        /// Folder for partition logs. It counts only if `log.dirs` is not set.
        "log.dir" => log_dir: Vec<String> = vec!["/tmp/kafka-logs".to_owned()], non_empty(), HIGH;
        /// Folders for partition logs. Without this setting, it is the one in `log.dir`.
        "log.dirs" => log_dirs: Option<Vec<String>> = None, non_empty(), HIGH;
        /// How often the broker notes how much of each log is on the disk. After a crash, it checks only what is
        /// newer. A shorter time makes that restart faster.
        "log.flush.offset.checkpoint.interval.ms" => log_flush_offset_checkpoint_interval_ms: Duration =
            Duration::from_secs(60), at_least(0), INT, HIGH;
        /// Used for topics that do not set `flush.ms` themselves, unless `log.flush.interval.ms` is set.
        "log.flush.scheduler.interval.ms" => log_flush_scheduler_interval_ms: Duration =
            Duration::from_millis(i64::MAX as u64), at_least(0), HIGH;
        /// How often the broker stores the log start offsets.
        "log.flush.start.offset.checkpoint.interval.ms" => log_flush_start_offset_checkpoint_interval_ms: Duration =
            Duration::from_secs(60),
            at_least(0), INT, HIGH;
        /// How long after the start the broker begins to apply retention and to store checkpoints.
        "log.initial.task.delay.ms" => log_initial_task_delay_ms: Duration = Duration::from_secs(30),
            at_least(0), LOW, INTERNAL;
        /// How often the broker looks for segments that retention removes.
        "log.retention.check.interval.ms" => log_retention_check_interval_ms: Duration =
            Duration::from_secs(300), at_least(1);
        /// Whether the server formats an empty log directory. With `false`, it does not start on one, and
        /// `mainstem storage format` formats new folders. A disk that is not mounted is then never taken for a new folder.
        /// If the server's file has `controller` in `process.roles`, the default is `false`, unless the variable `CLUSTER_ID` is set.
        "mainstem.format.empty.folders" => mainstem_format_empty_folders: bool = true;
        /// Memory for the newest batches of partitions that are being read. Consumers that keep up are served from
        /// it, without reading files.
        "mainstem.tail.cache.bytes" => mainstem_tail_cache_bytes: ByteCount = ByteCount::mib(16), at_least(0);
        /// Whether every fetch checks the batches that it reads from a file against their checksums. Otherwise, batches that were
        /// checked before and are in the page cache go to connections without TLS by `sendfile`, which takes less processor time.
        "mainstem.verify.every.read" => mainstem_verify_every_read: bool = false;
        /// Whether small appends to several partitions share one fsync, through a write-ahead log in each log directory. Otherwise,
        /// each partition that is flushed syncs its own file.
        "mainstem.write.ahead.log.enable" => mainstem_write_ahead_log_enable: bool = true;
        /// Number of logs in each log directory that are opened, recovered or flushed at the same time, at the start
        /// and the stop.
        "num.recovery.threads.per.data.dir" => num_recovery_threads_per_data_dir: i32 = 2,
            at_least(1), HIGH, CLUSTER_WIDE;
        /// How often the broker looks for idle producers to forget.
        "producer.id.expiration.check.interval.ms" => producer_id_expiration_check_interval_ms: Duration =
            Duration::from_secs(600), at_least(1), INT, LOW, INTERNAL;
        /// How long a partition remembers the sequence numbers of an idle producer. If this is shorter than the
        /// producers' `delivery.timeout.ms`, a repeated request can write duplicates.
        "producer.id.expiration.ms" => producer_id_expiration_ms: Duration = Duration::from_secs(24 * 3600),
            at_least(1), INT, LOW, CLUSTER_WIDE;
        /// How often the broker stores the high watermarks.
        "replica.high.watermark.checkpoint.interval.ms" => replica_high_watermark_checkpoint_interval_ms: Duration =
            Duration::from_secs(5),
            at_least(0), HIGH;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// Log directories that get no new partitions. `*` means all of them.
        "cordoned.log.dirs": LIST = "", PER_BROKER, ACTED_ON;
        /// How long a broker tries to tell the controller about a failed log directory. Then it stops.
        "log.dir.failure.timeout.ms": LONG = "30000", at_least(1), LOW;
        /// Used for topics that do not set `mainstem.durability` themselves.
        "mainstem.durability": STRING = "default", one_of(&["default", "os", "flush"]), HIGH, CLUSTER_WIDE,
            ACTED_ON;
        /// How long deleted topics, and records that retention or DeleteRecords has removed, stay on the disks for
        /// `mainstem undo`. They go earlier if a disk is nearly full, or if the topic sets a lower `max.compaction.lag.ms`.
        /// 0 keeps nothing.
        "mainstem.undo.retention.ms": LONG = "86400000", at_least(0), CLUSTER_WIDE, ACTED_ON;
        /// Largest number of bytes that the scrubber reads each second, to find damaged records before a consumer does. 0 turns
        /// the scrubber off.
        "mainstem.scrubber.bytes.per.second": LONG = "8388608", at_least(0), CLUSTER_WIDE, ACTED_ON;
        /// How long after the scrubber has begun to check a log directory it begins again. A pass that takes longer is finished first.
        "mainstem.scrubber.interval.ms": LONG = "604800000", at_least(1), CLUSTER_WIDE, ACTED_ON;
    }
}
