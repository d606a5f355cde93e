//! The sink beside other writers, and with keys that it cannot trust.

use super::*;
use crate::{
    plan::Plan,
    snapshot::{self, Draft},
    table::Table,
};
use connect_api::conformance::{Mistake, check_sink_advice, check_sink_as_guest};

fn load(settings: &Settings) -> Table {
    let plan = Plan::new(&crate::settings::definition().parse(settings).unwrap()).unwrap();
    Table::load(&plan.catalog, "db.t", "main").unwrap().unwrap()
}

#[tokio::test]
async fn the_sink_is_a_good_guest() {
    let mut warehouse = Warehouse {
        live: tempdir().unwrap(),
        backup: tempdir().unwrap(),
    };
    let truncate = async |warehouse: &mut Warehouse| {
        let mut table = load(&warehouse.settings());
        let removed = table.live_files().unwrap();
        let draft = Draft {
            id: snapshot::new_id(),
            added: &[],
            removed: &removed,
            is_compaction: false,
            properties: Settings::new(),
            merges_manifests: false,
        };
        draft.propose(&mut table).unwrap();
    };
    check_sink_as_guest(&plugin(), &mut warehouse, truncate).await;
}

#[tokio::test]
async fn the_advice_of_an_error_loses_nothing() {
    let mut warehouse = Warehouse {
        live: tempdir().unwrap(),
        backup: tempdir().unwrap(),
    };
    let mistake = Mistake {
        key: "iceberg.tables.upsert-mode-enabled",
        value: "true",
        advice: "upserts need id columns",
    };
    check_sink_advice(&plugin(), &mut warehouse, mistake).await;
}

#[tokio::test]
async fn odd_keys_stop_no_task() {
    let by_id: Pairs<'_> = &[("iceberg.tables.default-id-columns", "id")];
    for (keys, left, dropped) in [
        ([1, 2, 9], vec![2, 3], 0),
        ([9, 2, 3], vec![1, 2, 3], 1),
        ([9, 1, 1], vec![1, 2, 3], 1),
    ] {
        let keyed = |(id, key)| Record {
            key: tombstone(key).key,
            ..record(id, &[])
        };
        let mut lake = Lake::new(&[TABLE, UPSERTS, by_id]).await;
        lake.write((1..).zip(keys).map(keyed).collect())
            .await
            .unwrap();

        lake.task = start(&lake.settings).await;
        let reply = lake.write(vec![tombstone(1)]).await.unwrap();
        assert!(reply.rejected.is_empty());
        assert_eq!(ids(&lake.settings), left);
        let progress = lake.task.progress();
        assert_eq!(
            (progress.dropped_records, progress.warnings.len()),
            (dropped, 1)
        );
    }
}

#[tokio::test]
async fn an_incomplete_index_finds_each_changed_key() {
    let mut lake = Lake::new(&[TABLE, UPSERTS]).await;
    lake.write((0..100).map(|id| record(id, &[])).collect())
        .await
        .unwrap();

    lake.task = start(&lake.settings).await;
    for step in 0..10 {
        let changes = vec![record(step * 9, &[]), record(50, &[]), tombstone(99 - step)];
        lake.write(changes).await.unwrap();
        assert_eq!(ids(&lake.settings), Vec::from_iter(0..99 - step));
    }
}

#[tokio::test]
async fn only_a_table_with_a_maximum_age_loses_old_snapshots() {
    let one_day = serde_json::json!({ "history.expire.max-snapshot-age-ms": "86400000" });
    for (properties, snapshots) in [(one_day, 1), (serde_json::json!({}), 2)] {
        let mut lake = Lake::new(&[TABLE]).await;
        lake.write(vec![record(0, &[])]).await.unwrap();

        let file = load(&lake.settings).version.file;
        let path = file.trim_start_matches("file://");
        let mut metadata: serde_json::Value =
            serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
        metadata["properties"] = properties;
        metadata["snapshots"][0]["timestamp-ms"] = 0.into();
        fs::write(path, metadata.to_string()).unwrap();

        lake.task = start(&lake.settings).await;
        lake.write(vec![record(1, &[])]).await.unwrap();
        assert_eq!(load(&lake.settings).metadata().snapshots.len(), snapshots);
    }
}

#[tokio::test]
async fn a_table_with_an_unknown_order_keeps_its_files() {
    let mut lake = Lake::new(&[TABLE]).await;
    lake.write(vec![record(0, &[])]).await.unwrap();
    let mut version = load(&lake.settings).version;
    version.metadata.json["default-sort-order-id"] = 1.into();
    let path = version.file.trim_start_matches("file://");
    fs::write(path, version.metadata.json.to_string()).unwrap();

    for id in 1..12 {
        lake.write(vec![record(id, &[])]).await.unwrap();
    }
    assert_eq!(load(&lake.settings).live_files().unwrap().len(), 12);
    assert!(lake.task.progress().warnings[0].contains("sorted"));
}

#[tokio::test]
async fn s3_tables_keeps_its_own_rules_for_snapshots() {
    for (service, has_rule) in [("s3tables", false), ("glue", true)] {
        let mut lake = Lake::new(&[TABLE, &[("iceberg.catalog.rest.signing-name", service)]]).await;
        lake.write(vec![record(0, &[])]).await.unwrap();
        let properties = load(&lake.settings).metadata().json["properties"].to_string();
        assert_eq!(properties.contains("history.expire"), has_rule, "{service}");
    }
}

#[tokio::test]
async fn a_new_column_without_a_schema_names_the_command() {
    let change = |row: Record| {
        let source = Value::map([
            ("connector", "mysql"),
            ("name", "shop"),
            ("db", "d"),
            ("table", "t"),
        ]);
        let fields = [
            ("op", Value::from("c")),
            ("source", source),
            ("after", row.value.value),
        ];
        Record {
            key: row.key,
            ..Record::new("t", Data::schemaless(Value::map(fields)))
        }
    };
    let mut lake = Lake::new(&[TABLE, UPSERTS]).await;
    let rows = [record(1, &[]), record(2, &[("active", true.into())])];
    lake.write(rows.map(change).into()).await.unwrap();
    assert!(lake.task.progress().warnings[0].contains("connect snapshot shop.d.t"));
}
