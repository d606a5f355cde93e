//! Compares a store with a plain map, while its process crashes at every access to its space.
use super::{ChunkCache, ChunkStore};
use crate::{
    State,
    host::{Entry, Error, Result},
    tests::{cluster::Store, database::Random},
};
use std::{collections::BTreeMap, ops::Range, sync::Arc};

const END: &[u8] = &[u8::MAX];
type Map = BTreeMap<Vec<u8>, Vec<u8>>;

/// The open transaction of a space.
struct Transaction {
    chunks: Map,
    accesses_until_crash: usize,
}

impl Transaction {
    fn access(&mut self) -> Result<&mut Map> {
        let left = self.accesses_until_crash.checked_sub(1);
        self.accesses_until_crash = left.ok_or_else(|| Error::Host("crash".into()))?;
        Ok(&mut self.chunks)
    }
}

impl State for Transaction {
    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.access()?.get(key).cloned())
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.access()?.insert(key.to_vec(), value.to_vec());
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<()> {
        assert!(self.access()?.remove(key).is_some());
        Ok(())
    }

    fn scan(&mut self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<Entry>> {
        unreachable!("the run list names all chunks")
    }

    fn scan_backward(&mut self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<Entry>> {
        unreachable!("the run list names all chunks")
    }
}

/// What outlasts a crash. The number of the commit stands for the offsets of the sources.
#[derive(Clone, Default)]
struct Commit {
    number: u64,
    chunks: Map,
    expected: Map,
}

struct Process {
    store: ChunkStore,
    space: Transaction,
    judge: Store,
}

impl Process {
    fn start(commit: &Commit, accesses_until_crash: usize) -> Result<Self> {
        let mut space = Transaction {
            chunks: commit.chunks.clone(),
            accesses_until_crash,
        };
        let store = ChunkStore::open(&mut space, &Arc::new(ChunkCache::new(8000)), 2000)?;
        let judge = Store {
            entries: commit.expected.clone(),
            ..Store::default()
        };
        Ok(Self {
            store,
            space,
            judge,
        })
    }

    /// Does the random work of the next commit, which is the same after a crash.
    fn work(&mut self, commit: &mut Commit, key_count: usize) -> Result<()> {
        let mut random = Random(commit.number);
        for _ in 0..[1, 5, 20, 120][random.below(4)] {
            let mut state = self.store.state(&mut self.space);
            Self::operate(&mut state, &mut self.judge, &mut random, 0..key_count)?;
        }
        if random.below(3) == 0 {
            self.work_in_forks(&mut random, key_count)?;
        }
        for _ in 0..random.below(16) {
            self.store.maintain(&mut self.space)?;
        }
        // The number of the commit stands for the time.
        if random.below(8) == 0 {
            self.store
                .purge(&mut self.space, 60, commit.number.cast_signed())?;
        }
        self.store.save(&mut self.space)?;

        *commit = Commit {
            number: commit.number + 1,
            chunks: self.space.access()?.clone(),
            expected: self.judge.entries.clone(),
        };
        Ok(())
    }

    /// Each of two forks writes half of the keys, and sees the old values of the others.
    fn work_in_forks(&mut self, random: &mut Random, key_count: usize) -> Result<()> {
        let before = self.judge.entries.clone();
        let halves = [0..key_count / 2, key_count / 2..key_count];
        let expected = &mut self.judge.entries;

        self.store.state(&mut self.space).with_forks(2, |forks| {
            for (fork, numbers) in forks.iter_mut().zip(halves) {
                let mut judge = Store {
                    entries: before.clone(),
                    ..Store::default()
                };
                for _ in 0..numbers.len().min(20) {
                    Self::operate(fork, &mut judge, random, numbers.clone())?;
                }
                for key in numbers.map(key_of) {
                    expected.remove(&key);
                    expected.extend(judge.entries.remove_entry(&key));
                }
            }
            Ok(())
        })
    }

    fn operate(
        state: &mut dyn State,
        judge: &mut Store,
        random: &mut Random,
        numbers: Range<usize>,
    ) -> Result<()> {
        let [key, other] = [(); 2].map(|()| key_of(numbers.start + random.below(numbers.len())));
        let (from, to) = ((&key).min(&other), (&key).max(&other));
        let limit = random.below(12);

        if random.below(2) == 0 {
            assert_eq!(state.get(&key)?, judge.get(&key)?);
        }
        match random.below(12) {
            0 => assert_eq!(state.scan(from, to, limit)?, judge.scan(from, to, limit)?),
            1 => assert_eq!(
                state.scan_backward(from, to, limit)?,
                judge.scan_backward(from, to, limit)?
            ),
            2..6 => {
                state.delete(&key)?;
                judge.delete(&key)?;
            }
            _ => {
                let value = vec![random.below(256) as u8; [1, 2, 3, 5, 8, 70][random.below(6)]];
                state.put(&key, &value)?;
                judge.put(&key, &value)?;
            }
        }
        Ok(())
    }

    fn entries(&mut self) -> Result<Vec<Entry>> {
        self.store.state(&mut self.space).scan(&[], END, usize::MAX)
    }

    fn check(&mut self) {
        let entries = self.entries().unwrap();
        assert_eq!(entries, Vec::from_iter(self.judge.entries.clone()));
        let bytes: usize = entries
            .iter()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        assert_eq!(self.store.live_bytes(), bytes);
    }

    /// Deletes the chunks that the run list names, which must leave only the WAL and itself.
    fn check_for_orphans(mut self) {
        let mut run_list = self.store.run_list;
        let outputs = run_list.merges.drain(..).map(|merge| merge.output);
        for mut run in outputs.chain(run_list.runs).chain(run_list.obsolete) {
            while run.has_segments() {
                run.delete_last_segment(&mut self.space).unwrap();
            }
        }
        assert!(self.space.chunks.len() <= 1 + run_list.wal_chunks as usize);
    }
}

/// Some keys are prefixes of others, end with zeros, or differ only after 16 bytes.
fn key_of(number: usize) -> Vec<u8> {
    let mut key = vec![7; number % 2 * 17];
    key.extend((number / 6).to_string().bytes());
    key.resize(key.len() + number % 3, 0);
    key
}

fn restarted(commit: &Commit) -> Process {
    Process::start(commit, usize::MAX).unwrap()
}

#[test]
fn a_crash_at_any_point_is_reported_and_leaves_the_last_commit() {
    let mut commit = Commit::default();
    let mut crashes = 0;
    let mut commits_within_merges = 0;
    while commit.number < 40 {
        for accesses in 0.. {
            match Process::start(&commit, accesses).and_then(|mut it| it.work(&mut commit, 100)) {
                Ok(()) => break,
                Err(error) => assert!(matches!(error, Error::Host(_)), "{error}"),
            }
            crashes += 1;
        }

        let mut process = restarted(&commit);
        commits_within_merges += process.store.run_list.merges.len();
        process.check();
        process.check_for_orphans();
    }
    assert!(
        crashes > 1000 && commits_within_merges > 0,
        "{crashes}, {commits_within_merges}"
    );
}

#[test]
fn another_process_can_take_over_after_each_commit() {
    for key_count in [5, 60, 1500] {
        let mut commit = Commit::default();
        let mut process = restarted(&commit);
        while commit.number < 150 {
            process.work(&mut commit, key_count).unwrap();

            let mut standby = restarted(&commit);
            standby.check();
            if commit.number % 17 == 0 {
                std::mem::swap(&mut process, &mut standby);
            }
            standby.check_for_orphans();
        }
    }
}

#[test]
fn runs_stay_few_and_deleted_entries_free_their_chunks() {
    let Process {
        mut store,
        mut space,
        ..
    } = restarted(&Commit::default());
    for is_deleting in [false, true] {
        for key in (0..5000).map(|number| key_of(number * 7 % 5000)) {
            let mut state = store.state(&mut space);
            if is_deleting {
                state.delete(&key).unwrap();
            } else {
                state.put(&key, b"value").unwrap();
            }

            while store.maintain(&mut space).unwrap() {}
            assert!(store.run_list.runs.len() < 25);
        }
    }

    store.write_run(&mut space).unwrap();
    while store.maintain(&mut space).unwrap() {}
    assert!(space.chunks.len() < 12, "{}", space.chunks.len());
}

#[test]
fn a_missing_or_truncated_block_is_an_error() {
    let mut process = restarted(&Commit::default());
    let mut commit = Commit::default();
    while process.store.run_list.runs.is_empty() {
        process.work(&mut commit, 100).unwrap();
    }

    let (key, chunk) = commit.chunks.pop_last().unwrap();
    for length in 0..chunk.len() {
        assert!(
            matches!(restarted(&commit).entries(), Err(Error::Corrupt(_))),
            "{length}"
        );
        commit.chunks.insert(key.clone(), chunk[..length].to_vec());
    }
}
