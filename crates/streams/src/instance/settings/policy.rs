//! What an application does with each setting of Kafka Streams.

use super::{SETTINGS, clients::CONSUMER_PREFIXES};
use ::config::policy::Policy;
use client::properties::{admin_policy, consumer_policy, producer_policy};
use std::sync::LazyLock;
use transport::settings::table::keys;

const JAVA_CLASS: &str = "Java classes cannot be loaded; remove it";

pub(super) static POLICY: LazyLock<Policy> = LazyLock::new(|| {
    // Without a prefix, a setting counts for each client that has it. Of two rules for a key, the
    // later one wins.
    let unprefixed = producer_policy().clone().obey(consumer_policy().obeyed());
    let mut policy = unprefixed
        .include("", &consumer_overrides())
        .include("", &producer_overrides());
    let consumer = consumer_policy().clone().include("", &consumer_overrides());
    for prefix in CONSUMER_PREFIXES {
        policy = policy.include(prefix, &consumer);
    }

    policy
        .include(
            "producer.",
            &producer_policy().clone().include("", &producer_overrides()),
        )
        .include("admin.", admin_policy())
        .without_effect(
            [
                "restore.consumer.auto.offset.reset",
                "global.consumer.auto.offset.reset",
            ],
            "changelogs and global tables are always read from their beginning",
        )
        .include("", &application())
        .obey(keys(SETTINGS))
        .obey(["topic.*"])
});

/// The settings of consumers that the application does not hand on.
fn consumer_overrides() -> Policy {
    Policy::new()
        .without_effect(["group.id"], "`application.id` names the group")
        .without_effect(
            [
                "enable.auto.commit",
                "auto.commit.enable",
                "auto.commit.interval.ms",
                "enable.auto.offset.store",
            ],
            "offsets are committed with the results, as `commit.interval.ms` says",
        )
        .without_effect(
            ["allow.auto.create.topics"],
            "source topics are never created",
        )
        .without_effect(
            ["max.poll.records"],
            "`buffered.records.per.partition` limits the records in memory",
        )
        .without_effect(
            [
                "group.instance.id",
                "group.protocol",
                "group.remote.assignor",
                "heartbeat.interval.ms",
                "max.poll.interval.ms",
                "partition.assignment.strategy",
                "session.timeout.ms",
            ],
            "the application is the member of the group, and assigns tasks itself",
        )
}

/// The settings of producers that the application does not hand on.
fn producer_overrides() -> Policy {
    let reason = "joins and state stores need the default partitioning by key; remove it";
    Policy::new()
        .without_effect(
            ["transactional.id"],
            "each thread has a transactional id of its own",
        )
        .refuse(["partitioner.class"], reason)
        .refuse_unless("partitioner", &["murmur2_random"], reason)
        .refuse_unless("partitioner.ignore.keys", &["false"], reason)
}

/// The settings of Kafka Streams itself that are not obeyed.
fn application() -> Policy {
    Policy::new()
        .refuse(
            [
                "processor.wrapper.class",
                "default.client.supplier",
                "task.assignor.class",
            ],
            JAVA_CLASS,
        )
        .refuse_unless(
            "default.timestamp.extractor",
            &["org.apache.kafka.streams.processor.FailOnInvalidTimestamp"],
            "Java classes cannot be loaded; use `Consumed::timestamps` instead",
        )
        .refuse_unless(
            "ensure.explicit.internal.resource.naming",
            &["false"],
            "names are required unless the topology calls `StreamsBuilder::generated_names`; \
             remove it",
        )
        .refuse_unless(
            "windowstore.changelog.additional.retention.ms",
            &["86400000"],
            "changelogs keep windows for one more day; set `topic.retention.ms` instead",
        )
        .without_effect(
            [
                "default.key.serde",
                "default.value.serde",
                "default.list.*",
                "windowed.inner.class.serde",
                "window.size.ms",
            ],
            "the topology names all its serdes",
        )
        .without_effect(
            [
                "default.dsl.store",
                "dsl.store.suppliers.class",
                "rocksdb.config.setter",
            ],
            "state stores are in memory, or in `state.dir`, and do not use RocksDB",
        )
        .without_effect(
            ["state.cleanup.delay.ms"],
            "the state of tasks that have moved is kept",
        )
        .without_effect(
            ["topology.optimization"],
            "the topology runs as it is written",
        )
        .without_effect(
            ["upgrade.from"],
            "instances agree on the version of their protocol by themselves",
        )
        .without_effect(["poll.ms"], "a thread wakes up when records arrive")
        .without_effect(
            ["client.tag.*", "rack.aware.assignment.*"],
            "tasks are not assigned by rack",
        )
        .without_effect(
            ["built.in.metrics.version", "log.summary.interval.ms"],
            "`Application::metrics` returns the metrics",
        )
}
