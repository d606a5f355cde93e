//! The settings of groups (KIP-848, KIP-932, KIP-1071) and of subscriptions to client metrics
//! (KIP-714).

pub(crate) mod bounds;
mod offset_reset;

pub use offset_reset::ShareOffsetReset;

use crate::{Scope, Setting, Type, Value, config, known};
use base::ColdSort;
use std::{sync::LazyLock, time::Duration};

config! {
    /// The settings of one group: its own, or else those of the broker.
    #[non_exhaustive]
    pub struct GroupSettings: Scope::Group {
        /// Shortest time between two assignments of this consumer group.
        "consumer.assignment.interval.ms" => consumer_assignment_interval_ms: Duration = Duration::from_secs(1),
            at_least(0), falls_back_to(&["group.consumer.assignment.interval.ms"]), INT;
        /// Time between two heartbeats of a member of this consumer group.
        "consumer.heartbeat.interval.ms" => consumer_heartbeat_interval_ms: Duration = Duration::from_secs(5),
            at_least(1), falls_back_to(&["group.consumer.heartbeat.interval.ms"]), INT;
        /// A member of this consumer group that sends no heartbeat for this long is removed.
        "consumer.session.timeout.ms" => consumer_session_timeout_ms: Duration = Duration::from_secs(45),
            at_least(1), falls_back_to(&["group.consumer.session.timeout.ms"]), INT;
        /// Whether a record that the group gave up is copied completely. Otherwise only headers say which record it
        /// was.
        "errors.deadletterqueue.copy.record.enable" => errors_deadletterqueue_copy_record_enable: bool = false;
        /// Topic for records that the group gave up. With an empty value, they are dropped.
        "errors.deadletterqueue.topic.name" => errors_deadletterqueue_topic_name: String = String::new();
        /// Shortest time between two assignments of this share group.
        "share.assignment.interval.ms" => share_assignment_interval_ms: Duration = Duration::from_secs(1),
            at_least(0), falls_back_to(&["group.share.assignment.interval.ms"]), INT;
        /// Where this share group begins in a partition that it has not read: `latest`, `earliest`, or a time back
        /// such as `by_duration:PT1H` for one hour (ISO 8601).
        "share.auto.offset.reset" => share_auto_offset_reset: ShareOffsetReset = ShareOffsetReset::Latest,
            form::<ShareOffsetReset>("latest, earliest, or by_duration: and a time such as PT1H");
        /// How many times a record is delivered to this share group before it is given up.
        "share.delivery.count.limit" => share_delivery_count_limit: i32 = 5,
            at_least(2), falls_back_to(&["group.share.delivery.count.limit"]);
        /// Time between two heartbeats of a member of this share group.
        "share.heartbeat.interval.ms" => share_heartbeat_interval_ms: Duration = Duration::from_secs(5),
            at_least(1), falls_back_to(&["group.share.heartbeat.interval.ms"]), INT;
        /// With `read_committed`, this share group gets only records of committed transactions. With
        /// `read_uncommitted`, it gets all records.
        "share.isolation.level" => share_isolation_level: String = "read_uncommitted".to_owned(),
            one_of(&["read_committed", "read_uncommitted"]);
        /// Largest number of records of one partition that the consumers of this share group can hold at the same time.
        "share.partition.max.record.locks" => share_partition_max_record_locks: i32 = 2000,
            at_least(100), falls_back_to(&["group.share.partition.max.record.locks"]);
        /// How long a consumer of this share group can hold a record before another one gets it.
        "share.record.lock.duration.ms" => share_record_lock_duration_ms: Duration = Duration::from_secs(30),
            at_least(1000), falls_back_to(&["group.share.record.lock.duration.ms"]), INT;
        /// Whether a consumer of this share group can ask to hold a record for longer.
        "share.renew.acknowledge.enable" => share_renew_acknowledge_enable: bool = true;
        /// A member of this share group that sends no heartbeat for this long is removed.
        "share.session.timeout.ms" => share_session_timeout_ms: Duration = Duration::from_secs(45),
            at_least(1), falls_back_to(&["group.share.session.timeout.ms"]), INT;
        /// A copy of a task counts as caught up if it is behind by at most this many records.
        "streams.acceptable.recovery.lag" => streams_acceptable_recovery_lag: i64 = 10_000,
            at_least(0), INTERNAL, falls_back_to(&["group.streams.acceptable.recovery.lag"]);
        /// Shortest time between two assignments of this streams group.
        "streams.assignment.interval.ms" => streams_assignment_interval_ms: Duration = Duration::from_secs(1),
            at_least(0), falls_back_to(&["group.streams.assignment.interval.ms"]), INT;
        /// How tasks of this streams group are assigned. Without this setting, it is the first way in
        /// `group.streams.assignors`.
        "streams.assignor.name" => streams_assignor_name: String = "sticky".to_owned(),
            falls_back_to(&["group.streams.assignors"]);
        /// Time between two heartbeats of a member of this streams group.
        "streams.heartbeat.interval.ms" => streams_heartbeat_interval_ms: Duration = Duration::from_secs(5),
            at_least(1), falls_back_to(&["group.streams.heartbeat.interval.ms"]), INT;
        /// How long this streams group waits for more members before its first assignment.
        "streams.initial.rebalance.delay.ms" => streams_initial_rebalance_delay_ms: Duration = Duration::from_secs(3),
            at_least(0), falls_back_to(&["group.streams.initial.rebalance.delay.ms"]), INT;
        /// Number of standby copies of each task that has state.
        "streams.num.standby.replicas" => streams_num_standby_replicas: i32 = 0,
            at_least(0), falls_back_to(&["group.streams.num.standby.replicas"]);
        /// Number of extra copies that can catch up at the same time before tasks move to them.
        "streams.num.warmup.replicas" => streams_num_warmup_replicas: i32 = 2,
            at_least(0), INTERNAL, falls_back_to(&["group.streams.num.warmup.replicas"]);
        /// Client tags over which standby copies are spread.
        "streams.rack.aware.assignment.tags" => streams_rack_aware_assignment_tags: Vec<String> = Vec::new(),
            LOW, falls_back_to(&["group.streams.rack.aware.assignment.tags"]);
        /// A member of this streams group that sends no heartbeat for this long is removed.
        "streams.session.timeout.ms" => streams_session_timeout_ms: Duration = Duration::from_secs(45),
            at_least(1), falls_back_to(&["group.streams.session.timeout.ms"]), INT;
        /// How often members of this streams group report the offsets of their tasks.
        "streams.task.offset.interval.ms" => streams_task_offset_interval_ms: Duration = Duration::from_secs(60),
            at_least(1), INTERNAL, falls_back_to(&["group.streams.task.offset.interval.ms"]), INT;
    }
}

known! {
    fn group: Scope::Group {
        /// Whether assignments of this consumer group are computed on a thread of their own.
        /// Mainstem computes them on the thread of the group.
        "consumer.assignor.offload.enable": BOOLEAN = "true", INTERNAL,
            falls_back_to(&["group.consumer.assignor.offload.enable"]), MEANINGLESS;
        /// Whether assignments of this share group are computed on a thread of their own.
        /// Mainstem computes them on the thread of the group.
        "share.assignor.offload.enable": BOOLEAN = "true", INTERNAL,
            falls_back_to(&["group.share.assignor.offload.enable"]), MEANINGLESS;
        /// Whether assignments of this streams group are computed on a thread of their own.
        /// Mainstem computes them on the thread of the group.
        "streams.assignor.offload.enable": BOOLEAN = "true", INTERNAL,
            falls_back_to(&["group.streams.assignor.offload.enable"]), MEANINGLESS;
    }
}

known! {
    fn client_metrics: Scope::ClientMetrics {
        /// Time between two reports of a client.
        "interval.ms": INT = "300000", between(100, 3_600_000), ACTED_ON;
        /// Clients that this subscription is for, as `selector=pattern` pairs. All pairs must match. The selectors
        /// are `client_id`, `client_instance_id`, `client_software_name`, `client_software_version`,
        /// `client_source_address` and `client_source_port`.
        "match": LIST = "", form::<Selectors>("`selector=pattern` pairs separated by commas"), ACTED_ON;
        /// Beginnings of the names of the metrics that clients send. An empty list means none, `*` means all.
        "metrics": LIST = "", ACTED_ON;
    }
}

pub(crate) static GROUP: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let mut all = [GroupSettings::settings().to_vec(), group()].concat();
    all.cold_sort_by_key(|setting| setting.key);
    all
});
pub(crate) static CLIENT_METRICS: LazyLock<Vec<Setting>> = LazyLock::new(client_metrics);

struct Selectors;

impl Value for Selectors {
    const TYPE: Type = Type::List;

    fn parse(text: &str) -> Option<Self> {
        const KNOWN: [&str; 6] = [
            "client_instance_id",
            "client_id",
            "client_software_name",
            "client_software_version",
            "client_source_address",
            "client_source_port",
        ];

        let is_selector = |pair: &String| {
            pair.split_once('=')
                .is_some_and(|(name, pattern)| KNOWN.contains(&name.trim()) && !pattern.is_empty())
        };
        Vec::<String>::parse(text)?
            .iter()
            .all(is_selector)
            .then_some(Self)
    }

    fn to_text(&self) -> Option<String> {
        None
    }
}
