//! Partitions that a transaction reserves because the previous one had them.
use super::player::*;
use crate::{Inquiry, Resolution, Version};
use base::{CollectOrdered, LeaderEpoch, Offset};
use coordinator::Refusal;
use proptest::{prelude::*, test_runner::RngSeed};
use std::collections::BTreeSet;
use wire::Text;

fn adding(player: &Player, index: i32, version: Version) -> Action {
    Action::Add(player.stored().producer, partitions(&[index]), version)
}

/// Adds partitions one by one. Returns how many records that took.
#[track_caller]
fn add_each(player: &mut Player, indexes: &[i32], version: Version) -> usize {
    let before = player.log.records.len();
    for index in indexes {
        assert_eq!(player.act(adding(player, *index, version)), DONE);
    }
    player.log.records.len() - before
}

/// Writes the requested markers, and returns their partitions.
fn marked(player: &mut Player) -> Vec<i32> {
    let indexes = player.markers[0]
        .used
        .iter()
        .map(|(_, index)| index)
        .collect();
    player.write_markers();
    indexes
}

#[track_caller]
fn commit(player: &mut Player, version: Version) -> Vec<i32> {
    player.act(end(player.state().1, Commit, version)).unwrap();
    marked(player)
}

/// After a transaction with the partitions 0, 1 and 2.
fn after_first(version: Version) -> Player {
    let mut player = Player::at_epoch(0);
    assert_eq!(add_each(&mut player, &[0, 1, 2], version), 3);
    commit(&mut player, version);
    player
}

#[test]
fn only_new_partitions_take_a_record_and_only_used_ones_a_marker() {
    let player = &mut after_first(V2);
    for (indexes, records) in [
        (&[0, 1, 2][..], 1),
        (&[1, 2], 1),
        (&[0, 2, 3], 2),
        (&[4], 1),
        (&[0, 2], 2),
    ] {
        assert_eq!(add_each(player, indexes, V2), records, "{indexes:?}");
        assert_eq!(commit(player, V2), indexes);
    }
}

#[test]
fn version_1_and_a_new_producer_reserve_nothing() {
    for first in [V1, V2] {
        assert_eq!(add_each(&mut after_first(first), &[0, 1, 2], V1), 3);
    }

    let player = &mut after_first(V2);
    player.act(init(None)).unwrap();
    assert_eq!(add_each(player, &[0, 1, 2], V2), 3);
}

#[test]
fn a_reserved_partition_waits_until_its_record_is_committed() {
    let player = &mut after_first(V2);
    player.log.held_at = Some(Offset(player.log.records.len() as i64));
    player.begin(adding(player, 0, V2));
    let reserved = player.begin(adding(player, 1, V2));
    assert_eq!(player.responses.get(&reserved), None);

    player.release_high_watermark();
    assert_eq!(player.responses[&reserved], DONE);
}

#[test]
fn the_next_coordinator_marks_all_reserved_partitions() {
    let player = &mut after_first(V2);
    add_each(player, &[0, 1], V2);
    player.reload();
    assert_eq!(commit(player, V2), [0, 1, 2]);
}

#[test]
fn a_decision_that_outlives_a_leader_without_it_marks_what_that_has_admitted() {
    let player = &mut after_first(V2);
    add_each(player, &[0], V2);
    player.log.held_at = Some(Offset(player.log.records.len() as i64));
    player.begin(end(1, Commit, V2));

    let decision = player.log.records.pop().unwrap();
    player.reload();
    assert_eq!(add_each(player, &[1], V2), 0);

    player.log.records.push(decision);
    player.reload();
    assert_eq!(marked(player), [0, 1, 2]);
}

#[test]
fn only_a_decision_that_its_own_epoch_has_committed_leaves_partitions_out() {
    let player = &mut after_first(V2);
    add_each(player, &[0], V2);
    player.act(end(player.state().1, Commit, V2)).unwrap();

    let markers = &player.markers[0];
    let targets = |present: Option<i32>| markers.targets(LeaderEpoch(5), present.map(LeaderEpoch));
    assert_eq!(*targets(Some(5)), partitions(&[0]));
    assert_eq!(*targets(Some(7)), partitions(&[0, 1, 2]));
    assert_eq!(*targets(None), partitions(&[0, 1, 2]));
}

#[test]
fn descriptions_and_timeouts_leave_unused_partitions_out() {
    let player = &mut after_first(V2);
    add_each(player, &[0, 1], V2);
    let Ok(Reply::Described(described)) = player.ask(Request::Describe(ID)) else {
        panic!("the id is unknown");
    };
    assert_eq!(described.partitions, partitions(&[0, 1]));

    player.pass(TIMEOUT_MS.into());
    assert_eq!(marked(player), [0, 1]);
}

#[test]
fn batches_in_an_unused_partition_end_with_their_transaction() {
    let inquire = |player: &mut Player| {
        player.ask(Request::Resolve(Inquiry {
            producer: producer(1, 1),
            topic: Text::from_static("t"),
            partition: 2,
            timestamp_ms: player.now.unix_ms,
            may_lack_marker: true,
        }))
    };

    let player = &mut after_first(V2);
    add_each(player, &[0], V2);
    assert_eq!(inquire(player), Ok(Reply::Resolved(Resolution::Pending)));
    assert!(commit(player, V2).contains(&2));

    let player = &mut after_first(V2);
    add_each(player, &[0], V2);
    player.act(end(1, Commit, V2)).unwrap();
    assert_eq!(
        inquire(player),
        Ok(Reply::Resolved(Resolution::End(Commit)))
    );
}

/// Plays `(kind, partition, whether the log refuses)`, and compares the markers of each transaction
/// with the partitions that it was allowed to write to.
fn play(steps: Vec<(u8, i32, bool)>) {
    let player = &mut after_first(V2);
    let mut admitted = BTreeSet::new();
    let mut was_reloaded = false;
    for (kind, index, refuses) in steps {
        player.log.refusal = refuses.then_some(Refusal::NotEnoughReplicas);
        let producer = player.stored().producer;
        let action = match kind {
            0 => {
                player.reload();
                was_reloaded = true;
                continue;
            }
            1..=3 => Action::End(producer, Commit, V2),
            4 => Action::Verify(producer, partitions(&[index])),
            5 => adding(player, index, V1),
            _ => adding(player, index, V2),
        };
        if [DONE, Ok(Reply::Missing(partitions(&[])))].contains(&player.act(action)) {
            admitted.insert(index);
        }

        if !player.markers.is_empty() {
            let markers = marked(player).into_iter().collect_set();
            assert!(markers.is_superset(&admitted));
            assert!(was_reloaded || markers == admitted);
            admitted.clear();
            was_reloaded = false;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(890), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_admitted_partition_gets_a_marker(steps in prop::collection::vec((0..16_u8, 0..4, prop::bool::weighted(0.15)), 0..80)) {
        play(steps);
    }
}
