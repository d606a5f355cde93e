//! Random histories of two transactional ids, one of them close to its last epoch.
use super::player::*;
use crate::{Shard, Transaction};
use base::Offset;
use coordinator::{CoordinatorRecord, Producer, Refusal, Token};
use proptest::{prelude::*, test_runner::RngSeed};
use std::collections::BTreeMap;
use wire::Text;

const IDS: [Text; 2] = [ID, Text::from_static("other")];

#[derive(Clone, Debug)]
enum Event {
    /// By the producer that a response has named so many responses ago.
    Act {
        id: usize,
        kind: u8,
        age: usize,
        is_v2: bool,
        index: i32,
    },
    WriteMarkers,
    Pass(i64),
    Refuse(bool),
    Reload,
}

fn event() -> impl Strategy<Value = Event> {
    let age = prop_oneof![4 => Just(0), 1 => 1..3_usize];
    let act = (0..2_usize, 0..8_u8, age, any::<bool>(), 0..3);
    prop_oneof![
        12 => act.prop_map(|(id, kind, age, is_v2, index)| Event::Act { id, kind, age, is_v2, index }),
        3 => Just(Event::WriteMarkers),
        2 => prop_oneof![4 => Just(60_i64), 2 => Just(60_000), 1 => Just(8 * 24 * 3_600_000)].prop_map(Event::Pass),
        1 => prop::bool::weighted(0.3).prop_map(Event::Refuse),
        1 => Just(Event::Reload),
    ]
}

fn state_of(shard: &Shard) -> BTreeMap<Text, Transaction> {
    shard
        .table
        .entries
        .iter()
        .map(|(id, entry)| (id.clone(), entry.transaction.clone()))
        .collect()
}

/// The last record of each key.
fn compacted(records: &[CoordinatorRecord]) -> Vec<CoordinatorRecord> {
    let last: BTreeMap<_, _> = records.iter().map(|record| (&record.key, record)).collect();
    last.into_values().cloned().collect()
}

/// Lets every open or prepared transaction end, and checks that no request is left without a
/// response.
fn settle(player: &mut Player, first_token: u64) {
    player.log.refusal = None;
    for _ in 0..3 {
        player.pass(TIMEOUT_MS.into());
        player.write_markers();
    }
    let counts = player.driver.core().counts();
    assert_eq!((counts.open, counts.ending), (0, 0));
    assert!(
        state_of(player.driver.core())
            .values()
            .all(|last| matches!(last.state, State::Empty | State::Complete(_)))
    );
    assert!(
        (first_token..player.next_token).all(|token| player.responses.contains_key(&Token(token)))
    );
}

fn play(events: Vec<Event>) {
    let mut player = Player::at_epoch(32_763);
    let mut known: [Vec<Producer>; 2] = [vec![producer(1, 32_763)], vec![producer(9999, 0)]];
    let mut unanswered = Vec::new();
    let mut first_token = player.next_token;
    for event in events {
        match event {
            Event::Act {
                id,
                kind,
                age,
                is_v2,
                index,
            } => {
                let sent = known[id][known[id].len().saturating_sub(age + 1)];
                let version = if is_v2 { V2 } else { V1 };
                let action = match kind {
                    0 => init(None),
                    1 => init(Some(sent)),
                    2 => Action::Verify(sent, partitions(&[index])),
                    3 => Action::End(sent, Commit, version),
                    4 => Action::End(sent, Abort, version),
                    _ => Action::Add(sent, partitions(&[index]), version),
                };
                unanswered.push((id, player.begin_for(&IDS[id], action)));
            }
            Event::WriteMarkers => player.write_markers(),
            Event::Pass(ms) => player.pass(ms),
            Event::Refuse(refuses) => {
                player.log.refusal = refuses.then_some(Refusal::NotEnoughReplicas);
            }
            Event::Reload => {
                player.reload();
                first_token = player.next_token;
            }
        }

        for (id, token) in
            unanswered.extract_if(.., |(_, token)| player.responses.contains_key(token))
        {
            if let Ok(Reply::Producer(next)) = player.responses[&token] {
                assert!((0..i16::MAX).contains(&next.epoch.0));
                known[id].push(next);
            }
        }

        let live = state_of(player.driver.core());
        assert_eq!(state_of(replayed(&player.log.records).core()), live);
        assert_eq!(
            state_of(replayed(&compacted(&player.log.records)).core()),
            live
        );
    }

    settle(&mut player, first_token);
    check_prefixes(&player.log.records);
}

/// Each record follows from the one before, and a coordinator that loads any prefix ends all its
/// transactions as they were decided.
fn check_prefixes(records: &[CoordinatorRecord]) {
    let mut before = BTreeMap::<Text, Transaction>::new();
    for end in 1..=records.len() {
        let mut player = Player::new();
        player.log.records = records[..end].to_vec();
        player.reload();
        let after = state_of(player.driver.core());
        for (id, before) in &before {
            let Some(after) = after.get(id) else {
                assert!(matches!(before.state, State::Empty | State::Complete(_)));
                continue;
            };

            assert!(
                (after.producer.id, after.producer.epoch)
                    >= (before.producer.id, before.producer.epoch)
            );
            match before.state {
                State::Prepare(end) => {
                    assert!(after == before || after.state == State::Complete(end));
                }
                State::Ongoing => {
                    assert!(
                        before
                            .partitions
                            .iter()
                            .all(|(topic, index)| after.partitions.contains(topic, index))
                    );
                }
                State::Empty | State::Complete(_) => {
                    assert_ne!(after.state, State::Prepare(Commit));
                }
            }
        }

        for effect in &player.markers {
            assert_eq!(
                (State::Prepare(effect.end), effect.after > Offset::ZERO),
                (after[&effect.id].state, true)
            );
        }

        settle(&mut player, 0);
        before = after;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(98), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn replay_gives_the_state_at_any_prefix(events in prop::collection::vec(event(), 0..60)) {
        play(events);
    }
}
