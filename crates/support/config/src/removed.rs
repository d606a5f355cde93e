//! Settings that Kafka or Mainstem has removed, and what to use instead. Old files still have them.

const LISTENERS: &str = "Kafka 3 replaced it with `listeners`";
const ADVERTISED: &str = "Kafka 3 replaced it with `advertised.listeners`";
const ONE_FORMAT: &str = "since Kafka 4, records have only one format";
const TWO_BOUNDS: &str = "Kafka 4 replaced it with `message.timestamp.before.max.ms` and \
     `message.timestamp.after.max.ms`";
const NODE_ID: &str = "since Kafka 4, every node needs a `node.id`";
const ZOOKEEPER: &str =
    "ZooKeeper is no longer used, because the server keeps the cluster's metadata itself";
const ALWAYS_ON: &str = "this protection is always on; remove it once the upgrade is confirmed";

const REMOVED: [(&str, &str); 18] = [
    ("advertised.host.name", ADVERTISED),
    ("advertised.port", ADVERTISED),
    (
        "auto.include.jmx.reporter",
        "there is no JMX; metrics are served over HTTP at `mainstem.admin.listener`",
    ),
    ("broker.id.generation.enable", NODE_ID),
    (
        "control.plane.listener.name",
        "Kafka 4 replaced it with `controller.listener.names`",
    ),
    (
        "delegation.token.master.key",
        "Kafka 4 replaced it with `delegation.token.secret.key`",
    ),
    ("host.name", LISTENERS),
    (
        "inter.broker.protocol.version",
        "Kafka 4 replaced it with the feature `metadata.version`",
    ),
    (
        "leader.imbalance.per.broker.percentage",
        "since Kafka 4, partitions go back to their first replicas however few they are",
    ),
    ("log.message.format.version", ONE_FORMAT),
    ("log.message.timestamp.difference.max.ms", TWO_BOUNDS),
    ("mainstem.acl.owners.follow.directory", ALWAYS_ON),
    ("mainstem.certificate.check.key.usage", ALWAYS_ON),
    ("message.format.version", ONE_FORMAT),
    ("message.timestamp.difference.max.ms", TWO_BOUNDS),
    (
        "offsets.commit.required.acks",
        "since Kafka 4, all in-sync replicas must store an offset",
    ),
    ("port", LISTENERS),
    ("reserved.broker.max.id", NODE_ID),
];

/// Why this key was removed, and what replaced it. `None` if it never existed.
pub(crate) fn why_removed(key: &str) -> Option<&'static str> {
    if key.starts_with("zookeeper.") {
        return Some(ZOOKEEPER);
    }
    REMOVED
        .iter()
        .find(|(removed, _)| *removed == key)
        .map(|(_, reason)| *reason)
}
