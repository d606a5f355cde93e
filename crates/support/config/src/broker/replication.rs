//! Copying records to followers, and moving replicas.

use crate::{Scope, Type, Value, config, known, macros::choice};
use base::ByteCount;
use std::time::Duration;

choice! {
    /// `replica.selector.class`: which replica a consumer reads from.
    pub enum ReplicaSelector {
        /// Always the leader.
        Leader = "org.apache.kafka.common.replica.LeaderSelector",
        /// One in the consumer's rack, if there is one.
        RackAware = "org.apache.kafka.common.replica.RackAwareReplicaSelector",
    }
}

impl Value for Option<ReplicaSelector> {
    const TYPE: Type = Type::String;

    fn parse(text: &str) -> Option<Self> {
        ReplicaSelector::parse(text).map(Some)
    }

    fn to_text(&self) -> Option<String> {
        self.as_ref().and_then(Value::to_text)
    }
}

config! {
    /// Copying records to followers.
    pub struct ReplicationConfig: Scope::Broker {
        /// Number of connections over which this broker copies from each other broker. More connections copy faster
        /// and use more memory. If it is not set, there is one for every four of `mainstem.shards`, from one to eight.
        /// After a change, they are used for partitions that this broker begins to copy.
        "num.replica.fetchers" => num_replica_fetchers: i32 = 1, at_least(1), HIGH, CLUSTER_WIDE;
        /// Longest pause after a failed fetch from a leader.
        "replica.fetch.backoff.ms" => replica_fetch_backoff_ms: Duration = Duration::from_secs(1), at_least(0), INT;
        /// Largest number of bytes that a follower asks for from each partition in one request. A single larger batch is still
        /// sent.
        "replica.fetch.max.bytes" => replica_fetch_max_bytes: ByteCount = ByteCount::mib(1), at_least(0), INT;
        /// A leader answers a follower as soon as there is this much data, or after `replica.fetch.wait.max.ms`.
        "replica.fetch.min.bytes" => replica_fetch_min_bytes: i32 = 1, HIGH;
        /// Largest number of bytes that a follower asks for in one request, for all partitions together.
        "replica.fetch.response.max.bytes" => replica_fetch_response_max_bytes: ByteCount = ByteCount::mib(10),
            at_least(0), INT;
        /// How long a leader waits for `replica.fetch.min.bytes`. It cannot be more than `replica.lag.time.max.ms`.
        "replica.fetch.wait.max.ms" => replica_fetch_wait_max_ms: Duration = Duration::from_millis(500), INT, HIGH;
        /// A follower that has not caught up with the leader for this long leaves the in-sync replicas.
        "replica.lag.time.max.ms" => replica_lag_time_max_ms: Duration = Duration::from_secs(30), HIGH;
        /// How the replica is chosen that a consumer reads from. `RackAwareReplicaSelector` names one in the rack that the consumer
        /// has set as `client.rack`, if it is in sync. Without this setting, it is the leader.
        "replica.selector.class" => replica_selector_class: Option<ReplicaSelector> = None, one_of(ReplicaSelector::NAMES);
        /// How long a follower waits for a response. It cannot be less than `replica.fetch.wait.max.ms`.
        "replica.socket.timeout.ms" => replica_socket_timeout_ms: Duration = Duration::from_secs(30), INT, HIGH;
        /// Time between checks for partitions that have no leader and can get one that is out of sync, because
        /// `unclean.leader.election.enable` is on.
        "unclean.leader.election.interval.ms" => unclean_leader_election_interval_ms: Duration =
            Duration::from_secs(300), at_least(1), INTERNAL;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// How long a request between a controller and a broker may take.
        "controller.socket.timeout.ms": INT = "30000";
        /// Whether a new follower skips the part of the log that is already in remote storage.
        "follower.fetch.last.tiered.offset.enable": BOOLEAN = "false", CLUSTER_WIDE, ACTED_ON;
        /// Largest number of bytes that this broker copies each second for its replicas in
        /// `follower.replication.throttled.replicas` that are not in sync. 0 is refused.
        "follower.replication.throttled.rate": LONG =
            "9223372036854775807", at_least(0), CLUSTER_WIDE, INTERNAL, ACTED_ON;
        /// Largest number of bytes that this broker sends each second from its replicas in
        /// `leader.replication.throttled.replicas` to followers that are not in sync. 0 is refused.
        "leader.replication.throttled.rate": LONG =
            "9223372036854775807", at_least(0), CLUSTER_WIDE, INTERNAL, ACTED_ON;
        /// Number of replicas that are moved between log directories at the same time. Without this setting, it is one for
        /// each log directory.
        "num.replica.alter.log.dirs.threads": INT, HIGH, ACTED_ON;
        /// Largest number of bytes that are copied each second to move replicas between log directories. 0 is refused.
        "replica.alter.log.dirs.io.max.bytes.per.second": LONG =
            "9223372036854775807", at_least(0), CLUSTER_WIDE, INTERNAL, ACTED_ON;
        /// Size of the receive buffer in the kernel for a follower's connection.
        "replica.socket.receive.buffer.bytes": INT = "65536", HIGH;
    }
}
