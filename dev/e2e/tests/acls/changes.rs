//! What changes of ACLs do to clients that are at work, and what outlives a restart.
use super::{Secured, acl, add, create_acls, delete_acls, log_in, scene::topology};
use protocol::*;
use testkit::{Wire, batch, eventually, fetch_request, text};

const DENIED: i16 = ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;

#[test]
fn a_deleted_acl_ends_open_sessions_and_a_denial_outlives_a_restart() {
    let mut node = Secured::start(&[]);
    let mut admin = log_in(node.users(), "admin");
    let mut owner = log_in(node.users(), "owner");
    admin.create("t", 1);
    admin.create("t2", 1);
    create_acls(
        &mut admin,
        vec![
            acl("ALLOW owner ALL TOPIC t+"),
            acl("DENY owner WRITE TOPIC t2"),
        ],
    );
    owner.append("t", 0, &["a"]);
    let opened = owner.ask(
        12,
        &FetchRequest {
            session_epoch: 0,
            ..fetch_request(&[("t", 0, 1)])
        },
    );
    assert_eq!(opened.responses[0].partitions[0].error_code, 0);

    assert_eq!(delete_acls(&mut admin, "t"), 1);
    admin.append("t", 0, &["b"]);
    let next = FetchRequest {
        session_id: opened.session_id,
        session_epoch: 1,
        ..fetch_request(&[])
    };
    let partition = owner
        .ask(12, &next)
        .responses
        .remove(0)
        .partitions
        .remove(0);
    assert_eq!(
        (partition.error_code, testkit::values_in(partition.records)),
        (DENIED, Vec::new())
    );
    assert_eq!(owner.produce("t", 0, batch(&["c"])).error_code, DENIED);

    create_acls(&mut admin, vec![acl("ALLOW * ALL TOPIC *")]);
    node.broker.restart();
    let mut owner = log_in(node.users(), "owner");
    assert_eq!(owner.produce("t2", 0, batch(&["d"])).error_code, DENIED);
    assert_eq!(owner.append("t", 0, &["e"]), 2);
}

#[test]
fn requests_that_share_a_write_are_checked_one_by_one() {
    let node = Secured::start(&[]);
    let mut admin = log_in(node.users(), "admin");
    let mut producer = log_in(node.users(), "producer");
    admin.create("open", 1);
    admin.create("secret", 1);
    create_acls(&mut admin, vec![acl("ALLOW producer WRITE TOPIC open")]);

    let topics = ["open", "secret", "open", "missing", "secret"];
    let frames = topics.map(|topic| {
        producer
            .prepare(12, &testkit::produce_request(topic, 0, batch(&["x"])))
            .1
    });
    producer.send_bytes(&frames.concat());

    let codes = topics.map(|_| {
        producer.receive::<ProduceRequest>(12).1.responses[0].partition_responses[0].error_code
    });
    assert_eq!(codes, [0, DENIED, 0, DENIED, DENIED]);
    assert_eq!(admin.fetch("secret", 0, 0).high_watermark, 0);
}

#[test]
fn a_pattern_matches_only_topics_that_the_member_may_describe() {
    let node = Secured::start(&[("group.consumer.assignment.interval.ms", "0")]);
    let mut admin = log_in(node.users(), "admin");
    let mut consumer = log_in(node.users(), "consumer");
    let open = admin.create("open", 1);
    admin.create("secret", 1);
    admin.find_coordinator("g");
    create_acls(
        &mut admin,
        vec![
            acl("ALLOW consumer READ TOPIC open"),
            acl("ALLOW consumer READ GROUP g"),
        ],
    );

    let mut heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: text("g"),
        member_id: text("m"),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_regex: Some(text(".*")),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };

    let assigned = eventually("the pattern has matched", || {
        let response = consumer.latest(&heartbeat);
        heartbeat.member_epoch = response.member_epoch;
        response
            .assignment
            .map(|assignment| assignment.topic_partitions)
            .filter(|topics| !topics.is_empty())
    });
    assert_eq!(
        assigned
            .iter()
            .map(|topic| topic.topic_id)
            .collect::<Vec<_>>(),
        [open]
    );
}

#[test]
fn a_streams_group_gets_its_topics_only_if_its_member_may_create_them() {
    let node = Secured::start(&[]);
    let mut admin = log_in(node.users(), "admin");
    let mut member = log_in(node.users(), "member");
    admin.create("input", 1);
    admin.find_coordinator("g");
    create_acls(
        &mut admin,
        vec![
            acl("ALLOW member DESCRIBE TOPIC *"),
            acl("ALLOW member READ GROUP g+"),
        ],
    );

    let heartbeat = |wire: &mut Wire, group: &str| {
        let mut topology = topology("input");
        add(&mut topology.subtopologies[0].state_changelog_topics).name =
            text(&format!("{group}-changelog"));
        let response = wire.latest(&StreamsGroupHeartbeatRequest {
            group_id: text(group),
            member_id: text("m"),
            rebalance_timeout_ms: 60_000,
            process_id: Some(text("p")),
            topology: Some(topology),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        });
        format!("{:?}", response.status)
    };

    let exists = |wire: &mut Wire, name: &str| {
        let all = wire
            .latest(&MetadataRequest {
                topics: None,
                ..Default::default()
            })
            .topics;
        all.iter().any(|topic| topic.name.as_deref() == Some(name))
    };
    eventually("the member learns why", || {
        heartbeat(&mut member, "g1")
            .contains("may not create it")
            .then_some(())
    });
    create_acls(&mut admin, vec![acl("ALLOW member CREATE TOPIC g2+")]);
    heartbeat(&mut member, "g2");
    eventually("the topic is created", || {
        exists(&mut admin, "g2-changelog").then_some(())
    });
    assert!(!exists(&mut admin, "g1-changelog"));
}

#[test]
fn a_token_is_seen_by_its_owner_in_each_version_and_removed_when_it_has_expired() {
    let node = Secured::start(&[("delegation.token.expiry.check.interval.ms", "20")]);
    let mut owner = log_in(node.users(), "owner");
    let mut other = log_in(node.users(), "nobody");
    let all = DescribeDelegationTokenRequest { owners: None };
    for version in 1..=3 {
        let token = owner.ask(version, &CreateDelegationTokenRequest::default());
        assert_eq!(
            owner
                .ask(version, &all)
                .tokens
                .iter()
                .map(|seen| &seen.hmac)
                .collect::<Vec<_>>(),
            [&token.hmac]
        );
        assert_eq!(other.ask(version, &all).tokens, []);

        let expire = ExpireDelegationTokenRequest {
            hmac: token.hmac,
            expiry_time_period_ms: 0,
        };
        assert_eq!(
            other.latest(&expire).error_code,
            ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH.0
        );
        assert_eq!(owner.latest(&expire).error_code, 0);
        eventually("the token is gone", || {
            owner.latest(&all).tokens.is_empty().then_some(())
        });
    }
}

#[test]
fn a_super_user_without_its_type_stops_the_start() {
    let settings: Vec<_> = super::settings()
        .take(1)
        .chain([("super.users", "User:a;admin")])
        .collect();
    let folder = std::sync::Arc::new(tempfile::tempdir().unwrap());
    let error = testkit::TestBroker::in_folder(folder, &settings).unwrap_err();
    let message = format!("{error} {}", std::error::Error::source(&error).unwrap());
    assert!(
        message.contains("super.users: `admin` is not a principal"),
        "{message}"
    );
}
