//! What administrators do with a share group.
use super::*;
use crate::features;
use protocol::{
    AlterShareGroupOffsetsRequest, CreatePartitionsRequest, DeleteGroupsRequest,
    DeleteShareGroupOffsetsRequest, ListGroupsRequest, ShareGroupDescribeRequest,
    alter_share_group_offsets::request::{
        AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    },
    create_partitions::request::CreatePartitionsTopic,
    delete_share_group_offsets::request::DeleteShareGroupOffsetsRequestTopic,
};
use testkit::commit_request;

pub(super) fn alter(wire: &mut Wire, partition_index: i32, start_offset: i64) -> ErrorCode {
    let partitions = vec![AlterShareGroupOffsetsRequestPartition {
        partition_index,
        start_offset,
    }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic {
        topic_name: text("t"),
        partitions,
    }];
    let request = AlterShareGroupOffsetsRequest {
        group_id: text("g"),
        topics,
    };
    let result = settled(|| {
        let response = wire.latest(&request);
        (
            response
                .responses
                .first()
                .map_or(response.error_code, |topic| topic.partitions[0].error_code),
            (),
        )
    });
    result.0
}

fn delete_offsets(wire: &mut Wire) -> ErrorCode {
    let topics = vec![DeleteShareGroupOffsetsRequestTopic {
        topic_name: text("t"),
    }];
    let response = wire.latest(&DeleteShareGroupOffsetsRequest {
        group_id: text("g"),
        topics,
    });
    ErrorCode(
        response
            .responses
            .first()
            .map_or(response.error_code, |topic| topic.error_code),
    )
}

pub(super) fn delete_group(wire: &mut Wire) -> ErrorCode {
    settled(|| {
        (
            wire.latest(&DeleteGroupsRequest {
                groups_names: vec![text("g")],
            })
            .results[0]
                .error_code,
            (),
        )
    })
    .0
}

/// The first consumer stays connected, so the leader still has the former state in memory.
#[test]
fn the_next_member_reads_from_where_an_administrator_has_put_the_group() {
    type Change = fn(&mut Wire) -> ErrorCode;
    let changes: [(Change, i64); 3] = [
        (|wire| alter(wire, 0, 1), 1),
        (delete_offsets, 0),
        (delete_group, 0),
    ];

    for (change, first) in changes {
        let (broker, mut wire) = start(&[], &[EARLIEST]);
        wire.append("t", 0, &["a", "b", "c"]);
        let mut consumer = Consumer::join(&broker, "a");
        consumer.fetch();
        consumer.acknowledge(0, &[ACCEPT; 3]);
        assert_eq!(change(&mut wire), ErrorCode::NON_EMPTY_GROUP);
        assert_eq!(heartbeat(&mut wire, "a", -1).member_epoch, -1);
        assert_eq!(change(&mut wire), ErrorCode::NONE);
        assert_eq!(Consumer::join(&broker, "b").fetch(), [(first, 2, 1)]);
    }
}

/// The new state has the epoch and the start offset of the former one, which the leader still has
/// in memory.
#[test]
fn a_group_that_is_created_again_at_the_same_offset_gets_all_records() {
    let (broker, mut wire) = start(&[], &[]);
    wire.append("t", 0, &["a", "b", "c"]);
    wire.find_coordinator("g");
    assert_eq!(alter(&mut wire, 0, 0), ErrorCode::NONE);
    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    consumer.acknowledge(0, &[RELEASE, ACCEPT, ACCEPT]);
    assert_eq!(heartbeat(&mut wire, "a", -1).member_epoch, -1);
    assert_eq!(delete_group(&mut wire), ErrorCode::NONE);
    assert_eq!(alter(&mut wire, 0, 0), ErrorCode::NONE);
    assert_eq!(Consumer::join(&broker, "b").fetch(), [(0, 2, 1)]);
}

#[test]
fn a_group_that_is_created_again_counts_deliveries_from_one() {
    let (broker, mut wire) = start(&[], &[]);
    wire.append("t", 0, &["a"]);
    wire.find_coordinator("g");
    for member in ["a", "b"] {
        assert_eq!(alter(&mut wire, 0, 0), ErrorCode::NONE);
        let mut consumer = Consumer::join(&broker, member);
        assert_eq!(consumer.fetch(), [(0, 0, 1)]);
        consumer.acknowledge(0, &[RELEASE]);
        assert_eq!(heartbeat(&mut wire, member, -1).member_epoch, -1);
        assert_eq!(delete_group(&mut wire), ErrorCode::NONE);
    }
}

#[test]
fn altering_offsets_creates_the_group_and_refuses_what_is_not_there() {
    let (_broker, mut wire) = start(&[], &[]);
    wire.append("t", 0, &["a", "b", "c"]);
    wire.find_coordinator("g");
    assert_eq!(
        (progress(&mut wire), delete_offsets(&mut wire)),
        (vec![], ErrorCode::GROUP_ID_NOT_FOUND)
    );
    assert_eq!(
        alter(&mut wire, 1, 0),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    assert_eq!(alter(&mut wire, 0, -2), ErrorCode::INVALID_REQUEST);
    assert_eq!(
        delete_offsets(&mut wire),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );

    for (offset, lag) in [(2, 1), (9, 0), (-1, -1)] {
        assert_eq!(
            (alter(&mut wire, 0, offset), progress(&mut wire)),
            (ErrorCode::NONE, vec![(offset, lag)])
        );
    }
}

#[test]
fn a_group_is_described_and_reads_a_new_partition_from_its_beginning() {
    let (_broker, mut wire) = start(&[], &[]);
    join(&mut wire, "a", 1);
    let topics = vec![CreatePartitionsTopic {
        name: text("t"),
        count: 2,
        assignments: None,
    }];
    wire.latest(&CreatePartitionsRequest {
        topics,
        timeout_ms: 30_000,
        validate_only: false,
    });
    wire.append("t", 1, &["a"]);
    join(&mut wire, "a", 2);
    assert_eq!(progress(&mut wire), [(-1, -1), (0, 1)]);

    let request = ShareGroupDescribeRequest {
        group_ids: vec![text("g"), text("other")],
        ..Default::default()
    };
    let [group, other] = wire.latest(&request).groups.try_into().unwrap();
    assert_eq!(
        (&*group.group_state, &*group.assignor_name),
        ("Stable", "simple")
    );
    assert_eq!(
        group.members[0].assignment.topic_partitions[0].partitions,
        [0, 1]
    );
    assert_eq!(ErrorCode(other.error_code), ErrorCode::GROUP_ID_NOT_FOUND);

    let listed = wire.latest(&ListGroupsRequest::default()).groups.remove(0);
    assert_eq!(
        (&*listed.group_type, &*listed.protocol_type),
        ("share", "share")
    );

    let commit = wire.ask(9, &commit_request("g", "t", 0, 1));
    assert_eq!(
        ErrorCode(commit.topics[0].partitions[0].error_code),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
}

#[test]
fn the_name_of_a_consumer_group_is_taken() {
    let (_broker, mut wire) = start(&[], &[]);
    wire.find_coordinator("g");
    wire.ask(9, &commit_request("g", "t", 0, 1));
    assert_eq!(
        ErrorCode(heartbeat(&mut wire, "a", 0).error_code),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    assert_eq!(alter(&mut wire, 0, 0), ErrorCode::GROUP_ID_NOT_FOUND);
}

#[test]
fn level_0_turns_share_groups_off() {
    let (_broker, mut wire) = start(&[], &[]);
    assert_eq!(features::update(&mut wire, &[("share.version", 0)]), Ok(()));
    let describe = ShareGroupDescribeRequest {
        group_ids: vec![text("g")],
        ..Default::default()
    };
    let offsets = DescribeShareGroupOffsetsRequest {
        groups: vec![Default::default()],
    };
    let codes = [
        heartbeat(&mut wire, "a", 0).error_code,
        wire.latest(&describe).groups[0].error_code,
        wire.latest(&offsets).groups[0].error_code,
        wire.latest(&ShareFetchRequest::default()).error_code,
        wire.latest(&ShareAcknowledgeRequest::default()).error_code,
        alter(&mut wire, 0, 0).0,
        delete_offsets(&mut wire).0,
    ];
    assert_eq!(codes.map(ErrorCode), [ErrorCode::UNSUPPORTED_VERSION; 7]);
}
