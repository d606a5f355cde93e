//! The features of transactions and groups: their defaults, and raising them in a cluster that has
//! brokers of an earlier release.
use crate::monitored::{Node, voters};
use protocol::{
    ApiVersionsRequest, BrokerRegistrationRequest, ErrorCode, IncrementalAlterConfigsRequest,
    UnregisterBrokerRequest, UpdateFeaturesRequest,
    broker_registration::request::{Feature, Listener},
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
    update_features::request::FeatureUpdateKey,
};
use testkit::{TestBroker, Wire, eventually, text};
use uuid::Uuid;

const DEFAULTS: [(&str, i16); 4] = [
    ("group.version", 1),
    ("share.version", 2),
    ("streams.version", 1),
    ("transaction.version", 2),
];

fn levels(wire: &mut Wire) -> [i16; 4] {
    let request = ApiVersionsRequest {
        client_software_name: text("t"),
        client_software_version: text("1"),
        ..Default::default()
    };
    let finalized = wire.ask(4, &request).finalized_features;
    DEFAULTS.map(|(name, _)| {
        finalized
            .iter()
            .find(|found| *found.name == *name)
            .map_or(0, |found| found.max_version_level)
    })
}

/// Returns the message of a refusal.
pub(crate) fn update(wire: &mut Wire, levels: &[(&str, i16)]) -> Result<(), String> {
    let update = |(name, level): &(&str, i16)| FeatureUpdateKey {
        feature: text(name),
        max_version_level: *level,
        upgrade_type: if *level == 0 { 2 } else { 1 },
        ..Default::default()
    };
    let feature_updates = levels.iter().map(update).collect();
    let response = wire.latest(&UpdateFeaturesRequest {
        feature_updates,
        ..Default::default()
    });
    match ErrorCode(response.error_code) {
        ErrorCode::NONE => Ok(()),
        _ => Err(response.error_message.unwrap_or_default().to_string()),
    }
}

#[test]
fn a_new_cluster_has_kafkas_levels_and_keeps_those_that_are_set() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    assert_eq!(levels(&mut wire), [1, 2, 1, 2]);
    assert!(
        update(&mut wire, &[("share.version", 3)])
            .unwrap_err()
            .contains("levels 0 to 2")
    );
    assert_eq!(
        update(&mut wire, &DEFAULTS.map(|(name, _)| (name, 0))),
        Ok(())
    );
    broker.restart();

    let mut wire = broker.connect();
    assert_eq!(levels(&mut wire), [0; 4]);
    assert_eq!(update(&mut wire, &DEFAULTS), Ok(()));
    assert_eq!(levels(&mut wire), [1, 2, 1, 2]);
}

#[test]
fn no_feature_is_raised_while_an_earlier_release_is_registered() {
    let voters = voters(1);
    let mut node = Node::new(1, &voters, &[]);
    node.start();
    node.wait_until_ready();

    let mut wire = node.connect();
    assert_eq!(
        update(&mut wire, &DEFAULTS.map(|(name, _)| (name, 0))),
        Ok(())
    );

    let feature = |(name, min_supported_version, max_supported_version)| Feature {
        name: text(name),
        min_supported_version,
        max_supported_version,
    };
    let features = [
        ("eligible.leader.replicas.version", 0, 1),
        ("kraft.version", 0, 1),
        ("metadata.version", 7, 33),
    ];
    let port = testkit::free_port();
    let registration = BrokerRegistrationRequest {
        broker_id: 2,
        cluster_id: wire
            .latest(&protocol::DescribeClusterRequest::default())
            .cluster_id,
        incarnation_id: Uuid::from_u128(7),
        listeners: vec![Listener {
            name: text("PLAINTEXT"),
            host: text("127.0.0.1"),
            port,
            security_protocol: 0,
        }],
        features: features.map(feature).to_vec(),
        log_dirs: vec![Uuid::from_u128(1 << 100)],
        ..Default::default()
    };
    assert_eq!(
        ErrorCode(Wire::to(voters[&1]).latest(&registration).error_code),
        ErrorCode::NONE
    );

    for default in DEFAULTS {
        let refusal = update(&mut wire, &[default]).unwrap_err();
        assert!(
            refusal.contains("broker 2 does not support")
                && refusal.contains("upgrade or unregister"),
            "{refusal}"
        );
    }

    assert_eq!(
        wire.latest(&UnregisterBrokerRequest { broker_id: 2 })
            .error_code,
        0
    );
    eventually("the features are raised", || {
        update(&mut wire, &DEFAULTS).ok()
    });
}

#[test]
fn the_settings_of_a_group_must_fit_the_broker() {
    const GROUP: i8 = 32;
    let broker = TestBroker::with(&[("group.share.min.record.lock.duration.ms", "2000")]);
    let mut wire = broker.connect();
    for (key, value, expected) in [
        ("share.record.lock.duration.ms", "2000", ErrorCode::NONE),
        (
            "share.record.lock.duration.ms",
            "1999",
            ErrorCode::INVALID_CONFIG,
        ),
        (
            "consumer.session.timeout.ms",
            "60001",
            ErrorCode::INVALID_CONFIG,
        ),
        (
            "errors.deadletterqueue.topic.name",
            "__consumer_offsets",
            ErrorCode::INVALID_CONFIG,
        ),
    ] {
        let configs = vec![AlterableConfig {
            name: text(key),
            config_operation: 0,
            value: Some(text(value)),
        }];
        let resources = vec![AlterConfigsResource {
            resource_type: GROUP,
            resource_name: text("g"),
            configs,
        }];
        let response = wire.latest(&IncrementalAlterConfigsRequest {
            resources,
            validate_only: false,
        });
        assert_eq!(
            ErrorCode(response.responses[0].error_code),
            expected,
            "{key}={value}"
        );
    }
}

#[test]
fn the_topics_of_coordinators_get_replicas_when_a_broker_joins() {
    const TOPICS: [&str; 2] = ["__transaction_state", "__share_group_state"];
    let voters = voters(1);
    let mut nodes = [1, 2].map(|id| Node::new(id, &voters, &[]));
    nodes[0].start();
    nodes[0].wait_until_ready();
    for topic in TOPICS {
        nodes[0].create(topic, &[&[1]], &[]);
    }
    nodes[1].start();
    for topic in TOPICS {
        eventually("both brokers are in sync", || {
            (nodes[0].partition(topic)?.isr_nodes.len() == 2).then_some(())
        });
    }
}
