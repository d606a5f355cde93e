use super::*;
use crate::{
    model::{error::BoxError, record::Headers},
    state::{
        backend::{Backend, Entry, Memory, Snapshot, WriteBatch},
        store::StoreSpec,
    },
};
use std::collections::BTreeMap;

/// Memory with a limit for what tasks keep beside it.
#[derive(Debug)]
struct Limited {
    memory: Memory,
    for_reads: u64,
}

impl Backend for Limited {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        self.memory.get(key)
    }

    fn scan(&self, from: Bytes, to: Bytes, order: Order) -> Box<dyn Iterator<Item = Entry> + '_> {
        self.memory.scan(from, to, order)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), BoxError> {
        assert!(
            batch
                .entries
                .is_sorted_by(|(left, _), (right, _)| left < right)
        );
        self.memory.write(batch)
    }

    fn memory_for_reads(&self) -> u64 {
        self.for_reads
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.memory.snapshot()
    }
}

const RETENTION: i64 = 240_000;
const ID: StoreId = StoreId(0);

fn open(state: &State, kind: StoreKind, cached: bool) -> Stores {
    let spec = StoreSpec {
        name: "windows".into(),
        kind,
        logged: true,
        cached,
    };
    Stores::open(state.clone(), "app", 0, &[spec], true).unwrap()
}

fn state(for_reads: u64) -> State {
    State::new(Limited {
        memory: Memory::default(),
        for_reads,
    })
}

fn put(stores: &mut Stores, key: &[u8], suffix: Suffix, value: Option<Bytes>) {
    let cause = Cause {
        timestamp: suffix.time(),
        headers: Headers::default(),
        origin: None,
    };
    stores.put_window(ID, key, suffix, value, cause).unwrap();
}

/// Commits, and returns what goes downstream: key, new and old value.
fn commit(stores: &mut Stores) -> Vec<(Bytes, Option<Bytes>, Option<Bytes>)> {
    let sent = if stores.is_cached(ID) {
        stores.flush(ID).unwrap()
    } else {
        Vec::new()
    };
    let batch = stores.take_writes();
    stores.state().write(batch).unwrap();
    assert_eq!(stores.uncommitted(), stores.take_log().len());
    sent.into_iter()
        .map(|entry| (entry.key, entry.new, entry.old))
        .collect()
}

/// Writes and reads at random: with room for all that is read, with little, and with none.
fn check(kind: StoreKind, cached: bool, seed: u64) {
    let mut chance = seed;
    let mut below = |limit: i64| {
        chance = chance
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        ((chance >> 33) as i64) % limit
    };
    let mut all = [1 << 20, 3000, 0].map(|for_reads| open(&state(for_reads), kind, cached));
    let mut model: BTreeMap<(&[u8], Suffix), Bytes> = BTreeMap::new();
    let mut sent = BTreeMap::new();
    let keys: [&[u8]; 5] = [b"a", b"ab", b"a\0", b"a\0\0\0\0\0\0\x01", b""];
    let mut now = 1_000_000;
    let mut newest = 0;

    for number in 0..3000 {
        now += below(500);
        let time = now - below(3) * below(60_000);
        let key = keys[below(5) as usize];
        let suffix = match kind {
            StoreKind::Session { .. } => Suffix::session(time - below(1000), time),
            _ => Suffix::window(time / 1000 * 1000, below(2) as i32),
        };
        let oldest = newest - RETENTION + 1;

        match below(20) {
            0 => {
                let [first, second, third] = all.each_mut().map(commit);
                assert_eq!((&first, &first), (&second, &third));
                for (key, new, old) in first {
                    let (length, suffix) = kind.split(&key).unwrap();
                    if suffix.time() >= oldest {
                        let key = *keys.iter().find(|found| ***found == key[..length]).unwrap();
                        assert_eq!(new, model.get(&(key, suffix)).cloned());
                        assert_eq!(old, sent.get(&(key, suffix)).cloned());
                    }
                }
                sent.clone_from(&model);
            }
            1..8 => {
                let from = oldest.max(time - below(20_000));
                let to = time + below(20_000);
                let expected: Vec<_> = model
                    .range((key, Suffix(0, 0))..)
                    .take_while(|((found, _), _)| *found == key)
                    .filter(|((_, suffix), _)| (from..=to).contains(&suffix.time()))
                    .map(|((_, suffix), value)| (*suffix, value.clone()))
                    .collect();
                for stores in &mut all {
                    assert_eq!(stores.read_windows(ID, key, from, to).unwrap(), expected);
                }
            }
            8..12 if suffix.time() >= oldest => {
                let expected = model.get(&(key, suffix));
                for stores in &mut all {
                    assert_eq!(stores.window(ID, key, suffix).unwrap().as_ref(), expected);
                    assert_eq!(
                        stores.read_window(ID, key, suffix).unwrap().as_ref(),
                        expected
                    );
                }
            }
            choice => {
                let known = model
                    .range((key, Suffix(0, 0))..)
                    .next()
                    .filter(|_| choice < 15);
                let known = known.map(|((key, suffix), _)| (*key, *suffix));
                let (key, suffix) = known
                    .filter(|(_, suffix)| suffix.time() >= oldest)
                    .unwrap_or((key, suffix));
                let value = (choice > 13).then(|| Bytes::from(number.to_string()));
                newest = newest.max(suffix.time());
                all.iter_mut()
                    .for_each(|stores| put(stores, key, suffix, value.clone()));
                match value {
                    Some(value) => model.insert((key, suffix), value),
                    None => model.remove(&(key, suffix)),
                };
            }
        }
    }

    for mut stores in all {
        commit(&mut stores);
        let mut stores = open(stores.state(), kind, cached);
        let oldest = newest - RETENTION + 1;
        let kept = model
            .iter()
            .filter(|((_, suffix), _)| suffix.time() >= oldest);
        let found = keys.iter().flat_map(|key| {
            let found = stores.read_windows(ID, key, oldest, i64::MAX).unwrap();
            found
                .into_iter()
                .map(|(suffix, value)| ((*key, suffix), value))
        });
        let mut found: Vec<_> = found.collect();
        found.sort();
        assert!(found.iter().map(|(key, value)| (key, value)).eq(kept));
    }
}

#[test]
fn windows_are_the_same_however_much_stays_in_memory() {
    let seed = testkit::seed();
    for seed in (0..20).map(|run| seed.wrapping_add(run)) {
        for cached in [true, false] {
            check(
                StoreKind::Window {
                    retention: RETENTION,
                },
                cached,
                seed,
            );
            check(
                StoreKind::Session {
                    retention: RETENTION,
                },
                cached,
                seed,
            );
        }
    }
}

#[test]
fn a_key_with_many_windows_is_read_as_far_as_asked() {
    let count = 3 * READ_AHEAD as i64;
    let mut stores = open(
        &state(1 << 20),
        StoreKind::Window {
            retention: RETENTION,
        },
        false,
    );

    for start in 0..count {
        put(
            &mut stores,
            b"a",
            Suffix::window(start, 0),
            Some(Bytes::from_static(b"x")),
        );
    }

    commit(&mut stores);
    put(&mut stores, b"a", Suffix::window(7, 0), None);
    for (from, to, expected) in [
        (5, 9, 4),
        (0, count, count - 1),
        (count - 5, i64::MAX, 5),
        (5, 9, 4),
    ] {
        assert_eq!(
            stores.read_windows(ID, b"a", from, to).unwrap().len() as i64,
            expected,
            "{from} to {to}"
        );
    }
}

#[test]
fn what_nobody_reads_leaves_memory_with_the_commit() {
    let state = state(100_000);
    let mut stores = open(
        &state,
        StoreKind::Window {
            retention: RETENTION,
        },
        false,
    );

    let kept = || state.kept.load(std::sync::atomic::Ordering::Relaxed);
    for start in 0..1000 {
        put(
            &mut stores,
            &[start as u8],
            Suffix::window(start, 0),
            Some(Bytes::from_static(b"x")),
        );
    }

    commit(&mut stores);
    assert_eq!(kept(), 0);
    for key in 0..255 {
        stores.read_windows(ID, &[key], 0, 1000).unwrap();
        assert!((1..=100_000).contains(&kept()));
    }

    // The first commit sees what was read, the second that nobody came back.
    commit(&mut stores);
    assert_ne!(kept(), 0);
    commit(&mut stores);
    assert_eq!(kept(), 0);
    stores.read_windows(ID, b"a", 0, 1000).unwrap();
    drop(stores);
    assert_eq!(kept(), 0);
}
