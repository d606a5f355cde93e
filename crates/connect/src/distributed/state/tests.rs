//! `tests/data/group` has what Apache Kafka Connect's own classes write and read.
//! `interop/connect/GroupAnswers.java` records it.
use super::{
    configs::{Change, ConfigRecord, Configs, Restart, SessionKey},
    offsets::Offsets,
    statuses::{StatusRecord, Statuses, TopicUse, WorkerStatus},
    *,
};
use crate::{
    config_def::Settings,
    herder::{State, Target},
    record::Document,
};
use serde_json::json;
use std::sync::Arc;

const WRITTEN: &str = include_str!("../../../tests/data/group/records.jsonl");
const CONFIGS: &str = include_str!("../../../tests/data/group/configs.jsonl");
const STATUSES: &str = include_str!("../../../tests/data/group/statuses.jsonl");

fn lines(text: &str) -> impl Iterator<Item = Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap())
}

fn settings(pairs: &[(&str, &str)]) -> Settings {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

fn id(connector: &str, task: usize) -> TaskId {
    TaskId {
        connector: connector.to_owned(),
        task,
    }
}

fn status(state: State, worker: &str, generation: i32) -> WorkerStatus {
    WorkerStatus {
        state,
        trace: None,
        worker_id: worker.to_owned(),
        generation,
        version: None,
    }
}

/// The records of `records.jsonl`, in its order.
fn records() -> Vec<TopicRecord> {
    let name = || "a-b".to_owned();
    let config = || {
        settings(&[
            ("connector.class", "FileStreamSource"),
            ("text", "\"ä\n\u{1}"),
        ])
    };
    let target = |target| ConfigRecord::Target {
        connector: name(),
        target,
    };
    let configs = [
        ConfigRecord::Connector {
            name: name(),
            config: Some(config()),
        },
        ConfigRecord::Connector {
            name: name(),
            config: None,
        },
        ConfigRecord::Task {
            id: id("a-b", 12),
            config: config(),
        },
        ConfigRecord::Commit {
            connector: name(),
            tasks: 13,
        },
        target(Some(Target::Running)),
        target(Some(Target::Paused)),
        target(Some(Target::Stopped)),
        target(None),
        ConfigRecord::Restart(Restart {
            connector: name(),
            includes_tasks: true,
            only_failed: false,
        }),
        ConfigRecord::Fenced {
            connector: name(),
            tasks: 3,
        },
        ConfigRecord::SessionKey(SessionKey {
            key: vec![0, 255, 62, 63],
            algorithm: "HmacSHA256".to_owned(),
            created: 1_700_000_000_000,
        }),
        ConfigRecord::LogLevel {
            logger: "org.apache.kafka".to_owned(),
            level: "DEBUG".to_owned(),
        },
    ];

    let failed = WorkerStatus {
        trace: Some("it broke\n\tat here".to_owned()),
        version: Some("4.3.1".to_owned()),
        ..status(State::Failed, "10.0.0.1:8083", 7)
    };
    let first_use = TopicUse {
        topic: "t:1".to_owned(),
        task: id("a-b", 1),
        discovered: 1_700_000_000_000,
    };
    let topic = |first_use| StatusRecord::Topic {
        connector: name(),
        topic: "t:1".to_owned(),
        first_use,
    };
    let statuses = [
        StatusRecord::Connector {
            name: name(),
            status: Some(status(State::Running, "10.0.0.1:8083", 7)),
        },
        StatusRecord::Connector {
            name: name(),
            status: None,
        },
        StatusRecord::Task {
            id: id("a-b", 0),
            status: Some(failed),
        },
        topic(Some(first_use)),
        topic(None),
    ];

    let partitions = [
        json!({ "filename": "/data/in.txt" }),
        json!({ "cluster": "A", "partition": 3, "topic": "orders" }),
        json!({ "server": "s", "database": "d", "schema": "public", "table": "t", "Aa": 1, "BB": true }),
        (0..20)
            .map(|number| (format!("field{number}"), Value::from(number)))
            .collect(),
    ];

    let offset: Document = [("position".to_owned(), 13.into())].into();
    let positions = partitions.map(|partition| {
        let partition: Document = serde_json::from_value(partition).unwrap();
        Offsets::default().write("a-b", &Arc::new(partition), Some(&offset))
    });
    let configs = configs.iter().map(ConfigRecord::encode);
    configs
        .chain(statuses.iter().map(StatusRecord::encode))
        .chain(positions)
        .collect()
}

#[test]
fn records_have_the_bytes_of_kafka_connect() {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let ours: Vec<_> = records()
        .iter()
        .map(|record| (text(&record.key), record.value.as_deref().map(text)))
        .collect();
    let theirs: Vec<(String, Option<String>)> = WRITTEN
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(ours, theirs);
}

/// What Kafka Connect says about a configuration topic after it has read it.
fn describe(configs: &Configs) -> Value {
    let connector = |(name, connector): (&str, &configs::ConnectorConfig)| {
        let target = match configs.target(name) {
            Target::Running => "STARTED",
            Target::Paused => "PAUSED",
            Target::Stopped => "STOPPED",
        };
        let fencing = configs.fencing(name);
        let described = json!({
            "config": connector.config,
            "target": target,
            "tasks": connector.tasks,
            "divided": connector.divided,
            "needs_fencing": fencing.is_needed,
            "fenced": fencing.tasks,
        });
        (name.to_owned(), described)
    };

    let connectors: serde_json::Map<_, _> = configs.connectors().map(connector).collect();
    json!({ "offset": configs.offset(), "has_key": configs.session_key().is_some(), "connectors": connectors })
}

#[test]
fn the_topic_of_configurations_means_what_it_means_to_kafka_connect() {
    let mut broken = 0;
    for (number, case) in lines(CONFIGS).enumerate() {
        let mut configs = Configs::default();
        for (offset, record) in case["records"].as_array().unwrap().iter().enumerate() {
            let (key, value): (String, Option<String>) =
                serde_json::from_value(record.clone()).unwrap();
            let value = value.as_ref().map(String::as_bytes);
            broken += usize::from(configs.read(offset as i64, key.as_bytes(), value).is_err());
        }
        assert_eq!(
            describe(&configs),
            case["state"],
            "case {number}: {}",
            case["records"]
        );
    }
    assert!(broken > 0, "no case has a broken record");
}

#[test]
fn the_topic_of_statuses_means_what_it_means_to_kafka_connect() {
    for (number, case) in lines(STATUSES).enumerate() {
        let mut statuses = Statuses::default();
        for record in case["records"].as_array().unwrap() {
            let (key, value): (String, Option<String>) =
                serde_json::from_value(record.clone()).unwrap();
            // Some are broken, and Kafka Connect ignores the same ones.
            let _ = statuses.read(key.as_bytes(), value.as_ref().map(String::as_bytes));
        }

        let short =
            |status: &WorkerStatus| json!([status.state, status.worker_id, status.generation]);
        let mut state = serde_json::Map::new();
        for name in ["a", "b-1"] {
            let tasks = statuses
                .tasks(name)
                .map(|(id, status)| (id.task.to_string(), short(status)));
            let topics: Vec<_> = statuses
                .topics(name)
                .map(|topic| topic.topic.clone())
                .collect();
            let described = json!({
                "connector": statuses.connector(name).map(short),
                "tasks": tasks.collect::<serde_json::Map<_, _>>(),
                "topics": topics,
            });
            state.insert(name.to_owned(), described);
        }

        assert_eq!(
            Value::Object(state),
            case["state"],
            "case {number}: {}",
            case["records"]
        );
    }
}

/// Reads records into an empty topic and returns the last change.
#[track_caller]
fn read(configs: &mut Configs, records: &[ConfigRecord]) -> Option<Change> {
    let mut last = None;
    for record in records {
        let TopicRecord { key, value } = record.encode();
        last = configs
            .read(configs.offset().max(0), &key, value.as_deref())
            .unwrap();
    }
    last
}

#[test]
fn workers_learn_what_has_changed() {
    let mut configs = Configs::default();
    let name = || "a".to_owned();
    let target = |target| ConfigRecord::Target {
        connector: name(),
        target: Some(target),
    };
    let created = |value| ConfigRecord::Connector {
        name: name(),
        config: Some(settings(&[("x", value)])),
    };
    let task = |task| ConfigRecord::Task {
        id: id("a", task),
        config: settings(&[]),
    };
    let commit = |tasks| ConfigRecord::Commit {
        connector: name(),
        tasks,
    };

    // A connector that begins in another state has its state first.
    assert_eq!(read(&mut configs, &[target(Target::Stopped)]), None);
    assert_eq!(
        read(&mut configs, &[created("1")]),
        Some(Change::Connector(name()))
    );
    assert_eq!(configs.target("a"), Target::Stopped);
    assert_eq!(read(&mut configs, &[target(Target::Stopped)]), None);
    assert_eq!(
        read(&mut configs, &[target(Target::Running)]),
        Some(Change::Target(name()))
    );
    assert_eq!(read(&mut configs, &[task(0), task(1)]), None);
    assert_eq!(configs.connector("a").unwrap().tasks.len(), 0);
    assert_eq!(
        read(&mut configs, &[commit(2)]),
        Some(Change::Tasks(name()))
    );
    assert_eq!(configs.connector("a").unwrap().tasks.len(), 2);

    // Compaction has removed the settings of task 0.
    assert_eq!(
        read(&mut configs, &[task(1), commit(2)]),
        Some(Change::Tasks(name()))
    );
    assert!(configs.connector("a").unwrap().is_incomplete);

    let restart = Restart {
        connector: name(),
        includes_tasks: true,
        only_failed: true,
    };
    assert_eq!(
        read(&mut configs, &[ConfigRecord::Restart(restart.clone())]),
        Some(Change::Restart(restart))
    );

    let deleted = ConfigRecord::Connector {
        name: name(),
        config: None,
    };
    assert_eq!(
        read(&mut configs, &[deleted]),
        Some(Change::Deleted(name()))
    );
    assert_eq!(configs.connectors().count(), 0);
}

#[test]
fn a_broken_record_is_named_and_harms_no_other() {
    let mut configs = Configs::default();
    let secret = br#"{"properties":{"password":["hunter2"]}}"#;
    let error = configs
        .read(0, b"connector-a", Some(secret))
        .unwrap_err()
        .to_string();
    assert_eq!(
        error,
        "ignored the record `connector-a`: its setting `password` is no text"
    );

    for (key, value) in [
        ("connector-a", "{"),
        ("connector-a", "[]"),
        ("task-a", "{}"),
        ("task-a-x", r#"{"properties":{}}"#),
        ("commit-a", r#"{"tasks":-1}"#),
        ("commit-a", r#"{"tasks":1e300}"#),
        ("target-state-a", r#"{"state":"DANCING"}"#),
        (
            "session-key",
            r#"{"key":"?","algorithm":"HmacSHA256","creation-timestamp":1}"#,
        ),
        ("logger-cluster-a", "null"),
        ("", "{}"),
    ] {
        let error = configs
            .read(1, key.as_bytes(), Some(value.as_bytes()))
            .unwrap_err();
        assert_eq!(error.key, key);
    }

    let good = ConfigRecord::Connector {
        name: "a".to_owned(),
        config: Some(settings(&[])),
    };
    assert_eq!(
        read(&mut configs, &[good]),
        Some(Change::Connector("a".to_owned()))
    );

    let mut statuses = Statuses::default();
    assert!(
        statuses
            .read(b"status-task-a-0", Some(br#"{"state":"RUNNING"}"#))
            .is_err()
    );
    assert!(statuses.read(b"status-topic-a", None).is_err());

    let mut offsets = Offsets::default();
    assert!(offsets.read(b"{}", None).is_err());
    assert!(offsets.read(br#"["a",{}]"#, Some(b"[]")).is_err());
}

#[test]
fn only_the_worker_of_a_task_reports_its_end() {
    let mut statuses = Statuses::default();
    let task = id("a", 0);
    let read = |statuses: &mut Statuses, state, worker, generation| {
        let status = Some(status(state, worker, generation));
        let TopicRecord { key, value } = StatusRecord::Task {
            id: id("a", 0),
            status,
        }
        .encode();
        statuses.read(&key, value.as_deref()).unwrap();
    };

    let end = |worker, generation| status(State::Unassigned, worker, generation);
    assert!(statuses.may_replace_task(&task, &end("w1", 1)));
    read(&mut statuses, State::Running, "w2", 2);
    assert!(!statuses.may_replace_task(&task, &end("w1", 1)));
    assert!(statuses.may_replace_task(&task, &end("w2", 1)));
    assert!(statuses.may_replace_task(&task, &end("w1", 2)));

    // The worker before it was late.
    read(&mut statuses, State::Unassigned, "w1", 1);
    assert_eq!(statuses.task(&task).unwrap().state, State::Running);
    read(&mut statuses, State::Unassigned, "w1", 3);
    assert_eq!(statuses.task(&task).unwrap().state, State::Unassigned);
}

#[test]
fn a_task_runs_until_its_own_worker_says_that_it_has_ended() {
    let mut statuses = Statuses::default();
    let mut read = |task: Option<(State, &str)>| {
        let status = task.map(|(state, worker)| status(state, worker, 1));
        let TopicRecord { key, value } = StatusRecord::Task {
            id: id("a", 0),
            status,
        }
        .encode();
        statuses.read(&key, value.as_deref()).unwrap();
        statuses
            .workers_with_tasks("a")
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    assert_eq!(read(Some((State::Running, "w1"))), ["w1"]);

    // The leader has deleted the status of a task that is no longer configured, but it still runs.
    assert_eq!(read(None), ["w1"]);
    assert_eq!(read(Some((State::Unassigned, "w2"))), ["w1"]);
    assert_eq!(read(Some((State::Unassigned, "w1"))).len(), 0);
    assert_eq!(read(Some((State::Paused, "w2"))), ["w2"]);
    assert_eq!(read(Some((State::Failed, "w2"))).len(), 0);
}

#[test]
fn positions_are_written_under_the_key_that_they_have() {
    let mut offsets = Offsets::default();
    let partition = Arc::new(Document::from([
        ("a".to_owned(), 1.into()),
        ("b".to_owned(), 2.into()),
    ]));
    let position = |at: i32| Document::from([("at".to_owned(), at.into())]);
    let usual = offsets.write("c", &partition, None).key;
    assert_eq!(usual, br#"["c",{"a":1,"b":2}]"#);

    let other = br#"["c",{"b":2,"a":1}]"#;
    offsets.read(other, Some(br#"{"at":5}"#)).unwrap();
    assert_eq!(offsets.of("c"), [(partition.clone(), position(5))].into());
    assert_eq!(offsets.of("d").len(), 0);

    let next = offsets.write("c", &partition, Some(&position(6)));
    assert_eq!(
        next,
        TopicRecord {
            key: other.to_vec(),
            value: Some(br#"{"at":6}"#.to_vec())
        }
    );

    // The end of a key that is not in use means nothing.
    offsets.read(&usual, None).unwrap();
    assert_eq!(offsets.of("c").len(), 1);
    offsets.read(other, None).unwrap();
    assert_eq!(offsets.of("c").len(), 0);
}
