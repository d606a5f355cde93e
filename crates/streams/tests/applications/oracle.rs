//! Compares the library with Kafka Streams, record for record.
//!
//! `tests/oracle/answers.jsonl` has topologies, inputs, and what Java's `TopologyTestDriver` wrote
//! to every topic, changelogs and repartition topics included.
//! `interop/streams/oracle/StreamsOracle.java` has made it, and says how. To compare other answers
//! of that program, name their file in `MAINSTEM_STREAMS_ANSWERS`.

mod forgotten;
mod merged;
mod topology;

use bytes::Bytes;
use forgotten::Forgotten;
use mainstem_streams::{
    InputRecord, OutputRecord, Part, Step, Task, TaskOptions, TestDriver, TopicPartition,
};
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, env, fs, panic, sync::Arc, time::Duration};

#[test]
fn every_topic_gets_the_records_that_java_writes() {
    let path = env::var("MAINSTEM_STREAMS_ANSWERS").unwrap_or_else(|_| {
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/oracle/answers.jsonl").to_owned()
    });
    let cases = fs::read_to_string(&path).expect("the recorded answers");
    let mut differences = Vec::new();
    let mut count = 0;

    for line in cases.lines().filter(|line| !line.trim().is_empty()) {
        let case: Value = serde_json::from_str(line).expect("a case is a JSON object");
        count += 1;
        let answer = panic::catch_unwind(|| compare(&case));
        if let Err(difference) = answer.unwrap_or_else(|_| Err("a panic".to_owned())) {
            differences.push(format!("{}: {difference}", case["id"]));
        }
    }

    println!("{count} cases, {} differences", differences.len());
    assert!(count > 0, "{path} has no cases");
    assert!(
        differences.is_empty(),
        "{} of {count} differ:\n{}",
        differences.len(),
        differences.join("\n")
    );
}

fn compare(case: &Value) -> Result<(), String> {
    let statements: Vec<&str> = strings(&case["topology"]);
    let topology = topology::build(&statements).map_err(|error| error.to_string())?;
    let described = topology.describe();
    if let Some(expected) = case["describe"].as_str()
        && described != expected
    {
        return Err(format!("described as\n{described}instead of\n{expected}"));
    }

    let options = TaskOptions {
        caches: case["cache"].as_bool().unwrap_or_default(),
        emit_interval: Duration::ZERO,
        ..TaskOptions::new("test")
    };
    let mut driver =
        TestDriver::with_options(&topology, options).map_err(|error| error.to_string())?;
    let steps = case["steps"].as_array().ok_or("Java has no answer")?;
    let mut forgotten = Forgotten::new(&statements);
    let mut sessions = merged::Sessions::new(&statements).filter(|_| case["cache"] == true);

    for (index, (input, expected)) in case["input"]
        .as_array()
        .into_iter()
        .flatten()
        .zip(steps)
        .enumerate()
    {
        feed(&mut driver, input).map_err(|error| format!("step {index}, {input}: {error}"))?;
        let mut found = without_times_of_buffers(written(&mut driver), expected);
        if let Some(forgotten) = &mut forgotten {
            forgotten
                .take(&mut found, expected)
                .map_err(|error| format!("step {index}, {input}: {error}"))?;
        }

        if let Some(sessions) = &mut sessions {
            sessions
                .take(&mut found, expected)
                .map_err(|error| format!("step {index}, {input}: {error}"))?;
        }

        if found != *expected {
            return Err(format!(
                "step {index}, {input}\n  {statements:?}\n  found    {found}\n  expected {expected}"
            ));
        }
    }
    Ok(())
}

fn strings(list: &Value) -> Vec<&str> {
    list.as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect()
}

fn feed(driver: &mut TestDriver, input: &Value) -> Result<(), mainstem_streams::Error> {
    let topic = input[0].as_str().unwrap_or_default();
    if topic == "wall" {
        return driver.advance(Duration::from_millis(input[1].as_u64().unwrap_or_default()));
    }

    let text = |value: &Value| {
        value
            .as_str()
            .map(|text| Bytes::copy_from_slice(text.as_bytes()))
    };
    let record = InputRecord {
        key: text(&input[1]),
        value: text(&input[2]),
        timestamp: input[3].as_i64().unwrap_or_default(),
        ..InputRecord::default()
    };
    driver.send(topic, &record)
}

/// Java gives the changelogs of `suppress` no timestamps, and writes them in the order of a hash
/// set.
fn without_times_of_buffers(mut found: Value, expected: &Value) -> Value {
    for (topic, records) in expected.as_object().into_iter().flatten() {
        let expected = records.as_array().map_or(&[][..], Vec::as_slice);
        let Some(found) = found[topic]
            .as_array_mut()
            .filter(|_| expected.iter().any(|record| record[2].is_null()))
        else {
            continue;
        };
        found.iter_mut().for_each(|record| record[2] = Value::Null);
        found.sort_by_key(|found| expected.iter().position(|expected| found == expected));
    }
    found
}

/// What each topic got, in the words of the Java program.
fn written(driver: &mut TestDriver) -> Value {
    let mut topics = Map::new();
    for topic in driver.topics() {
        let records: Vec<Value> = driver.take(&topic).iter().map(shown).collect();
        topics.insert(topic.to_string(), records.into());
    }
    topics.into()
}

fn shown(record: &OutputRecord) -> Value {
    json!([
        text(record.key.as_ref()),
        text(record.value.as_ref()),
        record.timestamp
    ])
}

/// Text as it is, anything else in hexadecimal digits.
fn text(bytes: Option<&Bytes>) -> Option<String> {
    let bytes = bytes?;
    if bytes.iter().all(|byte| (b' '..127).contains(byte)) {
        return Some(String::from_utf8_lossy(bytes).into_owned());
    }
    Some(format!(
        "0x{}",
        bytes
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect::<String>()
    ))
}

/// A task that takes `limit` records a step, with everything offered at once. What it writes to its
/// own topics is offered when nothing else waits.
fn run_at_once(case: &Value, limit: usize) -> BTreeMap<Arc<str>, Vec<OutputRecord>> {
    let topology = topology::build(&strings(&case["topology"])).expect("a topology");
    let options = TaskOptions {
        emit_interval: Duration::ZERO,
        ..TaskOptions::new("test")
    };
    let mut task = Task::open(&topology, Part::Whole, 0, options).expect("a task");
    let mut offered: BTreeMap<TopicPartition, Vec<InputRecord>> = BTreeMap::new();
    let text = |value: &Value| {
        value
            .as_str()
            .map(|text| Bytes::copy_from_slice(text.as_bytes()))
    };

    for input in case["input"].as_array().into_iter().flatten() {
        let topic = input[0].as_str().unwrap_or_default();
        let key = text(&input[1]);
        let value = text(&input[2]);
        let timestamp = input[3].as_i64().unwrap_or_default();
        let record = InputRecord {
            key,
            value,
            timestamp,
            ..InputRecord::default()
        };
        offered
            .entry(TopicPartition::new(topic, 0))
            .or_default()
            .push(record);
    }

    let mut written: BTreeMap<Arc<str>, Vec<OutputRecord>> = BTreeMap::new();
    while !offered.is_empty() {
        for (at, records) in std::mem::take(&mut offered) {
            if task.reads(&at) {
                task.offer(&at, records).expect("a topic of the task");
            }
        }

        let mut records = Vec::new();
        while task.step(0, limit, &mut records).expect("a step") == Step::Again {}
        let mut commit = task.prepare_commit().expect("a commit");
        records.append(&mut commit.records);
        task.committed(commit, &BTreeMap::new())
            .expect("a state in memory");

        for record in records {
            let OutputRecord {
                topic,
                timestamp,
                key,
                value,
                headers,
                ..
            } = record.clone();

            let again = InputRecord {
                offset: 0,
                timestamp,
                key,
                value,
                headers,
            };
            offered
                .entry(TopicPartition::new(Arc::clone(&topic), 0))
                .or_default()
                .push(again);
            written.entry(topic).or_default().push(record);
        }
        offered.retain(|at, _| task.reads(at));
    }
    written
}

#[test]
fn batches_give_what_single_records_give() {
    let cases = fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/oracle/answers.jsonl"
    ));
    let mut count = 0;
    for line in cases.expect("the recorded answers").lines() {
        let case: Value = serde_json::from_str(line).expect("a case is a JSON object");
        // Caches change what a commit sends, whatever the batches are.
        if case["cache"] == true {
            continue;
        }
        assert_eq!(
            run_at_once(&case, 1000),
            run_at_once(&case, 1),
            "{} {}",
            case["id"],
            case["topology"]
        );
        count += 1;
    }
    assert!(count > 0, "no recorded case is without caches");
}
