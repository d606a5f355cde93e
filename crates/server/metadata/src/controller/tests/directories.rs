use super::*;

fn directory(number: u128) -> DirectoryId {
    DirectoryId(Uuid::from_u128(number))
}

/// Broker 1 has two log directories and leads partitions 0, 1 and 2, whose other replica is on
/// broker 2.
fn two_directories() -> MetadataImage {
    let mut first = broker(1);
    first.directories = vec![directory(501), directory(502)];
    let mut image = image_of([first, broker(2)]);
    create(
        &mut image,
        &[assigned("t", &[(0, &[1, 2]), (1, &[1, 2]), (2, &[1, 2])])],
    );
    image
}

fn replica(image: &MetadataImage, partition: i32, number: u128) -> AssignedReplica {
    let topic_id = image.topic_id("t").unwrap();
    AssignedReplica {
        topic_id,
        partition,
        directory: directory(number),
    }
}

#[track_caller]
fn assign(image: &mut MetadataImage, replicas: &[AssignedReplica]) -> Vec<ErrorCode> {
    let decision = assign_directories(image, NodeId(1), broker(1).epoch, replicas).unwrap();
    let code =
        |result: Result<(), Error>| result.map_or_else(|error| error.code(), |()| ErrorCode::NONE);
    commit(image, decision).into_iter().map(code).collect()
}

fn get(image: &MetadataImage, index: i32) -> &Partition {
    image.topic_named("t").unwrap().partition(index).unwrap()
}

#[test]
fn a_broker_says_where_it_keeps_its_replicas() {
    let mut image = two_directories();
    assert_eq!(
        get(&image, 0).directory(NodeId(1)),
        Some(DirectoryId::UNASSIGNED)
    );
    let unknown = AssignedReplica {
        topic_id: TopicId::NONE,
        ..replica(&image, 0, 501)
    };
    let replicas = [
        replica(&image, 0, 501),
        replica(&image, 9, 501),
        unknown,
        replica(&image, 1, 502),
    ];
    let expected = [
        ErrorCode::NONE,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode::UNKNOWN_TOPIC_ID,
        ErrorCode::NONE,
    ];
    assert_eq!(assign(&mut image, &replicas), expected);
    assert_eq!(
        get(&image, 0).directories,
        [directory(501), broker(2).directories[0]]
    );
    assert_eq!(get(&image, 1).directory(NodeId(1)), Some(directory(502)));
    assert_eq!(get(&image, 0).leader_epoch, LeaderEpoch(0));
    let before = image.clone();
    assign(&mut image, &replicas[..1]);
    assert_eq!(image, before, "it was known");
    assert!(assign_directories(&image, NodeId(1), BrokerEpoch(7), &[]).is_err());

    create(&mut image, &[assigned("other", &[(0, &[2])])]);
    let foreign = AssignedReplica {
        topic_id: image.topic_id("other").unwrap(),
        ..replica(&image, 0, 501)
    };
    assert_eq!(
        assign(&mut image, &[foreign]),
        [ErrorCode::NOT_LEADER_OR_FOLLOWER]
    );
}

#[test]
fn others_lead_what_was_in_a_failed_directory() {
    let mut image = two_directories();
    let replicas = [replica(&image, 0, 501), replica(&image, 1, 502)];
    assign(&mut image, &replicas);
    let fail = |image: &mut MetadataImage, offline: &[DirectoryId]| {
        let decision = fail_directories(image, NodeId(1), broker(1).epoch, offline).unwrap();
        commit(image, decision);
    };
    fail(&mut image, &[directory(501), directory(77)]);
    let leaders = [0, 1, 2].map(|index| get(&image, index).leader.unwrap().0);
    assert_eq!(leaders, [2, 1, 1]);
    assert_eq!(get(&image, 0).isr, [NodeId(2)]);
    assert_eq!(
        image.broker(NodeId(1)).unwrap().directories,
        [directory(502)]
    );
    let before = image.clone();
    fail(&mut image, &[directory(501)]);
    assert_eq!(image, before, "the next heartbeat says it again");

    let decision = hold_elections(&image, ElectionType::Preferred);
    assert_eq!(decision.reply, 0);
    // The broker finds out that the third was there as well.
    let third = replica(&image, 2, 501);
    assert_eq!(assign(&mut image, &[third]), [ErrorCode::NONE]);
    assert_eq!(
        (get(&image, 2).leader, &get(&image, 2).isr[..]),
        (Some(NodeId(2)), &[NodeId(2)][..])
    );
}

/// A leader that cannot read its own log gives it up in this way, and comes back when it is
/// repaired.
#[test]
fn a_lost_replica_is_in_sync_again_when_it_has_a_directory() {
    let mut image = two_directories();
    let lost = replica(&image, 0, 1);
    let found = replica(&image, 0, 502);
    assert_eq!(assign(&mut image, &[lost]), [ErrorCode::NONE]);
    assert_eq!(
        (get(&image, 0).leader, &get(&image, 0).isr[..]),
        (Some(NodeId(2)), &[NodeId(2)][..])
    );

    let rejoin = |image: &MetadataImage| {
        let current = get(image, 0);
        let request = AlterPartition {
            topic_id: image.topic_id("t").unwrap(),
            partition: 0,
            leader_epoch: current.leader_epoch,
            partition_epoch: current.partition_epoch,
            isr: isr(&[2, 1]),
            recovery_state: LeaderRecoveryState::Recovered,
        };
        let decision = alter_partition(image, NodeId(2), broker(2).epoch, &[request]).unwrap();
        decision.reply[0]
            .result
            .as_ref()
            .map(drop)
            .map_err(Error::code)
    };
    assert_eq!(rejoin(&image), Err(ErrorCode::INELIGIBLE_REPLICA));
    assign(&mut image, &[found]);
    assert_eq!(rejoin(&image), Ok(()));
}

/// The other replica was lost at the same moment, which the leader could not know.
#[test]
fn a_lost_replica_leads_again_if_nobody_else_can() {
    let mut image = two_directories();
    let decision = fence_broker(&image, NodeId(2), broker(2).epoch).unwrap();
    commit(&mut image, decision);
    let lost = replica(&image, 0, 1);
    let found = replica(&image, 0, 502);
    assign(&mut image, &[lost]);
    assert_eq!(get(&image, 0).leader, None);
    assign(&mut image, &[found]);
    assert_eq!(get(&image, 0).leader, Some(NodeId(1)));
}

#[test]
fn a_failed_directory_gets_no_leader_back() {
    let mut image = two_directories();
    let first = replica(&image, 0, 501);
    assign(&mut image, &[first]);
    let decision = fence_broker(&image, NodeId(2), broker(2).epoch).unwrap();
    commit(&mut image, decision);
    let decision = fail_directories(&image, NodeId(1), broker(1).epoch, &[directory(501)]).unwrap();
    commit(&mut image, decision);
    assert_eq!(get(&image, 0).leader, None);
    let decision = elect_leaders(&image, ElectionType::Unclean, Some(&[(Text::from("t"), 0)]));
    assert_eq!(
        decision.reply[0].result,
        Err(Error::EligibleLeadersNotAvailable)
    );
}
