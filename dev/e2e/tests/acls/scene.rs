//! What the cluster has when the walk begins. The ACLs are about names that begin with `open`; none
//! allows `secret`.
use super::{acl, add, create_acls};
use protocol::*;
use testkit::{Wire, commit_request, eventually, text};
use uuid::Uuid;

/// Each user with what it may do: an operation and a resource type.
pub(super) const USERS: [(&str, &[&str]); 10] = [
    ("nobody", &[]),
    (
        "viewer",
        &[
            "DESCRIBE TOPIC",
            "DESCRIBE GROUP",
            "DESCRIBE TRANSACTIONAL_ID",
            "DESCRIBE CLUSTER",
            "DESCRIBE_TOKENS USER",
        ],
    ),
    ("consumer", &["READ TOPIC", "READ GROUP"]),
    (
        "member",
        &["READ GROUP", "DELETE GROUP", "WRITE TRANSACTIONAL_ID"],
    ),
    (
        "producer",
        &["WRITE TOPIC", "WRITE TRANSACTIONAL_ID", "CREATE CLUSTER"],
    ),
    (
        "creator",
        &[
            "CREATE TOPIC",
            "DESCRIBE_CONFIGS GROUP",
            "DESCRIBE_CONFIGS CLUSTER",
            "CREATE_TOKENS USER",
        ],
    ),
    ("owner", &["ALL TOPIC", "ALL GROUP", "ALL TRANSACTIONAL_ID"]),
    (
        "configurer",
        &[
            "ALTER_CONFIGS TOPIC",
            "ALTER_CONFIGS GROUP",
            "ALTER_CONFIGS CLUSTER",
            "IDEMPOTENT_WRITE CLUSTER",
        ],
    ),
    ("operator", &["ALTER CLUSTER", "ALTER TOPIC"]),
    ("node", &["CLUSTER_ACTION CLUSTER"]),
];

pub(super) struct Topic {
    pub name: &'static str,
    pub id: Uuid,
}

/// Returns the topics `open` and `secret`, and one with each prefix that does not exist.
pub(super) fn prepare(admin: &mut Wire) -> [Topic; 4] {
    let topics = [
        Topic {
            name: "open",
            id: admin.create("open", 1),
        },
        Topic {
            name: "secret",
            id: admin.create("secret", 1),
        },
        Topic {
            name: "open-missing",
            id: Uuid::from_u128(77),
        },
        Topic {
            name: "secret-missing",
            id: Uuid::from_u128(78),
        },
    ];

    for (key_type, key) in [
        (0, "g".to_owned()),
        (1, "t".to_owned()),
        (2, "g:AAAAAAAAAAAAAAAAAAAATQ:0".to_owned()),
    ] {
        let find = FindCoordinatorRequest {
            key_type,
            coordinator_keys: vec![text(&key)],
            ..Default::default()
        };
        until_done("a coordinator", || {
            admin.latest(&find).coordinators[0].error_code
        });
    }

    for (group, topic) in [
        ("open-group", "open"),
        ("open-group", "secret"),
        ("secret-group", "open"),
    ] {
        let commit = commit_request(group, topic, 0, 0);
        until_done("a commit", || {
            admin.ask(8, &commit).topics[0].partitions[0].error_code
        });
    }

    for topic in ["open", "secret"] {
        join_groups(admin, topic);
        begin_transaction(admin, &format!("{topic}-running"));
    }

    let token = CreateDelegationTokenRequest {
        owner_principal_type: Some(text("User")),
        owner_principal_name: Some(text("open-user")),
        ..Default::default()
    };
    assert_eq!(admin.latest(&token).error_code, 0);
    allow_users(admin);
    topics
}

fn until_done(what: &str, mut send: impl FnMut() -> i16) {
    eventually(what, || (send() == 0).then_some(()));
}

/// A group of each newer kind that uses the topic.
fn join_groups(admin: &mut Wire, topic: &str) {
    let member_id = text("AAAAAAAAAAAAAAAAAAAAAQ");
    let topics = Some(vec![text(topic)]);
    let mut consumer = ConsumerGroupHeartbeatRequest {
        group_id: text(&format!("open-consumers-of-{topic}")),
        member_id: member_id.clone(),
        rebalance_timeout_ms: 900_000,
        subscribed_topic_names: topics.clone(),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    eventually("a consumer has its partition", || {
        let response = admin.latest(&consumer);
        consumer.member_epoch = response.member_epoch;
        response
            .assignment
            .filter(|assignment| !assignment.topic_partitions.is_empty())
    });

    let mut share = ShareGroupHeartbeatRequest {
        group_id: text(&format!("open-sharers-of-{topic}")),
        member_id: member_id.clone(),
        subscribed_topic_names: topics,
        ..Default::default()
    };
    eventually("a share consumer has its partition", || {
        let response = admin.latest(&share);
        share.member_epoch = response.member_epoch;
        response
            .assignment
            .filter(|assignment| !assignment.topic_partitions.is_empty())
    });

    let streams = StreamsGroupHeartbeatRequest {
        group_id: text(&format!("open-streams-of-{topic}")),
        member_id,
        rebalance_timeout_ms: 900_000,
        process_id: Some(text("p")),
        topology: Some(topology(topic)),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    until_done("a streams member", || admin.latest(&streams).error_code);
}

pub(super) fn topology(source: &str) -> streams_group_heartbeat::request::Topology {
    let mut topology = streams_group_heartbeat::request::Topology::default();
    let part = add(&mut topology.subtopologies);
    (part.subtopology_id, part.source_topics) = (text("0"), vec![text(source)]);
    topology
}

fn begin_transaction(admin: &mut Wire, id: &str) {
    let init = InitProducerIdRequest {
        transactional_id: Some(text(id)),
        transaction_timeout_ms: 900_000,
        ..Default::default()
    };
    let producer = eventually("a producer id", || {
        Some(admin.ask(4, &init)).filter(|found| found.error_code == 0)
    });
    let mut request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: text(id),
        v3_and_below_producer_id: producer.producer_id,
        v3_and_below_producer_epoch: producer.producer_epoch,
        ..Default::default()
    };
    for name in ["open", "secret"] {
        let topic = add(&mut request.v3_and_below_topics);
        (topic.name, topic.partitions) = (text(name), vec![0]);
    }

    until_done("a transaction", || {
        admin.ask(3, &request).results_by_topic_v3_and_below[0].results_by_partition[0]
            .partition_error_code
    });
}

/// Two denials keep the walk from changing which topics exist.
fn allow_users(admin: &mut Wire) {
    let mut acls = vec![
        acl("DENY * DELETE TOPIC open"),
        acl("DENY * CREATE TOPIC open-missing"),
    ];
    for (user, rights) in USERS {
        acls.extend(rights.iter().map(|right| {
            let name = match right.split_once(' ').unwrap().1 {
                "CLUSTER" => "kafka-cluster",
                "USER" => "User:open+",
                _ => "open+",
            };
            acl(&format!("ALLOW {user} {right} {name}"))
        }));
    }

    let count = acls.len();
    create_acls(admin, acls);
    let all = DescribeAclsRequest {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    };
    eventually("the ACLs hold", || {
        (admin
            .latest(&all)
            .resources
            .iter()
            .map(|resource| resource.acls.len())
            .sum::<usize>()
            == count)
            .then_some(())
    });
}
