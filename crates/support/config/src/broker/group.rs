//! Classic groups, and the committed offsets of all groups.

use crate::{Scope, config, known};
use base::ByteCount;
use std::time::Duration;

config! {
    /// Classic groups, and the committed offsets of all groups.
    pub struct GroupConfig: Scope::Broker {
        /// How long a new classic group waits for more members before it assigns partitions. A shorter time lets a
        /// single consumer begin sooner. A longer one avoids rebalances while many start.
        "group.initial.rebalance.delay.ms" => group_initial_rebalance_delay_ms: Duration =
            Duration::from_secs(3), at_least(0), INT;
        /// Longest session timeout that a member of a classic group can ask for.
        "group.max.session.timeout.ms" => group_max_session_timeout_ms: Duration = Duration::from_secs(1800),
            at_least(0), INT;
        /// Largest number of members in a classic group.
        "group.max.size" => group_max_size: i32 = i32::MAX, at_least(1);
        /// Shortest session timeout that a member of a classic group can ask for.
        "group.min.session.timeout.ms" => group_min_session_timeout_ms: Duration = Duration::from_secs(6),
            at_least(0), INT;
        /// Groups whose offsets stay until somebody deletes them, whatever `offsets.retention.minutes` says. `*` stands
        /// for any text. The default names those of SQL's queries and views and of sink connectors, which would otherwise
        /// process their input again.
        "mainstem.offsets.retention.exempt.groups" => mainstem_offsets_retention_exempt_groups: Vec<String> =
            vec!["_confluent-ksql-*query_*".to_owned(), "connect-*".to_owned()];
        /// Longest text that a client can store with an offset.
        "offset.metadata.max.bytes" => offset_metadata_max_bytes: i32 = 4096, HIGH;
        /// How long it may take to store committed offsets. Then the commit fails.
        "offsets.commit.timeout.ms" => offsets_commit_timeout_ms: Duration = Duration::from_secs(5),
            at_least(1), INT, HIGH;
        /// Bytes that are read at once from `__consumer_offsets` when groups are loaded. A single larger batch is
        /// still read.
        "offsets.load.buffer.size" => offsets_load_buffer_size: ByteCount = ByteCount::mib(5),
            at_least(1), INT, HIGH;
        /// How often the broker looks for expired offsets.
        "offsets.retention.check.interval.ms" => offsets_retention_check_interval_ms: Duration =
            Duration::from_secs(600), at_least(1), HIGH;
        /// How long committed offsets are kept after the last member has left the group, or after no member
        /// subscribes to the topic any more.
        "offsets.retention.minutes" => offsets_retention_minutes: i32 = 10080, at_least(1), HIGH;
        /// Compression of `__consumer_offsets`: 0 none, 1 gzip, 2 snappy, 3 LZ4, 4 Zstandard.
        "offsets.topic.compression.codec" => offsets_topic_compression_codec: i32 = 0, between(0, 4), HIGH;
        /// Number of partitions of `__consumer_offsets`. Do not change it after the topic was created.
        "offsets.topic.num.partitions" => offsets_topic_num_partitions: i32 = 50, at_least(1), HIGH;
        /// Number of replicas of `__consumer_offsets`. If this is set, groups wait until so many brokers are registered.
        /// Otherwise a smaller cluster starts with fewer replicas, and gets the others when brokers join.
        "offsets.topic.replication.factor" => offsets_topic_replication_factor: i16 = 3, at_least(1), HIGH;
        /// Segment size of `__consumer_offsets`. Smaller segments are compacted and loaded faster. Less than 1 MiB counts
        /// as 1 MiB.
        "offsets.topic.segment.bytes" => offsets_topic_segment_bytes: ByteCount = ByteCount::mib(100),
            at_least(1), INT, HIGH;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// How long the group coordinator collects records before it writes them. Mainstem writes them at once.
        "group.coordinator.append.linger.ms": INT = "-1", at_least(-1), MEANINGLESS;
        /// Number of Kafka's threads that compute assignments. Mainstem has no such threads.
        "group.coordinator.background.threads": INT = "2", at_least(1), HIGH, MEANINGLESS;
        /// Largest write buffer that the group coordinator keeps for the next write. Mainstem keeps none.
        "group.coordinator.cached.buffer.max.bytes": INT = "1048588", at_least(524_288), CLUSTER_WIDE, MEANINGLESS;
        /// Number of threads of Kafka's group coordinator. Mainstem has no such threads.
        "group.coordinator.threads": INT = "4", at_least(1), HIGH, MEANINGLESS;
    }
}
