//! What each kind of client does with each setting of Kafka's Java clients and of librdkafka.
//!
//! The obeyed settings come from the tables that read them. Those of TLS and SASL come from the
//! crate `transport`.
use crate::{config, consumer, producer, setting::keys, share};
use ::config::policy::Policy;
use std::sync::LazyLock;

/// Returns the policy of [`Properties::apply`](super::Properties::apply): for the settings of
/// connections.
pub fn admin_policy() -> &'static Policy {
    static POLICY: LazyLock<Policy> = LazyLock::new(|| {
        // Of two rules for a key, the later one wins.
        let of_others = Policy::new()
            .without_effect(keys(share::SETTINGS), "it is for share consumers")
            .without_effect(
                keys(consumer::SETTINGS).chain(REFUSED_BY_CONSUMERS.iter().map(key)),
                "it is for consumers",
            )
            .without_effect(
                keys(producer::SETTINGS).chain(REFUSED_BY_PRODUCERS.iter().map(key)),
                "it is for producers",
            )
            .without_effect(
                INTERCEPTORS.iter().map(key),
                "it is for producers and consumers",
            );

        let policy = WITHOUT_EFFECT
            .iter()
            .fold(of_others, |policy, (keys, reason)| {
                policy.without_effect(keys.iter().copied(), reason)
            });
        refusing(policy, REFUSED_BY_ALL)
            .include("", transport::settings::policy())
            .obey(keys(config::SETTINGS))
    });
    &POLICY
}

/// Returns the policy of [`Properties::apply_to_producer`](super::Properties::apply_to_producer).
pub fn producer_policy() -> &'static Policy {
    static POLICY: LazyLock<Policy> = LazyLock::new(|| {
        refusing(record_policy(), REFUSED_BY_PRODUCERS).obey(keys(producer::SETTINGS))
    });
    &POLICY
}

/// Returns the policy of [`Properties::apply_to_consumer`](super::Properties::apply_to_consumer).
pub fn consumer_policy() -> &'static Policy {
    static POLICY: LazyLock<Policy> = LazyLock::new(|| {
        refusing(record_policy(), REFUSED_BY_CONSUMERS).obey(keys(consumer::SETTINGS))
    });
    &POLICY
}

/// Returns the policy of
/// [`Properties::apply_to_share_consumer`](super::Properties::apply_to_share_consumer).
pub fn share_consumer_policy() -> &'static Policy {
    static POLICY: LazyLock<Policy> = LazyLock::new(|| record_policy().obey(keys(share::SETTINGS)));
    &POLICY
}

/// Returns the rules of all clients that handle records.
fn record_policy() -> Policy {
    let only_monitors = |classes: &str| {
        classes
            .split(',')
            .all(|class| class.trim().starts_with("io.confluent.monitoring."))
    };
    refusing(admin_policy().clone(), INTERCEPTORS).without_effect_if(
        "interceptor.classes",
        only_monitors,
        "no metrics are sent to Confluent Control Center",
    )
}

/// A key, the values that ask for what the client does anyway, and why others are refused.
type Refusal = (&'static str, &'static [&'static str], &'static str);

fn key(refusal: &Refusal) -> &'static str {
    refusal.0
}

fn refusing(policy: Policy, refusals: &[Refusal]) -> Policy {
    refusals
        .iter()
        .fold(policy, |policy, &(key, allowed, reason)| {
            policy.refuse_unless(key, allowed, reason)
        })
}

const NO_CALLBACKS: &str = "callbacks of librdkafka cannot be called; remove it";

const REFUSED_BY_ALL: &[Refusal] = &[
    (
        "config.providers",
        &[],
        "variables in values are not replaced; write the values themselves",
    ),
    (
        "metadata.cluster.check.enable",
        &["false"],
        "the client does not compare cluster ids; remove it",
    ),
    (
        "topic.blacklist",
        &[],
        "the client hides no topics; remove it, and leave them out of subscriptions",
    ),
];

/// They can change or encrypt records.
const INTERCEPTORS: &[Refusal] = &[
    (
        "interceptor.classes",
        &[],
        "interceptors are Java classes, which cannot be loaded; remove it",
    ),
    ("interceptors", &[], NO_CALLBACKS),
    (
        "plugin.library.paths",
        &[],
        "plugins of librdkafka cannot be loaded; remove it",
    ),
];

const REFUSED_BY_PRODUCERS: &[Refusal] = &[
    (
        "enable.gapless.guarantee",
        &["false"],
        "the producer continues after a record has failed; remove it",
    ),
    ("msg_order_cmp", &[], NO_CALLBACKS),
    ("partitioner_cb", &[], NO_CALLBACKS),
    (
        "queuing.strategy",
        &["fifo"],
        "records are always sent in order; remove it",
    ),
    (
        "transaction.two.phase.commit.enable",
        &["false"],
        "two-phase commit (KIP-939) is not supported; remove it",
    ),
];

const REFUSED_BY_CONSUMERS: &[Refusal] = &[
    (
        "exclude.internal.topics",
        &["true"],
        "patterns never match internal topics; subscribe to them by name",
    ),
    (
        "group.protocol.type",
        &["consumer"],
        "the protocol type is always `consumer`; remove it",
    ),
    (
        "offset.store.method",
        &["broker"],
        "offsets are always stored in the cluster; remove it",
    ),
];

/// Keys that change neither results nor who can see data, with the reason why they do nothing.
const WITHOUT_EFFECT: &[(&[&str], &str)] = &[
    (
        &[
            "api.version.fallback.ms",
            "api.version.request",
            "api.version.request.timeout.ms",
            "broker.version.fallback",
        ],
        "the client asks every broker for its versions",
    ),
    (
        &[
            "auto.include.jmx.reporter",
            "enable.metrics.push",
            "metric.reporters",
            "metrics.num.samples",
            "metrics.recording.level",
            "metrics.sample.window.ms",
            "statistics.interval.ms",
        ],
        "the client does not send metrics; your program can read them",
    ),
    (
        &[
            "background_event_cb",
            "closesocket_cb",
            "connect_cb",
            "consume.callback.max.messages",
            "consume_cb",
            "default_topic_conf",
            "delivery.report.only.error",
            "dr_cb",
            "dr_msg_cb",
            "enabled_events",
            "error_cb",
            "log_cb",
            "oauthbearer_token_refresh_cb",
            "offset_commit_cb",
            "opaque",
            "open_cb",
            "rebalance_cb",
            "resolve_cb",
            "socket_cb",
            "stats_cb",
            "throttle_cb",
        ],
        "it is a callback of librdkafka",
    ),
    (
        &[
            "batch.num.messages",
            "buffer.memory.allocation.strategy",
            "queue.buffering.backpressure.threshold",
            "queue.buffering.max.messages",
        ],
        "`batch.size` limits batches, and `buffer.memory` limits memory",
    ),
    (
        &["broker.address.family"],
        "the client tries all addresses of a host, IPv4 and IPv6",
    ),
    (
        &["broker.address.ttl"],
        "the client looks up the host for every connection",
    ),
    (&["builtin.features"], "it describes a build of librdkafka"),
    (
        &[
            "coordinator.query.interval.ms",
            "metadata.max.idle.ms",
            "topic.metadata.propagation.max.ms",
            "topic.metadata.refresh.fast.cnt",
            "topic.metadata.refresh.fast.interval.ms",
            "topic.metadata.refresh.sparse",
        ],
        "the client refreshes metadata by its age and after failures",
    ),
    (
        &[
            "debug",
            "log.connection.close",
            "log.queue",
            "log.thread.name",
            "log_level",
        ],
        "your program configures its logging",
    ),
    (
        &["enable.auto.offset.store"],
        "the next poll marks the records of the last one as read",
    ),
    (
        &["enable.partition.eof"],
        "`Consumer::is_finished` tells whether the end was reached",
    ),
    (
        &["enable.random.seed"],
        "random numbers come from the operating system",
    ),
    (
        &["fetch.error.backoff.ms"],
        "`retry.backoff.ms` is used instead",
    ),
    (
        &["fetch.queue.backoff.ms", "queued.min.messages"],
        "`queued.max.messages.kbytes` limits the records that are fetched ahead",
    ),
    (
        &["internal.termination.signal"],
        "the client uses no signals",
    ),
    (
        &["internal.throw.on.fetch.stable.offset.unsupported"],
        "all supported brokers have stable offsets",
    ),
    (
        &[
            "key.deserializer",
            "key.serializer",
            "value.deserializer",
            "value.serializer",
        ],
        "keys and values are bytes; your program converts its types",
    ),
    (&["message.copy.max.bytes"], "each record is copied once"),
    (
        &["offset.store.path", "offset.store.sync.interval.ms"],
        "offsets are always stored in the cluster",
    ),
    (
        &["partitioner.rack.aware"],
        "it needs `client.rack`, and a producer that `Properties::producer` has created",
    ),
    (
        &["produce.offset.report", "socket.nagle.disable"],
        "it is always on",
    ),
    (
        &[
            "receive.buffer.bytes",
            "send.buffer.bytes",
            "socket.receive.buffer.bytes",
            "socket.send.buffer.bytes",
        ],
        "the operating system sizes the buffers of connections",
    ),
    (
        &["reconnect.backoff.jitter.ms"],
        "pauses always vary by a fifth",
    ),
    (&["socket.blocking.max.ms"], "no call blocks on a socket"),
    (
        &["socket.connection.setup.timeout.max.ms"],
        "each attempt can take `socket.connection.setup.timeout.ms`",
    ),
    (
        &["socket.keepalive.enable"],
        "the client closes connections that are idle or do not respond",
    ),
    (
        &["socket.max.fails"],
        "a connection is closed at its first failure",
    ),
    (
        &["sticky.partitioning.linger.ms"],
        "the client changes the partition after `batch.size` bytes",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;
    use ::config::policy::is_protective;

    #[test]
    fn no_key_has_two_rules() {
        let refused = [
            REFUSED_BY_ALL,
            INTERCEPTORS,
            REFUSED_BY_PRODUCERS,
            REFUSED_BY_CONSUMERS,
        ]
        .concat();

        for policy in [
            producer_policy(),
            consumer_policy(),
            share_consumer_policy(),
        ] {
            let mut names: Vec<&str> = policy.obeyed().chain(refused.iter().map(key)).collect();
            names.extend(WITHOUT_EFFECT.iter().flat_map(|(keys, _)| keys.iter()));
            names.sort_unstable();
            let twice: Vec<_> = names.windows(2).filter(|pair| pair[0] == pair[1]).collect();
            assert!(twice.is_empty(), "{twice:?}");
        }
    }

    #[test]
    fn no_key_without_effect_protects_data() {
        let keys = WITHOUT_EFFECT.iter().flat_map(|(keys, _)| keys.iter());
        let protective: Vec<_> = keys.filter(|key| is_protective(key)).collect();
        assert!(protective.is_empty(), "{protective:?}");
    }
}
