//! `kafka-streams-groups` on a group with a member, and after the member has left. The expected
//! output is what Kafka's tool prints for such a group.
use crate::node::Dev;
use protocol::{
    OffsetCommitRequest, StreamsGroupHeartbeatRequest,
    streams_group_heartbeat::request::{Subtopology, TopicInfo, Topology},
};
use testkit::{Wire, commit_request, eventually, text};

/// Joins the group `app`, and returns the next heartbeat once the member has its task.
fn join(wire: &mut Wire) -> StreamsGroupHeartbeatRequest {
    let changelog = |name: &str| TopicInfo {
        name: text(name),
        ..Default::default()
    };
    let subtopology = Subtopology {
        subtopology_id: text("0"),
        source_topics: vec![text("lines")],
        state_changelog_topics: vec![changelog("app-counts-changelog"), changelog("shared")],
        ..Default::default()
    };
    let mut request = StreamsGroupHeartbeatRequest {
        group_id: text("app"),
        member_id: text("one"),
        process_id: Some(text("process")),
        rebalance_timeout_ms: 300_000,
        topology: Some(Topology {
            epoch: 0,
            subtopologies: vec![subtopology],
        }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    wire.find_coordinator("app");
    eventually("the member has its task", || {
        let response = wire.latest(&request);
        if response.error_code == 0 {
            (request.member_epoch, request.topology) = (response.member_epoch, None);
        }
        response.active_tasks.filter(|tasks| !tasks.is_empty())
    });
    request
}

#[test]
fn a_streams_group_is_described_reset_and_deleted() {
    let dev = Dev::ephemeral();
    let line = |arguments: &str| format!("kafka-streams-groups {arguments}");
    let tool = |arguments: &str| dev.run(&line(arguments)).text();
    dev.run("topic create lines --partitions 1").ok();
    dev.run_with("produce lines", b"a\nb\nc\n").ok();
    let no_delay = "--alter --group app --add-config streams.initial.rebalance.delay.ms=0";
    dev.run(&format!("kafka-configs {no_delay}")).ok();
    let wire = &mut Wire::to(dev.kafka.parse().unwrap()).as_client("client");
    let member = join(wire);
    let commit = OffsetCommitRequest {
        member_id: text("one"),
        generation_id_or_member_epoch: member.member_epoch,
        ..commit_request("app", "lines", 0, 2)
    };
    assert_eq!(wire.ask(9, &commit).topics[0].partitions[0].error_code, 0);

    assert_eq!(
        tool("--list --state stable"),
        "GROUP           STATE\napp             Stable\n"
    );
    assert_eq!(
        tool("--describe --group app"),
        "GROUP           TOPIC           PARTITION  OFFSET-LAG\n\
         app             lines           0          1\n"
    );
    assert_eq!(
        tool("--describe --all-groups --members"),
        "GROUP           MEMBER          PROCESS         CLIENT-ID       ASSIGNMENTS\n\
         app             one             process         client          ACTIVE: 0:[0]; \n"
    );
    assert!(
        tool("--describe --group app --members --verbose")
            .ends_with("ACTIVE: 0:[0]; TARGET-ACTIVE: 0:[0]; \n")
    );
    assert!(
        tool("--describe --group app --state")
            .ends_with(" sticky          Stable                    1\n")
    );
    let topology = dev.run(&line("--describe --group app --topology")).out;
    assert_eq!(
        topology,
        b"\nError: No topology description is stored for streams group 'app'.\n"
    );
    let reset = "--reset-offsets --group app --all-input-topics --shift-by -1";
    assert!(
        tool(&format!("{reset} --execute --delete-all-internal-topics"))
            .contains("the current state is Stable")
    );
    assert!(tool("--delete --group app").contains("Streams group 'app' is not EMPTY."));
    assert!(
        tool("--delete-offsets --group app --all-input-topics")
            .contains("GroupSubscribedToTopicException")
    );

    assert_eq!(
        wire.latest(&StreamsGroupHeartbeatRequest {
            member_epoch: -1,
            ..member
        })
        .error_code,
        0
    );
    assert_eq!(
        tool(&format!("{reset} --dry-run --export")),
        "lines,0,1\n\n"
    );
    assert_eq!(
        tool(&format!("{reset} --execute --export")),
        "lines,0,1\n\n"
    );
    assert_eq!(
        tool(&format!("{reset} --dry-run --export")),
        "lines,0,0\n\n"
    );
    assert!(
        tool("--delete-offsets --group app --input-topic lines").starts_with("Request succeeded")
    );
    assert_eq!(
        tool("--delete --group app --delete-all-internal-topics"),
        "\nError: The internal topic 'shared' is not inferred as internal and thus will not be deleted with the group \
         'app'.\nDeletion of requested streams groups ('app') was successful.\nDeletion of associated internal topics of \
         the streams groups ('app') was successful.\n"
    );
    assert_eq!(tool("--list"), "");
    eventually("only the group's own topic is gone", || {
        let topics = dev.run("kafka-topics --list --exclude-internal");
        (topics.text() == "lines\nshared\n").then_some(())
    });
}
