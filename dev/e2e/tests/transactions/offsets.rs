//! Offsets of a group as part of a transaction (KIP-447).
use super::{producer::*, start};
use protocol::{
    ErrorCode, JoinGroupRequest, OffsetFetchRequest, TxnOffsetCommitRequest,
    join_group::request::JoinGroupRequestProtocol, offset_fetch::request::OffsetFetchRequestTopic,
};
use testkit::{Wire, commit_request, eventually, text};

/// The offset of a group in topic `t`, or `None` while it is unstable.
fn fetch(wire: &mut Wire, group: &str, require_stable: bool) -> Option<i64> {
    let topics = Some(vec![OffsetFetchRequestTopic {
        name: text("t"),
        partition_indexes: vec![0],
    }]);
    let request = OffsetFetchRequest {
        group_id: text(group),
        topics,
        require_stable,
        ..Default::default()
    };
    let response = eventually("the group is loaded", || {
        Some(wire.ask(7, &request)).filter(|found| found.error_code == 0)
    });
    let partition = &response.topics[0].partitions[0];
    (partition.error_code != ErrorCode::UNSTABLE_OFFSET_COMMIT.0)
        .then_some(partition.committed_offset)
}

#[track_caller]
pub(super) fn stable_offset(wire: &mut Wire) -> i64 {
    eventually("the offset is stable", || fetch(wire, "g", true))
}

#[track_caller]
fn commit_plainly(wire: &mut Wire, group: &str, offset: i64) {
    let request = commit_request(group, "t", 0, offset);
    assert_eq!(
        final_code(|| wire.ask(7, &request).topics[0].partitions[0].error_code),
        ErrorCode::NONE
    );
}

#[test]
fn offsets_count_when_their_transaction_is_committed() {
    for versions in [OLDEST, V1, V2] {
        let (_broker, mut wire) = start(&[]);
        let wire = &mut wire;
        wire.find_coordinator("g");
        let mut producer = Producer::start(wire, "p", versions);
        for (offset, end, before, after) in
            [(5, COMMIT, -1, 5), (6, ABORT, 5, 5), (7, COMMIT, 5, 7)]
        {
            producer.write_offset(wire, offset);
            assert_eq!(
                (fetch(wire, "g", false), fetch(wire, "g", true)),
                (Some(before), None)
            );
            producer.finish(wire, end);
            assert_eq!(stable_offset(wire), after);
        }
    }
}

#[test]
fn offsets_outside_of_a_transaction_are_refused() {
    let (_broker, mut wire) = start(&[]);
    let wire = &mut wire;
    wire.find_coordinator("g");
    for (versions, code) in [
        (OLDEST, ErrorCode::INVALID_TXN_STATE),
        (V1, ErrorCode::TRANSACTION_ABORTABLE),
    ] {
        assert_eq!(
            Producer::start(wire, "p", versions).send_offset(wire, 5),
            code
        );
    }

    let zombie = Producer::start(wire, "p", V2);
    Producer::start(wire, "p", V2);
    assert_eq!(
        zombie.send_offset(wire, 5),
        ErrorCode::INVALID_PRODUCER_EPOCH
    );
    assert_eq!(fetch(wire, "g", true), Some(-1));
}

#[test]
fn each_partition_has_its_own_result() {
    let (_broker, mut wire) = start(&[]);
    let topic_id = wire.create("three", 3);
    wire.find_coordinator("g");
    let mut request = Producer::start(&mut wire, "p", V2).offset_request(5);
    let topic = &mut request.topics[0];
    topic.topic_id = topic_id;
    topic.partitions = vec![topic.partitions[0].clone(); 3];
    (
        topic.partitions[0].partition_index,
        topic.partitions[2].partition_index,
    ) = (3, 2);
    topic.partitions[1].committed_metadata = Some(text(&"x".repeat(5000)));

    let codes = eventually("a final response", || {
        let response = wire.ask(6, &request);
        let codes: Vec<_> = response.topics[0]
            .partitions
            .iter()
            .map(|found| ErrorCode(found.error_code))
            .collect();
        (!is_passing(codes[2])).then_some(codes)
    });
    assert_eq!(
        codes,
        [
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ErrorCode::OFFSET_METADATA_TOO_LARGE,
            ErrorCode::NONE
        ]
    );
}

#[test]
fn a_plain_commit_before_the_marker_wins_also_after_a_restart() {
    let (mut broker, mut wire) = start(&[]);
    wire.find_coordinator("g");
    let mut producer = Producer::start(&mut wire, "p", V2);
    producer.write_offset(&mut wire, 5);
    commit_plainly(&mut wire, "g", 3);
    producer.finish(&mut wire, COMMIT);
    assert_eq!(stable_offset(&mut wire), 3);
    broker.restart();
    assert_eq!(stable_offset(&mut broker.connect()), 3);
}

#[test]
fn offsets_in_an_open_transaction_do_not_expire() {
    let (_broker, mut wire) = start(&[("offsets.retention.check.interval.ms", "10")]);
    let wire = &mut wire;
    wire.find_coordinator("g");
    let mut producer = Producer::start(wire, "p", V2);
    producer.write_offset(wire, 5);
    for group in ["g", "witness"] {
        let request = protocol::OffsetCommitRequest {
            retention_time_ms: 1,
            ..commit_request(group, "t", 0, 3)
        };
        assert_eq!(
            final_code(|| wire.ask(4, &request).topics[0].partitions[0].error_code),
            ErrorCode::NONE
        );
    }

    eventually("the other group's offset expires", || {
        fetch(wire, "witness", true).filter(|offset| *offset == -1)
    });
    assert_eq!(
        (fetch(wire, "g", false), fetch(wire, "g", true)),
        (Some(3), None)
    );
    producer.write_offset(wire, 6);
    producer.finish(wire, COMMIT);
    assert_eq!(stable_offset(wire), 6);
}

#[test]
fn the_member_is_checked_and_the_marker_applies_during_a_rebalance() {
    let (_broker, mut wire) = start(&[]);
    let wire = &mut wire;
    wire.find_coordinator("g");
    let join = JoinGroupRequest {
        group_id: text("g"),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: text("test"),
        protocols: vec![JoinGroupRequestProtocol {
            name: text("first"),
            ..Default::default()
        }],
        ..Default::default()
    };

    // Without a sync, the group stays between two generations.
    let joined = wire.ask(3, &join);
    let mut producer = Producer::start(wire, "p", V2);
    for (member_id, generation_id_or_member_epoch, code) in [
        (
            text("stranger"),
            joined.generation_id,
            ErrorCode::UNKNOWN_MEMBER_ID,
        ),
        (
            joined.member_id.clone(),
            joined.generation_id - 1,
            ErrorCode::ILLEGAL_GENERATION,
        ),
        (joined.member_id, joined.generation_id, ErrorCode::NONE),
    ] {
        let request = TxnOffsetCommitRequest {
            member_id,
            generation_id_or_member_epoch,
            ..producer.offset_request(5)
        };
        assert_eq!(
            final_code(|| wire.ask(5, &request).topics[0].partitions[0].error_code),
            code
        );
    }

    producer.finish(wire, COMMIT);
    assert_eq!(stable_offset(wire), 5);
}

/// The marker is repeated while it is refused. Whenever it is taken, the group sees it.
#[test]
fn a_marker_is_not_lost_while_groups_are_loading() {
    let (mut broker, mut wire) = start(&[("offsets.load.buffer.size", "1")]);
    wire.find_coordinator("g");
    let producer = Producer::start(&mut wire, "p", V1);
    producer.write_offset(&mut wire, 5);
    (0..20).for_each(|offset| commit_plainly(&mut wire, "other", offset));
    broker.restart();
    let wire = &mut broker.connect();
    assert_eq!(
        write_marker(wire, producer.marker("__consumer_offsets", COMMIT)),
        ErrorCode::NONE
    );
    assert_eq!(fetch(wire, "g", true), Some(5));
}
