mod guest;

use crate::plugin;
use crate::testing::rows;
use client::TopicPartition;
use connect_api::{
    config_def::Settings,
    conformance::{
        Disruption, Moment, Outcome, SinkSystem, System, check_sink_disruption,
        check_sink_exactly_once, check_sink_nulls,
    },
    connector::{SinkReply, SinkTask},
    loss::Fingerprint,
    placeholder::PLACEHOLDER,
    plugin::Task,
    record::{Header, Record, SinkRecord},
    resets::OffsetResets,
};
use schema::data::{Data, Schema, Value};
use std::{collections::BTreeMap, fs, path::Path, time::SystemTime};
use tempfile::{TempDir, tempdir};

type Pairs<'a> = &'a [(&'a str, &'a str)];

const TABLE: Pairs<'_> = &[
    ("iceberg.catalog.warehouse", "DIR"),
    ("iceberg.tables", "db.t"),
    ("iceberg.tables.auto-create-enabled", "true"),
    ("iceberg.tables.evolve-schema-enabled", "true"),
    ("iceberg.control.commit.interval-ms", "0"),
];
const UPSERTS: Pairs<'_> = &[("iceberg.tables.upsert-mode-enabled", "true")];

fn record(id: i64, fields: &[(&str, Value)]) -> Record {
    let value = Value::map(
        [("id", Value::from(id))]
            .into_iter()
            .chain(fields.iter().cloned()),
    );
    Record {
        key: Data::schemaless(Value::map([("id", id)])),
        ..Record::new("t", Data::schemaless(value))
    }
}

fn tombstone(id: i64) -> Record {
    Record {
        value: Data::null(),
        ..record(id, &[])
    }
}

fn ids(settings: &Settings) -> Vec<i64> {
    rows(settings)
        .iter()
        .map(|row| row[0].as_i64().unwrap())
        .collect()
}

/// Joins settings, and makes the folder their warehouse.
fn settings(folder: &Path, parts: &[Pairs<'_>]) -> Settings {
    let folder = folder.to_str().unwrap();
    parts
        .concat()
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.replace("DIR", folder)))
        .collect()
}

/// Returns why the connector cannot be created.
fn refusal(settings: &Settings) -> Option<String> {
    let connector = plugin().connector;
    if let Err(error) = connector.definition.review(settings) {
        return Some(error.to_string());
    }
    connector
        .create(settings)
        .err()
        .map(|error| error.to_string())
}

fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn at() -> TopicPartition {
    TopicPartition::new("t", 0)
}

async fn start(settings: &Settings) -> Box<dyn SinkTask> {
    let plugin = plugin();
    let definition = &plugin.connector.definition;
    definition.review(settings).unwrap();

    let Task::Sink(mut task) = plugin.task.create(definition, settings).unwrap() else {
        panic!("it is a sink")
    };
    task.assigned(&[at()]).await.unwrap();
    task
}

struct Lake {
    task: Box<dyn SinkTask>,
    folder: TempDir,
    settings: Settings,
    offset: i64,
}

impl Lake {
    async fn new(parts: &[Pairs<'_>]) -> Self {
        let folder = tempdir().unwrap();
        let settings = settings(folder.path(), parts);
        Self {
            task: start(&settings).await,
            folder,
            settings,
            offset: 0,
        }
    }

    /// Puts a batch, and commits it.
    async fn write(&mut self, records: Vec<Record>) -> connect_api::Result<SinkReply> {
        let batch: Vec<_> = (self.offset..)
            .zip(records)
            .map(|(offset, record)| SinkRecord {
                record,
                at: at(),
                offset,
            })
            .collect();
        self.offset += batch.len() as i64;
        self.task
            .identify_records(&mut batch.iter().map(|it| Fingerprint {
                offset: it.offset,
                checksum: 7,
            }));

        let reply = self.task.put(&batch).await?;
        self.task.put(&[]).await.map(|_| reply)
    }

    fn files(&self, folder: &str) -> Vec<std::path::PathBuf> {
        fs::read_dir(self.folder.path().join("db/t").join(folder))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect()
    }
}

#[tokio::test]
async fn zombies_write_no_record_twice() {
    for (seed, mode) in [(1, &[][..]), (2, UPSERTS)] {
        let folder = tempdir().unwrap();
        let settings = settings(folder.path(), &[TABLE, mode]);
        let records = (0..90).map(|id| record(id, &[])).collect();
        check_sink_exactly_once(&plugin(), &settings, records, async || ids(&settings), seed).await;
    }
}

#[tokio::test]
async fn a_null_does_not_become_the_default() {
    let folder = tempdir().unwrap();
    let settings = settings(folder.path(), &[TABLE]);
    check_sink_nulls(&plugin(), &settings, async || {
        format!("{:?}", rows(&settings))
    })
    .await;
}

struct Warehouse {
    live: TempDir,
    backup: TempDir,
}

impl System for Warehouse {
    fn settings(&self) -> Settings {
        settings(self.live.path(), &[TABLE])
    }

    async fn back_up(&mut self) {
        copy_folder(self.live.path(), self.backup.path());
    }

    async fn disrupt(&mut self, disruption: Disruption) {
        if matches!(disruption, Disruption::Restore | Disruption::Recreate) {
            fs::remove_dir_all(self.live.path()).unwrap();
            copy_folder(self.backup.path(), self.live.path());
        }
    }
}

impl SinkSystem for Warehouse {
    fn record(&self, number: u64) -> Record {
        record(number.cast_signed(), &[])
    }

    async fn stored(&mut self) -> Vec<u64> {
        ids(&self.settings())
            .into_iter()
            .map(i64::cast_unsigned)
            .collect()
    }
}

#[tokio::test]
async fn a_table_has_each_record_once_after_any_disruption() {
    for disruption in [
        Disruption::Restore,
        Disruption::Recreate,
        Disruption::OtherCluster,
        Disruption::RecreateTopic,
    ] {
        for moment in [Moment::Running, Moment::Stopped] {
            let mut warehouse = Warehouse {
                live: tempdir().unwrap(),
                backup: tempdir().unwrap(),
            };
            let outcome =
                check_sink_disruption(&plugin(), &mut warehouse, disruption, moment).await;
            assert_eq!(
                (outcome, warehouse.stored().await),
                (Outcome::Complete, Vec::from_iter(0..40)),
                "{disruption:?} {moment:?}"
            );
        }
    }
}

#[tokio::test]
async fn upserts_stay_right_and_compact_through_restarts() {
    let brief: Pairs<'_> = &[
        ("iceberg.tables.default-partition-by", "bucket(n, 2)"),
        (
            "iceberg.tables.auto-create-props.history.expire.max-snapshot-age-ms",
            "0",
        ),
        (
            "iceberg.tables.auto-create-props.history.expire.min-snapshots-to-keep",
            "1",
        ),
        (
            "iceberg.tables.auto-create-props.write.metadata.previous-versions-max",
            "2",
        ),
    ];

    let mut lake = Lake::new(&[TABLE, UPSERTS, brief]).await;
    let mut model = BTreeMap::new();
    for round in 0..40_i64 {
        let mut batch = Vec::new();
        for n in round * 10..round * 10 + 10 {
            let id = n * n % 101;
            if n % 7 == 6 {
                model.remove(&id);
                batch.push(tombstone(id));
            } else {
                model.insert(id, vec![Value::from(id), n.into()]);
                batch.push(record(id, &[("n", n.into())]));
            }
        }

        lake.write(batch).await.unwrap();
        assert_eq!(
            rows(&lake.settings),
            Vec::from_iter(model.values().cloned()),
            "round {round}"
        );
        assert_eq!(lake.task.progress().warnings, [""; 0]);
        if round % 15 == 14 {
            lake.task = start(&lake.settings).await;
        }
    }
    assert!(lake.files("data").len() < 40 && lake.files("metadata").len() < 45);
}

#[tokio::test]
async fn small_and_large_commits_share_the_index() {
    let mut lake = Lake::new(&[
        TABLE,
        UPSERTS,
        &[("iceberg.tables.upkeep-enabled", "false")],
    ])
    .await;

    for (round, count) in [3, 5100, 3, 5100, 3, 3].into_iter().enumerate() {
        if round == 5 {
            lake.task = start(&lake.settings).await;
        }
        lake.write(
            (-1..count)
                .map(|id| record(id, &[]))
                .chain([tombstone(-1)])
                .collect(),
        )
        .await
        .unwrap();
    }
    assert_eq!(ids(&lake.settings), Vec::from_iter(0..5100));
}

#[tokio::test]
async fn a_placeholder_keeps_the_earlier_value_or_is_a_loss() {
    let row = |id, n: i64, text: &str| record(id, &[("n", n.into()), ("text", text.into())]);
    let mut lake = Lake::new(&[TABLE, UPSERTS]).await;
    lake.write(vec![row(1, 0, "one")]).await.unwrap();
    lake.write(vec![
        row(1, 1, PLACEHOLDER),
        row(2, 2, "two"),
        row(2, 3, PLACEHOLDER),
        row(1, 4, PLACEHOLDER),
    ])
    .await
    .unwrap();
    assert_eq!(
        rows(&lake.settings),
        [(1_i64, 4_i64, "one"), (2, 3, "two")].map(|(id, n, text)| vec![
            Value::from(id),
            n.into(),
            text.into()
        ])
    );
    assert!(
        lake.write(vec![row(3, 5, PLACEHOLDER)])
            .await
            .unwrap_err()
            .loss_id()
            .is_some()
    );
}

/// Returns a change event of Debezium. `header` marks a half of a changed key.
fn event(lsn: i64, operation: &str, (id, text): (i64, &str), header: Option<&str>) -> Record {
    let row = record(id, &[("text", text.into())]);
    let source = Value::map([
        ("connector", Value::from("postgresql")),
        ("ts_ms", lsn.into()),
        ("lsn", lsn.into()),
    ]);
    let value = Value::map([
        ("op", operation.into()),
        ("source", source),
        ("after", row.value.value.clone()),
    ]);
    let headers = Vec::from_iter(header.map(|name| Header {
        key: name.into(),
        value: Data::null(),
    }));
    Record {
        value: Data::schemaless(value),
        headers,
        ..row
    }
}

#[tokio::test]
async fn a_large_value_follows_its_key_wherever_the_commits_are() {
    let mut events = vec![
        event(1, "c", (1, "large"), None),
        event(2, "u", (1, PLACEHOLDER), None),
    ];
    for id in 1..3 {
        events.push(event(id + 2, "d", (id, ""), Some("__debezium.newkey")));
        events.push(tombstone(id));
        events.push(event(
            id + 2,
            "c",
            (id + 1, PLACEHOLDER),
            Some("__debezium.oldkey"),
        ));
    }

    for size in 1..=events.len() {
        let mut lake = Lake::new(&[TABLE, UPSERTS]).await;
        for batch in events.chunks(size) {
            lake.write(batch.to_vec()).await.unwrap();
        }
        assert_eq!(
            rows(&lake.settings),
            [[Value::from(3_i64), "large".into()]],
            "{size}"
        );
    }
}

#[tokio::test]
async fn a_repeated_update_of_a_deleted_row_is_no_loss() {
    let mut lake = Lake::new(&[TABLE, UPSERTS]).await;
    let update = |lsn| event(lsn, "u", (1, PLACEHOLDER), None);
    lake.write(vec![
        event(1, "c", (1, "large"), None),
        update(2),
        event(3, "d", (1, ""), None),
    ])
    .await
    .unwrap();
    lake.task = start(&lake.settings).await;
    lake.write(vec![update(2)]).await.unwrap();
    assert!(rows(&lake.settings).is_empty());
    assert!(
        lake.write(vec![update(4)])
            .await
            .unwrap_err()
            .loss_id()
            .is_some()
    );
}

#[tokio::test]
async fn keys_that_move_to_other_partitions_are_a_loss() {
    let typed = |kind: Schema, id: Value| {
        let fields = || Schema::structure().field("id", kind.clone());
        let row = fields()
            .field("n", Schema::int32().optional().with_default(7_i32).unwrap())
            .build()
            .unwrap();
        let value = Data::new(
            row.with_name("t.Value"),
            Value::Struct([id.clone(), Value::Null].into()),
        );
        vec![Record {
            key: Data::new(fields().build().unwrap(), Value::Struct([id].into())),
            ..Record::new("t", value)
        }]
    };

    let mut lake = Lake::new(&[TABLE, UPSERTS]).await;
    lake.write(typed(Schema::int32(), 1_i32.into()))
        .await
        .unwrap();
    lake.task
        .assigned(&[TopicPartition::new("t", 1)])
        .await
        .unwrap();

    let error = lake
        .write(typed(Schema::int64(), 1_i64.into()))
        .await
        .unwrap_err();
    assert!(error.loss_id().unwrap().starts_with("keys"));
}

#[tokio::test]
async fn a_bad_record_is_rejected_and_adds_no_column() {
    let mut lake = Lake::new(&[TABLE]).await;
    lake.settings
        .insert("errors.tolerance".to_owned(), "all".to_owned());
    lake.task = start(&lake.settings).await;

    let list = Value::array([
        Value::array([1_i64.into(), Value::Null]),
        Value::array([]),
        Value::Null,
    ]);
    let batch = vec![
        record(1, &[("n", 1_i64.into())]),
        record(2, &[("n", "x".into()), ("other", true.into())]),
        record(3, &[("list", list.clone())]),
    ];
    let rejected = lake.write(batch).await.unwrap().rejected;
    assert!(
        matches!(&rejected[..], [(1, error)] if error.to_string().contains("value.n is \"x\"")),
        "{rejected:?}"
    );
    assert_eq!(
        rows(&lake.settings),
        [
            [1_i64.into(), 1_i64.into(), Value::Null],
            [3_i64.into(), Value::Null, list]
        ]
    );
}

#[tokio::test]
async fn without_evolution_a_new_field_is_bad_unless_it_may_be_left_out() {
    const EVOLVE: &str = "iceberg.tables.evolve-schema-enabled";
    for (setting, rejected) in [(None, 1), (Some("false"), 0)] {
        let mut lake = Lake::new(&[TABLE]).await;
        lake.settings.remove(EVOLVE);
        lake.settings
            .extend(setting.map(|value| (EVOLVE.to_owned(), value.to_owned())));
        lake.settings
            .insert("errors.tolerance".to_owned(), "all".to_owned());
        lake.task = start(&lake.settings).await;

        let batch = vec![record(1, &[]), record(2, &[("n", 1_i64.into())])];
        assert_eq!(lake.write(batch).await.unwrap().rejected.len(), rejected);
    }
}

#[tokio::test]
async fn names_that_readers_cannot_tell_apart_are_rejected() {
    for name in ["a.b", "A", ""] {
        let mut lake = Lake::new(&[TABLE]).await;
        let batch = vec![
            record(1, &[("a", Value::map([("b", true)]))]),
            record(2, &[(name, true.into())]),
        ];
        let rejected = lake.write(batch).await.unwrap().rejected;
        assert!(
            matches!(&rejected[..], [(1, error)] if error.to_string().contains("ambiguous")),
            "{name}"
        );
    }
}

#[tokio::test]
async fn an_idle_task_fills_a_dropped_table_again() {
    let mut lake = Lake::new(&[TABLE]).await;
    lake.write(vec![record(0, &[])]).await.unwrap();
    fs::remove_dir_all(lake.folder.path().join("db")).unwrap();
    // A rebalance makes the task look at once.
    lake.task.revoked(&[]).await.unwrap();
    assert_eq!(lake.write(Vec::new()).await.unwrap().rewind[&at()], 0);
}

#[tokio::test]
async fn no_record_is_skipped_before_the_worker_has_compared_the_last_stored_one() {
    let mut lake = Lake::new(&[TABLE]).await;
    lake.write(vec![record(0, &[]), record(1, &[])])
        .await
        .unwrap();
    (lake.task, lake.offset) = (start(&lake.settings).await, 0);
    assert_eq!(
        lake.write(vec![record(0, &[])]).await.unwrap().rewind[&at()],
        2
    );
    assert_eq!(
        lake.task.last_written(&at()),
        Some(Fingerprint {
            offset: 1,
            checksum: 7
        })
    );
}

#[tokio::test]
async fn a_rollback_is_a_loss_also_behind_the_commit_of_another_writer() {
    let mut lake = Lake::new(&[TABLE]).await;
    for id in 0..2 {
        lake.write(vec![record(id, &[])]).await.unwrap();
    }
    let file = lake.folder.path().join("db/t/metadata/v3.metadata.json");
    let mut metadata: serde_json::Value =
        serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    metadata["snapshots"][1]["sequence-number"] = 3.into();
    metadata["last-sequence-number"] = 3.into();
    fs::write(file, metadata.to_string()).unwrap();
    let error = lake.write(vec![record(2, &[])]).await.unwrap_err();
    assert_eq!(error.loss_id(), Some("db.t rolled back to 1 before 3"));
}

#[tokio::test]
async fn only_old_orphans_of_the_sink_are_deleted() {
    let mut lake = Lake::new(&[TABLE]).await;
    lake.write(vec![record(0, &[])]).await.unwrap();
    let live = lake.files("data").remove(0);
    let paths = [
        live.with_extension("young"),
        live.with_extension("old"),
        live.with_file_name("foreign.parquet"),
        live,
    ];
    fs::write(&paths[0], "x").unwrap();

    for path in &paths[1..] {
        fs::File::options()
            .create(true)
            .append(true)
            .open(path)
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH)
            .unwrap();
    }

    lake.task = start(&lake.settings).await;
    lake.write(vec![record(1, &[])]).await.unwrap();
    assert_eq!(paths.map(|path| path.exists()), [true, false, true, true]);
}

#[test]
fn what_cannot_be_obeyed_is_refused_by_its_name() {
    for pair in [
        ("iceberg.catalog.type", "hive"),
        ("iceberg.catalog.s3.sse.type", "custom"),
        ("iceberg.tables", "../t"),
        ("iceberg.tables.dynamic-enabled", "true"),
        ("iceberg.tables.route-field", "kind"),
        ("iceberg.tables.default-partition-by", "bucket(id, 0)"),
        ("iceberg.table.db.t.partition", "id"),
    ] {
        let reason = refusal(&settings(Path::new("/"), &[TABLE, &[pair]]));
        assert!(
            reason.is_some_and(|reason| reason.contains(pair.0)),
            "{pair:?}"
        );
    }
}

#[tokio::test]
async fn each_reset_of_the_offsets_is_obeyed_once() {
    let mut lake = Lake::new(&[TABLE]).await;
    lake.write(vec![record(0, &[])]).await.unwrap();

    let other = TopicPartition::new("t", 1);
    for (partition, number, copies) in [
        (Some(other), 1, 1),
        (None, 2, 2),
        (None, 2, 2),
        (Some(at()), 3, 3),
        (None, 2, 3),
    ] {
        let mut resets = OffsetResets::default();
        resets.insert(partition, number);
        (lake.task, lake.offset) = (start(&lake.settings).await, 0);
        lake.task.obey_resets(&resets);
        lake.task.assigned(&[at()]).await.unwrap();

        lake.write(vec![record(0, &[])]).await.unwrap();
        assert_eq!(ids(&lake.settings), vec![0; copies], "reset {number}");
    }
}

#[tokio::test]
async fn a_tombstone_deletes_only_the_row_of_its_key() {
    let by_id: Pairs<'_> = &[
        ("iceberg.tables.default-id-columns", "id"),
        ("iceberg.tables.tombstones", "check"),
    ];
    for (keys, is_id) in [
        (["1", "2"], true),
        ([r#"{"id":1}"#, r#"{"id":2}"#], true),
        (["Struct{id=1}", "Struct{id=2}"], true),
        (["2", "2"], false),
    ] {
        let keyed = |index: usize, record| Record {
            key: Data::schemaless(Value::from(keys[index])),
            ..record
        };
        let mut lake = Lake::new(&[TABLE, UPSERTS, by_id]).await;
        lake.write(vec![keyed(0, record(1, &[])), keyed(1, record(2, &[]))])
            .await
            .unwrap();

        lake.task = start(&lake.settings).await;
        let reply = lake.write(vec![keyed(0, tombstone(1))]).await.unwrap();
        let left = if is_id { vec![2] } else { vec![1, 2] };
        assert_eq!(
            (reply.rejected.is_empty(), ids(&lake.settings)),
            (is_id, left),
            "{keys:?}"
        );
    }
}

#[tokio::test]
async fn an_offset_in_a_column_without_a_zone_is_a_choice() {
    for (choice, hour, warnings) in [("warn", 7_i64, 1), ("utc", 7, 0), ("drop", 9, 0)] {
        let own = [
            ("iceberg.tables.column-types", "at=timestamp"),
            ("iceberg.tables.time-offsets", choice),
        ];
        let mut lake = Lake::new(&[TABLE, &own]).await;
        let row = record(1, &[("at", "1970-01-01T09:00:00+02:00".into())]);
        lake.write(vec![row]).await.unwrap();

        assert_eq!(
            rows(&lake.settings)[0][1],
            Value::from(hour * 3_600_000_000)
        );
        assert_eq!(lake.task.progress().warnings.len(), warnings, "{choice}");
    }
}
