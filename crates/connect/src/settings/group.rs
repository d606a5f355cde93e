//! Pure: declares the settings of a worker in distributed mode.

use crate::config_def::{
    ConfigDef, Key, Policy, Type,
    keys::{choice, flag, int, optional, text},
};

/// The algorithm with which workers sign their requests to each other.
pub(crate) const HMAC: &str = "HmacSHA256";

/// Returns the settings of distributed mode.
pub(crate) fn definition() -> ConfigDef {
    let replicas = |name: &str| {
        Key::new(name, Type::Short).default("3").doc(
            "Replication factor of the topic, if it must be created. -1 is the broker's default.",
        )
    };
    let partitions = |name: &str, default: &str| {
        Key::new(name, Type::Int)
            .default(default)
            .doc("Partitions of the topic, if it must be created. -1 is the broker's default.")
    };
    ConfigDef::of(vec![
        optional(
            "group.id",
            "Name of the group of workers. With it the worker runs in distributed mode, and \
             without it in standalone mode.",
        ),
        optional(
            "config.storage.topic",
            "Topic for the configurations of connectors.",
        ),
        replicas("config.storage.replication.factor"),
        optional(
            "mainstem.secrets.key.file",
            "File with the keys that encrypt the configurations in their topic. `mainstem security \
             secrets enable` makes it. All workers of the group need the same keys.",
        ),
        optional("offset.storage.topic", "Topic for the source offsets."),
        replicas("offset.storage.replication.factor"),
        partitions("offset.storage.partitions", "25"),
        optional(
            "status.storage.topic",
            "Topic for the statuses of connectors and tasks.",
        ),
        replicas("status.storage.replication.factor"),
        partitions("status.storage.partitions", "5"),
        int(
            "session.timeout.ms",
            10_000,
            "The group removes a worker that it has not heard from for so long.",
        )
        .at_least(0),
        int(
            "heartbeat.interval.ms",
            3000,
            "Time between two heartbeats to the group.",
        )
        .at_least(0),
        int(
            "rebalance.timeout.ms",
            60_000,
            "How long the group waits for a worker in a rebalance.",
        )
        .at_least(0),
        int(
            "worker.sync.timeout.ms",
            3000,
            "How long the worker may take to read the newest configurations.",
        )
        .at_least(0),
        int(
            "scheduled.rebalance.max.delay.ms",
            300_000,
            "How long the work of a lost worker waits until others get it.",
        )
        .at_least(0),
        text(
            "connect.protocol",
            "sessioned",
            "How the workers share the work. All can speak older ones, too.",
        )
        .one_of(&["eager", "compatible", "sessioned"]),
        int(
            "inter.worker.key.ttl.ms",
            3_600_000,
            "How long a key for requests between workers is valid.",
        )
        .at_least(0),
        choice(
            "exactly.once.source.support",
            &["disabled", "preparing", "enabled"],
            "`enabled` lets all sources write in transactions. A running group gets there in two \
             rolling restarts, the first to `preparing`.",
        ),
        flag(
            "internal.topics.automatic.creation.enable",
            true,
            "Whether the worker creates its three topics if they are missing.",
        ),
    ])
    .with_policy(policy())
}

fn policy() -> Policy {
    const SIGNATURES: &str =
        "workers sign their requests with HmacSHA256 and keys of 256 bits; remove it";
    Policy::new()
        .obey(["config.storage.*", "offset.storage.*", "status.storage.*"])
        .without_effect(
            ["config.storage.partitions"],
            "the topic of configurations has one partition",
        )
        .without_effect(
            [
                "config.storage.cleanup.policy",
                "offset.storage.cleanup.policy",
                "status.storage.cleanup.policy",
            ],
            "the worker's topics are always compacted",
        )
        .without_effect(
            ["worker.unsync.backoff.ms"],
            "a worker that is behind rejoins after a short, fixed backoff",
        )
        .refuse_unless("inter.worker.key.generation.algorithm", &[HMAC], SIGNATURES)
        .refuse_unless("inter.worker.signature.algorithm", &[HMAC], SIGNATURES)
        .refuse_unless("inter.worker.verification.algorithms", &[HMAC], SIGNATURES)
        .refuse_unless("inter.worker.key.size", &["256"], SIGNATURES)
}
