//! The topics that the broker keeps its own state in: what they are made with, whoever makes them.
//!
//! A client may be the first to name one, by looking at it or by creating it. Its number of
//! partitions can never change without losing what is in it, and with other settings records would
//! go that are still needed. So whatever the client leaves open is as Kafka's brokers make these
//! topics, and not as the defaults for ordinary ones.
use crate::context::NodeContext;
use ::metadata::{MetadataImage, controller::NewTopic};
use base::NodeId;
use config::{ProcessRoles, ServerConfig};
use wire::Text;

/// Where the group coordinator keeps its state.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// Where the coordinator of transactions keeps its state.
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// Where that of share groups does.
pub(crate) const SHARE_TOPIC: &str = "__share_group_state";

/// Whether the broker itself owns what is written to a topic of this name.
pub(crate) fn is_internal(topic: &str) -> bool {
    [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_TOPIC].contains(&topic)
}

/// The partition of an internal topic that has a key, such as a group id. `None` while the topic
/// does not exist.
pub(crate) fn partition_of(image: &MetadataImage, topic: &str, key: &str) -> Option<i32> {
    let count = i32::try_from(image.topic_named(topic)?.partitions.len())
        .ok()
        .filter(|count| *count > 0)?;
    Some(txn::partition_for(key, count))
}

/// The broker that leads that partition.
pub(crate) fn coordinator_of(
    node: &NodeContext,
    image: &MetadataImage,
    topic: &str,
    key: &str,
) -> Option<NodeId> {
    node.leader_for_clients(
        image
            .topic_named(topic)?
            .partition(partition_of(image, topic, key)?)?,
    )
}

/// What Kafka's coordinators make a topic with.
struct TopicTemplate {
    partitions: i64,
    /// The setting with the number of replicas.
    replication_factor_key: &'static str,
    /// `None` leaves it to the cluster.
    min_insync_replicas: Option<i64>,
    segment_bytes: i64,
    others: &'static [(&'static str, &'static str)],
}

/// Fills in what a new topic leaves open if it is an internal one.
pub(crate) fn complete(topic: &mut NewTopic, config: &ServerConfig, registered_brokers: usize) {
    let Some(template) = template(&topic.name, config) else {
        return;
    };
    let mut replicas = first_replicas(template.replication_factor_key, config, registered_brokers);
    if let Some(assignment) = topic.assignments.first() {
        replicas = i64::try_from(assignment.replicas.len()).unwrap_or(i64::MAX);
    } else {
        if topic.partitions == -1 {
            topic.partitions = i32::try_from(template.partitions).unwrap_or(i32::MAX);
        }
        if topic.replication_factor == -1 {
            topic.replication_factor = i16::try_from(replicas).unwrap_or(i16::MAX);
        }
        replicas = topic.replication_factor.into();
    }

    // With fewer replicas than must be in sync nothing could be written.
    let in_sync = template
        .min_insync_replicas
        .map(|count| count.min(replicas).max(1));
    let others = template
        .others
        .iter()
        .map(|(key, value)| (*key, (*value).to_owned()));
    let configs = others
        .chain([(
            "segment.bytes",
            template.segment_bytes.max(MIN_SEGMENT_BYTES).to_string(),
        )])
        .chain(in_sync.map(|count| ("min.insync.replicas", count.to_string())));

    for (key, value) in configs {
        if !topic.configs.iter().any(|(given, _)| **given == *key) {
            topic
                .configs
                .push((Text::from_static(key), Some(Text::from(value))));
        }
    }
}

/// Returns the number of replicas that a new internal topic gets. The controller refuses more than
/// there are brokers, so clients wait for those, as they do in Kafka (KIP-115).
///
/// Kafka's default of 3 would keep a smaller cluster waiting for ever, and so would any setting
/// above 1 on a node that is alone. There the topic starts with fewer replicas, and
/// `offsets_replicas` adds the others when brokers join.
pub(super) fn first_replicas(key: &str, config: &ServerConfig, registered_brokers: usize) -> i64 {
    let configured = config
        .number(key)
        .expect("the key is known, and its value was checked at the start");
    let has_both_roles = config.node.process_roles
        == ProcessRoles {
            broker: true,
            controller: true,
        };
    let controllers = config.controller_addresses().len().max(1);
    if config.properties.contains_key(key) && !(has_both_roles && controllers == 1) {
        return configured;
    }
    // Where this node is a controller and a broker, so are the other controllers.
    let expected_brokers = if has_both_roles { controllers } else { 1 };
    configured.min(i64::try_from(registered_brokers.max(expected_brokers)).unwrap_or(i64::MAX))
}

/// No topic may have smaller segments. The settings of internal topics allow them, and with those
/// no group would work.
const MIN_SEGMENT_BYTES: i64 = 1 << 20;

fn template(topic: &str, config: &ServerConfig) -> Option<TopicTemplate> {
    let number = |key| {
        config
            .number(key)
            .expect("the key is known, and its value was checked at the start")
    };
    let template = match topic {
        OFFSETS_TOPIC => TopicTemplate {
            partitions: number("offsets.topic.num.partitions"),
            replication_factor_key: "offsets.topic.replication.factor",
            min_insync_replicas: None,
            segment_bytes: number("offsets.topic.segment.bytes"),
            others: &[
                ("cleanup.policy", "compact"),
                ("compression.type", "producer"),
            ],
        },
        TRANSACTIONS_TOPIC => TopicTemplate {
            partitions: number("transaction.state.log.num.partitions"),
            replication_factor_key: "transaction.state.log.replication.factor",
            min_insync_replicas: Some(number("transaction.state.log.min.isr")),
            segment_bytes: number("transaction.state.log.segment.bytes"),
            others: &[
                ("cleanup.policy", "compact"),
                ("compression.type", "uncompressed"),
                ("unclean.leader.election.enable", "false"),
            ],
        },
        // Its coordinator deletes what newer records replace, so nothing goes by age (KIP-932).
        SHARE_TOPIC => TopicTemplate {
            partitions: number("share.coordinator.state.topic.num.partitions"),
            replication_factor_key: "share.coordinator.state.topic.replication.factor",
            min_insync_replicas: Some(number("share.coordinator.state.topic.min.isr")),
            segment_bytes: number("share.coordinator.state.topic.segment.bytes"),
            others: &[
                ("cleanup.policy", "delete"),
                ("compression.type", "producer"),
                ("retention.ms", "-1"),
            ],
        },
        // A node that does not protect the topic yet must remove nothing.
        telemetry::audit::TOPIC => TopicTemplate {
            partitions: 1,
            replication_factor_key: "offsets.topic.replication.factor",
            min_insync_replicas: Some(audit_min_in_sync(config)),
            segment_bytes: number("offsets.topic.segment.bytes"),
            others: &[
                ("cleanup.policy", "delete"),
                ("retention.bytes", "-1"),
                ("retention.ms", "-1"),
                ("unclean.leader.election.enable", "false"),
            ],
        },
        _ => return None,
    };
    Some(template)
}

/// The audit trail should be writable as long as any replica runs. But then only one replica stays
/// eligible after a power cut or a takeover, which a cluster that flushes must survive with two.
fn audit_min_in_sync(config: &ServerConfig) -> i64 {
    let durability = config.properties.get("mainstem.durability");
    if durability.is_none_or(|it| it != "flush") && config.backup().mainstem_site.is_none() {
        return 1;
    }
    config.number("min.insync.replicas").unwrap_or(1).min(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The topic `name`, of which a client says so much, on a cluster of `brokers`.
    #[track_caller]
    fn check(name: &str, given: NewTopic, brokers: usize, numbers: (i32, i16), expected: &[&str]) {
        let mut topic = NewTopic {
            name: Text::from(name),
            ..given
        };
        complete(&mut topic, &ServerConfig::default(), brokers);
        assert_eq!(
            (topic.partitions, topic.replication_factor),
            numbers,
            "{name}"
        );

        let text = |(key, value): &(Text, Option<Text>)| {
            format!("{key}={}", value.as_deref().unwrap_or("null"))
        };
        let mut configs: Vec<String> = topic.configs.iter().map(text).collect();
        configs.sort_unstable();
        assert_eq!(configs, expected, "{name}");
    }

    #[test]
    fn what_is_left_open_is_as_kafka_makes_it() {
        let open = || NewTopic {
            partitions: -1,
            replication_factor: -1,
            ..NewTopic::default()
        };
        let offsets = [
            "cleanup.policy=compact",
            "compression.type=producer",
            "segment.bytes=104857600",
        ];
        check(OFFSETS_TOPIC, open(), 5, (50, 3), &offsets);
        check(OFFSETS_TOPIC, open(), 0, (50, 1), &offsets);

        for (live, replicas, in_sync) in [
            (1, 1, "min.insync.replicas=1"),
            (3, 3, "min.insync.replicas=2"),
        ] {
            let transactions = [
                "cleanup.policy=compact",
                "compression.type=uncompressed",
                in_sync,
                "segment.bytes=104857600",
                "unclean.leader.election.enable=false",
            ];
            check(
                TRANSACTIONS_TOPIC,
                open(),
                live,
                (50, replicas),
                &transactions,
            );

            let share = [
                "cleanup.policy=delete",
                "compression.type=producer",
                in_sync,
                "retention.ms=-1",
                "segment.bytes=104857600",
            ];
            check(SHARE_TOPIC, open(), live, (50, replicas), &share);
        }
        check("orders", open(), 3, (-1, -1), &[]);
    }

    /// A client can be there before the other nodes.
    #[test]
    fn a_node_of_three_waits_for_the_others() {
        let replicas = |settings: &[(&str, &str)]| {
            let common = [("controller.listener.names", "CONTROLLER")];
            let settings = common
                .iter()
                .chain(settings)
                .map(|(key, value)| (*key, *value));
            let config = ServerConfig::from_properties(settings).unwrap();
            let mut topic = NewTopic {
                name: OFFSETS_TOPIC.into(),
                replication_factor: -1,
                ..NewTopic::default()
            };
            complete(&mut topic, &config, 1);
            topic.replication_factor
        };

        let voters = ("controller.quorum.voters", "1@a:9093,2@b:9093,3@c:9093");
        let servers = (
            "controller.quorum.bootstrap.servers",
            "a:9093,b:9093,c:9093",
        );
        let listeners = ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093");
        let factor = |value| ("offsets.topic.replication.factor", value);

        for quorum in [voters, servers] {
            assert_eq!(
                replicas(&[
                    quorum,
                    listeners,
                    ("node.id", "1"),
                    ("process.roles", "broker,controller")
                ]),
                3
            );
            assert_eq!(
                replicas(&[quorum, ("node.id", "4"), ("process.roles", "broker")]),
                1
            );
            assert_eq!(
                replicas(&[
                    quorum,
                    ("node.id", "4"),
                    ("process.roles", "broker"),
                    factor("2")
                ]),
                2
            );
            assert_eq!(
                replicas(&[quorum, listeners, ("node.id", "1"), factor("5")]),
                5
            );
        }

        assert_eq!(
            replicas(&[factor("3")]),
            1,
            "a node that is alone does not wait"
        );
    }

    #[test]
    fn what_a_client_says_counts() {
        let given = NewTopic {
            partitions: 3,
            replication_factor: 1,
            configs: vec![(
                Text::from_static("segment.bytes"),
                Some(Text::from_static("2000000")),
            )],
            ..NewTopic::default()
        };
        let expected = [
            "cleanup.policy=compact",
            "compression.type=producer",
            "segment.bytes=2000000",
        ];
        check(OFFSETS_TOPIC, given, 3, (3, 1), &expected);
    }
}
