use super::*;
use crate::{
    kind::Members,
    tests::records::{hex, kafka_log},
};
use coordinator::Position;

/// Kafka 4.3.1 wrote the group `modern`, whose one member read the two partitions of `t` and then
/// left.
#[test]
fn reads_what_kafka_wrote_and_writes_the_same() {
    let log = kafka_log();
    let id = TopicId(Uuid::from_slice(&hex("ce13ab21529b4813bc4728931f890161")).unwrap());
    let mut cluster = Cluster::default();
    cluster.set_topic(Topic::new("t".into(), id, 2));

    let shard = replayed(&log[..22]);
    let group: &ConsumerGroup = shard.groups().kind(&"modern".into()).unwrap();
    assert_eq!(group.metadata_hash, cluster.metadata_hash(["t"]));
    let Description {
        state,
        group_epoch,
        members,
        ..
    } = group.describe(&cluster);
    assert_eq!(
        (
            state.name(),
            group_epoch,
            &members[0].assignment[0].partitions
        ),
        ("Stable", 2, &vec![0, 1])
    );

    let (member_id, member) = group.members.first_key_value().unwrap();
    let ours = [
        group.profile_record(member_id, Some(&member.profile)),
        group.group_record(group.epoch, group.metadata_hash),
        group.target_record(member_id, group.target.members.get(member_id)),
        group.target_epoch_record(group.target.epoch, group.target.computed_ms),
        group.progress_record(member_id, Some(&member.progress)),
    ];
    for (offset, record) in (13..).zip(ours) {
        assert_eq!(
            Entry::Record(Position::at(Offset(offset as i64)), record),
            log[offset]
        );
    }

    let shard = replayed(&log);
    assert!(
        shard
            .groups()
            .kind::<ConsumerGroup>(&"modern".into())
            .unwrap()
            .is_empty()
    );
}

/// A load reads the head of the log before the cleaner and the rest after it.
#[test]
fn a_log_that_is_compacted_while_it_is_loaded_gives_the_same_group() {
    let mut world = two_members();
    world.check(beat("x", -1), "-1");
    world.check(beat("y", 3), "4: a0 a1 a2 a3");
    world.check(beat("y", -1), "-1");
    world
        .ask(crate::DeleteGroup {
            group_id: group_id(),
        })
        .unwrap();
    world.check(join("y", "a"), "2: a0 a1 a2 a3");
    world.check(join("z", "a"), "3:");
    world.check(owning("y", 2, "a0 a1"), "3: a0 a1");
    world.check(beat("z", 3), "3: a2 a3");

    // The last record of `y` now comes after that in which `z` got two of its partitions.
    world.check(join("w", "b"), "4: b0 b1");
    world.check(beat("y", 3), "4");
    let entries = &world.log.entries;
    for cut in 0..entries.len() {
        let (head, rest) = entries.split_at(cut);
        assert_same(
            &replayed(head.iter().chain(&compacted(rest))),
            world.driver.core(),
        );
    }
}

#[test]
fn tombstones_without_a_group_create_none() {
    let mut world = two_members();
    world.check(beat("x", -1), "-1");
    let mut records = Vec::new();
    consumer_group(world.driver.core())
        .unwrap()
        .tombstones(&mut records);
    let mut shard = new_shard();
    for record in records {
        replay(
            &mut shard,
            &Entry::Record(Position::at(Offset::ZERO), record),
        );
        assert_eq!(shard.group_count(), 0);
    }
}
