//! The node itself, and the defaults for new topics.

use crate::{ProcessRoles, Scope, config, known};
use base::NodeId;
use std::time::Duration;

config! {
    /// The node itself, and the defaults for new topics.
    pub struct NodeConfig: Scope::Broker {
        /// Whether a client that asks for an unknown topic creates it.
        "auto.create.topics.enable" => auto_create_topics_enable: bool = true, HIGH;
        /// Whether the controller gives each partition back to its first replica once that one is in sync again. So a broker that was
        /// away gets its share of the work back.
        "auto.leader.rebalance.enable" => auto_leader_rebalance_enable: bool = true, HIGH;
        /// Time between two heartbeats from this broker to the controller.
        "broker.heartbeat.interval.ms" => broker_heartbeat_interval_ms: Duration = Duration::from_secs(2),
            at_least(0), INT;
        /// Rack or zone of this broker. A new topic gets its replicas in different racks.
        "broker.rack" => broker_rack: Option<String> = None;
        /// The controller fences a broker that sends no heartbeat for this long.
        "broker.session.timeout.ms" => broker_session_timeout_ms: Duration = Duration::from_secs(9),
            at_least(0), INT;
        /// Whether a broker hands its leaderships to others before it stops.
        "controlled.shutdown.enable" => controlled_shutdown_enable: bool = true;
        /// Number of replicas of a new topic that does not ask for a number.
        "default.replication.factor" => default_replication_factor: i32 = 1;
        /// Whether topics can be deleted.
        "delete.topic.enable" => delete_topic_enable: bool = true, HIGH;
        /// How long a starting broker tries to register with a controller. Then the start fails.
        "initial.broker.registration.timeout.ms" => initial_broker_registration_timeout_ms: Duration =
            Duration::from_secs(60), at_least(0), INT;
        /// Time between checks whether partitions can go back to their first replicas.
        "leader.imbalance.check.interval.seconds" => leader_imbalance_check_interval_seconds: i64 = 300,
            at_least(1), HIGH;
        /// Address for health checks and metrics over HTTP, as `host:port`. An empty value turns them off.
        "mainstem.admin.listener" => mainstem_admin_listener: String = "127.0.0.1:9644".to_owned();
        /// Number of threads that serve connections. 0 means one for each core.
        "mainstem.shards" => mainstem_shards: i32 = 0, at_least(0), HIGH;
        /// Number of this node, unique in the cluster. Without this setting, it is 1. It is stored in the log directory and
        /// cannot change.
        "node.id" => node_id: NodeId = NodeId(1), at_least(0), HIGH, NO_DEFAULT;
        /// Number of partitions of a new topic that does not ask for a number.
        "num.partitions" => num_partitions: i32 = 1, at_least(1);
        /// What this node does: `broker`, `controller`, or both. Without this setting, it is both.
        "process.roles" => process_roles: ProcessRoles = ProcessRoles { broker: true, controller: true },
            some_of(ProcessRoles::NAMES), HIGH, NO_DEFAULT;
        /// How long this broker waits for a response of another node before it repeats the request or gives up.
        "request.timeout.ms" => request_timeout_ms: Duration = Duration::from_secs(30),
            at_least(0), INT, HIGH;
        /// How long the start may take. Then the server gives up.
        "server.max.startup.time.ms" => server_max_startup_time_ms: Duration =
            Duration::from_millis(i64::MAX as u64), at_least(0), INTERNAL;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// Java class that can refuse a change of settings. Mainstem loads no Java classes.
        "alter.config.policy.class.name": CLASS, LOW, MEANINGLESS;
        /// Number of Kafka's threads for background work. Mainstem has no such threads.
        "background.threads": INT = "10", at_least(1), HIGH, CLUSTER_WIDE, MEANINGLESS;
        /// Older name of `node.id`. If both are set, they must be equal.
        "broker.id": INT = "-1", HIGH, ACTED_ON;
        /// Names of the sources that fill in `${name:path:key}` in the settings `ssl.*` and `sasl.*`.
        /// `config.providers.NAME.class` is Kafka's `FileConfigProvider`, `DirectoryConfigProvider` or
        /// `EnvVarConfigProvider`. Only the providers and values of the broker's file count.
        "config.providers": LIST = "", LOW, CLUSTER_WIDE, ACTED_ON;
        /// Java class that can refuse a new topic. Mainstem loads no Java classes.
        "create.topic.policy.class.name": CLASS, LOW, MEANINGLESS;
        /// After how many requests Kafka tidies its list of waiting DeleteRecords requests. Mainstem needs no such
        /// work.
        "delete.records.purgatory.purge.interval.requests": INT = "1", MEANINGLESS;
        /// Listeners that accept connections before the broker has finished its start.
        "early.start.listeners": LIST, HIGH;
        /// After how many requests Kafka tidies its list of waiting fetches. Mainstem needs no such work.
        "fetch.purgatory.purge.interval.requests": INT = "1000", MEANINGLESS;
        /// How long a broker must be away before the automatic balancer makes new replicas for it on other brokers. -1 means never.
        "mainstem.balancer.broker.timeout.ms": LONG = "900000", at_least(-1), CLUSTER_WIDE, ACTED_ON;
        /// Whether the leading controller moves replicas by itself: to brokers that have none, and from brokers that stay away.
        "mainstem.balancer.enable": BOOLEAN = "false", CLUSTER_WIDE, ACTED_ON;
        /// Time between two checks whether the automatic balancer has work.
        "mainstem.balancer.interval.ms": LONG = "30000", at_least(1), CLUSTER_WIDE, ACTED_ON;
        /// Largest number of bytes that each broker sends and receives each second for moves of the automatic balancer.
        "mainstem.balancer.throttle.bytes.per.second": LONG = "52428800", at_least(1), CLUSTER_WIDE, ACTED_ON;
        /// Whether this broker is being emptied, and gets no new replicas. `mainstem cluster decommission` sets it at run time.
        "mainstem.broker.draining": BOOLEAN = "false", PER_BROKER, ACTED_ON;
        /// Whether this broker is in maintenance, and gets no new leaders. `mainstem cluster maintenance` sets it at run time.
        "mainstem.broker.maintenance": BOOLEAN = "false", PER_BROKER, ACTED_ON;
        /// The order of the replicas of this broker's partitions before its maintenance. `mainstem cluster maintenance` sets it at run time, and restores that order with `--end`.
        "mainstem.broker.maintenance.replicas": STRING = "", PER_BROKER, ACTED_ON;
        /// Limits for the partitions, replicas and settings of topics, by prefix. The controller refuses a new topic or a change that breaks one.
        "mainstem.topic.rules": LIST = "",
            form::<crate::TopicRules>("rules such as `shop-*:partitions=1..12` with commas between them, about `partitions`, `total.partitions`, `replicas` or a setting of topics"),
            CLUSTER_WIDE, ACTED_ON;
        /// Number of Kafka's threads that carry out requests. In Mainstem, `mainstem.shards` sets the number of
        /// threads.
        "num.io.threads": INT = "8", at_least(1), HIGH, CLUSTER_WIDE, MEANINGLESS;
        /// Number of Kafka's threads that read and write connections. In Mainstem, `mainstem.shards` sets the number
        /// of threads.
        "num.network.threads": INT = "3", at_least(1), HIGH, CLUSTER_WIDE, MEANINGLESS;
        /// After how many requests Kafka tidies its list of waiting produce requests. Mainstem needs no such work.
        "producer.purgatory.purge.interval.requests": INT = "1000", MEANINGLESS;
        /// Number of requests that can wait for a thread in Kafka. In Mainstem, `queued.max.request.bytes` limits
        /// requests in progress.
        "queued.max.requests": INT = "500", at_least(1), HIGH, MEANINGLESS;
        /// After how many requests Kafka tidies its list of waiting share fetches. Mainstem needs no such work.
        "share.fetch.purgatory.purge.interval.requests": INT = "1000", MEANINGLESS;
        /// Whether clients are offered versions of requests that are still under development. Mainstem has none.
        "unstable.api.versions.enable": BOOLEAN = "false", HIGH, INTERNAL, MEANINGLESS;
        /// Whether feature levels that are still under development can be turned on. Mainstem has none.
        "unstable.feature.versions.enable": BOOLEAN = "false", HIGH, INTERNAL, MEANINGLESS;
    }
}
