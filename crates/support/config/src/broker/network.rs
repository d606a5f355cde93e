//! Listeners, connections, and limits for clients.

use crate::{ConnectionOverrides, ProtocolMap, Scope, SecurityProtocol, config, known};
use base::ByteCount;
use std::time::Duration;

config! {
    /// Listeners, connections, and limits for clients.
    pub struct NetworkConfig: Scope::Broker {
        /// Addresses that clients are told to connect to, as `NAME://host:port`. Without this setting, they are those
        /// of `listeners`. `0.0.0.0` is refused, because no client can connect to it.
        "advertised.listeners" => advertised_listeners: Option<Vec<String>> = None, non_empty(), HIGH;
        /// A connection without traffic is closed after this time. -1 never closes one.
        "connections.max.idle.ms" => connections_max_idle_ms: Option<Duration> =
            Some(Duration::from_secs(600));
        /// Names of the listeners that are for controllers. Without this setting, it is `CONTROLLER`. Brokers connect to the
        /// first one.
        "controller.listener.names" => controller_listener_names: Vec<String> = vec!["CONTROLLER".to_owned()],
            non_empty(), HIGH, NO_DEFAULT;
        /// Largest number of bytes of records in one fetch response, whatever the client asks for. A single larger batch is still
        /// sent.
        "fetch.max.bytes" => fetch_max_bytes: ByteCount = ByteCount::mib(55), at_least(1024), INT;
        /// Listener that brokers use among themselves. Without this setting, it is the one that is called like
        /// `security.inter.broker.protocol`.
        "inter.broker.listener.name" => inter_broker_listener_name: Option<String> = None;
        /// Security protocol of each listener, as `NAME:PROTOCOL` pairs. The protocols are `PLAINTEXT`, `SSL`,
        /// `SASL_PLAINTEXT` and `SASL_SSL`.
        "listener.security.protocol.map" => listener_security_protocol_map: ProtocolMap =
            ProtocolMap::default(),
            form::<ProtocolMap>("`NAME:PROTOCOL` pairs separated by commas"), LOW, PER_BROKER;
        /// Addresses to listen on, as `NAME://host:port`. An empty host means all interfaces.
        /// `listener.security.protocol.map` has the protocol of each name. A change at run time is refused.
        "listeners" => listeners: Vec<String> = vec!["PLAINTEXT://:9092".to_owned()],
            non_empty(), HIGH, PER_BROKER;
        /// Memory for the requests and responses of all clients together. When it runs short, the broker closes the
        /// connections that have been waiting longest. -1 means a quarter of the memory of the machine or its control
        /// group, and at least 144 MiB.
        "mainstem.client.memory.bytes" => mainstem_client_memory_bytes: Option<ByteCount> = None;
        /// Number of new connections that are accepted each second. Others wait.
        /// `listener.name.NAME.max.connection.creation.rate` sets it for one listener.
        "max.connection.creation.rate" => max_connection_creation_rate: i32 = i32::MAX,
            at_least(0), CLUSTER_WIDE;
        /// Number of open connections. When it is reached, new ones wait. Only the listener between brokers does not
        /// wait: the longest idle connection of another listener is closed for it.
        /// `listener.name.NAME.max.connections` sets a limit for one listener.
        "max.connections" => max_connections: i32 = i32::MAX, at_least(0), CLUSTER_WIDE;
        /// Number of open connections from one address. When it is reached, new ones are closed at once. 0 is allowed
        /// only together with `max.connections.per.ip.overrides`.
        "max.connections.per.ip" => max_connections_per_ip: i32 = i32::MAX, at_least(0), CLUSTER_WIDE;
        /// Limits for single addresses in place of `max.connections.per.ip`, as `host:count` pairs.
        "max.connections.per.ip.overrides" => max_connections_per_ip_overrides: ConnectionOverrides =
            ConnectionOverrides::default(),
            form::<ConnectionOverrides>("`host:count` pairs separated by commas"), CLUSTER_WIDE;
        /// Number of fetch sessions that the broker remembers (KIP-227). A consumer without a session names all of
        /// its partitions in every fetch.
        "max.incremental.fetch.session.cache.slots" => max_incremental_fetch_session_cache_slots: i32 = 1000,
            at_least(0);
        /// Largest number of partitions in one response to DescribeTopicPartitions (KIP-966).
        "max.request.partition.size.limit" => max_request_partition_size_limit: i32 = 2000, at_least(1);
        /// Memory for requests in progress. When it is used up, the broker reads no more requests until some are
        /// answered. -1 means no limit.
        "queued.max.request.bytes" => queued_max_request_bytes: Option<ByteCount> = None;
        /// Security protocol that brokers use among themselves. Set either this or `inter.broker.listener.name`.
        "security.inter.broker.protocol" => security_inter_broker_protocol: SecurityProtocol =
            SecurityProtocol::Plaintext, one_of(SecurityProtocol::NAMES);
        /// Number of connections that can wait to be accepted. If it is not set, Mainstem takes the system's maximum,
        /// so that many clients can connect at once.
        "socket.listen.backlog.size" => socket_listen_backlog_size: i32 = 50, at_least(1);
        /// Size of each connection's receive buffer in the kernel. With -1, or if it is not set, the system adapts
        /// the size to the traffic.
        "socket.receive.buffer.bytes" => socket_receive_buffer_bytes: Option<ByteCount> =
            Some(ByteCount::kib(100)), INT, HIGH;
        /// Largest request. A connection that sends a larger one is closed.
        "socket.request.max.bytes" => socket_request_max_bytes: ByteCount = ByteCount::mib(100),
            at_least(1), INT, HIGH;
        /// Size of each connection's send buffer in the kernel. With -1, or if it is not set, the system adapts the
        /// size to the traffic.
        "socket.send.buffer.bytes" => socket_send_buffer_bytes: Option<ByteCount> = Some(ByteCount::kib(100)),
            INT, HIGH;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// Longest time that connecting to another node may take after repeated failures.
        "socket.connection.setup.timeout.max.ms": LONG = "30000";
        /// How long connecting to another node may take. The time grows with each failure, up to
        /// `socket.connection.setup.timeout.max.ms`.
        "socket.connection.setup.timeout.ms": LONG = "10000";
    }
}
