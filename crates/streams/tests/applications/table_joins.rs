//! Joins of tables give the rows of a batch join, whenever caches are flushed and however messages
//! cross.

use crate::{
    Place, last,
    rig::{Dice, Rig},
    start, table,
};
use mainstem_streams::{
    SessionWindows, SlidingWindows, Suppressed, Topology, Tumbling,
    prelude::*,
    serde::{I64, Str},
};
use std::{collections::BTreeMap, time::Duration};

type Table = KTable<String, String>;
type Rows = BTreeMap<String, String>;

fn read(builder: &StreamsBuilder, topic: &str) -> Table {
    builder.table(topic, Consumed::with(Str, Str), Materialized::named(topic))
}

fn write(table: &Table, topic: &str) {
    table.to_stream().to(topic, Produced::with(Str, Str));
}

/// Writes to `counts` how many rows have each value.
fn count_values<K: mainstem_streams::Datum>(table: &KTable<K, String>) {
    let grouped = table.group_by(
        |_, value| (value.clone(), String::new()),
        Grouped::with(Str, Str),
    );
    let counts = grouped.count(Materialized::named("counts"));
    write(&counts.map_values(|_, count| count.to_string()), "counts");
}

fn counts(rig: &Rig) -> Rows {
    rig.table("counts")
        .into_iter()
        .filter(|(_, count)| count != "0")
        .collect()
}

fn pair(left: Option<&String>, right: Option<&String>) -> String {
    format!(
        "({} {})",
        left.map_or("-", String::as_str),
        right.map_or("-", String::as_str)
    )
}

/// The key that a row names.
fn foreign(value: &str) -> Option<String> {
    value
        .chars()
        .find(|letter| matches!(letter, 'a'..='c'))
        .map(String::from)
}

/// Builds a random table, and computes its rows from the last rows of the inputs.
struct Generator {
    dice: Dice,
    inputs: Vec<(Table, Rows)>,
    names: usize,
}

impl Generator {
    fn name(&mut self) -> String {
        self.names += 1;
        format!("n{}", self.names)
    }

    fn store(&mut self) -> Materialized<String, String> {
        let store = Materialized::named(self.name()).values(Str);
        if self.dice.below(3) == 0 {
            store.without_cache()
        } else {
            store
        }
    }

    fn table(&mut self, depth: usize) -> (Table, Rows) {
        if depth == 0 {
            return self.inputs[self.dice.below(self.inputs.len())].clone();
        }
        let (left, mut rows) = self.table(depth - 1);
        let kind = self.dice.below(7);
        let is_stored = self.dice.below(2) == 0;
        let store = self.store();

        if kind == 0 {
            let keep = |_: &String, value: &String| !value.contains('0');
            rows.retain(|key, value| keep(key, value));
            return (
                if is_stored {
                    left.filter_into(store, keep)
                } else {
                    left.filter(keep)
                },
                rows,
            );
        }

        if kind == 1 {
            let map = |_: &String, value: &String| value.replace('1', "0");
            rows.iter_mut()
                .for_each(|(key, value)| *value = map(key, value));
            return (
                if is_stored {
                    left.map_values_into(store, map)
                } else {
                    left.map_values(map)
                },
                rows,
            );
        }

        let other_depth = self.dice.below(depth);
        let (right, others) = self.table(other_depth);
        let inner = |left: &String, right: &String| pair(Some(left), Some(right));
        let optional = |left: &String, right: Option<&String>| pair(Some(left), right);
        let joined = match (kind, is_stored) {
            (2, true) => left.join_into(&right, store, inner),
            (2, false) => left.join(&right, inner),
            (3, true) => left.left_join_into(&right, store, optional),
            (3, false) => left.left_join(&right, optional),
            (4, true) => left.outer_join_into(&right, store, pair),
            (4, false) => left.outer_join(&right, pair),
            _ => {
                // A join by a foreign key needs the serdes of both sides.
                let [left, right] =
                    [left, right].map(|table| table.filter_into(self.store(), |_, _| true));
                let [left, right] = [left, right]
                    .map(|table| table.map_values_into(self.store(), |_, value| value.clone()));
                let left = left.named(self.name());
                let key = |_: &String, value: &String| foreign(value);
                match kind {
                    5 => left.join_foreign(&right, key, store, inner),
                    _ => left.left_join_foreign(&right, key, store, optional),
                }
            }
        };

        let row = |key: &String| {
            let this = rows.get(key);
            let other = if kind < 5 {
                others.get(key)
            } else {
                others.get(&foreign(this?).unwrap_or_default())
            };
            let is_row =
                (this.is_some() || kind == 4) && (other.is_some() || !matches!(kind, 2 | 5));
            is_row.then(|| (key.clone(), pair(this, other)))
        };
        (
            joined,
            rows.keys().chain(others.keys()).filter_map(row).collect(),
        )
    }
}

fn check(seed: u64) {
    const TOPICS: [&str; 3] = ["x", "y", "z"];
    let mut dice = Dice(seed);
    let changes: Vec<(usize, &str, Option<&str>)> = (0..10 + dice.below(40))
        .map(|_| {
            let values = [
                None,
                None,
                Some("a0"),
                Some("a1"),
                Some("b1"),
                Some("b2"),
                Some("c2"),
                Some("1"),
                Some("2"),
            ];
            (
                dice.below(3),
                ["a", "b", "c"][dice.below(3)],
                values[dice.below(values.len())],
            )
        })
        .collect();

    let builder = StreamsBuilder::new();
    let mut inputs = Vec::new();
    for (index, topic) in TOPICS.into_iter().enumerate() {
        let own = changes.iter().filter(|(topic, ..)| *topic == index);
        let last: BTreeMap<_, _> = own.map(|(_, key, value)| (*key, *value)).collect();
        let rows = last
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())));
        let store = if dice.below(4) == 0 {
            Materialized::named(topic).without_cache()
        } else {
            Materialized::named(topic)
        };
        inputs.push((
            builder.table(topic, Consumed::with(Str, Str), store),
            rows.collect(),
        ));
    }

    let depth = 1 + dice.below(3);
    let is_counted = dice.below(2) == 0;
    let caches = dice.below(5) > 0;
    let (result, expected) = Generator {
        dice: Dice(!seed),
        inputs,
        names: 0,
    }
    .table(depth);
    write(&result, "out");
    if is_counted {
        count_values(&result);
    }

    let topology = builder.build().unwrap();
    let mut rig = Rig::with(&topology, caches, Default::default());
    for (topic, key, value) in changes {
        rig.send(TOPICS[topic], key, value);
        for _ in 0..dice.below(4) {
            rig.deliver(dice.below(100));
        }
        if dice.below(5) == 0 {
            rig.commit();
        }
    }

    rig.finish();
    assert_eq!(rig.table("out"), expected, "seed {seed}\n{topology:?}");
    if is_counted {
        let count = |value: &String| {
            expected
                .values()
                .filter(|other| *other == value)
                .count()
                .to_string()
        };
        let expected: Rows = expected
            .values()
            .map(|value| (value.clone(), count(value)))
            .collect();
        assert_eq!(counts(&rig), expected, "seed {seed}\n{topology:?}");
    }
}

#[test]
fn random_joins_end_with_the_rows_of_a_batch() {
    let seeds = std::env::var("MAINSTEM_TEST_SEEDS").map_or(600, |seeds| seeds.parse().unwrap());
    (0..seeds).for_each(check);
}

fn topology(build: impl FnOnce(&StreamsBuilder)) -> Topology {
    let builder = StreamsBuilder::new();
    build(&builder);
    builder.build().unwrap()
}

#[test]
fn changes_of_both_sides_between_two_commits_give_one_result() {
    let mut rig = Rig::new(&topology(|builder| {
        let left = read(builder, "l");
        let right = read(builder, "r");
        write(
            &left.join(&right, |left, right| pair(Some(left), Some(right))),
            "inner",
        );
        write(
            &left.left_join(&right, |left, right| pair(Some(left), right)),
            "left",
        );
        write(&left.outer_join(&right, pair), "outer");
    }));

    for value in [Some("1"), Some("2"), None] {
        rig.send("l", "k", Some("0"));
        rig.send("r", "k", value);
        rig.send("l", "k", value);
        rig.commit();
    }

    for topic in ["inner", "left", "outer"] {
        assert_eq!(rig.values(topic), ["(1 1)", "(2 2)", "-"], "{topic}");
    }
}

#[test]
fn a_self_join_gives_one_result_for_each_change() {
    for caches in [false, true] {
        let joins = topology(|builder| {
            let rows = read(builder, "in");
            let doubled = rows.map_values(|_, value| value.repeat(2));
            write(
                &rows.join(&doubled, |left, right| pair(Some(left), Some(right))),
                "inner",
            );
            write(&rows.outer_join(&rows, pair), "outer");
        });

        let mut rig = Rig::with(&joins, caches, Default::default());
        for value in [Some("1"), Some("2"), None] {
            rig.send("in", "k", value);
            rig.commit();
        }

        assert_eq!(rig.values("inner"), ["(1 11)", "(2 22)", "-"]);
        assert_eq!(rig.values("outer"), ["(1 1)", "(2 2)", "-"]);
    }
}

fn tracks_with_albums(tracks: Materialized<String, String>) -> Topology {
    topology(|builder| {
        let tracks = builder
            .table("tracks", Consumed::with(Str, Str), tracks)
            .named("join");
        let albums = read(builder, "albums");
        let store = Materialized::named("joined").values(Str);
        let join = |track: &String, album: &String| pair(Some(track), Some(album));
        write(
            &tracks.join_foreign(&albums, |_, track| foreign(track), store, join),
            "out",
        );
    })
}

#[test]
fn a_partner_that_comes_and_goes_between_two_commits_leaves_no_row() {
    let mut rig = Rig::new(&tracks_with_albums(Materialized::named("tracks")));
    rig.send("tracks", "t", Some("a1"));
    rig.commit();
    rig.send("albums", "a", Some("first"));
    while rig.deliver(0) {}
    rig.send("albums", "a", None);
    rig.finish();
    assert_eq!(rig.table("out"), Rows::new());
}

#[test]
fn a_subscription_and_a_change_of_its_partner_give_one_result() {
    let joins = topology(|builder| {
        let store = Materialized::named("joined").values(Str).without_cache();
        let tracks = read(builder, "tracks").named("join");
        let albums = read(builder, "albums");
        write(
            &tracks.join_foreign(
                &albums,
                |_, track| foreign(track),
                store,
                |_, album| album.clone(),
            ),
            "out",
        );
    });

    let mut rig = Rig::new(&joins);
    rig.send("tracks", "t", Some("a1"));
    rig.commit();
    rig.send("albums", "a", Some("first"));
    while rig.deliver(0) {}
    rig.finish();
    assert_eq!(rig.values("out"), ["first"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_loses_its_partner_and_changes_again_at_once_is_deleted() {
    let place = Place::new().await;
    for topic in ["tracks", "albums", "out"] {
        place.create(topic, 2).await;
    }

    let rows = |rows: &[(&str, &str)]| {
        Vec::from_iter(
            rows.iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
        )
    };
    place.send("albums", rows(&[("a", "first")])).await;
    place
        .send("tracks", rows(&[("no key", "a1"), ("no album", "a1")]))
        .await;

    let topology = tracks_with_albums(Materialized::named("tracks").without_cache());
    let application = start(&topology, place.config("app"), &[]).await;
    let all_are = |value: &'static str| {
        move |records: &[(String, String)]| {
            ["no key", "no album"]
                .iter()
                .all(|key| last(records, key) == Some(value))
        }
    };
    place.read_until("out", all_are("(a1 first)")).await;
    place
        .send(
            "tracks",
            rows(&[
                ("no key", "1"),
                ("no key", "2"),
                ("no album", "b1"),
                ("no album", "b2"),
            ]),
        )
        .await;
    place.read_until("out", all_are("")).await;
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_aggregate_over_a_join_of_existing_rows_counts_each_once() {
    let place = Place::new().await;
    for topic in ["shops", "stock", "counts"] {
        place.create(topic, 2).await;
    }

    place
        .send(
            "shops",
            (0..20).map(|shop| (shop.to_string(), "Oslo".to_owned())),
        )
        .await;
    place
        .send(
            "stock",
            (0..20).map(|shop| (shop.to_string(), "4".to_owned())),
        )
        .await;

    let topology = topology(|builder| {
        count_values(
            &read(builder, "shops").join(&read(builder, "stock"), |town, stock| {
                format!("{town} {stock}")
            }),
        );
    });

    let application = start(&topology, place.config("app"), &[]).await;
    place
        .read_until("counts", |records| last(records, "Oslo 4") == Some("20"))
        .await;
    place
        .send(
            "stock",
            (0..20).map(|shop| (shop.to_string(), "5".to_owned())),
        )
        .await;

    let expected = BTreeMap::from([("Oslo 4", "0"), ("Oslo 5", "20")]);
    place
        .read_until("counts", |records| table(records) == expected)
        .await;
    application.stop().await.unwrap();
}

#[test]
fn a_stream_finds_the_rows_of_a_stored_table_behind_a_cache() {
    let mut rig = Rig::new(&topology(|builder| {
        let store = Materialized::named("upper").values(Str);
        let upper = read(builder, "cities").map_values_into(store, |_, city| city.to_uppercase());
        let joined = builder.stream("in", Consumed::with(Str, Str)).join(
            &upper,
            Joined::new(),
            |_, _, city| city.clone(),
        );
        joined.to("out", Produced::with(Str, Str));
    }));
    rig.send("cities", "k", Some("Oslo"));
    rig.send("in", "k", Some(""));
    assert_eq!(rig.values("out"), ["OSLO"]);
}

#[test]
fn an_aggregate_over_an_aggregate_subtracts_only_what_it_has_added() {
    let minute = Duration::from_secs(60);
    for kind in 0..5 {
        let counted = topology(|builder| {
            let grouped = builder
                .stream("in", Consumed::with(Str, Str))
                .group_by_key(Grouped::with(Str, Str));
            let store = Materialized::named("first").values(I64);
            let calm = Suppressed::until_time("calm", minute).max_records(1);
            match kind {
                0 => count_values(
                    &grouped
                        .count(store)
                        .map_values(|_, count| count.to_string()),
                ),
                1 => count_values(
                    &grouped
                        .count(store)
                        .suppress(calm)
                        .map_values(|_, count| count.to_string()),
                ),
                _ => {
                    let windows = match kind {
                        2 => grouped.windowed_by(Tumbling::of(minute)).count(store),
                        3 => grouped.windowed_by(SlidingWindows::of(minute)).count(store),
                        _ => grouped.windowed_by(SessionWindows::of(minute)).count(store),
                    };
                    count_values(&windows.map_values(|_, count| count.to_string()));
                }
            }
        });

        let mut rig = Rig::with(&counted, false, Default::default());
        for key in ["a", "b", "b", "b", "c"] {
            rig.send("in", key, Some(""));
        }

        rig.finish();
        // `suppress` still holds the last key.
        let ones = if kind == 1 { "1" } else { "2" };
        let expected =
            [("1", ones), ("3", "1")].map(|(value, count)| (value.to_owned(), count.to_owned()));
        assert_eq!(counts(&rig), Rows::from(expected), "kind {kind}");
        assert!(!rig.table("counts").contains_key("0"), "kind {kind}");
    }
}
