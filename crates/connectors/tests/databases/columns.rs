//! Values and names at the edges of what databases hold, and tables that change while a sink
//! writes.

use super::{
    database::{Database, Which},
    runner::{json, on_each, poll, put, record, settings, sink, source, values},
};
use connect::record::SourceOffsets;
use schema::data::{Data, Decimal, Schema, Value};
use std::sync::Arc;

/// Writes each value into a column of its type, and compares the text that the database has for
/// `shown`.
async fn written(which: Which, cases: Vec<(&str, Value, &str, &str)>) {
    let database = Database::new(which).await;
    let mut task = sink(&settings(&database, &[("db.timezone", "Europe/Berlin")])).await;
    for (offset, (kind, value, shown, expected)) in (0..).zip(cases) {
        database
            .run(&format!(
                "DROP TABLE IF EXISTS things; CREATE TABLE things (a {kind})"
            ))
            .await;
        let reply = put(&mut *task, &[json("things", offset, [("a", value)])])
            .await
            .unwrap();
        let mut found = database.rows(&format!("SELECT {shown} FROM things")).await;
        found.extend(reply.rejected.iter().map(|_| "refused".to_owned()));
        assert_eq!(found, [expected], "{kind}: {reply:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn values_are_written_to_postgres() {
    let list = |value: Value| Value::array([value, Value::Null]);
    let digits: Decimal = "1.123456789012345678".parse().unwrap();
    let cases = vec![
        (
            "bytea[]",
            list(Value::Bytes(b"\x00\xff\x10".into())),
            "encode(a[1], 'hex'), a[2]",
            "00ff10|NULL",
        ),
        (
            "timestamp[]",
            list(Value::Timestamp(0)),
            "a[1]",
            "1970-01-01 01:00:00",
        ),
        ("date[]", list(Value::Date(1)), "a[1]", "1970-01-02"),
        (
            "text[]",
            list("a\\\"b, NULL".into()),
            "a[1]",
            "a\\\"b, NULL",
        ),
        (
            "int[]",
            Value::array([list(1.into()), list(2.into())]),
            "a",
            "{{1,NULL},{2,NULL}}",
        ),
        (
            "jsonb[]",
            list(Value::map([("n", 1)])),
            "a[1]",
            r#"{"n": 1}"#,
        ),
        (
            "jsonb",
            Value::map([("n", Value::from(digits.clone()))]),
            "a",
            r#"{"n": 1.123456789012345678}"#,
        ),
        ("numeric", digits.into(), "a", "1.123456789012345678"),
        ("timetz", Value::Time(3_600_000), "a", "01:00:00+00"),
        ("bit(1)", true.into(), "a", "1"),
        (
            "timestamp",
            Value::Timestamp(253_402_297_199_000),
            "a",
            "9999-12-31 23:59:59",
        ),
        (
            "timestamp",
            "9999-12-31T22:59:59Z".into(),
            "a",
            "9999-12-31 23:59:59",
        ),
        ("text", "a\0b".into(), "a", "refused"),
    ];
    written(Which::Postgres, cases).await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn values_are_written_to_mariadb() {
    let cases = vec![
        ("year", 2024.into(), "a", "2024"),
        ("year", Value::Date(19_723), "a", "2024"),
        ("year", 19_723.into(), "a", "refused"),
        (
            "bigint unsigned",
            "18446744073709551615".into(),
            "a",
            "18446744073709551615",
        ),
        (
            "bigint unsigned",
            "18446744073709551616".into(),
            "a",
            "refused",
        ),
        ("bigint unsigned", (-1).into(), "a", "refused"),
        (
            "timestamp NULL",
            Value::Timestamp(1_714_564_800_000),
            "a",
            "2024-05-01 14:00:00",
        ),
        ("int CHECK (a > 0)", 0.into(), "a", "refused"),
        (
            "varchar(5) CHARACTER SET latin1",
            "日本".into(),
            "a",
            "refused",
        ),
    ];
    written(Which::Mariadb, cases).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn values_are_read_from_postgres() {
    let database = Database::new(Which::Postgres).await;
    database
        .run(
            "CREATE DOMAIN price AS numeric(8,2); CREATE TABLE things (a timestamp, b timetz, c \
         timetz, d price)",
        )
        .await;
    database
        .run("INSERT INTO things VALUES ('9999-12-31 23:59:59', '10:00+02', '01:00+02', 1.5)")
        .await;

    let settings = settings(
        &database,
        &[("mode", "bulk"), ("db.timezone", "Europe/Berlin")],
    );
    let value = poll(&mut *source(&settings, &SourceOffsets::new()).await, 1)
        .await
        .remove(0)
        .record
        .value;
    assert_eq!(
        value.get("a").unwrap().value,
        &Value::Timestamp(253_402_297_199_000)
    );
    assert!(
        value
            .to_string()
            .ends_with(",b=08:00:00.000,c=23:00:00.000,d=1.50}"),
        "{value}"
    );
}

async fn a_table_changes_while_the_sink_runs(which: Which) {
    let database = Database::new(which).await;
    let change = async |columns: &str| match which {
        Which::Postgres => {
            database
                .run(&format!("ALTER TABLE things ALTER n TYPE {columns}"))
                .await;
        }
        Which::Mariadb => {
            database
                .run(&format!("ALTER TABLE things MODIFY n {columns}"))
                .await;
        }
        Which::Sqlite => {
            database
                .run(&format!(
                    "DROP TABLE things; CREATE TABLE things (id int, n {columns})"
                ))
                .await;
        }
    };
    database
        .run("CREATE TABLE things (id int, n smallint)")
        .await;

    let mut task = sink(&settings(&database, &[("errors.tolerance", "all")])).await;
    for (id, (kind, value)) in (0_i64..).zip([
        ("smallint", "1"),
        ("bigint", "3000000000"),
        ("varchar(20)", "007"),
    ]) {
        change(kind).await;
        let reply = put(
            &mut *task,
            &[json("things", id, [("id", id.into()), ("n", value.into())])],
        )
        .await
        .unwrap();
        assert_eq!(
            database
                .rows(&format!("SELECT n FROM things WHERE id = {id}"))
                .await,
            [value],
            "{reply:?}"
        );
    }
}
on_each!(a_table_changes_while_the_sink_runs);

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn tables_are_found_as_postgres_finds_them() {
    let database = Database::new(Which::Postgres).await;
    database
        .run("CREATE TABLE orders (id int, name text, PRIMARY KEY (id) INCLUDE (name))")
        .await;

    let long = "ä".repeat(40);
    let fields = Schema::structure()
        .field("ID", Schema::int32())
        .field("NAME", Schema::string())
        .field(&*long, Schema::int32());
    let schema = Arc::new(fields.build().unwrap());
    let order = |topic, offset, name: &str| {
        record(
            topic,
            offset,
            Data::null(),
            Data::new(
                Arc::clone(&schema),
                Value::Struct([1.into(), name.into(), 7.into()].into()),
            ),
        )
    };

    let more = [
        ("quote.sql.identifiers", "never"),
        ("insert.mode", "upsert"),
        ("pk.mode", "record_value"),
        ("pk.fields", "ID"),
        ("auto.create", "true"),
        ("auto.evolve", "true"),
    ];

    let mut task = sink(&settings(&database, &more)).await;
    for (offset, name) in [(0, "old"), (1, "new")] {
        assert!(
            put(
                &mut *task,
                &[order("ORDERS", offset, name), order("COPIES", offset, name)]
            )
            .await
            .unwrap()
            .rejected
            .is_empty()
        );
    }

    assert_eq!(
        database
            .rows("SELECT * FROM orders UNION ALL SELECT * FROM copies")
            .await,
        ["1|new|7"; 2]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_row_that_an_index_or_a_policy_refuses_is_rejected_alone() {
    let database = Database::new(Which::Postgres).await;
    let table = "CREATE TABLE pages (url text primary key); ALTER TABLE pages ENABLE ROW LEVEL SECURITY; \
         CREATE POLICY own ON pages WITH CHECK (url <> 'foreign'); CREATE USER tenant PASSWORD \
         'x'; GRANT INSERT ON pages TO tenant";
    database.run(table).await;

    let long = database
        .rows("SELECT string_agg(md5(n::text), '') FROM generate_series(1, 250) n")
        .await
        .remove(0);
    let rows: Vec<_> = (0..)
        .zip(["a", &long, "b", "foreign"])
        .map(|(offset, url)| json("pages", offset, [("url", url.into())]))
        .collect();
    let more = [
        ("errors.tolerance", "all"),
        ("connection.user", "tenant"),
        ("connection.password", "x"),
    ];
    let reply = put(&mut *sink(&settings(&database, &more)).await, &rows)
        .await
        .unwrap();
    assert!(matches!(reply.rejected[..], [(1, _), (3, _)]), "{reply:?}");
    assert_eq!(
        database.rows("SELECT url FROM pages ORDER BY url").await,
        ["a", "b"]
    );
}

async fn an_outer_join_has_nulls(which: Which) {
    let database = Database::new(which).await;
    database
        .run(
            "CREATE TABLE orders (id int not null, customer int); CREATE TABLE customers (customer \
         int, name text not null)",
        )
        .await;
    database
        .run("INSERT INTO customers VALUES (1, 'Ada'); INSERT INTO orders VALUES (1, 1), (2, NULL)")
        .await;

    let query = "SELECT id, name FROM orders LEFT JOIN customers USING (customer)";
    let settings = settings(
        &database,
        &[
            ("mode", "incrementing"),
            ("incrementing.column.name", "id"),
            ("query", query),
        ],
    );

    let records = poll(&mut *source(&settings, &SourceOffsets::new()).await, 2).await;
    assert_eq!(values(&records, "name"), ["Ada", "null"]);
    assert!(
        records[1]
            .record
            .value
            .schema
            .as_ref()
            .unwrap()
            .field("name")
            .unwrap()
            .schema
            .is_optional()
    );
}
on_each!(an_outer_join_has_nulls);
