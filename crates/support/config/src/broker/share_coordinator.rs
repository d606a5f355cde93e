//! The coordinator of share state, and its topic.

use crate::{Scope, config, known};
use base::ByteCount;
use std::time::Duration;

config! {
    /// The settings of the coordinator that stores which records of share groups are delivered.
    #[non_exhaustive]
    pub struct ShareCoordinatorConfig: Scope::Broker {
        /// Share state that has not changed for this long is written again as a snapshot.
        "share.coordinator.cold.partition.snapshot.interval.ms"
            => share_coordinator_cold_partition_snapshot_interval_ms: Duration =
            Duration::from_secs(300), at_least(1), LOW, INTERNAL, INT;
        /// Bytes that are read at once from `__share_group_state` when share state is loaded.
        "share.coordinator.load.buffer.size" => share_coordinator_load_buffer_size: ByteCount = ByteCount::mib(5),
            at_least(1), HIGH, INT;
        /// Number of changes of share state that are written between two full snapshots.
        "share.coordinator.snapshot.update.records.per.snapshot"
            => share_coordinator_snapshot_update_records_per_snapshot: i32 =
            500, between(0, 500);
        /// Compression of `__share_group_state`: 0 none, 1 gzip, 2 snappy, 3 LZ4, 4 Zstandard.
        "share.coordinator.state.topic.compression.codec" => share_coordinator_state_topic_compression_codec: i32 = 0,
            HIGH;
        /// How often the broker removes share state that newer snapshots replace.
        "share.coordinator.state.topic.prune.interval.ms"
            => share_coordinator_state_topic_prune_interval_ms: Duration =
            Duration::from_secs(300), at_least(1), LOW, INTERNAL, INT;
        /// How long it may take to store share state.
        "share.coordinator.write.timeout.ms" => share_coordinator_write_timeout_ms: Duration = Duration::from_secs(5),
            at_least(1), HIGH, INT;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// How long the share coordinator collects records before it writes them. -1 adapts to the load.
        /// Mainstem writes them at once.
        "share.coordinator.append.linger.ms": INT = "-1", at_least(-1), MEANINGLESS;
        /// Largest write buffer that the share coordinator keeps for the next write.
        /// Mainstem keeps none.
        "share.coordinator.cached.buffer.max.bytes": INT = "1048588", at_least(524_288), CLUSTER_WIDE, MEANINGLESS;
        /// `min.insync.replicas` of `__share_group_state`, and at most its number of replicas.
        "share.coordinator.state.topic.min.isr": SHORT = "2", at_least(1), HIGH, ACTED_ON;
        /// Number of partitions of `__share_group_state`. Do not change it after the topic was created.
        "share.coordinator.state.topic.num.partitions": INT = "50", at_least(1), HIGH, ACTED_ON;
        /// Number of replicas of `__share_group_state`, and at most the number of brokers.
        "share.coordinator.state.topic.replication.factor": SHORT = "3", at_least(1), HIGH, ACTED_ON;
        /// Segment size of `__share_group_state`.
        "share.coordinator.state.topic.segment.bytes": INT = "104857600", at_least(1), HIGH, ACTED_ON;
        /// Number of threads of the share coordinator.
        /// Mainstem has no such threads.
        "share.coordinator.threads": INT = "1", at_least(1), MEANINGLESS;
    }
}
