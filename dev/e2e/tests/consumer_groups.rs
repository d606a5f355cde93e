//! Consumer groups of KIP-848: what only a whole broker shows. The rules of the protocol are tested
//! in `mainstem-group`.
use crate::metrics::scrape;
use bytes::Bytes;
use protocol::{
    consumer_group_describe::response::DescribedGroup,
    consumer_group_heartbeat::request::TopicPartitions,
    create_partitions::request::CreatePartitionsTopic,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
    join_group::request::JoinGroupRequestProtocol,
    offset_fetch::request::OffsetFetchRequestGroup,
    *,
};
use std::collections::BTreeSet;
use testkit::{TestBroker, Wire, commit_request, eventually, text};
use uuid::Uuid;
use wire::Text;

const GROUP: &str = "g";
const RETRIABLE: [ErrorCode; 3] = [
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
];

/// Returns a broker on which no member times out, with the topic `t` of four partitions.
fn start(settings: &[(&str, &str)]) -> (TestBroker, Wire, Uuid) {
    let ours = [
        ("group.consumer.assignment.interval.ms", "0"),
        ("group.consumer.max.session.timeout.ms", "600000"),
        ("group.consumer.session.timeout.ms", "600000"),
    ];
    let broker = TestBroker::with(&[&ours, settings].concat());
    let mut wire = broker.connect();
    wire.find_coordinator(GROUP);
    let topic = wire.create("t", 4);
    (broker, wire, topic)
}

/// Repeats a request until a coordinator answers it.
fn ask<R: Request>(
    wire: &mut Wire,
    version: i16,
    request: &R,
    code: impl Fn(&R::Response) -> i16,
) -> R::Response {
    let answered = |response: &R::Response| !RETRIABLE.contains(&ErrorCode(code(response)));
    eventually("the coordinator answers", || {
        Some(wire.ask(version, request)).filter(answered)
    })
}

fn heartbeat(
    wire: &mut Wire,
    version: i16,
    request: &ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    ask(wire, version, request, |response| response.error_code)
}

fn describe(wire: &mut Wire, group: &str) -> DescribedGroup {
    let request = ConsumerGroupDescribeRequest {
        group_ids: vec![text(group)],
        include_authorized_operations: false,
    };
    ask(wire, 1, &request, |response| response.groups[0].error_code)
        .groups
        .remove(0)
}

/// The kind and the state of each group that passes the filters.
fn list(wire: &mut Wire, types: &[&str], states: &[&str]) -> Vec<String> {
    let texts = |all: &[&str]| all.iter().map(|one| text(one)).collect();
    let request = ListGroupsRequest {
        types_filter: texts(types),
        states_filter: texts(states),
    };
    let groups = ask(wire, 5, &request, |response| response.error_code).groups;
    groups
        .iter()
        .map(|group| format!("{} {}", group.group_type, group.group_state))
        .collect()
}

/// A member that sends all fields in each heartbeat, and gives up partitions at once.
struct Member(ConsumerGroupHeartbeatRequest);

impl Member {
    fn new(id: &str) -> Self {
        Self(ConsumerGroupHeartbeatRequest {
            group_id: text(GROUP),
            member_id: text(id),
            rebalance_timeout_ms: 600_000,
            subscribed_topic_names: Some(vec![text("t")]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        })
    }

    fn with_pattern(id: &str, pattern: &str) -> Self {
        let subscribed_topic_names = None;
        let subscribed_topic_regex = Some(text(pattern));
        Self(ConsumerGroupHeartbeatRequest {
            subscribed_topic_names,
            subscribed_topic_regex,
            ..Self::new(id).0
        })
    }

    #[track_caller]
    fn beat(&mut self, wire: &mut Wire) -> ConsumerGroupHeartbeatResponse {
        let response = heartbeat(wire, 1, &self.0);
        assert_eq!(
            ErrorCode(response.error_code),
            ErrorCode::NONE,
            "{:?}",
            response.error_message
        );
        self.0.member_epoch = response.member_epoch;

        let topics = response
            .assignment
            .iter()
            .flat_map(|assignment| &assignment.topic_partitions);
        let owned = topics.map(|topic| TopicPartitions {
            topic_id: topic.topic_id,
            partitions: topic.partitions.clone(),
        });
        self.0.topic_partitions = Some(owned.collect());
        response
    }

    fn owned(&self) -> BTreeSet<(Uuid, i32)> {
        let topics = self.0.topic_partitions.iter().flatten();
        topics
            .flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|index| (topic.topic_id, *index))
            })
            .collect()
    }

    fn wait_for(&mut self, wire: &mut Wire, partitions: usize) {
        eventually("the member has its partitions", || {
            self.beat(wire);
            (self.owned().len() == partitions).then_some(())
        });
    }

    fn leave(mut self, wire: &mut Wire) {
        self.0.member_epoch = -1;
        self.beat(wire);
    }

    fn commit(&self, wire: &mut Wire, version: i16, epoch: i32, partition: i32) -> ErrorCode {
        let member_id = self.0.member_id.clone();
        let generation_id_or_member_epoch = epoch;
        let request = OffsetCommitRequest {
            member_id,
            generation_id_or_member_epoch,
            ..commit_request(GROUP, "t", partition, 1)
        };
        let code = |response: &OffsetCommitResponse| response.topics[0].partitions[0].error_code;
        ErrorCode(code(&ask(wire, version, &request, code)))
    }
}

/// Returns two members with two partitions each. The first has had its own since epoch 2, and both
/// are in epoch 3.
fn two_members(wire: &mut Wire) -> [Member; 2] {
    let [mut first, mut second] = ["first", "second"].map(Member::new);
    first.wait_for(wire, 4);
    second.beat(wire);
    first.wait_for(wire, 2);
    first.beat(wire);
    second.wait_for(wire, 2);
    [first, second]
}

#[test]
fn members_share_a_topic_and_keep_their_partitions_over_a_restart_of_the_broker() {
    let (mut broker, mut wire, _) = start(&[]);
    let mut members = two_members(&mut wire);
    assert!(members[0].owned().is_disjoint(&members[1].owned()));
    let before = describe(&mut wire, GROUP);
    assert_eq!(
        (
            &*before.group_state,
            before.group_epoch,
            &*before.assignor_name
        ),
        ("Stable", 3, "uniform")
    );
    let member = &before.members[0];
    assert_eq!(
        (&*member.member_id, member.member_type, &*member.client_host),
        ("first", 1, "/127.0.0.1")
    );
    assert_eq!(
        (
            &*member.assignment.topic_partitions[0].topic_name,
            &member.assignment
        ),
        ("t", &member.target_assignment)
    );

    broker.restart();
    let wire = &mut broker.connect();
    assert!(
        members
            .iter_mut()
            .all(|member| member.beat(wire).member_epoch == 3)
    );
    assert_eq!(describe(wire, GROUP), before);

    let more = CreatePartitionsTopic {
        name: text("t"),
        count: 6,
        assignments: None,
    };
    let request = CreatePartitionsRequest {
        topics: vec![more],
        timeout_ms: 30_000,
        validate_only: false,
    };
    assert_eq!(wire.latest(&request).results[0].error_code, 0);
    members
        .iter_mut()
        .for_each(|member| member.wait_for(wire, 3));
}

#[test]
fn offsets_are_checked_against_member_epochs() {
    let (_broker, mut wire, _) = start(&[]);
    let wire = &mut wire;
    let [first, second] = two_members(wire);
    let [kept, moved] = [&first, &second].map(|member| member.owned().first().unwrap().1);
    assert_eq!(first.commit(wire, 9, 3, kept), ErrorCode::NONE);
    assert_eq!(first.commit(wire, 9, 2, kept), ErrorCode::NONE);
    assert_eq!(
        first.commit(wire, 9, 2, moved),
        ErrorCode::STALE_MEMBER_EPOCH
    );
    assert_eq!(
        first.commit(wire, 8, 3, kept),
        ErrorCode::UNSUPPORTED_VERSION
    );
    assert_eq!(
        Member::new("other").commit(wire, 9, 3, kept),
        ErrorCode::UNKNOWN_MEMBER_ID
    );

    for (member, member_epoch, expected) in [
        (Some("first"), 3, ErrorCode::NONE),
        (Some("first"), 2, ErrorCode::STALE_MEMBER_EPOCH),
        (Some("other"), 3, ErrorCode::UNKNOWN_MEMBER_ID),
        (None, -1, ErrorCode::NONE),
    ] {
        let group = OffsetFetchRequestGroup {
            group_id: text(GROUP),
            member_id: member.map(text),
            member_epoch,
            topics: None,
        };
        let request = OffsetFetchRequest {
            groups: vec![group],
            ..Default::default()
        };
        assert_eq!(
            ErrorCode(ask(wire, 9, &request, |it| it.groups[0].error_code).groups[0].error_code),
            expected
        );
    }
    let old = OffsetFetchRequest {
        group_id: text(GROUP),
        topics: None,
        ..Default::default()
    };
    assert_eq!(
        ask(wire, 7, &old, |it| it.error_code).topics[0].partitions[0].committed_offset,
        1
    );
}

#[test]
fn administrators_and_metrics_see_the_group() {
    let (broker, mut wire, _) = start(&[("mainstem.admin.listener", "127.0.0.1:0")]);
    let wire = &mut wire;
    let mut member = Member::new("only");
    member.wait_for(wire, 4);
    wire.append("t", 0, &["a", "b", "c"]);
    assert_eq!(member.commit(wire, 9, 2, 0), ErrorCode::NONE);

    assert_eq!(list(wire, &["Consumer"], &["stable"]), ["consumer Stable"]);
    assert!(list(wire, &["classic"], &[]).is_empty() && list(wire, &[], &["Empty"]).is_empty());
    let classic = DescribeGroupsRequest {
        groups: vec![text(GROUP)],
        include_authorized_operations: false,
    };
    assert_eq!(
        ErrorCode(wire.ask(6, &classic).groups[0].error_code),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    assert_eq!(&*wire.ask(5, &classic).groups[0].group_state, "Dead");
    assert_eq!(
        ErrorCode(describe(wire, "other").error_code),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    assert_eq!(
        ErrorCode(describe(wire, "").error_code),
        ErrorCode::INVALID_GROUP_ID
    );

    let expected = [
        (
            r#"kafka_consumergroup_lag_sum{consumergroup="g",topic="t"}"#,
            2.0,
        ),
        (r#"kafka_consumergroup_members{consumergroup="g"}"#, 1.0),
        (r#"mainstem_groups{type="consumer",state="stable"}"#, 1.0),
        (r#"mainstem_group_rebalances_total{type="consumer"}"#, 1.0),
    ];
    eventually("the metrics show the group", || {
        let metrics = scrape(&broker);
        expected
            .iter()
            .all(|(series, value)| metrics.get(*series) == Some(value))
            .then_some(())
    });

    let delete = DeleteGroupsRequest {
        groups_names: vec![text(GROUP)],
    };
    assert_eq!(
        ErrorCode(wire.latest(&delete).results[0].error_code),
        ErrorCode::NON_EMPTY_GROUP
    );
    member.leave(wire);
    assert_eq!(list(wire, &[], &[]), ["consumer Empty"]);
    assert_eq!(
        ErrorCode(wire.latest(&delete).results[0].error_code),
        ErrorCode::NONE
    );
    assert!(list(wire, &[], &[]).is_empty());
}

#[test]
fn an_error_that_quotes_the_longest_member_id_is_delivered() {
    let (_broker, mut wire, _) = start(&[]);
    Member::new("only").beat(&mut wire);
    let stranger = ConsumerGroupHeartbeatRequest {
        member_epoch: 1,
        ..Member::new(&"m".repeat(0x7fff)).0
    };
    assert_eq!(
        ErrorCode(heartbeat(&mut wire, 1, &stranger).error_code),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
}

#[test]
fn a_pattern_follows_topics_and_a_bad_one_is_refused() {
    let (_broker, mut wire, topic) = start(&[]);
    let wire = &mut wire;
    for bad in ["(t", "(?=t)t", "((t{1000}){1000}){1000}"] {
        let response = heartbeat(wire, 1, &Member::with_pattern("bad", bad).0);
        assert_eq!(
            ErrorCode(response.error_code),
            ErrorCode::INVALID_REGULAR_EXPRESSION
        );
        assert!(response.error_message.unwrap().contains(bad));
    }

    // A matcher that backtracks would never get through this name.
    wire.create(&format!("{}x", "t".repeat(200)), 1);
    let mut member = Member::with_pattern("good", "(t*)*[0-9]?");
    member.wait_for(wire, 4);

    let later = wire.create("t2", 1);
    member.wait_for(wire, 5);
    assert_eq!(
        member
            .owned()
            .into_iter()
            .map(|(id, _)| id)
            .collect::<BTreeSet<_>>(),
        [topic, later].into()
    );
}

#[test]
fn settings_of_the_broker_and_of_the_group_are_obeyed() {
    let (_broker, mut wire, _) = start(&[
        ("group.consumer.max.size", "1"),
        ("group.consumer.assignors", "range"),
        ("group.consumer.min.session.timeout.ms", "1"),
        ("group.consumer.min.heartbeat.interval.ms", "1"),
        ("group.consumer.heartbeat.interval.ms", "4000"),
    ]);
    let wire = &mut wire;
    // Version 0 leaves the id to the broker.
    let joined = heartbeat(wire, 0, &Member::new("").0);
    assert_eq!(
        (
            joined.member_id.unwrap().len(),
            joined.heartbeat_interval_ms
        ),
        (22, 4000)
    );
    assert_eq!(
        ErrorCode(heartbeat(wire, 1, &Member::new("").0).error_code),
        ErrorCode::INVALID_REQUEST
    );
    assert_eq!(
        ErrorCode(heartbeat(wire, 1, &Member::new("more").0).error_code),
        ErrorCode::GROUP_MAX_SIZE_REACHED
    );
    assert_eq!(&*describe(wire, GROUP).assignor_name, "range");

    let set = |(name, value)| AlterableConfig {
        name: text(name),
        config_operation: 0,
        value: Some(text(value)),
    };
    let configs = [
        ("consumer.heartbeat.interval.ms", "10"),
        ("consumer.session.timeout.ms", "20"),
    ]
    .map(set)
    .into();
    let resources = vec![AlterConfigsResource {
        resource_type: 32,
        resource_name: text("short"),
        configs,
    }];
    assert_eq!(
        wire.latest(&IncrementalAlterConfigsRequest {
            resources,
            validate_only: false
        })
        .responses[0]
            .error_code,
        0
    );
    let join = ConsumerGroupHeartbeatRequest {
        group_id: text("short"),
        ..Member::new("hasty").0
    };
    eventually("the group has its own interval", || {
        (heartbeat(wire, 1, &join).heartbeat_interval_ms == 10).then_some(())
    });
    eventually("the member times out", || {
        (describe(wire, "short").group_state == "Empty").then_some(())
    });
    assert_eq!(describe(wire, GROUP).members.len(), 1);
}

#[test]
fn without_the_protocol_members_are_told_to_use_the_classic_one() {
    let (_broker, mut wire, _) = start(&[("group.coordinator.rebalance.protocols", "classic")]);
    let response = heartbeat(&mut wire, 1, &Member::new("only").0);
    assert_eq!(
        ErrorCode(response.error_code),
        ErrorCode::UNSUPPORTED_VERSION
    );
    assert!(
        response
            .error_message
            .unwrap()
            .contains("group.protocol=classic")
    );
    assert_eq!(
        ErrorCode(describe(&mut wire, GROUP).error_code),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
}

#[test]
fn a_classic_group_becomes_a_consumer_group_and_a_classic_one_again() {
    let (_broker, mut wire, _) = start(&[("group.initial.rebalance.delay.ms", "0")]);
    let wire = &mut wire;
    // Version 0 of a subscription to `t`, and of an assignment of `t-0` and `t-1`.
    let subscription = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff");
    let half = b"\0\0\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\0\0\0\0\x01\xff\xff\xff\xff";
    let mut join = JoinGroupRequest {
        group_id: text(GROUP),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: text("consumer"),
        protocols: vec![JoinGroupRequestProtocol {
            name: text("range"),
            metadata: subscription,
        }],
        ..Default::default()
    };
    let mut round = |wire: &mut Wire| {
        let joined = ask(wire, 3, &join, |response| response.error_code);
        join.member_id = joined.member_id.clone();
        let member_id = joined.member_id;
        let generation_id = joined.generation_id;
        let sync = SyncGroupRequest {
            group_id: text(GROUP),
            member_id,
            generation_id,
            ..Default::default()
        };
        let synced = ask(wire, 3, &sync, |response| response.error_code);
        assert_eq!((joined.error_code, synced.error_code), (0, 0));
        (joined.leader != Text::default(), synced.assignment)
    };
    assert_eq!(round(wire), (true, Bytes::new()));

    let mut member = Member::new("~last");
    member.0.server_assignor = Some(text("range"));
    member.wait_for(wire, 2);
    assert_eq!(round(wire), (false, Bytes::from_static(half)));
    let types: Vec<_> = describe(wire, GROUP)
        .members
        .iter()
        .map(|member| member.member_type)
        .collect();
    assert_eq!(
        (types, list(wire, &[], &[])),
        (vec![0, 1], vec!["consumer Stable".to_owned()])
    );

    member.leave(wire);
    assert_eq!(list(wire, &[], &[]), ["classic PreparingRebalance"]);
    assert!(round(wire).0);
    assert_eq!(list(wire, &[], &[]), ["classic Stable"]);
}
