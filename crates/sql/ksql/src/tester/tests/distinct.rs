//! COUNT(DISTINCT) of groups that are too large for their state.
use crate::tester::Bench;
use std::collections::{BTreeMap, BTreeSet};

fn bench(kind: &str, key: &str, format: &str, window: &str) -> Bench {
    let mut bench = Bench::new(BTreeMap::new());
    bench.must(&format!(
        "CREATE {kind} a (k INT {key}, g INT, v INT) WITH (kafka_topic='a', value_format='{format}');
         CREATE TABLE t WITH (value_format='JSON') AS
           SELECT g, COUNT(DISTINCT v) AS n, COUNT(DISTINCT ARRAY[v / 2]) AS halves FROM a {window} GROUP BY g;"
    ));
    bench
}

#[track_caller]
fn check_insert(
    bench: &mut Bench,
    (time, key, value): (usize, usize, usize),
    all: &BTreeSet<usize>,
) {
    bench.must(&format!(
        "INSERT INTO a (ROWTIME, k, g, v) VALUES ({time}, {key}, 1, {value});"
    ));
    let found = bench.last_value("T");
    let halves = BTreeSet::from_iter(all.iter().map(|value| value / 2));
    assert_eq!(
        [&found["N"], &found["HALVES"]],
        [all.len(), halves.len()],
        "at {time}"
    );
}

#[test]
fn a_table_takes_its_values_away_again() {
    for format in ["JSON", "AVRO", "PROTOBUF", "PROTOBUF_NOSR"] {
        let mut bench = bench("TABLE", "PRIMARY KEY", format, "");
        let mut rows = BTreeMap::new();
        for time in 0..300 {
            let value = if time < 200 { time * 7 % 83 } else { 1 };
            rows.insert(time % 100, value);
            check_insert(
                &mut bench,
                (time, time % 100, value),
                &rows.values().copied().collect(),
            );
        }
    }
}

#[test]
fn each_window_has_its_own_values_and_deletes_them() {
    let window = "WINDOW TUMBLING (SIZE 100 MILLISECONDS, GRACE PERIOD 0 SECONDS)";
    let mut bench = bench("STREAM", "KEY", "JSON", window);
    for time in 0..215 {
        check_insert(
            &mut bench,
            (time, 1, time % 90),
            &(time / 100 * 100..=time).map(|it| it % 90).collect(),
        );
    }
    let (_, last) = bench.queries[0]
        .samples
        .iter()
        .find(|(topic, _)| topic.contains("-Values-"))
        .unwrap();
    assert_eq!(last.value, None);
}

#[test]
fn sessions_merge_their_values_and_keep_them_while_they_grow() {
    let mut bench = bench(
        "STREAM",
        "KEY",
        "JSON",
        "WINDOW SESSION (1 SECOND, GRACE PERIOD 2 SECONDS)",
    );

    for index in 0..300 {
        check_insert(&mut bench, (index, 1, index), &(0..=index).collect());
        check_insert(
            &mut bench,
            (2000 + index, 1, 200 + index),
            &(200..=200 + index).collect(),
        );
    }

    for index in 0..50 {
        check_insert(
            &mut bench,
            (1100 + 900 * index, 1, 10 * index),
            &(0..500).collect(),
        );
    }
}
