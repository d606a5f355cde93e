//! Members, leaders and writes fail at random, over the locks and the share coordinator together.

use super::{Store, limits};
use crate::share::{
    ShareKey,
    locks::{
        Acknowledgements, AcquireMode, Acquisition, BatchSpan, DeadLetters, Limits, SharePartition,
    },
    state::{Operation, ShareState},
};
use base::{LeaderEpoch, Offset};
use std::collections::{BTreeMap, BTreeSet};

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const ACCEPT: i8 = 1;

struct World {
    seed: u64,
    store: Store,
    limits: Limits,
    log: Vec<BatchSpan>,
    locks: SharePartition,
    leader_epoch: LeaderEpoch,
    /// Who believes to hold each offset.
    held: BTreeMap<i64, &'static str>,
    /// Accepted offsets, with the revision that confirms them.
    unconfirmed: Vec<(u64, i64)>,
    confirmed: BTreeSet<i64>,
    processed: BTreeSet<i64>,
    dead_letters: Vec<DeadLetters>,
    /// The states of the coordinator at each length of its log.
    history: BTreeMap<usize, Vec<(ShareKey, ShareState)>>,
}

impl World {
    fn new(seed: u64) -> Self {
        let limits = Limits {
            max_record_locks: 20,
            has_dead_letter_queue: true,
            ..limits()
        };
        let mut world = Self {
            seed,
            store: Store::new(),
            limits,
            log: Vec::new(),
            locks: SharePartition::new(Offset(0), &[], &limits),
            leader_epoch: LeaderEpoch(0),
            held: BTreeMap::new(),
            unconfirmed: Vec::new(),
            confirmed: BTreeSet::new(),
            processed: BTreeSet::new(),
            dead_letters: Vec::new(),
            history: BTreeMap::new(),
        };
        world.execute(Operation::Initialize {
            state_epoch: 1,
            start_offset: Offset(0),
        });

        let mut next = 0;
        for _ in 0..40 {
            let first = next + world.below(8) / 6 * 3;
            next = first + 1 + world.below(6);
            let is_deliverable = world.below(6) > 0;
            world.log.push(BatchSpan {
                offsets: Offset(first)..Offset(next),
                is_deliverable,
            });
        }
        world
    }

    fn below(&mut self, bound: i64) -> i64 {
        self.seed = self
            .seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.seed >> 33).cast_signed() % bound
    }

    fn execute(&mut self, operation: Operation) -> ShareState {
        let state = self
            .store
            .execute("g", operation)
            .expect("the leader is the current one");
        self.history
            .insert(self.store.log.entries.len(), self.store.states());
        state
    }

    fn is_record(&self, offset: i64) -> bool {
        self.log
            .iter()
            .any(|batch| batch.is_deliverable && batch.offsets.contains(&Offset(offset)))
    }

    fn fetch(&mut self, member: &'static str) {
        let mode = [AcquireMode::BatchOptimized, AcquireMode::RecordLimit][self.below(2) as usize];
        let max_records = 1 + self.below(12);
        let mut fetch = Acquisition::new(member.into(), mode, max_records, 5);
        while let Some(from) = self.locks.next_offset(&fetch, &self.limits) {
            let count = 1 + self.below(3) as usize;
            let read: Vec<_> = self
                .log
                .iter()
                .filter(|batch| batch.offsets.end > from)
                .take(count)
                .cloned()
                .collect();

            if read.is_empty() {
                break;
            }
            self.locks.acquire(
                self.store.now.instant,
                &mut fetch,
                (from, &read),
                &self.limits,
            );
        }

        assert!(mode == AcquireMode::BatchOptimized || fetch.count() <= max_records);
        assert!(
            fetch
                .ranges()
                .is_sorted_by(|a, b| a.offsets.end <= b.offsets.start)
        );

        for range in fetch.ranges() {
            assert!(range.delivery_count <= self.limits.delivery_count_limit);
            for offset in range.offsets.start.0..range.offsets.end.0 {
                assert!(self.is_record(offset), "{offset} is no record");
                assert!(!self.confirmed.contains(&offset), "{offset} was accepted");
                assert_eq!(
                    self.held.insert(offset, member),
                    None,
                    "{offset} is held twice"
                );
            }
        }
    }

    fn acknowledge(&mut self, member: &str, only_accepts: bool) {
        for (offset, _) in self
            .held
            .clone()
            .into_iter()
            .filter(|(_, holder)| *holder == member)
        {
            let kind = if only_accepts {
                ACCEPT
            } else {
                [0, 1, 1, 2, 2, 2, 3][self.below(7) as usize]
            };
            if kind == 0 {
                continue;
            }

            let parsed = Acknowledgements::parse([(offset, offset, &[kind][..])], false)
                .expect("it is well formed");
            assert_eq!(
                self.locks.acknowledge(
                    self.store.now.instant,
                    &member.into(),
                    &parsed,
                    &self.limits
                ),
                Ok(())
            );
            self.held.remove(&offset);
            if kind == ACCEPT {
                self.unconfirmed.push((self.locks.revision(), offset));
                self.processed.insert(offset);
            }
        }
    }

    fn write(&mut self, arrives: bool, is_answered: bool) {
        let Some(changes) = self.locks.take_changes() else {
            return;
        };
        if arrives {
            let start_offset = changes.start_offset;
            let complete_count = changes.complete_count;
            let batches = changes.batches.clone();
            let leader_epoch = self.leader_epoch;
            self.execute(Operation::Write(ShareState {
                state_epoch: 1,
                leader_epoch,
                start_offset,
                complete_count,
                batches,
            }));
        }

        if !(arrives && is_answered) {
            return self.locks.not_stored(changes);
        }
        self.locks.stored(&changes);

        let confirmed = self
            .unconfirmed
            .extract_if(.., |(revision, _)| *revision <= changes.revision);
        self.confirmed.extend(confirmed.map(|(_, offset)| offset));
        self.dead_letters.extend(changes.dead_letters);
    }

    fn write_dead_letters(&mut self) {
        for letters in std::mem::take(&mut self.dead_letters) {
            self.processed
                .extend(letters.offsets.start.0..letters.offsets.end.0);
            self.locks.archive(letters.offsets);
        }
    }

    fn fail_over(&mut self) {
        self.leader_epoch.0 += 1;
        let state = self.execute(Operation::Read(self.leader_epoch));
        self.locks = SharePartition::new(state.start_offset, &state.batches, &self.limits);
        (self.held, self.unconfirmed, self.dead_letters) = Default::default();
    }

    fn time_out(&mut self) {
        let prune = self.store.wait(30_000).expect("it is time to prune");
        let before = prune.before.0 as usize;
        let end = self.store.log.entries.len();
        assert_eq!(
            self.store.loaded(before..end),
            self.store.states(),
            "pruning changes the state"
        );
        self.locks.expire(self.store.now.instant, &self.limits);
        self.held.clear();
    }
}

#[test]
fn no_accepted_record_comes_again_and_none_is_lost() {
    for seed in 0..60 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        for _ in 0..300 {
            let member = MEMBERS[world.below(3) as usize];
            match world.below(20) {
                0..=5 => world.fetch(member),
                6..=10 => world.acknowledge(member, false),
                11..=13 => world.write(true, true),
                choice @ 14..=15 => world.write(choice == 14, false),
                16 => world.write_dead_letters(),
                17 => world.time_out(),
                18 => world.fail_over(),
                _ => {
                    world.locks.release_member(&member.into(), &world.limits);
                    world.held.retain(|_, holder| *holder != member);
                }
            }
        }

        world.fail_over();
        for _ in 0..300 {
            world.fetch("a");
            world.acknowledge("a", true);
            world.write_dead_letters();
            world.write(true, true);
        }

        let end = world.log.last().expect("the log has batches").offsets.end;
        assert_eq!(world.execute(Operation::Summarize).start_offset, end);
        assert_eq!(
            world.processed,
            (0..end.0)
                .filter(|offset| world.is_record(*offset))
                .collect()
        );

        for (length, states) in world.history.iter().filter(|_| seed % 10 == 0) {
            assert_eq!(
                &world.store.loaded(0..*length),
                states,
                "after {length} records"
            );
        }
    }
}
