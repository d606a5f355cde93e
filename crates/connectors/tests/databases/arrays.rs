//! The sink sends many rows to PostgreSQL as arrays. They must arrive as they do one by one.

use super::{
    database::{Database, Which},
    runner::{json, put, settings, sink},
};
use connect::record::SinkRecord;
use schema::data::{Decimal, Value};

/// Each value and a null come so often, which is enough for an array.
const REPEATS: usize = 8;

/// Notes the statements that write to `many`.
const TRIGGER: &str = "CREATE TABLE statements (sql text); \
    CREATE FUNCTION note() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS \
    'BEGIN INSERT INTO statements VALUES (current_query()); RETURN NULL; END'";

fn records(values: &[Value]) -> Vec<SinkRecord> {
    let values = values
        .iter()
        .chain([&Value::Null])
        .flat_map(|value| std::iter::repeat_n(value, REPEATS));
    values
        .zip(0..)
        .map(|(value, id)| json("t", id, [("id", id.into()), ("v", value.clone())]))
        .collect()
}

async fn create(database: &Database, kind: &str) {
    let tables = ["many", "single"].map(|name| {
        format!("DROP TABLE IF EXISTS {name}; CREATE TABLE {name} (id int PRIMARY KEY, v {kind})")
    });
    let trigger =
        "DELETE FROM statements; CREATE TRIGGER note AFTER INSERT ON many EXECUTE FUNCTION note()";
    database
        .run(&format!("{}; {trigger}", tables.join("; ")))
        .await;
}

/// Returns the rejected records and the table.
async fn write(
    database: &Database,
    table: &str,
    more: &[(&str, &str)],
    records: &[SinkRecord],
) -> (Vec<usize>, Vec<String>) {
    let own = [
        ("table.name.format", table),
        ("errors.tolerance", "all"),
        ("insert.mode", "upsert"),
        ("pk.mode", "record_value"),
        ("pk.fields", "id"),
    ];

    let mut task = sink(&settings(database, &[&own, more].concat())).await;
    let rejected = put(&mut *task, records)
        .await
        .unwrap()
        .rejected
        .into_iter()
        .map(|(index, _)| index)
        .collect();
    (
        rejected,
        database
            .rows(&format!("SELECT id, v IS NULL, v FROM {table} ORDER BY id"))
            .await,
    )
}

async fn has_used_arrays(database: &Database) -> bool {
    database
        .rows("SELECT EXISTS (SELECT FROM statements WHERE sql LIKE '%unnest%')")
        .await
        == ["t"]
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn arrays_write_what_single_values_write() {
    let texts = |texts: &[&str]| {
        texts
            .iter()
            .map(|text| Value::string(*text))
            .collect::<Vec<_>>()
    };
    let odd = texts(&["", "NULL", " a ", "{\"x\", y}", "\\", "é😀"]);
    let times = [-62_200_000_000_000, -1, 1_790_818_723_729]
        .map(Value::Timestamp)
        .to_vec();
    let infinite = [9_223_372_036_825_200_000_i64, -9_223_372_036_832_400_000]
        .map(Value::from)
        .to_vec();
    let floats = [0.1, -0.0, 1e-40, f64::NAN, f64::NEG_INFINITY]
        .map(Value::from)
        .to_vec();
    let database = Database::new(Which::Postgres).await;
    database
        .run(&format!(
            "{TRIGGER}; CREATE DOMAIN short AS varchar(3) CHECK (VALUE <> 'no')"
        ))
        .await;

    // The type of the column, values that it takes, and one that it refuses.
    for (kind, values, bad) in [
        ("bool", vec![true.into(), false.into()], None),
        ("int2", vec![i16::MIN.into(), i16::MAX.into()], None),
        ("int4", vec![i32::MIN.into(), i32::MAX.into()], None),
        ("int8", vec![i64::MIN.into(), i64::MAX.into()], None),
        ("float4", floats.clone(), Some(Value::from(1e300))),
        ("float8", floats, None),
        (
            "numeric(5,2)",
            vec![Decimal::new(-12_345, 3).into(), 7.into()],
            Some(1000.into()),
        ),
        ("text", odd.clone(), Some("a\0b".into())),
        ("varchar(3)", texts(&["abc", "ab  "]), Some("abcd".into())),
        ("char(3)", texts(&["a", "abc"]), Some("abcd".into())),
        ("short", texts(&["yes"]), Some("no".into())),
        ("short", texts(&["yes"]), Some("long".into())),
        ("json", odd.clone(), None),
        ("jsonb", odd, None),
        (
            "bytea",
            vec![Vec::<u8>::new().into(), vec![0_u8, 92, 255].into()],
            None,
        ),
        (
            "uuid",
            texts(&["A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"]),
            Some("x".into()),
        ),
        (
            "date",
            [-800_000, 0, 20_000].map(Value::Date).to_vec(),
            Some(Value::Date(-3_000_000)),
        ),
        (
            "date",
            vec![
                Value::Date(i32::MAX),
                Value::Date(i32::MIN),
                "2026-02-03".into(),
            ],
            None,
        ),
        (
            "time(0)",
            [0, 1500, 86_400_000].map(Value::Time).to_vec(),
            Some(Value::Time(86_400_001)),
        ),
        ("timetz", vec![Value::Time(1500), "10:00+02".into()], None),
        (
            "timestamp(1)",
            times.clone(),
            Some(Value::Timestamp(-300_000_000_000_000)),
        ),
        ("timestamp", infinite.clone(), None),
        ("timestamptz", times, None),
        ("timestamptz", infinite, None),
    ] {
        create(&database, kind).await;
        let mut records = records(&values);
        let count = records.len();
        let single = write(&database, "single", &[("batch.size", "8")], &records).await;
        assert_eq!((single.0.len(), single.1.len()), (0, count), "{kind}");
        assert_eq!(
            write(&database, "many", &[], &records).await,
            single,
            "{kind}"
        );
        assert!(has_used_arrays(&database).await, "{kind}");

        if let Some(bad) = bad {
            records.push(json("t", 1000, [("id", 1000.into()), ("v", bad)]));
            assert_eq!(
                write(&database, "many", &[], &records).await,
                (vec![count], single.1),
                "{kind}"
            );
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_user_who_may_not_call_unnest_writes_lists_of_values() {
    let database = Database::new(Which::Postgres).await;
    database.run(TRIGGER).await;
    create(&database, "text").await;
    let rights = "CREATE ROLE no_arrays LOGIN PASSWORD 'x'; GRANT ALL ON many TO no_arrays; REVOKE \
         EXECUTE ON FUNCTION unnest(anyarray) FROM PUBLIC";
    database.run(rights).await;
    let login = [
        ("connection.user", "no_arrays"),
        ("connection.password", "x"),
    ];
    let records = records(&["a".into()]);
    let (rejected, rows) = write(&database, "many", &login, &records).await;
    assert_eq!((rejected.len(), rows.len()), (0, records.len()));
    assert!(!has_used_arrays(&database).await);
}
