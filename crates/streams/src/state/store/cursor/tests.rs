use super::*;
use crate::{
    model::record::Headers,
    state::store::{Cause, Suffix},
};
use std::collections::BTreeMap;

const ID: StoreId = StoreId(0);
const RETENTION: i64 = 240_000;
/// Keys that begin with each other, also with the bytes that times begin with.
const KEYS: [&[u8]; 9] = [
    b"",
    b"\0",
    b"a",
    b"a\0",
    b"a\0\0\0\0\0\0\x01",
    b"ab",
    b"b",
    b"\xff",
    b"\xff\xff",
];

/// Key, start, end and value.
type Row = (Bytes, Option<i64>, Option<i64>, Bytes);

fn row(entry: StoredEntry) -> Row {
    (entry.key, entry.start, entry.end, entry.value)
}

/// What was put, by key and times.
#[derive(Clone, Default)]
struct Model(BTreeMap<(Bytes, i64, i64), Option<Bytes>>);

impl Model {
    fn select(&self, kind: StoreKind, Selection { keys, times, .. }: &Selection) -> Vec<Row> {
        let (from, to) = times.clone().into_inner();
        let row = |((key, start, end), value): (&(Bytes, i64, i64), &Option<Bytes>)| {
            let (is_selected, start, end) = match kind {
                StoreKind::Window { .. } => (times.contains(start), Some(*start), None),
                StoreKind::Session { .. } => {
                    (*end >= from && *start <= to, Some(*start), Some(*end))
                }
                StoreKind::Versioned { .. } => {
                    let next = self
                        .0
                        .keys()
                        .find(|next| next.0 == *key && next.1 > *start)
                        .map(|next| next.1);
                    (
                        *start <= to && next.is_none_or(|next| next > from),
                        Some(*start),
                        next,
                    )
                }
                _ => (true, None, None),
            };
            (is_selected && keys.contains(key)).then_some((key.clone(), start, end, value.clone()?))
        };
        self.0.iter().filter_map(row).collect()
    }
}

/// Writes at random, and compares cursors with all writes and pages with the committed ones.
fn check(kind: StoreKind, mut chance: u64) {
    let mut below = |limit: usize| {
        chance = chance
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (chance >> 33) as usize % limit
    };
    let spec = StoreSpec {
        name: "store".into(),
        kind,
        logged: false,
        cached: false,
    };
    let state = State::default();
    let mut stores =
        Stores::open(state.clone(), "app", 0, std::slice::from_ref(&spec), false).unwrap();
    let mut written = Model::default();
    let mut committed = Model::default();

    for number in 0..300 {
        let [key, other] = [0; 2].map(|_| Bytes::from_static(KEYS[below(KEYS.len())]));
        let [time, later] = [0; 2].map(|_| below(20) as i64 * 10_000);
        let value = (below(4) > 0).then(|| Bytes::from(format!("{number:300}")));
        let stamped = value.as_ref().map(|value| layout::stamped(1, value));
        let cause = Cause {
            timestamp: 1,
            headers: Headers::default(),
            origin: None,
        };
        let (start, end) = match kind {
            StoreKind::Window { .. } => stores
                .put_window(ID, &key, Suffix::window(time, 0), stamped, cause)
                .map(|()| (time, 0)),
            StoreKind::Session { .. } => {
                let suffix = Suffix::session(time / 2, time);
                stores
                    .put_window(ID, &key, suffix, value.clone(), cause)
                    .map(|()| (time / 2, time))
            }
            StoreKind::Versioned { .. } => stores
                .put_version(ID, &key, time + number, value.clone())
                .map(|_| (time + number, 0)),
            _ => stores.put(ID, &key, stamped, cause).map(|()| (0, 0)),
        }
        .unwrap();
        written.0.insert((key.clone(), start, end), value);
        if below(10) == 0 {
            state.write(stores.take_writes()).unwrap();
            committed = written.clone();
        }

        let keys = match below(5) {
            0 => KeyRange::all(),
            1 => KeyRange::key(other),
            2 => KeyRange::prefix(other),
            3 => KeyRange::new(Bound::Included(key), Bound::Excluded(other)),
            _ => KeyRange::new(Bound::Excluded(key), Bound::Included(other)),
        };

        let times = [
            i64::MIN..=i64::MAX,
            i64::MAX..=i64::MAX,
            time..=time + later,
        ][below(3)]
        .clone();
        let selection = Selection {
            keys,
            times,
            order: [Order::Ascending, Order::Descending][below(2)],
        };
        let sorted = |entries: Vec<StoredEntry>| {
            let ascending = selection.order == Order::Ascending;
            assert!(entries.is_sorted_by(|one, next| (one.place < next.place) == ascending));
            let mut rows: Vec<Row> = entries.into_iter().map(row).collect();
            rows.sort();
            rows
        };

        let mut cursor = Cursor::new(
            ID,
            selection.keys.clone(),
            selection.times.clone(),
            selection.order,
        );
        let entries = std::iter::from_fn(|| cursor.next(&stores).unwrap()).collect();
        assert_eq!(
            sorted(entries),
            written.select(kind, &selection),
            "{kind:?} {selection:?}"
        );

        let mut entries = Vec::new();
        let mut after = None;
        loop {
            let page = state
                .page((&spec, 0), &selection, after, below(2000))
                .unwrap();
            entries.extend(page.entries);
            after = page.next;
            if after.is_none() {
                break;
            }
        }

        assert_eq!(
            sorted(entries),
            committed.select(kind, &selection),
            "{kind:?} {selection:?}"
        );
    }
}

#[test]
fn every_kind_of_store_gives_exactly_the_selected_entries() {
    let seed = testkit::seed();
    for seed in (0..3).map(|run| seed.wrapping_add(run)) {
        check(StoreKind::KeyValue, seed);
        check(
            StoreKind::Window {
                retention: RETENTION,
            },
            seed,
        );
        check(
            StoreKind::Session {
                retention: RETENTION,
            },
            seed,
        );
        check(StoreKind::Versioned { history: RETENTION }, seed);
    }
}

#[test]
fn expired_windows_are_not_read() {
    let kind = StoreKind::Window { retention: 10 };
    let spec = StoreSpec {
        name: "store".into(),
        kind,
        logged: false,
        cached: false,
    };
    let mut stores = Stores::open(
        State::default(),
        "app",
        0,
        std::slice::from_ref(&spec),
        false,
    )
    .unwrap();

    for start in [5, 10, 11, 20] {
        let cause = Cause {
            timestamp: 1,
            headers: Headers::default(),
            origin: None,
        };
        stores
            .put_window(
                ID,
                b"a",
                Suffix::window(start, 0),
                Some(layout::stamped(1, b"x")),
                cause,
            )
            .unwrap();
    }

    let writes = stores.take_writes();
    stores.state().write(writes).unwrap();
    let selection = Selection {
        keys: KeyRange::all(),
        times: 0..=i64::MAX,
        order: Order::Ascending,
    };
    let page = stores
        .state()
        .page((&spec, 0), &selection, None, 1 << 20)
        .unwrap();
    assert_eq!(
        page.entries
            .iter()
            .map(|entry| entry.start)
            .collect::<Vec<_>>(),
        [Some(11), Some(20)]
    );
}
