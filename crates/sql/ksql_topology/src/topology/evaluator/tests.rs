//! Results do not depend on when a server or a thread has begun.
use crate::{
    functions::Functions,
    topology::{Host, plan_of, transient},
};
use schema::data::Value;
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    thread,
};
use streams::{InputRecord, TaskOptions, TestDriver};

/// Runs a query on a new thread of a server that has started at `started_ms`, and gets a record at
/// `now_ms`. The record has a timestamp and a value. Returns the last row.
fn run(
    query: &str,
    options: &TaskOptions,
    [started_ms, now_ms]: [i64; 2],
    (timestamp, value): (i64, &str),
) -> Vec<Value> {
    let source =
        "CREATE STREAM s (k STRING KEY, v INT) WITH (kafka_topic='s', value_format='JSON');";
    let plan = plan_of(&format!("{source} {query}"));
    let clock = Arc::new(AtomicI64::new(started_ms));
    let last = Arc::new(Mutex::new(Vec::new()));
    let now = Arc::clone(&clock);
    let rows = Arc::clone(&last);
    let host = Host {
        now: Box::new(move || now.load(Relaxed)),
        log: Box::new(drop),
        registry: None,
    };
    let topology = transient(&plan, Functions::built_in(), Arc::new(host), move |row| {
        *rows.lock().unwrap() = row.columns;
    });
    let topology = topology.unwrap();
    let options = options.clone();
    clock.store(now_ms, Relaxed);

    let key = Some("k".into());
    let value = Some(format!(r#"{{"v":{value}}}"#).into());
    let record = InputRecord {
        key,
        value,
        timestamp,
        ..InputRecord::default()
    };
    let process = move || {
        TestDriver::with_options(&topology, options)
            .unwrap()
            .send("s", &record)
            .unwrap();
    };
    thread::spawn(process).join().unwrap();
    last.lock().unwrap().clone()
}

#[test]
fn threads_that_begin_at_the_same_time_draw_different_values() {
    let query = "SELECT UUID(), RANDOM() FROM s EMIT CHANGES;";
    let [one, other] = [(); 2].map(|()| run(query, &TaskOptions::new("app"), [5, 5], (0, "1")));
    assert!(
        one[0] != other[0] && one[1] != other[1],
        "{one:?} {other:?}"
    );
}

#[test]
fn offsets_keep_their_order_when_an_older_server_takes_over() {
    let query = |window: &str| {
        format!(
            "SELECT EARLIEST_BY_OFFSET(v), LATEST_BY_OFFSET(v) FROM s {window} GROUP BY k EMIT \
             CHANGES;"
        )
    };
    let young = [2000, 2000];
    let old = [1000, 3000];
    let expected = [Value::Int32(1), Value::Int32(2)];
    let plain = query("");
    let options = TaskOptions::new("app");
    run(&plain, &options, young, (0, "1"));
    assert_eq!(run(&plain, &options, old, (0, "2")), expected);

    // The last record merges a session of each server.
    let sessions = query("WINDOW SESSION (10 MILLISECONDS)");
    let options = TaskOptions::new("app");
    run(&sessions, &options, young, (100, "1"));
    run(&sessions, &options, old, (120, "2"));
    assert_eq!(run(&sessions, &options, old, (110, "null")), expected);
}
