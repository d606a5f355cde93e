use super::*;

/// A partition with replicas on these brokers, all in sync, in a cluster of five.
fn on(replicas: &[i32]) -> MetadataImage {
    let mut image = cluster(&[1, 2, 3, 4, 5]);
    create(&mut image, &[assigned("t", &[(0, replicas)])]);
    image
}

fn to(replicas: &[i32]) -> Reassignment {
    let replicas = Some(replicas.iter().copied().map(NodeId).collect());
    Reassignment {
        topic: Text::from("t"),
        partition: 0,
        replicas,
    }
}

fn cancel() -> Reassignment {
    Reassignment {
        replicas: None,
        ..to(&[])
    }
}

#[track_caller]
fn ask(image: &mut MetadataImage, request: Reassignment) -> ErrorCode {
    let decision = alter_reassignments(image, &[request], true);
    let result = commit(image, decision).remove(0);
    result.map_or_else(|error| error.code(), |()| ErrorCode::NONE)
}

#[track_caller]
fn start(image: &mut MetadataImage, replicas: &[i32]) {
    assert_eq!(ask(image, to(replicas)), ErrorCode::NONE);
}

/// The leader says who is in sync. Returns whether it still leads.
#[track_caller]
fn in_sync(image: &mut MetadataImage, members: &[i32]) -> bool {
    let leader = partition(image).leader.expect("somebody leads");
    let request = request(image, members);
    let decision = alter_partition(image, leader, broker(leader.0).epoch, &[request]).unwrap();
    match commit(image, decision).remove(0).result {
        Ok(altered) => {
            assert_eq!(altered, partition(image));
            true
        }
        Err(error) => {
            assert_eq!(error.code(), ErrorCode::NEW_LEADER_ELECTED);
            false
        }
    }
}

#[track_caller]
fn fence(image: &mut MetadataImage, id: i32) {
    let decision = fence_broker(image, NodeId(id), broker(id).epoch).unwrap();
    commit(image, decision);
}

fn set(image: &mut MetadataImage, key: &'static str, value: &'static str) {
    let record = configs::record(
        &ConfigResource::CLUSTER,
        &Text::from_static(key),
        Some(&Text::from_static(value)),
    );
    image.apply(&record).unwrap();
}

/// Replicas, those being added, those being removed, those in sync, and the leader.
#[track_caller]
fn check(image: &MetadataImage, lists: [&[i32]; 4], leader: i32) {
    let now = partition(image);
    let found = [
        &now.replicas,
        &now.adding_replicas,
        &now.removing_replicas,
        &now.isr,
    ];
    let found = found.map(|list| list.iter().map(|id| id.0).collect::<Vec<_>>());
    assert_eq!(
        (found, now.leader),
        (lists.map(<[i32]>::to_vec), Some(NodeId(leader)))
    );

    for (id, directory) in now.replicas.iter().zip(&now.directories) {
        assert_eq!(
            *directory,
            broker(id.0).directories[0],
            "the directory of broker {id}"
        );
    }
}

#[test]
fn a_partition_moves_when_the_new_replicas_are_in_sync() {
    let mut image = on(&[1, 2]);
    start(&mut image, &[3, 4]);
    check(&image, [&[3, 4, 1, 2], &[3, 4], &[1, 2], &[1, 2]], 1);
    let before = partition(&image);
    let epoch = LeaderEpoch(0);
    assert_eq!(
        (before.leader_epoch, before.partition_epoch),
        (epoch, PartitionEpoch(1))
    );
    assert_eq!(before.replication_factor(), 2);
    start(&mut image, &[3, 4]);
    assert_eq!(partition(&image), before, "it is on its way there");
    assert!(in_sync(&mut image, &[1, 2, 4]));
    check(&image, [&[3, 4, 1, 2], &[3, 4], &[1, 2], &[1, 2, 4]], 1);
    assert!(!in_sync(&mut image, &[1, 2, 4, 3]));
    check(&image, [&[3, 4], &[], &[], &[4, 3]], 3);
    assert_eq!(partition(&image).leader_epoch, LeaderEpoch(1));
}

#[test]
fn a_leader_that_stays_leads_on_in_a_new_epoch() {
    let mut image = on(&[1, 2]);
    start(&mut image, &[3, 1]);
    assert!(in_sync(&mut image, &[1, 2, 3]));
    check(&image, [&[3, 1], &[], &[], &[1, 3]], 1);
    assert_eq!(
        partition(&image).leader_epoch,
        LeaderEpoch(1),
        "replica 2 may still fetch"
    );
}

#[test]
fn the_number_of_replicas_can_change() {
    let mut image = on(&[1, 2]);
    start(&mut image, &[1, 2, 3]);
    assert!(in_sync(&mut image, &[1, 2, 3]));
    check(&image, [&[1, 2, 3], &[], &[], &[1, 2, 3]], 1);
    assert_eq!(
        partition(&image).leader_epoch,
        LeaderEpoch(0),
        "nobody has left"
    );
    start(&mut image, &[3]);
    check(&image, [&[3], &[], &[], &[3]], 3);

    let mut image = on(&[1, 2]);
    let mut unchanged = |replicas: &[i32]| {
        let decision = alter_reassignments(&image, &[to(replicas)], false);
        commit(&mut image, decision)
            .remove(0)
            .map_or_else(|error| error.code(), |()| ErrorCode::NONE)
    };
    assert_eq!(unchanged(&[1, 2, 3]), ErrorCode::INVALID_REPLICATION_FACTOR);
    assert_eq!(unchanged(&[3, 4]), ErrorCode::NONE);
    assert_eq!(
        unchanged(&[3, 4, 1, 2]),
        ErrorCode::INVALID_REPLICATION_FACTOR
    );
    assert_eq!(unchanged(&[3, 5]), ErrorCode::NONE);
}

#[test]
fn another_order_needs_no_copy() {
    let mut image = on(&[1, 2, 3]);
    start(&mut image, &[3, 1, 2]);
    check(&image, [&[3, 1, 2], &[], &[], &[1, 2, 3]], 1);
    let decision = elect_leaders(&image, ElectionType::Preferred, None);
    commit(&mut image, decision).clear();
    check(&image, [&[3, 1, 2], &[], &[], &[1, 2, 3]], 3);
}

#[test]
fn a_lost_replica_does_not_hold_up_the_others() {
    let mut image = on(&[1, 2, 3]);
    fence(&mut image, 3);
    start(&mut image, &[4, 2, 3]);
    assert!(!in_sync(&mut image, &[1, 2, 4]));
    check(&image, [&[4, 2, 3], &[], &[], &[2, 4]], 4);
    // Otherwise broker 5 would be the only one in sync.
    let mut image = on(&[1, 2, 3]);
    fence(&mut image, 3);
    start(&mut image, &[3, 5]);
    assert!(in_sync(&mut image, &[1, 2, 5]));
    check(&image, [&[3, 5, 1, 2], &[5], &[1, 2], &[1, 2, 5]], 1);
    send(&mut image, &beat(3, broker(3).epoch, Offset::MAX));
    assert!(!in_sync(&mut image, &[1, 2, 5, 3]));
    check(&image, [&[3, 5], &[], &[], &[5, 3]], 3);
}

#[test]
fn replicas_that_leave_wait_for_one_that_is_in_sync() {
    let mut image = on(&[1, 2]);
    assert!(in_sync(&mut image, &[1]));
    start(&mut image, &[2]);
    check(&image, [&[2, 1], &[], &[1], &[1]], 1);
    assert!(!in_sync(&mut image, &[1, 2]));
    check(&image, [&[2], &[], &[], &[2]], 2);
}

#[test]
fn a_reassignment_can_be_cancelled() {
    let mut image = on(&[1, 2]);
    assert_eq!(
        ask(&mut image, cancel()),
        ErrorCode::NO_REASSIGNMENT_IN_PROGRESS
    );
    start(&mut image, &[3, 4]);
    assert!(in_sync(&mut image, &[1, 2, 4]));
    assert_eq!(ask(&mut image, cancel()), ErrorCode::NONE);
    check(&image, [&[1, 2], &[], &[], &[1, 2]], 1);
    assert_eq!(
        partition(&image).leader_epoch,
        LeaderEpoch(1),
        "replica 4 has left"
    );
}

#[test]
fn cancelling_loses_records_only_where_that_is_allowed() {
    for elr in [false, true] {
        let mut image = on(&[1, 2]);
        if elr {
            enable_elr(&mut image);
            set(&mut image, MIN_IN_SYNC_REPLICAS, "1");
        }

        start(&mut image, &[3, 4]);
        assert!(in_sync(&mut image, &[1, 2, 3]));
        [1, 2].into_iter().for_each(|id| fence(&mut image, id));
        check(&image, [&[3, 4, 1, 2], &[3, 4], &[1, 2], &[3]], 3);
        assert_eq!(
            ask(&mut image, cancel()),
            ErrorCode::INVALID_REPLICA_ASSIGNMENT
        );
        set(&mut image, UNCLEAN_LEADER_ELECTION, "true");
        assert_eq!(
            ask(&mut image, cancel()),
            ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE
        );
        send(&mut image, &beat(2, broker(2).epoch, Offset::MAX));
        assert_eq!(ask(&mut image, cancel()), ErrorCode::NONE);
        check(&image, [&[1, 2], &[], &[], &[2]], 2);
        assert_eq!(
            partition(&image).leader_recovery_state,
            LeaderRecoveryState::Recovering
        );
    }
}

#[test]
fn another_target_may_come_on_the_way() {
    let mut image = on(&[1, 2]);
    start(&mut image, &[3, 4]);
    assert!(in_sync(&mut image, &[1, 2, 4]));
    start(&mut image, &[3, 5]);
    check(
        &image,
        [&[3, 5, 1, 2, 4], &[3, 5], &[1, 2, 4], &[1, 2, 4]],
        1,
    );
    assert!(!in_sync(&mut image, &[1, 2, 4, 3, 5]));
    check(&image, [&[3, 5], &[], &[], &[3, 5]], 3);

    // A replica that never came does not count as one that was there.
    let mut image = on(&[1]);
    start(&mut image, &[1, 2]);
    start(&mut image, &[1, 2, 3]);
    assert!(in_sync(&mut image, &[1, 3]));
    check(&image, [&[1, 2, 3], &[2, 3], &[], &[1, 3]], 1);
    start(&mut image, &[1]);
    check(&image, [&[1], &[], &[], &[1]], 1);
}

/// The minimum is that of the partition, as it is without the new replicas.
#[test]
fn replicas_that_leave_are_not_eligible_to_lead() {
    let mut image = on(&[1, 2, 3]);
    enable_elr(&mut image);
    set(&mut image, MIN_IN_SYNC_REPLICAS, "3");
    fence(&mut image, 2);
    assert_eq!(partition(&image).eligible_leader_replicas, [NodeId(2)]);
    start(&mut image, &[1, 3]);
    check(&image, [&[1, 3], &[], &[], &[1, 3]], 1);
    assert_eq!(partition(&image).eligible_leader_replicas, []);
}

#[test]
fn what_cannot_be_is_refused() {
    let other = |topic: &'static str, partition| {
        let topic = Text::from_static(topic);
        Reassignment {
            topic,
            partition,
            ..to(&[1])
        }
    };

    for (request, expected) in [
        (to(&[]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (to(&[1, 1]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (to(&[1, 9]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (to(&[-1]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (other("t", 1), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (other("gone", 0), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
    ] {
        let mut image = on(&[1, 2]);
        create(&mut image, &[topic("gone", 1, 1)]);
        let decision = delete_topics(&image, &[TopicRef::Name(Text::from("gone"))]);
        commit(&mut image, decision).clear();
        let before = image.clone();
        assert_eq!(ask(&mut image, request.clone()), expected, "{request:?}");
        assert_eq!(image, before);
    }

    let image = on(&[1, 2]);
    let decision = alter_reassignments(&image, &[to(&[3]), other("t", 7), cancel()], true);
    let codes: Vec<_> = decision
        .reply
        .iter()
        .map(|result| result.as_ref().unwrap_err().code())
        .collect();
    let twice = ErrorCode::INVALID_REQUEST;
    assert_eq!(codes, [twice, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, twice]);
    assert_eq!(decision.records, []);
}

#[test]
fn a_broker_without_room_keeps_what_it_has() {
    let cordoned = |id| BrokerRegistration {
        cordoned_directories: Some(broker(id).directories),
        ..broker(id)
    };
    let mut image = image_of([broker(1), broker(2), broker(3), broker(4)]);
    create(&mut image, &[assigned("t", &[(0, &[1, 2])])]);
    for id in [2, 4] {
        image.apply(&cordoned(id).to_record().into()).unwrap();
    }
    assert_eq!(
        ask(&mut image, to(&[3, 4])),
        ErrorCode::INVALID_REPLICA_ASSIGNMENT
    );
    assert_eq!(ask(&mut image, to(&[3, 2])), ErrorCode::NONE);
}
