//! Threads, memory and speed of compaction.

use crate::{Scope, config, known};
use base::ByteCount;
use std::time::Duration;

config! {
    /// Threads, memory and speed of compaction.
    pub struct CleanerConfig: Scope::Broker {
        /// Pause of the cleaner when no log needs compaction.
        "log.cleaner.backoff.ms" => log_cleaner_backoff_ms: Duration = Duration::from_secs(15),
            at_least(0), CLUSTER_WIDE;
        /// Memory for the table with the newest offset of each key, for all cleaner threads together. A key takes 16
        /// bytes. If the new keys of a log do not fit, the log is compacted in several rounds. If it is not set, it
        /// is at most 1/32 of the memory of the process.
        "log.cleaner.dedupe.buffer.size" => log_cleaner_dedupe_buffer_size: ByteCount = ByteCount::mib(128),
            CLUSTER_WIDE;
        /// Whether compaction runs. Without it, topics with `cleanup.policy=compact` keep all records, and so does
        /// `__consumer_offsets`.
        "log.cleaner.enable" => log_cleaner_enable: bool = true;
        /// How full the table in `log.cleaner.dedupe.buffer.size` can get, from 0 to 1. A higher value handles more
        /// keys at once, and takes longer for each.
        "log.cleaner.io.buffer.load.factor" => log_cleaner_io_buffer_load_factor: f64 = 0.9, CLUSTER_WIDE;
        /// Largest number of bytes that compaction reads and writes each second. 0 or less means no limit.
        "log.cleaner.io.max.bytes.per.second" => log_cleaner_io_max_bytes_per_second: f64 = f64::MAX, CLUSTER_WIDE;
        /// Number of logs that are compacted at the same time.
        "log.cleaner.threads" => log_cleaner_threads: i32 = 1, at_least(0), CLUSTER_WIDE;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// Memory of Kafka's cleaner for reading and writing. It has no effect, because this cleaner needs no more memory
        /// for larger batches.
        "log.cleaner.io.buffer.size": INT = "524288", at_least(0), CLUSTER_WIDE, MEANINGLESS;
    }
}
