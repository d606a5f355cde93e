//! Compares the fast ways through a query with the general ones, on generated records.
use crate::{
    eval::Scratch,
    functions::Functions,
    topology::{Host, plan_of, transient},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc},
};
use streams::{Decision, ErrorPolicy, InputRecord, Part, Task, TaskOptions, TopicPartition};

fn record(offset: i64, random: &mut Scratch) -> InputRecord {
    let time = 1000 + offset - (random.random() % 30).cast_signed();
    let mut pick =
        |choices: &[&'static str]| choices[(random.random() % choices.len() as u64) as usize];
    let key = Some(pick(&["", "a", "é", "a key that is too long to be inline"]))
        .filter(|key| !key.is_empty());
    let number = pick(&["0", "1", "-7", "12", "3", "null", "2.5", "\"4\"", "true"]);
    let text = pick(&[r#""x""#, r#""a longer text""#, r#""\n""#, "null"]);
    let value = match offset % 41 {
        0 => None,
        1 => Some(pick(&["null", "{}", "{", r#"{"t":-1}"#]).to_owned()),
        _ => Some(format!(r#"{{"v":{number},"w":{text},"t":{time}}}"#)),
    };
    InputRecord {
        offset,
        timestamp: time,
        key: key.map(Into::into),
        value: value.map(Into::into),
        ..InputRecord::default()
    }
}

/// Returns the rows of a query, its failures and its log. `header` is the name of a header that all
/// records have.
fn run(query: &str, header: &str) -> [Vec<String>; 3] {
    let source = "CREATE STREAM s (k STRING KEY, v INT, w STRING, t BIGINT)
        WITH (kafka_topic='s', value_format='JSON', timestamp='t');";
    let plan = plan_of(&format!("{source} {query} EMIT CHANGES;"));
    let [(add_row, rows), (add_failure, failures), (add_entry, log)] =
        [(); 3].map(|()| mpsc::channel::<String>());
    let host = Host {
        now: Box::new(|| 0),
        log: Box::new(move |entry| add_entry.send(entry.cause).unwrap()),
        registry: None,
    };
    let topology = transient(&plan, Functions::built_in(), Arc::new(host), move |row| {
        add_row.send(format!("{row:?}")).unwrap();
    });
    let errors = ErrorPolicy::new(move |failed| {
        add_failure
            .send(format!(
                "{:?} {}",
                failed.record.map(|it| it.offset),
                failed.error
            ))
            .unwrap();
        Decision::Skip
    });

    let options = TaskOptions {
        caches: true,
        errors: errors.without_copies(),
        ..TaskOptions::new("app")
    };
    let mut task = Task::open(&topology.unwrap(), Part::Whole, 2, options).unwrap();
    let mut random = Scratch::new(0, 1);

    for start in [0, 500, 1000] {
        let mut records: Vec<_> = (start..start + 500)
            .map(|offset| record(offset, &mut random))
            .collect();
        records
            .iter_mut()
            .for_each(|record| record.headers.push(header, "x"));
        task.offer(&TopicPartition::new("s", 2), records).unwrap();
        task.step(0, 500, &mut Vec::new()).unwrap();
        let commit = task.prepare_commit().unwrap();
        task.committed(commit, &BTreeMap::new()).unwrap();
    }

    let found: [Vec<String>; 3] = [rows, failures, log].map(|lines| lines.try_iter().collect());
    assert!(
        found[0].len() > 8 && found[1].len() > 100,
        "{query}: {found:?}"
    );
    found
}

#[test]
fn the_shortcut_gives_the_rows_and_errors_of_the_general_way() {
    for query in [
        "SELECT * FROM s",
        "SELECT w, 5 AS five, k, ROWTIME AS a, ROWPARTITION AS b, ROWOFFSET AS c FROM s",
        "SELECT w, w AS again FROM s WHERE k IS NULL",
        "SELECT k, w FROM s WHERE 12 / v > 1",
        "SELECT k, COUNT(*) FROM s WINDOW TUMBLING (SIZE 100 MILLISECONDS) GROUP BY k",
    ] {
        assert_eq!(
            run(query, "trace"),
            run(query, "__value_schema_id"),
            "{query}"
        );
    }
}

#[test]
fn a_fused_filter_gives_the_results_of_a_separate_one() {
    let query = "SELECT k, w FROM s WHERE 12 / v > 1";
    assert_eq!(
        run(query, "trace"),
        run(&format!("{query} AND ABS(t) > 0"), "trace")
    );
}

#[test]
fn plain_aggregates_give_the_results_of_general_ones() {
    for window in [
        "",
        "WINDOW HOPPING (SIZE 250 MILLISECONDS, ADVANCE BY 100 MILLISECONDS, GRACE PERIOD 10 \
         MILLISECONDS)",
        "WINDOW SESSION (12 MILLISECONDS, GRACE PERIOD 5 MILLISECONDS)",
    ] {
        for calls in [
            "COUNT(*), COUNT(w), SUM(v), MIN(v), MAX(w)",
            "AVG(v), SUM(t), SUM(v * 0.1e0)",
        ] {
            let query =
                |call| format!("SELECT k, {calls}, {call}(t) > 0 FROM s {window} GROUP BY k");
            assert_eq!(
                run(&query("MAX"), "trace"),
                run(&query("LATEST_BY_OFFSET"), "trace"),
                "{window} {calls}"
            );
        }
    }
}
