//! Consumer, share and streams groups (KIP-848, KIP-932, KIP-1071).

use crate::{Scope, config, known};
use std::time::Duration;

config! {
    /// The settings of consumer, share and streams groups that a group cannot override.
    #[non_exhaustive]
    pub struct ModernGroupConfig: Scope::Broker {
        /// Whether the broker creates missing topics for records that share groups gave up.
        "errors.deadletterqueue.auto.create.topics.enable" => errors_deadletterqueue_auto_create_topics_enable: bool =
            false, CLUSTER_WIDE;
        /// Required beginning of the names of topics for records that share groups gave up.
        "errors.deadletterqueue.topic.name.prefix" => errors_deadletterqueue_topic_name_prefix: String =
            "dlq.".to_owned(), CLUSTER_WIDE;
        /// Ways to assign partitions in consumer groups: `uniform` and `range`. The first one is the default.
        "group.consumer.assignors" => group_consumer_assignors: Vec<String> =
            vec!["uniform".to_owned(), "range".to_owned()], non_empty();
        /// Largest number of members in a consumer group.
        "group.consumer.max.size" => group_consumer_max_size: i32 = i32::MAX, at_least(1);
        /// Whether a group can change from the classic to the consumer protocol (`UPGRADE`), back (`DOWNGRADE`), both
        /// (`BIDIRECTIONAL`) or neither (`DISABLED`).
        "group.consumer.migration.policy" => group_consumer_migration_policy: String = "bidirectional".to_owned(),
            one_of_ignoring_case(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]);
        /// How often the broker looks up again which topics match a subscription by pattern.
        "group.consumer.regex.refresh.interval.ms" => group_consumer_regex_refresh_interval_ms: Duration =
            Duration::from_secs(600), at_least(10_000), INTERNAL, INT;
        /// Ways to assign partitions in share groups.
        "group.share.assignors" => group_share_assignors: Vec<String> = vec!["simple".to_owned()], non_empty();
        /// Pause before another attempt to initialise the state of a share group.
        "group.share.initialize.retry.interval.ms" => group_share_initialize_retry_interval_ms: Duration =
            Duration::from_secs(30), at_least(1), LOW, INTERNAL, INT;
        /// Largest number of share sessions on one broker.
        "group.share.max.share.sessions" => group_share_max_share_sessions: i32 = 2000, at_least(1);
        /// Largest number of members in a share group.
        "group.share.max.size" => group_share_max_size: i32 = 200, between(1, 1000);
        /// Largest number of members in a streams group.
        "group.streams.max.size" => group_streams_max_size: i32 = i32::MAX, at_least(1);
        /// Kinds of groups that the broker serves. `classic` is always one of them.
        "group.coordinator.rebalance.protocols" => group_coordinator_rebalance_protocols: Vec<String> =
            ["classic", "consumer", "streams"].map(String::from).to_vec(),
            some_of(&["consumer", "classic", "share", "streams"]);
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// Shortest time between two assignments of a consumer group.
        "group.consumer.assignment.interval.ms": INT = "1000", at_least(0), CLUSTER_WIDE, ACTED_ON;
        /// Whether assignments of consumer groups are computed on a thread of their own.
        /// Mainstem computes them on the thread of the group.
        "group.consumer.assignor.offload.enable": BOOLEAN = "true", CLUSTER_WIDE, INTERNAL, MEANINGLESS;
        /// Time between two heartbeats of a member of a consumer group.
        "group.consumer.heartbeat.interval.ms": INT = "5000", at_least(1), ACTED_ON;
        /// Largest value that a group can set for `consumer.assignment.interval.ms`.
        "group.consumer.max.assignment.interval.ms": INT = "15000", at_least(0), ACTED_ON;
        /// Largest value that a group can set for `consumer.heartbeat.interval.ms`.
        "group.consumer.max.heartbeat.interval.ms": INT = "15000", at_least(1), ACTED_ON;
        /// Largest value that a group can set for `consumer.session.timeout.ms`.
        "group.consumer.max.session.timeout.ms": INT = "60000", at_least(1), ACTED_ON;
        /// Smallest value that a group can set for `consumer.assignment.interval.ms`.
        "group.consumer.min.assignment.interval.ms": INT = "0", at_least(0), ACTED_ON;
        /// Smallest value that a group can set for `consumer.heartbeat.interval.ms`.
        "group.consumer.min.heartbeat.interval.ms": INT = "5000", at_least(1), ACTED_ON;
        /// Smallest value that a group can set for `consumer.session.timeout.ms`.
        "group.consumer.min.session.timeout.ms": INT = "45000", at_least(1), ACTED_ON;
        /// A member of a consumer group that sends no heartbeat for this long is removed.
        "group.consumer.session.timeout.ms": INT = "45000", at_least(1), ACTED_ON;
        /// Shortest time between two assignments of a share group.
        "group.share.assignment.interval.ms": INT = "1000", at_least(0), CLUSTER_WIDE, ACTED_ON;
        /// Whether assignments of share groups are computed on a thread of their own.
        /// Mainstem computes them on the thread of the group.
        "group.share.assignor.offload.enable": BOOLEAN = "true", CLUSTER_WIDE, INTERNAL, MEANINGLESS;
        /// How many times a record is delivered to a share group before it is given up.
        "group.share.delivery.count.limit": INT = "5", between(2, 10), ACTED_ON;
        /// Java class that stores records that share groups gave up. Mainstem loads no Java classes.
        "group.share.dlq.manager.class.name": STRING =
            "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager", INTERNAL, MEANINGLESS;
        /// Time between two heartbeats of a member of a share group.
        "group.share.heartbeat.interval.ms": INT = "5000", at_least(1), ACTED_ON;
        /// Largest value that a group can set for `share.assignment.interval.ms`.
        "group.share.max.assignment.interval.ms": INT = "15000", at_least(0), ACTED_ON;
        /// Largest value that a group can set for `share.delivery.count.limit`.
        "group.share.max.delivery.count.limit": INT = "10", between(5, 25), ACTED_ON;
        /// Largest value that a group can set for `share.heartbeat.interval.ms`.
        "group.share.max.heartbeat.interval.ms": INT = "15000", at_least(1), ACTED_ON;
        /// Largest value that a group can set for `share.partition.max.record.locks`.
        "group.share.max.partition.max.record.locks": INT = "4000", between(2000, 10_000), ACTED_ON;
        /// Largest value that a group can set for `share.record.lock.duration.ms`.
        "group.share.max.record.lock.duration.ms": INT = "60000", between(30_000, 3_600_000), ACTED_ON;
        /// Largest value that a group can set for `share.session.timeout.ms`.
        "group.share.max.session.timeout.ms": INT = "60000", at_least(1), ACTED_ON;
        /// Smallest value that a group can set for `share.assignment.interval.ms`.
        "group.share.min.assignment.interval.ms": INT = "0", at_least(0), ACTED_ON;
        /// Smallest value that a group can set for `share.delivery.count.limit`.
        "group.share.min.delivery.count.limit": INT = "2", between(2, 5), ACTED_ON;
        /// Smallest value that a group can set for `share.heartbeat.interval.ms`.
        "group.share.min.heartbeat.interval.ms": INT = "5000", at_least(1), ACTED_ON;
        /// Smallest value that a group can set for `share.partition.max.record.locks`.
        "group.share.min.partition.max.record.locks": INT = "100", between(100, 2000), ACTED_ON;
        /// Smallest value that a group can set for `share.record.lock.duration.ms`.
        "group.share.min.record.lock.duration.ms": INT = "15000", between(1000, 30_000), ACTED_ON;
        /// Smallest value that a group can set for `share.session.timeout.ms`.
        "group.share.min.session.timeout.ms": INT = "45000", at_least(1), ACTED_ON;
        /// Largest number of records of one partition that the consumers of a share group can hold at the same time.
        "group.share.partition.max.record.locks": INT = "2000", between(100, 10_000), ACTED_ON;
        /// Java class that stores share state. Mainstem loads no Java classes.
        "group.share.persister.class.name": STRING =
            "org.apache.kafka.server.share.persister.DefaultStatePersister", INTERNAL, MEANINGLESS;
        /// How long a consumer of a share group can hold a record before another one gets it.
        "group.share.record.lock.duration.ms": INT = "30000", between(1000, 3_600_000), ACTED_ON;
        /// A member of a share group that sends no heartbeat for this long is removed.
        "group.share.session.timeout.ms": INT = "45000", at_least(1), ACTED_ON;
        /// A copy of a task counts as caught up if it is behind by at most this many records.
        "group.streams.acceptable.recovery.lag": LONG = "10000", at_least(0), INTERNAL, ACTED_ON;
        /// Shortest time between two assignments of a streams group.
        "group.streams.assignment.interval.ms": INT = "1000", at_least(0), CLUSTER_WIDE, ACTED_ON;
        /// Whether assignments of streams groups are computed on a thread of their own.
        /// Mainstem computes them on the thread of the group.
        "group.streams.assignor.offload.enable": BOOLEAN = "true", CLUSTER_WIDE, INTERNAL, MEANINGLESS;
        /// Ways to assign tasks in streams groups. The first one is the default.
        "group.streams.assignors": LIST = "sticky", non_empty(), ACTED_ON;
        /// Time between two heartbeats of a member of a streams group.
        "group.streams.heartbeat.interval.ms": INT = "5000", at_least(1), ACTED_ON;
        /// How long a new streams group waits for more members before it assigns tasks.
        "group.streams.initial.rebalance.delay.ms": INT = "3000", at_least(0), ACTED_ON;
        /// Largest value that a group can set for `streams.assignment.interval.ms`.
        "group.streams.max.assignment.interval.ms": INT = "15000", at_least(0), ACTED_ON;
        /// Largest value that a group can set for `streams.heartbeat.interval.ms`.
        "group.streams.max.heartbeat.interval.ms": INT = "15000", at_least(1), ACTED_ON;
        /// Largest value that a group can set for `streams.session.timeout.ms`.
        "group.streams.max.session.timeout.ms": INT = "60000", at_least(1), ACTED_ON;
        /// Largest value that a group can set for `streams.num.standby.replicas`.
        "group.streams.max.standby.replicas": INT = "2", at_least(0), ACTED_ON;
        /// Largest value that a group can set for `streams.num.warmup.replicas`.
        "group.streams.max.warmup.replicas": INT = "20", at_least(0), INTERNAL, ACTED_ON;
        /// Smallest value that a group can set for `streams.assignment.interval.ms`.
        "group.streams.min.assignment.interval.ms": INT = "0", at_least(0), ACTED_ON;
        /// Smallest value that a group can set for `streams.heartbeat.interval.ms`.
        "group.streams.min.heartbeat.interval.ms": INT = "5000", at_least(1), ACTED_ON;
        /// Smallest value that a group can set for `streams.session.timeout.ms`.
        "group.streams.min.session.timeout.ms": INT = "45000", at_least(1), ACTED_ON;
        /// Smallest value that a group can set for `streams.task.offset.interval.ms`.
        "group.streams.min.task.offset.interval.ms": INT = "15000", at_least(1), INTERNAL, ACTED_ON;
        /// Number of standby copies of each task that has state.
        "group.streams.num.standby.replicas": INT = "0", at_least(0), ACTED_ON;
        /// Number of extra copies that can catch up at the same time before tasks move to them.
        "group.streams.num.warmup.replicas": INT = "2", at_least(0), INTERNAL, ACTED_ON;
        /// Client tags over which standby copies are spread.
        "group.streams.rack.aware.assignment.tags": LIST = "", LOW, ACTED_ON;
        /// A member of a streams group that sends no heartbeat for this long is removed.
        "group.streams.session.timeout.ms": INT = "45000", at_least(1), ACTED_ON;
        /// How often members of a streams group report the offsets of their tasks.
        "group.streams.task.offset.interval.ms": INT = "60000", at_least(1), INTERNAL, ACTED_ON;
        /// Java class that stores descriptions of topologies. Mainstem loads no Java classes.
        "group.streams.topology.description.plugin.class": CLASS, MEANINGLESS;
    }
}
