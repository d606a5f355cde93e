use super::{Pairs, plugin, settings, task};
use client::TopicPartition;
use connect_api::{
    conformance::{check_sink_exactly_once, check_sink_nulls},
    connector::{Durable, SinkTask},
    loss::Fingerprint,
    plugin::Task,
    record::{Record, SinkRecord},
    resources::{Resource, with_check},
};
use schema::data::{Data, Schema, Value};
use std::{fs, ops::Range, path::Path, sync::Arc};
use tempfile::tempdir;

pub(super) const SINK: Pairs<'_> = &[
    ("store.url", "file://DIR"),
    ("format.class", "JsonFormat"),
    ("flush.size", "2"),
];

fn sink(folder: &Path, more: Pairs<'_>) -> Box<dyn SinkTask> {
    let Task::Sink(task) = task("HdfsSink", &settings(folder, &[SINK, more])) else {
        panic!("it is a sink")
    };
    task
}

fn records(first: i64, values: impl IntoIterator<Item = Data>) -> Vec<SinkRecord> {
    let record = |(offset, value)| {
        let record = Record {
            partition: Some(0),
            timestamp: Some(offset * 1_800_000),
            ..Record::new("t", value)
        };
        SinkRecord {
            record,
            at: TopicPartition::new("t", 0),
            offset,
        }
    };
    (first..).zip(values).map(record).collect()
}

fn numbers(offsets: Range<i64>) -> Vec<SinkRecord> {
    records(offsets.start, offsets.map(Data::schemaless))
}

/// Returns the path below `topics` and the content of each file.
pub(super) fn files(folder: &Path) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut paths = vec![folder.join("topics")];
    while let Some(path) = paths.pop() {
        match (fs::read_dir(&path), fs::read_to_string(&path)) {
            (Ok(children), _) => paths.extend(children.map(|child| child.unwrap().path())),
            (_, Ok(text)) => {
                found.push((
                    path.strip_prefix(folder.join("topics"))
                        .unwrap()
                        .display()
                        .to_string(),
                    text,
                ));
            }
            _ => {}
        }
    }

    found.sort();
    found
}

fn listing(folder: &Path) -> String {
    files(folder)
        .iter()
        .map(|(path, text)| {
            format!(
                "{}: {}",
                path.replace("000000000", ""),
                text.replace('\n', " ")
            )
        })
        .collect()
}

#[tokio::test]
async fn records_are_written_once_beside_a_replaced_task() {
    let folder = tempdir().unwrap();
    let more = [
        ("flush.size", "7"),
        ("rotate.interval.ms", "5"),
        ("partitioner.class", "FieldPartitioner"),
        ("partition.field.name", "k"),
    ];
    let records = (0..100_i64)
        .map(|n| Record::new("t", Data::schemaless(Value::map([("n", n), ("k", n % 2)]))))
        .collect();
    let stored = async || {
        let text: String = files(folder.path())
            .into_iter()
            .map(|(_, text)| text)
            .collect();
        text.lines()
            .map(|line| {
                serde_json::from_str::<serde_json::Value>(line).unwrap()["n"]
                    .as_i64()
                    .unwrap()
            })
            .collect()
    };
    check_sink_exactly_once(
        &plugin("HdfsSink"),
        &settings(folder.path(), &[SINK, &more]),
        records,
        stored,
        1,
    )
    .await;
}

#[tokio::test]
async fn nulls_stay() {
    let folder = tempdir().unwrap();
    let stored = async || listing(folder.path());
    check_sink_nulls(
        &plugin("HdfsSink"),
        &settings(folder.path(), &[SINK]),
        stored,
    )
    .await;
}

#[tokio::test]
async fn a_task_that_slept_through_many_commits_adds_nothing() {
    let folder = tempdir().unwrap();
    let mut zombie = sink(folder.path(), &[("flush.size", "3")]);
    let mut successor = sink(folder.path(), &[]);
    zombie.put(&numbers(0..2)).await.unwrap();
    for first in [0, 2, 4, 6, 8] {
        successor.put(&numbers(first..first + 2)).await.unwrap();
    }

    let before = files(folder.path());
    assert_eq!(
        zombie
            .put(&numbers(2..4))
            .await
            .unwrap()
            .rewind
            .into_values()
            .collect::<Vec<_>>(),
        [10]
    );
    assert_eq!(files(folder.path()), before);
    assert_eq!(
        fs::read_dir(folder.path().join("logs/connector/t/0"))
            .unwrap()
            .count(),
        3
    );
    assert!(
        zombie
            .put(&numbers(0..1))
            .await
            .unwrap_err()
            .to_string()
            .contains("the topic was created anew")
    );
}

#[tokio::test]
async fn a_planted_commit_moves_no_file_into_the_folder_or_out_of_it() {
    let outside = tempdir().unwrap();
    let folder = outside.path().join("lake");
    let log = folder.join("logs/connector/t/0");
    fs::create_dir_all(&log).unwrap();

    for (staged, path) in [
        ("private", "lake/stolen"),
        ("lake/../private", "lake/stolen"),
        ("lake/planted", "script"),
    ] {
        let staged = outside.path().join(staged);
        let path = outside.path().join(path);
        fs::write(&staged, "text").unwrap();
        let moves = serde_json::json!([{"staged": staged, "path": path}]);
        let commit = serde_json::json!({"topics_dir": "topics", "next_offset": 0, "files": moves});
        fs::write(log.join(format!("{:020}.json", 0)), commit.to_string()).unwrap();

        let error = sink(&folder, &[]).put(&numbers(0..2)).await.unwrap_err();
        assert!(error.to_string().contains("is damaged"), "{error}");
        assert!(staged.exists() && !path.exists(), "{}", staged.display());
    }
}

#[tokio::test]
async fn a_file_that_the_worker_refuses_is_not_written() {
    let folder = tempdir().unwrap();
    let topics = folder.path().join("topics");
    let check = Arc::new(move |resource: Resource| match resource {
        Resource::FoundFile(path) if path.starts_with(&topics) => {
            Err(connect_api::Error::new("not allowed"))
        }
        _ => Ok(()),
    });

    let mut task = with_check(check, || sink(folder.path(), &[]));
    let error = task.put(&numbers(0..2)).await.unwrap_err();
    assert!(error.to_string().contains("not allowed"), "{error}");
    assert_eq!(listing(folder.path()), "");
}

#[tokio::test]
async fn a_commit_that_was_interrupted_is_finished_by_the_next_task() {
    let folder = tempdir().unwrap();
    let mut first = sink(folder.path(), &[]);
    let obstacle = folder.path().join("topics/t/partition=0");
    fs::create_dir_all(obstacle.parent().unwrap()).unwrap();
    fs::write(&obstacle, "").unwrap();
    assert!(first.put(&numbers(0..2)).await.is_err());
    assert_eq!(first.flush().await.unwrap(), Durable::Before([].into()));
    fs::remove_file(obstacle).unwrap();
    let reply = sink(folder.path(), &[("flush.size", "1")])
        .put(&numbers(0..2))
        .await
        .unwrap();
    assert_eq!(reply.rewind.into_values().collect::<Vec<_>>(), [2]);
    assert_eq!(listing(folder.path()), "t/partition=0/t+0+0+1.json: 0 1 ");
}

#[tokio::test]
async fn records_of_a_topic_that_was_created_again_are_not_taken_for_written_ones() {
    let folder = tempdir().unwrap();
    let mut new = numbers(0..4);
    sink(folder.path(), &[]).put(&numbers(0..2)).await.unwrap();
    new[0].record.timestamp = Some(file_io::settings::now_ms() + 60_000);
    let error = sink(folder.path(), &[]).put(&new).await.unwrap_err();
    assert!(
        !error.is_retriable() && error.to_string().contains("the topic was created anew"),
        "{error}"
    );
}

#[tokio::test]
async fn files_of_confluents_sink_are_continued() {
    let folder = tempdir().unwrap();
    fs::create_dir_all(folder.path().join("topics/t/partition=0")).unwrap();
    fs::write(
        folder
            .path()
            .join("topics/t/partition=0/t+0+0000000000+0000000004.json"),
        "",
    )
    .unwrap();
    assert_eq!(
        sink(folder.path(), &[])
            .put(&numbers(0..2))
            .await
            .unwrap()
            .rewind
            .into_values()
            .collect::<Vec<_>>(),
        [5]
    );
}

#[tokio::test]
async fn partitioners_and_rotation_cut_and_name_files() {
    let keyed = |key: &str| Data::schemaless(Value::map([("k", key)]));
    let hourly = [
        ("partitioner.class", "HourlyPartitioner"),
        ("timestamp.extractor", "Record"),
        ("timezone", "Asia/Kolkata"),
    ];
    let cases: [(Pairs<'_>, _, &str); 4] = [
        (
            &[
                ("partitioner.class", "DailyPartitioner"),
                ("timestamp.extractor", "RecordField"),
                ("timestamp.field", "k"),
                ("flush.size", "1"),
            ],
            records(0, [keyed("1709294400000")]),
            r#"t/year=2024/month=03/day=01/t+0+0+0.json: {"k":"1709294400000"} "#,
        ),
        (
            &[
                &hourly[..],
                &[("flush.size", "9"), ("rotate.interval.ms", "99999999")],
            ]
            .concat(),
            numbers(0..4),
            "t/year=1970/month=01/day=01/hour=05/t+0+0+0.json: 0 \
             t/year=1970/month=01/day=01/hour=06/t+0+1+2.json: 1 2 ",
        ),
        (
            &[
                ("timestamp.extractor", "Record"),
                ("flush.size", "9"),
                ("rotate.interval.ms", "5400000"),
            ],
            numbers(0..5),
            "t/partition=0/t+0+0+2.json: 0 1 2 ",
        ),
        (
            &[
                ("partitioner.class", "FieldPartitioner"),
                ("partition.field.name", "k"),
                ("format.class", "CsvFormat"),
            ],
            records(0, [keyed("../../x"), keyed("a,b")]),
            "t/k=..%2F..%2Fx/t+0+0+0.csv: k ../../x t/k=a,b/t+0+1+1.csv: k \"a,b\" ",
        ),
    ];

    for (more, records, expected) in cases {
        let folder = tempdir().unwrap();
        sink(folder.path(), more).put(&records).await.unwrap();
        assert_eq!(listing(folder.path()), expected);
    }
}

#[tokio::test]
async fn a_change_of_the_schema_follows_the_compatibility() {
    let version = |fields: &[&str]| {
        let schema = fields
            .iter()
            .fold(Schema::structure(), |it, name| {
                it.field(*name, Schema::int32().optional())
            })
            .build()
            .unwrap();
        Data::new(
            schema.with_version(fields.len() as i32),
            Value::Struct(vec![1.into(); fields.len()].into()),
        )
    };

    for (compatibility, expected) in [
        ("NONE", r#"{"a":1}|{"a":1,"b":1}|"#),
        ("BACKWARD", r#"{"a":1}|{"a":1,"b":1}{"a":1,"b":null}|"#),
        ("FORWARD", r#"{"a":1}{"a":1}|"#),
    ] {
        let folder = tempdir().unwrap();
        let values = [version(&["a"]), version(&["a", "b"]), version(&["a"])];
        sink(folder.path(), &[("schema.compatibility", compatibility)])
            .put(&records(0, values))
            .await
            .unwrap();
        assert_eq!(
            files(folder.path())
                .iter()
                .map(|(_, text)| text.replace('\n', "") + "|")
                .collect::<String>(),
            expected
        );
    }
}

#[tokio::test]
async fn no_commit_passes_a_bad_record_before_the_worker_has_it() {
    let values = || [Data::schemaless(0), Data::null(), Data::schemaless(2)];
    for (tolerance, expected) in [("none", ""), ("all", "t/partition=0/t+0+0+2.json: 0 2 ")] {
        let folder = tempdir().unwrap();
        let mut sink = sink(folder.path(), &[("errors.tolerance", tolerance)]);
        assert_eq!(
            sink.put(&records(0, values())).await.unwrap().rejected[0].0,
            1
        );
        assert_eq!(
            (listing(folder.path()), sink.flush().await.unwrap()),
            (String::new(), Durable::Before([].into()))
        );
        sink.put(&[]).await.unwrap();
        assert_eq!(listing(folder.path()), expected);
    }
}

#[tokio::test]
async fn files_beyond_the_memory_limit_are_whole() {
    let folder = tempdir().unwrap();
    let line = |n: u8| vec![b'a' + n; 24 << 20];
    let mut sink = sink(
        folder.path(),
        &[("format.class", "ByteArrayFormat"), ("flush.size", "4")],
    );
    for n in 0..4 {
        sink.put(&records(n.into(), [Data::schemaless(line(n))]))
            .await
            .unwrap();
    }
    assert!(
        files(folder.path())[0].1.as_bytes()
            == [line(0), line(1), line(2), line(3), Vec::new()].join(&b'\n')
    );
}

#[tokio::test]
async fn sinks_of_one_name_with_other_folders_do_not_take_each_others_offsets() {
    let folder = tempdir().unwrap();
    let log = folder.path().join("logs/connector/t/0");
    let path = folder.path().join("topics/eu/t/partition=0/t+0+0+5.json");
    let without_ids = serde_json::json!({"next_offset": 6, "files": [{"staged": log.join("gone"), "path": path}]});
    fs::create_dir_all(&log).unwrap();
    fs::write(log.join(format!("{:020}.json", 0)), without_ids.to_string()).unwrap();

    for (topics_dir, rewind) in [
        ("us", None),
        ("topics", None),
        ("asia", None),
        ("topics/eu", Some(6)),
        ("/us/", Some(2)),
    ] {
        let reply = sink(folder.path(), &[("topics.dir", topics_dir)])
            .put(&numbers(0..2))
            .await
            .unwrap();
        assert_eq!(reply.rewind.into_values().next(), rewind, "{topics_dir}");
    }
}

#[tokio::test]
async fn a_deleted_commit_log_shows_in_the_status() {
    let folder = tempdir().unwrap();
    let mut sink = sink(folder.path(), &[]);
    sink.put(&numbers(0..2)).await.unwrap();
    fs::remove_dir_all(folder.path().join("logs")).unwrap();
    sink.put(&numbers(2..4)).await.unwrap();
    assert!(sink.progress().warnings[0].contains("was deleted"));
}

#[tokio::test]
async fn a_task_that_skips_records_names_the_last_one_in_a_file() {
    let folder = tempdir().unwrap();
    let at = TopicPartition::new("t", 0);
    let mut first = sink(folder.path(), &[]);
    let mut second = sink(folder.path(), &[]);
    let fingerprint = |offset| Fingerprint {
        offset,
        checksum: 7,
    };
    first.identify_records(&mut (0..5).map(fingerprint));
    first.put(&numbers(0..5)).await.unwrap();
    assert_eq!(second.put(&numbers(0..1)).await.unwrap().rewind[&at], 4);
    assert_eq!(second.last_written(&at), Some(fingerprint(3)));
}

#[tokio::test]
async fn a_commit_with_a_malformed_member_is_refused() {
    for key in [
        "last_record",
        "max_timestamp",
        "cluster_id",
        "topic_id",
        "topics_dir",
    ] {
        let folder = tempdir().unwrap();
        sink(folder.path(), &[]).put(&numbers(0..2)).await.unwrap();
        let mut path = folder.path().join("logs");
        while let Ok(mut children) = fs::read_dir(&path) {
            path = children.next().unwrap().unwrap().path();
        }

        let mut commit: serde_json::Value =
            serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        commit[key] = true.into();
        fs::write(&path, commit.to_string()).unwrap();

        let error = sink(folder.path(), &[])
            .put(&numbers(2..4))
            .await
            .map(drop)
            .unwrap_err();
        assert!(error.to_string().contains("is damaged"), "{key}: {error}");
    }
}
