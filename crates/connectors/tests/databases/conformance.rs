//! Source and sink keep to the contract of Connect, also when their tasks are dropped at any
//! moment.

use super::{
    database::{Database, Which},
    runner::{settings, sink_plugin, source_plugin},
};
use connect::{
    conformance::{check_sink, check_sink_exactly_once, check_sink_nulls, check_source},
    record::{Record, SinkRecord},
};
use schema::data::{Data, Schema, Value};
use std::{collections::HashSet, sync::Arc};

const COUNT: usize = 2_000;

async fn conformance(which: Which) {
    let database = Database::new(which).await;
    database
        .run("CREATE TABLE numbers (id int not null primary key, changed int not null)")
        .await;
    for from in (0..COUNT).step_by(500) {
        let rows: Vec<String> = (from..from + 500)
            .map(|id| format!("({id}, {})", id / 7))
            .collect();
        database
            .run(&format!("INSERT INTO numbers VALUES {}", rows.join(",")))
            .await;
    }
    let mode = [
        ("mode", "incrementing"),
        ("incrementing.column.name", "id"),
        ("batch.max.rows", "70"),
    ];
    check_source(
        &source_plugin(),
        &settings(&database, &mode),
        COUNT,
        testkit::seed(),
    )
    .await;

    let schema: Arc<Schema> = Schema::structure()
        .field("number", Schema::int64())
        .build()
        .unwrap()
        .into();
    let record = |number: i64| {
        Record::new(
            "written",
            Data::new(Arc::clone(&schema), Value::Struct([number.into()].into())),
        )
    };
    let records = (0..2_000).map(record).collect();
    let more = [
        ("auto.create", "true"),
        ("pk.mode", "record_value"),
        ("pk.fields", "number"),
        ("insert.mode", "upsert"),
    ];
    database
        .run("CREATE TABLE written (number bigint not null primary key)")
        .await;
    let holds = async |records: &[SinkRecord]| {
        let rows: HashSet<String> = database
            .rows("SELECT number FROM written")
            .await
            .into_iter()
            .collect();
        records.iter().all(|record| {
            rows.contains(&record.record.value.get("number").unwrap().value.to_string())
        })
    };
    check_sink(
        &sink_plugin(),
        &settings(&database, &more),
        records,
        holds,
        testkit::seed(),
    )
    .await;

    // Rows that are named after their records take a zombie's repeats without effect.
    let columns = "__connect_topic varchar(20), __connect_partition int, __connect_offset bigint, number \
         bigint";
    database
        .run(&format!(
            "CREATE TABLE once ({columns}, PRIMARY KEY (__connect_topic, __connect_partition, \
         __connect_offset))"
        ))
        .await;
    let settings = settings(
        &database,
        &[("pk.mode", "kafka"), ("table.name.format", "once")],
    );
    let stored = async || {
        database
            .rows("SELECT number FROM once")
            .await
            .iter()
            .map(|number| number.parse().unwrap())
            .collect()
    };
    check_sink_exactly_once(
        &sink_plugin(),
        &settings,
        (0..300).map(record).collect(),
        stored,
        testkit::seed(),
    )
    .await;
}

test_on!(Postgres, Mariadb, Sqlite: conformance);

async fn nulls_stay(which: Which) {
    let database = Database::new(which).await;
    database
        .run("CREATE TABLE orders (n bigint, note varchar(20) DEFAULT 'default-note')")
        .await;
    let stored = async || database.rows("SELECT note FROM orders").await.join(" ");
    check_sink_nulls(&sink_plugin(), &settings(&database, &[]), stored).await;
}

test_on!(Postgres, Mariadb, Sqlite: nulls_stay);
