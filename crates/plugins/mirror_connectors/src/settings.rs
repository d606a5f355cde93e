//! The settings of the three connectors. People give all of them the same, so each accepts those of
//! the others.

use super::clusters;
use connect_api::config_def::{
    ConfigDef,
    Importance::{High, Low},
    Key, Policy, Type,
    keys::{choice, flag, list, long, text},
};

pub(super) fn source() -> ConfigDef {
    definition(
        [common(), topic_keys(), source_keys()],
        [checkpoint_keys(), heartbeat_keys()],
    )
}

pub(super) fn checkpoint() -> ConfigDef {
    definition(
        [common(), topic_keys(), checkpoint_keys()],
        [source_keys(), heartbeat_keys()],
    )
}

pub(super) fn heartbeat() -> ConfigDef {
    definition(
        [common(), heartbeat_keys()],
        [topic_keys(), source_keys(), checkpoint_keys()],
    )
}

fn definition(
    own: impl IntoIterator<Item = Vec<Key>>,
    others: impl IntoIterator<Item = Vec<Key>>,
) -> ConfigDef {
    let others = others.into_iter().flatten().map(|key| key.name);
    let mut policy = Policy::new()
        .obey([
            "source.*",
            "target.*",
            "producer.*",
            "consumer.*",
            "admin.*",
        ])
        .without_effect(others, "it belongs to another connector of MirrorMaker")
        .without_effect(
            ["refresh.groups.*"],
            "groups are listed for each checkpoint",
        )
        .without_effect(
            ["consumer.poll.timeout.ms", "admin.timeout.ms"],
            "the timeouts of the clients apply",
        )
        .without_effect(
            ["metric.*", "add.source.alias.to.metrics"],
            "the worker has the metrics of all tasks",
        )
        .without_effect(
            ["use.incremental.alter.configs"],
            "settings are always changed one by one",
        );

    for (key, classes) in [
        (
            "topic.filter.class",
            &["org.apache.kafka.connect.mirror.DefaultTopicFilter"],
        ),
        (
            "group.filter.class",
            &["org.apache.kafka.connect.mirror.DefaultGroupFilter"],
        ),
        (
            "config.property.filter.class",
            &["org.apache.kafka.connect.mirror.DefaultConfigPropertyFilter"],
        ),
        (
            "forwarding.admin.class",
            &["org.apache.kafka.clients.admin.ForwardingAdmin"],
        ),
    ] {
        policy = policy.refuse_unless(key, classes, "Java classes are not loaded; remove it");
    }

    own.into_iter()
        .flatten()
        .fold(ConfigDef::new(), ConfigDef::define)
        .with_policy(policy)
        .with_review(clusters::review)
}

fn interval(name: &str, default: &str, doc: &str) -> Key {
    Key::new(name, Type::Long)
        .default(default)
        .importance(Low)
        .doc(format!(
            "Seconds between {doc}. A negative number turns them off."
        ))
}

fn patterns(name: &str, default: &str, doc: &str) -> Key {
    list(name, default, &format!("Regular expressions for {doc}."))
}

fn old_name(name: &str, new: &str) -> Key {
    Key::new(name, Type::List)
        .optional()
        .importance(Low)
        .doc(format!("The earlier name of `{new}`."))
}

fn replicas(name: &str, of: &str, default: u8) -> Key {
    let doc = format!(
        "Replication factor of {of}. -1 is the cluster's default. Default: {default}, or the \
         number of brokers if that is less."
    );
    Key::new(name, Type::Short).optional().at_least(-1).doc(doc)
}

fn common() -> Vec<Key> {
    vec![
        flag("enabled", true, "Whether the connector has tasks.").importance(Low),
        text(
            "source.cluster.alias",
            "source",
            "Name of the source cluster. Its address and login are client settings with the \
             prefix `source.cluster.`, such as `source.cluster.bootstrap.servers`.",
        )
        .importance(High),
        text(
            "target.cluster.alias",
            "target",
            "Name of the target cluster. Its client settings have the prefix `target.cluster.`. \
             Default: those of the worker.",
        ),
        Key::new("replication.policy.class", Type::Class)
            .default("org.apache.kafka.connect.mirror.DefaultReplicationPolicy")
            .one_of(&[
                "org.apache.kafka.connect.mirror.DefaultReplicationPolicy",
                "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
                "io.strimzi.kafka.connect.mirror.IdentityReplicationPolicy",
            ])
            .importance(High)
            .doc(
                "The default puts the source's alias before the name of each topic. \
                 `IdentityReplicationPolicy` keeps the names.",
            ),
        flag(
            "mainstem.move",
            false,
            "Whether the target replaces the source, as with `mainstem mirror --from`. Copies \
             then keep the replication factor, the cleanup policy and at least the limits that \
             are in force in the source, and heartbeats are topics like any other.",
        ),
        text(
            "replication.policy.separator",
            ".",
            "The text after that alias.",
        )
        .importance(Low),
        flag(
            "replication.policy.internal.topic.separator.enabled",
            true,
            "Whether the names of internal topics use that separator, too.",
        )
        .importance(Low),
    ]
}

fn topic_keys() -> Vec<Key> {
    vec![
        patterns("topics", ".*", "the topics to copy").importance(High),
        patterns(
            "topics.exclude",
            r"mm2.*\.internal, .*\.replica, __.*",
            "the topics to leave out",
        ),
        old_name("topics.blacklist", "topics.exclude"),
        choice(
            "offset-syncs.topic.location",
            &["source", "target"],
            "The cluster with the topic of offset syncs. With `target`, nothing is written to \
             the source.",
        ),
        replicas("offset-syncs.topic.replication.factor", "that topic", 3),
    ]
}

fn source_keys() -> Vec<Key> {
    vec![
        replicas("replication.factor", "new topics", 2),
        flag(
            "heartbeats.replication.enabled",
            true,
            "Whether topics of heartbeats are copied whatever `topics` says.",
        ),
        patterns(
            "mainstem.purged.topics",
            ".*-repartition, .*-subscription-(registration|response).*-topic",
            "the topics whose consumers delete what they have processed, as Kafka Streams does. \
             Deleted records are no loss there",
        ),
        flag(
            "refresh.topics.enabled",
            true,
            "Whether new topics and partitions are looked for.",
        ),
        interval("refresh.topics.interval.seconds", "600", "these searches"),
        flag(
            "sync.topic.configs.enabled",
            true,
            "Whether changes of a topic's settings are copied.",
        ),
        interval("sync.topic.configs.interval.seconds", "600", "these copies"),
        patterns(
            "config.properties.exclude",
            r"(follower|leader)\.replication\.throttled\.replicas, message\.timestamp\.(type|difference\.max\.ms), unclean\.leader\.election\.enable, min\.insync\.replicas",
            "the settings to leave out",
        ),
        old_name("config.properties.blacklist", "config.properties.exclude"),
        choice(
            "use.defaults.from",
            &["target", "source"],
            "The cluster whose defaults hold for settings that a topic does not have itself.",
        ),
        flag(
            "sync.topic.acls.enabled",
            true,
            "Whether ACLs that name a topic are copied, with the denials that limit them. Rights \
             to write are left out.",
        ),
        interval("sync.topic.acls.interval.seconds", "600", "these copies"),
        flag(
            "emit.offset-syncs.enabled",
            true,
            "Whether offset syncs are written. Checkpoints need them.",
        ),
        long(
            "offset.lag.max",
            100,
            "Number of records after which an offset sync is written at once, and not within a \
             second.",
        )
        .at_least(0)
        .importance(Low),
    ]
}

fn checkpoint_keys() -> Vec<Key> {
    vec![
        patterns("groups", ".*", "the groups whose offsets are translated").importance(High),
        patterns(
            "groups.exclude",
            "console-consumer-.*, connect-.*, __.*",
            "the groups to leave out",
        ),
        old_name("groups.blacklist", "groups.exclude"),
        flag(
            "emit.checkpoints.enabled",
            true,
            "Whether offsets are translated, and written to `ALIAS.checkpoints.internal`.",
        ),
        interval("emit.checkpoints.interval.seconds", "60", "checkpoints"),
        flag(
            "sync.group.offsets.enabled",
            false,
            "Whether they are also committed in the target, for groups without members there.",
        )
        .importance(High),
        interval("sync.group.offsets.interval.seconds", "60", "these commits"),
        replicas(
            "checkpoints.topic.replication.factor",
            "the topic of checkpoints",
            3,
        ),
    ]
}

fn heartbeat_keys() -> Vec<Key> {
    vec![
        flag(
            "emit.heartbeats.enabled",
            true,
            "Whether heartbeats are written to the topic `heartbeats` of the target.",
        ),
        interval("emit.heartbeats.interval.seconds", "1", "heartbeats"),
        replicas("heartbeats.topic.replication.factor", "that topic", 3),
    ]
}
