//! Which values a setting takes, and what is said of the others.

use super::*;

#[test]
fn values_are_checked() {
    use Scope::{Broker, ClientMetrics, Group, Topic};
    let cases: &[(Scope, &str, &str, bool)] = &[
        (Topic, "segment.bytes", "1048576", true),
        (Topic, "segment.bytes", " 1048576 ", true),
        (Topic, "segment.bytes", "1048575", false),
        (Topic, "segment.bytes", "2147483648", false),
        (Topic, "segment.bytes", "1 MiB", false),
        (Topic, "segment.bytes", "", false),
        (Topic, "retention.ms", "-1", true),
        (Topic, "retention.ms", "-2", false),
        (Topic, "retention.ms", "9223372036854775807", true),
        (Topic, "retention.ms", "9223372036854775808", false),
        (Topic, "retention.bytes", "-5", true),
        (Topic, "cleanup.policy", "", true),
        (Topic, "cleanup.policy", "compact, delete", true),
        (Topic, "cleanup.policy", "compact,compact", true),
        (Topic, "cleanup.policy", " compact , delete,compact ", true),
        (Topic, "cleanup.policy", "compact,,delete", false),
        (Topic, "cleanup.policy", "compact,shred", false),
        (Topic, "compression.type", "zstd", true),
        (Topic, "compression.type", "none", false),
        (Topic, "compression.gzip.level", "-1", true),
        (Topic, "compression.gzip.level", "0", false),
        (Topic, "compression.zstd.level", "-131072", true),
        (Topic, "min.cleanable.dirty.ratio", "0.5", true),
        (Topic, "min.cleanable.dirty.ratio", "1.1", false),
        (Topic, "min.cleanable.dirty.ratio", "NaN", false),
        (Topic, "preallocate", "TRUE", true),
        (Topic, "preallocate", "yes", false),
        (Topic, "mainstem.durability", "flush", true),
        (Topic, "mainstem.durability", "fsync", false),
        (Topic, "leader.replication.throttled.replicas", "*", true),
        (
            Topic,
            "leader.replication.throttled.replicas",
            "0:1,1:1",
            true,
        ),
        (Topic, "leader.replication.throttled.replicas", "0-1", false),
        (Broker, "log.dirs", "", false),
        (Broker, "log.dirs", "/a,/b", true),
        (Broker, "log.dirs", "/a,/a", true),
        (
            Broker,
            "log.cleaner.io.max.bytes.per.second",
            "Infinity",
            true,
        ),
        (Broker, "process.roles", "broker,controller", true),
        (Broker, "process.roles", "broker,broker", true),
        (Broker, "process.roles", "", false),
        (Broker, "process.roles", "zookeeper", false),
        (Broker, "offsets.topic.replication.factor", "40000", false),
        (
            Broker,
            "listener.security.protocol.map",
            "A:PLAINTEXT,B:SASL_SSL",
            true,
        ),
        (
            Broker,
            "listener.security.protocol.map",
            "A:PLAINTEXT, A:PLAINTEXT",
            true,
        ),
        (
            Broker,
            "listener.security.protocol.map",
            "A:PLAINTEXT,a:SSL",
            false,
        ),
        (Broker, "listener.security.protocol.map", "A:TLS", false),
        (
            Broker,
            "controller.quorum.voters",
            "1@a:9093,2@[::1]:9093",
            true,
        ),
        (
            Broker,
            "controller.quorum.voters",
            "1@a:9093,1@a:9093",
            true,
        ),
        (
            Broker,
            "controller.quorum.voters",
            "1@a:9093,1@b:9093",
            false,
        ),
        (Broker, "controller.quorum.voters", "a:9093", false),
        (
            Broker,
            "max.connections.per.ip.overrides",
            "127.0.0.1:5,host:0",
            true,
        ),
        (Broker, "max.connections.per.ip.overrides", "host:-1", false),
        (Broker, "connections.max.idle.ms", "-1", true),
        (Broker, "group.consumer.migration.policy", "Upgrade", true),
        (Broker, "listener.name.internal.max.connections", "7", true),
        (
            Broker,
            "listener.name.internal.max.connections",
            "-7",
            false,
        ),
        (
            Broker,
            "listener.name.internal.scram-sha-256.sasl.jaas.config",
            "anything",
            true,
        ),
        (
            Group,
            "share.auto.offset.reset",
            "by_duration:PT1H30M",
            true,
        ),
        (
            Group,
            "share.auto.offset.reset",
            "by_duration:P2DT0.5S",
            true,
        ),
        (Group, "share.auto.offset.reset", "by_duration:1h", false),
        (Group, "share.auto.offset.reset", "by_duration:P", false),
        (Group, "share.auto.offset.reset", "by_duration:PT", false),
        (
            Group,
            "share.auto.offset.reset",
            "by_duration:PT1M1H",
            false,
        ),
        (Group, "share.delivery.count.limit", "1", false),
        (ClientMetrics, "interval.ms", "99", false),
        (
            ClientMetrics,
            "match",
            "client_id=app-.*,client_software_name=rust",
            true,
        ),
        (ClientMetrics, "match", "colour=blue", false),
    ];

    for (scope, key, value, good) in cases {
        let checked = lookup(*scope, key).expect("a known key").check(value);
        assert_eq!(checked.is_ok(), *good, "{key}={value}: {checked:?}");
    }
}

#[test]
fn an_error_names_key_value_and_what_was_expected() {
    let error = |scope, key, value: &str| match lookup(scope, key) {
        Ok(setting) => setting.check(value).expect_err("a bad value").to_string(),
        Err(error) => error.to_string(),
    };
    let cases = [
        (
            error(Scope::Topic, "segment.bytes", "12"),
            "`segment.bytes` cannot be `12`: expected a whole number, at least 1048576",
        ),
        (
            error(Scope::Topic, "compression.gzip.level", "12"),
            "`compression.gzip.level` cannot be `12`: expected a whole number from 1 to 9, or -1",
        ),
        (
            error(Scope::Topic, "preallocate", "yes"),
            "`preallocate` cannot be `yes`: expected `true` or `false`",
        ),
        (
            error(Scope::Topic, "retentoin.ms", ""),
            "unknown setting `retentoin.ms`, did you mean `retention.ms`?",
        ),
        (
            error(Scope::Broker, "num.partition", ""),
            "unknown setting `num.partition`, did you mean `num.partitions`?",
        ),
        (
            error(Scope::Topic, "retention.ms", "1h"),
            "`retention.ms` cannot be `1h`: expected a whole number of milliseconds, at least -1",
        ),
        (
            error(Scope::Topic, "segment.bytes", "1 GB"),
            "`segment.bytes` cannot be `1 GB`: expected a whole number of bytes, at least 1048576",
        ),
        (
            error(Scope::Broker, "log.retention.hours", "7d"),
            "`log.retention.hours` cannot be `7d`: expected a whole number of hours",
        ),
        (
            error(Scope::Broker, "zookeeper.connect", ""),
            "unknown setting `zookeeper.connect`: ZooKeeper is no longer used, because the \
             server keeps the cluster's metadata itself",
        ),
        (
            error(Scope::Broker, "zookeeper.connection.timeout.ms", ""),
            "unknown setting `zookeeper.connection.timeout.ms`: ZooKeeper is no longer used, \
             because the server keeps the cluster's metadata itself",
        ),
        (
            error(Scope::Broker, "advertised.host.name", ""),
            "unknown setting `advertised.host.name`: Kafka 3 replaced it with \
             `advertised.listeners`",
        ),
    ];

    for (found, expected) in cases {
        assert_eq!(found, expected);
    }
}
