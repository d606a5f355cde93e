//! The replicas of the topics in which the registry, Connect and SQL keep their state.
use crate::monitored::{Node, cluster, voters};
use protocol::{
    CreateTopicsRequest, DescribeConfigsRequest, ErrorCode,
    create_topics::request::{CreatableTopic, CreatableTopicConfig},
    describe_configs::request::DescribeConfigsResource,
};
use testkit::{eventually, text};

/// The number of replicas that leaves the choice to the cluster.
const OPEN: i16 = -1;
const TOPIC_RESOURCE: i8 = 2;
/// What SQL sets on the topic of a table.
const TABLE: &[(&str, &str)] = &[("mainstem.writer", "journal")];

fn create(node: &Node, name: &str, replication_factor: i16, settings: &[(&str, &str)]) {
    let setting = |(name, value): &(&str, &str)| CreatableTopicConfig {
        name: text(name),
        value: Some(text(value)),
    };
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: text(name),
            num_partitions: 1,
            replication_factor,
            configs: settings.iter().map(setting).collect(),
            ..Default::default()
        }],
        timeout_ms: 30_000,
        ..Default::default()
    };
    let response = node.connect().ask(7, &request);
    assert_eq!(ErrorCode(response.topics[0].error_code), ErrorCode::NONE);
}

/// Returns the number of replicas of a topic, and its `min.insync.replicas`.
fn replication(node: &Node, name: &str) -> Option<(usize, i32)> {
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: text(name),
            configuration_keys: Some(vec![text("min.insync.replicas")]),
        }],
        ..Default::default()
    };
    let response = node.connect().latest(&request);
    let minimum = response.results[0].configs.first()?.value.as_deref()?;
    let replicas = node.partition(name)?.replica_nodes.len();
    Some((replicas, minimum.parse().ok()?))
}

#[test]
fn three_brokers_keep_three_copies_unless_the_creator_has_chosen() {
    let nodes = cluster(3, 1, &[]);
    let node = &nodes[&1];
    let check = |name: &str, replicas: i16, settings: &[(&str, &str)], expected: (usize, i32)| {
        create(node, name, replicas, settings);
        assert_eq!(replication(node, name), Some(expected), "{name}");
    };

    check("_schemas", OPEN, &[], (3, 2));
    check("_connect-config", OPEN, &[], (3, 2));
    check("connect-offsets", 3, &[], (3, 2));
    check("_confluent-ksql-default__command_topic", OPEN, &[], (3, 2));
    check("prices", OPEN, TABLE, (3, 2));
    check("scratch", 1, TABLE, (1, 1));
    check("orders", OPEN, &[], (1, 1));
}

#[test]
fn topics_that_began_on_one_broker_get_replicas_when_others_join() {
    let voters = voters(1);
    let mut nodes = [1, 2, 3].map(|id| Node::new(id, &voters, &[]));
    nodes[0].start();
    nodes[0].wait_until_ready();
    create(&nodes[0], "_schemas", OPEN, &[]);
    create(&nodes[0], "__schema_ids", OPEN, &[]);
    create(&nodes[0], "prices", OPEN, TABLE);
    create(&nodes[0], "connect-configs", 1, &[]);
    create(&nodes[0], "orders", OPEN, &[]);

    nodes[1].start();
    nodes[2].start();
    for name in ["_schemas", "__schema_ids", "prices"] {
        eventually("it has three replicas, and needs two", || {
            replication(&nodes[0], name).filter(|found| *found == (3, 2))
        });
    }
    for name in ["connect-configs", "orders"] {
        assert_eq!(replication(&nodes[0], name), Some((1, 1)), "{name}");
    }
}
