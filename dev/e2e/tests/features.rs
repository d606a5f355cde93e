//! The features of transactions and groups, and the release levels with which brokers may join.
use crate::monitored::{Node, voters};
use protocol::{
    ApiVersionsRequest, BrokerRegistrationRequest, ErrorCode, IncrementalAlterConfigsRequest,
    UpdateFeaturesRequest,
    broker_registration::request::{Feature, Listener},
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
    release::{OWN_LEVEL, PREVIOUS_LEVEL},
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
fn a_new_cluster_refuses_the_brokers_of_earlier_releases() {
    let voters = voters(1);
    let mut node = Node::new(1, &voters, &[]);
    node.start();
    node.wait_until_ready();
    let cluster = node
        .connect()
        .latest(&protocol::DescribeClusterRequest::default());

    let feature = |(name, max_supported_version)| Feature {
        name: text(name),
        min_supported_version: 0,
        max_supported_version,
    };
    let register = |level: Option<i16>| {
        let of_all_releases = [
            ("eligible.leader.replicas.version", 1),
            ("kraft.version", 1),
            ("metadata.version", 33),
            ("mainstem.coordinators", 1),
        ];
        let features = of_all_releases.into_iter().chain(DEFAULTS);
        let features = features.chain(level.map(|level| ("mainstem.release", level)));
        let registration = BrokerRegistrationRequest {
            broker_id: 2,
            cluster_id: cluster.cluster_id.clone(),
            incarnation_id: Uuid::from_u128(7),
            listeners: vec![Listener {
                name: text("PLAINTEXT"),
                host: text("127.0.0.1"),
                port: testkit::free_port(),
                security_protocol: 0,
            }],
            features: features.map(feature).collect(),
            log_dirs: vec![Uuid::from_u128(1 << 100)],
            ..Default::default()
        };
        ErrorCode(Wire::to(voters[&1]).latest(&registration).error_code)
    };

    assert_eq!(register(None), ErrorCode::UNSUPPORTED_VERSION);
    assert_eq!(
        register(Some(PREVIOUS_LEVEL)),
        ErrorCode::UNSUPPORTED_VERSION
    );
    assert_eq!(register(Some(OWN_LEVEL)), ErrorCode::NONE);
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
