//! Streams groups (KIP-1071), through the requests that members and tools send.
use protocol::{
    DeleteGroupsRequest, ErrorCode, JoinGroupRequest, ListGroupsRequest, MetadataRequest,
    OffsetCommitRequest, OffsetFetchRequest, StreamsGroupDescribeRequest,
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
    StreamsGroupTopologyDescriptionUpdateRequest,
    join_group::request::JoinGroupRequestProtocol,
    streams_group_describe::response::DescribedGroup,
    streams_group_heartbeat::{
        request::{Endpoint, KeyValue, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology},
        response,
    },
};
use testkit::{TestBroker, Wire, commit_request, eventually, text};

const GROUP: &str = "app";

fn start(settings: &[(&str, &str)]) -> (TestBroker, Wire) {
    let quick = [
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("group.streams.assignment.interval.ms", "0"),
    ];
    let broker = TestBroker::with(&[&quick[..], settings].concat());
    let mut wire = broker.connect();
    wire.create("lines", 2);
    wire.find_coordinator(GROUP);
    (broker, wire)
}

/// Reads `lines` and keeps a store.
fn counting() -> Subtopology {
    let changelog = TopicInfo {
        name: text("app-counts-changelog"),
        topic_configs: vec![KeyValue {
            key: text("cleanup.policy"),
            value: text("compact"),
        }],
        ..Default::default()
    };
    Subtopology {
        subtopology_id: text("0"),
        source_topics: vec![text("lines")],
        state_changelog_topics: vec![changelog],
        ..Default::default()
    }
}

/// A member in a process of its own. It is its next heartbeat.
struct Member(StreamsGroupHeartbeatRequest);

impl Member {
    fn new(id: &str, subtopologies: Vec<Subtopology>) -> Self {
        Self(StreamsGroupHeartbeatRequest {
            group_id: text(GROUP),
            member_id: text(id),
            process_id: Some(text(id)),
            rebalance_timeout_ms: 300_000,
            topology: Some(Topology {
                epoch: 0,
                subtopologies,
            }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        })
    }

    /// Sends a heartbeat, and does what the response says.
    #[track_caller]
    fn beat(&mut self, wire: &mut Wire) -> StreamsGroupHeartbeatResponse {
        let response = wire.latest(&self.0);
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        let request = &mut self.0;
        (request.member_epoch, request.topology) = (response.member_epoch, None);

        let take = |owned: &mut Option<Vec<TaskIds>>, given: &Option<Vec<response::TaskIds>>| {
            let copy = |ids: &response::TaskIds| TaskIds {
                subtopology_id: ids.subtopology_id.clone(),
                partitions: ids.partitions.clone(),
            };
            *owned = given
                .as_ref()
                .map(|given| given.iter().map(copy).collect())
                .or(owned.take());
        };
        take(&mut request.active_tasks, &response.active_tasks);
        take(&mut request.standby_tasks, &response.standby_tasks);
        take(&mut request.warmup_tasks, &response.warmup_tasks);
        response
    }

    fn leave(&mut self, wire: &mut Wire) {
        self.0.member_epoch = -1;
        self.beat(wire);
    }

    /// Returns tasks such as `0_0 0_1s 0_2w`, for active, standby and warm-up.
    fn tasks(&self) -> String {
        let lists = [
            (&self.0.active_tasks, ""),
            (&self.0.standby_tasks, "s"),
            (&self.0.warmup_tasks, "w"),
        ];
        let mut tasks = Vec::new();

        for (list, suffix) in lists {
            for ids in list.iter().flatten() {
                tasks.extend(
                    ids.partitions
                        .iter()
                        .map(|index| format!("{}_{index}{suffix}", ids.subtopology_id)),
                );
            }
        }
        tasks.join(" ")
    }
}

/// Lets the members send heartbeats until they have these tasks and the group is stable.
#[track_caller]
fn expect_tasks(wire: &mut Wire, members: &mut [(&mut Member, &str)]) {
    eventually("the members have their tasks", || {
        for (member, _) in members.iter_mut() {
            member.beat(wire);
        }
        let have_them = members
            .iter()
            .all(|(member, tasks)| member.tasks() == *tasks);
        (have_them && describe(wire, GROUP).group_state == "Stable").then_some(())
    });
}

fn describe(wire: &mut Wire, group: &str) -> DescribedGroup {
    wire.latest(&StreamsGroupDescribeRequest {
        group_ids: vec![text(group)],
        ..Default::default()
    })
    .groups
    .remove(0)
}

fn commit(wire: &mut Wire, member: &str, epoch: i32) -> ErrorCode {
    let request = OffsetCommitRequest {
        member_id: text(member),
        generation_id_or_member_epoch: epoch,
        ..commit_request(GROUP, "lines", 0, 7)
    };
    ErrorCode(wire.ask(9, &request).topics[0].partitions[0].error_code)
}

#[test]
fn internal_topics_are_created_and_tasks_get_standbys() {
    let (mut broker, mut wire) = start(&[("group.streams.num.standby.replicas", "1")]);
    let wire = &mut wire;
    let words = text("app-words-repartition");
    let topology = vec![
        Subtopology {
            state_changelog_topics: Vec::new(),
            repartition_sink_topics: vec![words.clone()],
            ..counting()
        },
        Subtopology {
            subtopology_id: text("1"),
            source_topics: Vec::new(),
            repartition_source_topics: vec![TopicInfo {
                name: words,
                ..Default::default()
            }],
            ..counting()
        },
    ];
    let mut a = Member::new("a", topology.clone());
    let mut b = Member::new("b", topology);
    b.0.user_endpoint = Some(Endpoint {
        host: text("b.example"),
        port: 7070,
    });
    let joined = a.beat(wire);
    assert_eq!(joined.status.unwrap()[0].status_code, 3);
    assert_eq!(
        (joined.heartbeat_interval_ms, joined.acceptable_recovery_lag),
        (5000, 10_000)
    );
    expect_tasks(wire, &mut [(&mut a, "0_0 0_1 1_0 1_1")]);
    let topics = wire
        .latest(&MetadataRequest {
            topics: None,
            ..Default::default()
        })
        .topics;
    let created = topics
        .iter()
        .filter(|topic| topic.name.as_ref().unwrap().starts_with("app-"));
    assert_eq!(
        created
            .map(|topic| topic.partitions.len())
            .collect::<Vec<_>>(),
        [2, 2]
    );

    expect_tasks(
        wire,
        &mut [(&mut a, "0_0 1_0 1_1s"), (&mut b, "0_1 1_1 1_0s")],
    );
    let endpoints = a.beat(wire).partitions_by_user_endpoint.unwrap();
    assert_eq!(
        (endpoints.len(), endpoints[0].active_partitions.len()),
        (1, 2)
    );
    assert_eq!(endpoints[0].standby_partitions[0].partitions, [0]);
    let before = describe(wire, GROUP);
    let subtopologies = before.topology.clone().unwrap().subtopologies.unwrap();
    assert_eq!(subtopologies[1].state_changelog_topics[0].partitions, 2);
    assert_eq!(before.assignor_name.as_deref(), Some("sticky"));

    broker.restart();
    let wire = &mut broker.connect();
    wire.find_coordinator(GROUP);
    eventually("the group is loaded", || {
        (describe(wire, GROUP) == before).then_some(())
    });
    assert_eq!(a.beat(wire).member_epoch, before.group_epoch);
    a.leave(wire);
    expect_tasks(wire, &mut [(&mut b, "0_0 0_1 1_0 1_1")]);
}

#[test]
fn a_task_moves_after_its_warm_up() {
    let (_broker, mut wire) = start(&[("group.streams.acceptable.recovery.lag", "10")]);
    let wire = &mut wire;
    let mut a = Member::new("a", vec![counting()]);
    let mut b = Member::new("b", vec![counting()]);
    expect_tasks(wire, &mut [(&mut a, "0_0 0_1")]);

    let sum = |offset| {
        Some(vec![TaskOffset {
            subtopology_id: text("0"),
            partition: 1,
            offset,
        }])
    };
    (b.0.task_offsets, b.0.task_end_offsets) = (sum(0), sum(100));
    b.beat(wire);
    expect_tasks(wire, &mut [(&mut a, "0_0 0_1"), (&mut b, "0_1w")]);
    assert_eq!(
        describe(wire, GROUP).members[1].task_end_offsets[0].offset,
        100
    );
    b.0.task_offsets = sum(90);
    expect_tasks(wire, &mut [(&mut a, "0_0"), (&mut b, "0_1")]);
}

#[test]
fn a_topic_that_cannot_be_created_is_explained() {
    let (_broker, mut wire) = start(&[]);
    let mut subtopology = counting();
    subtopology.state_changelog_topics[0].replication_factor = 3;
    let mut member = Member::new("a", vec![subtopology]);
    let detail = eventually("the failure is reported", || {
        let status = member.beat(&mut wire).status.unwrap().remove(0);
        status
            .status_detail
            .contains("Creation failed: app-counts-changelog (")
            .then_some(status.status_detail)
    });
    assert!(detail.contains('3'), "{detail}");
    assert_eq!(describe(&mut wire, GROUP).group_state, "NotReady");
}

#[test]
fn an_empty_group_changes_its_kind_and_keeps_its_offsets() {
    let (_broker, mut wire) = start(&[]);
    let wire = &mut wire;
    let kind = |wire: &mut Wire| {
        wire.latest(&ListGroupsRequest::default())
            .groups
            .remove(0)
            .group_type
    };
    let offset = |wire: &mut Wire| {
        let request = OffsetFetchRequest {
            group_id: text(GROUP),
            topics: None,
            ..Default::default()
        };
        wire.ask(7, &request).topics[0].partitions[0].committed_offset
    };
    assert_eq!(commit(wire, "", -1), ErrorCode::NONE);
    assert_eq!(
        describe(wire, GROUP).error_message.unwrap(),
        "Group app is not a streams group."
    );
    let mut member = Member::new("a", vec![counting()]);
    expect_tasks(wire, &mut [(&mut member, "0_0 0_1")]);
    assert_eq!((kind(wire).as_str(), offset(wire)), ("streams", 7));
    assert_eq!(commit(wire, "a", member.0.member_epoch), ErrorCode::NONE);
    assert_eq!(commit(wire, "a", 1), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(commit(wire, "", -1), ErrorCode::UNKNOWN_MEMBER_ID);
    let delete = DeleteGroupsRequest {
        groups_names: vec![text(GROUP)],
    };
    assert_eq!(
        wire.latest(&delete).results[0].error_code,
        ErrorCode::NON_EMPTY_GROUP.0
    );

    let join = JoinGroupRequest {
        group_id: text(GROUP),
        session_timeout_ms: 300_000,
        rebalance_timeout_ms: 300_000,
        protocol_type: text("consumer"),
        protocols: vec![JoinGroupRequestProtocol {
            name: text("stream"),
            ..Default::default()
        }],
        ..Default::default()
    };
    assert_eq!(
        wire.ask(3, &join).error_code,
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL.0
    );
    member.leave(wire);
    assert_eq!(wire.ask(3, &join).error_code, 0);
    assert_eq!((kind(wire).as_str(), offset(wire)), ("classic", 7));
    assert_eq!(
        wire.latest(&Member::new("b", vec![counting()]).0)
            .error_code,
        ErrorCode::GROUP_ID_NOT_FOUND.0
    );
}

#[test]
fn bad_requests_are_refused_and_leave_no_group() {
    let (_broker, mut wire) = start(&[]);
    let mut check = |request: StreamsGroupHeartbeatRequest, code: ErrorCode, part: &str| {
        let response = wire.latest(&request);
        let message = response.error_message.unwrap_or_default();
        assert!(
            response.error_code == code.0 && message.contains(part),
            "{}: {message}",
            response.error_code
        );
    };
    let reading = |topic: &str| {
        Member::new(
            "a",
            vec![Subtopology {
                source_topics: vec![text(topic)],
                ..counting()
            }],
        )
        .0
    };
    check(
        reading("__consumer_offsets"),
        ErrorCode::STREAMS_INVALID_TOPOLOGY,
        "__consumer_offsets",
    );
    check(reading("a b"), ErrorCode::STREAMS_INVALID_TOPOLOGY, "a b");
    check(
        reading(&"x".repeat(32_767)),
        ErrorCode::STREAMS_INVALID_TOPOLOGY,
        "xxx",
    );
    let circle = Subtopology {
        repartition_source_topics: vec![TopicInfo {
            name: text("loop"),
            ..Default::default()
        }],
        repartition_sink_topics: vec![text("loop")],
        ..Default::default()
    };
    check(
        Member::new("a", vec![circle]).0,
        ErrorCode::STREAMS_INVALID_TOPOLOGY,
        "loop",
    );
    let pattern = Subtopology {
        source_topic_regex: vec![text("l.*")],
        ..counting()
    };
    check(
        Member::new("a", vec![pattern]).0,
        ErrorCode::INVALID_REQUEST,
        "regular expressions",
    );

    let join = reading("lines");
    check(
        StreamsGroupHeartbeatRequest {
            warmup_tasks: None,
            ..join.clone()
        },
        ErrorCode::INVALID_REQUEST,
        "or none",
    );
    let task_offsets = Some(vec![TaskOffset::default(); 2]);
    check(
        StreamsGroupHeartbeatRequest {
            task_offsets,
            ..join.clone()
        },
        ErrorCode::INVALID_REQUEST,
        "two offsets",
    );
    let active_tasks = Some(vec![TaskIds {
        subtopology_id: text("0"),
        partitions: (0..100_001).collect(),
    }]);
    check(
        StreamsGroupHeartbeatRequest {
            active_tasks,
            ..join.clone()
        },
        ErrorCode::INVALID_REQUEST,
        "100001 tasks",
    );
    let stay = StreamsGroupHeartbeatRequest {
        member_epoch: 5,
        topology: None,
        ..join
    };
    check(
        StreamsGroupHeartbeatRequest {
            group_id: text(&"g".repeat(32_767)),
            ..stay
        },
        ErrorCode::GROUP_ID_NOT_FOUND,
        "ggg",
    );

    assert_eq!(
        describe(&mut wire, GROUP).error_code,
        ErrorCode::GROUP_ID_NOT_FOUND.0
    );
    assert_eq!(
        describe(&mut wire, "").error_code,
        ErrorCode::INVALID_GROUP_ID.0
    );
    let update = wire.latest(&StreamsGroupTopologyDescriptionUpdateRequest::default());
    assert_eq!(update.error_code, ErrorCode::UNSUPPORTED_VERSION.0);
}

#[test]
fn streams_groups_can_be_turned_off() {
    let (_broker, mut wire) = start(&[("group.coordinator.rebalance.protocols", "classic")]);
    assert_eq!(
        wire.latest(&Member::new("a", vec![counting()]).0)
            .error_code,
        ErrorCode::UNSUPPORTED_VERSION.0
    );
    assert_eq!(
        describe(&mut wire, GROUP).error_code,
        ErrorCode::UNSUPPORTED_VERSION.0
    );
}
