//! The position of a source passes no row that was not read, and nothing holds a source back
//! without need.

use super::{
    database::{Database, Which},
    runner::{nothing, on_each, poll, settings, source, until, values},
};
use client::ByteCount;
use connect::record::SourceOffsets;

const BY_TIME: [(&str, &str); 2] = [("mode", "timestamp"), ("timestamp.column.name", "changed")];

async fn a_limit_cuts_no_time(which: Which) {
    let database = Database::new(which).await;
    let rows: Vec<_> = (0..25)
        .map(|id| format!("({id}, '2024-05-01 12:00:0{}')", id / 7))
        .collect();
    database
        .run("CREATE TABLE users (id int, changed timestamp not null)")
        .await;
    database
        .run(&format!("INSERT INTO users VALUES {}", rows.join(",")))
        .await;

    let settings = settings(
        &database,
        &[&BY_TIME[..], &[("query.suffix", "LIMIT 10")]].concat(),
    );
    let mut task = source(&settings, &SourceOffsets::new()).await;
    let mut records = poll(&mut *task, 1).await;
    assert_eq!(records.len(), 14, "the limit and the rest of its second");
    records.extend(poll(&mut *task, 11).await);

    let mut ids: Vec<u32> = values(&records, "id")
        .iter()
        .map(|id| id.parse().unwrap())
        .collect();
    ids.sort_unstable();
    assert_eq!(ids, (0..25).collect::<Vec<_>>());
}
on_each!(a_limit_cuts_no_time);

async fn the_first_now_is_stored(which: Which) {
    let database = Database::new(which).await;
    let (kind, now) = match which {
        Which::Postgres => ("timestamptz", "now()"),
        Which::Mariadb => ("timestamp(6)", "now(6)"),
        Which::Sqlite => ("timestamp", "strftime('%Y-%m-%d %H:%M:%f', 'now')"),
    };
    database
        .run(&format!(
            "CREATE TABLE users (id int, changed {kind} not null)"
        ))
        .await;
    database
        .run("INSERT INTO users VALUES (0, '2024-05-01 12:00:00')")
        .await;

    let settings = settings(
        &database,
        &[&BY_TIME[..], &[("timestamp.initial", "-1")]].concat(),
    );
    let mut first = source(&settings, &SourceOffsets::new()).await;
    let mut stored = SourceOffsets::new();
    until(async || {
        nothing(&mut *first).await;
        stored.extend(first.take_positions());
        !stored.is_empty()
    })
    .await;
    nothing(&mut *first).await;
    database
        .run(&format!("INSERT INTO users VALUES (1, {now})"))
        .await;
    assert_eq!(
        values(&poll(&mut *source(&settings, &stored).await, 1).await, "id"),
        ["1"]
    );
}
on_each!(the_first_now_is_stored);

async fn rows_with_a_date_wait_for_the_end_of_their_day(which: Which) {
    let database = Database::new(which).await;
    database
        .run("CREATE TABLE users (id int, changed date not null)")
        .await;

    // The test must not meet midnight.
    let is_noon =
        |zone: &&str| (6..18).contains(&jiff::Timestamp::now().in_tz(zone).unwrap().hour());
    let zone = ["UTC", "Etc/GMT-12"]
        .into_iter()
        .find(is_noon)
        .unwrap_or("UTC");
    let today = jiff::Timestamp::now().in_tz(zone).unwrap().date();
    database
        .run(&format!(
            "INSERT INTO users VALUES (1, '{}'), (2, '{today}')",
            today.yesterday().unwrap()
        ))
        .await;

    let settings = settings(
        &database,
        &[&BY_TIME[..], &[("db.timezone", zone)]].concat(),
    );
    let mut task = source(&settings, &SourceOffsets::new()).await;
    assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["1"]);
    nothing(&mut *task).await;
    assert!(
        task.waits_for()
            .unwrap()
            .starts_with(&format!("the end of the day {today}"))
    );
}
on_each!(rows_with_a_date_wait_for_the_end_of_their_day);

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_sequence_whose_numbers_come_out_of_order_is_refused() {
    let database = Database::new(Which::Postgres).await;
    database
        .run(r#"CREATE TABLE "Users" ("Id" int GENERATED ALWAYS AS IDENTITY (CACHE 20))"#)
        .await;
    database.run(r#"INSERT INTO "Users" DEFAULT VALUES"#).await;

    let mut task = source(
        &settings(&database, &[("mode", "incrementing")]),
        &SourceOffsets::new(),
    )
    .await;
    let remedy = r#"ALTER SEQUENCE "Users_Id_seq" CACHE 1"#;
    let error = loop {
        match task.poll(ByteCount::mib(1)).await {
            Ok(records) => assert!(records.is_empty()),
            Err(error) => break error,
        }
    };
    assert!(error.to_string().contains(remedy), "{error}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn tables_that_cannot_be_read_stop_no_others() {
    let database = Database::new(Which::Postgres).await;
    let tables = r#"CREATE TABLE "a b" (id serial); CREATE TABLE bare (name text); CREATE TABLE closed (id serial); CREATE TABLE open (id serial)"#;
    database.run(tables).await;
    database
        .run(r#"CREATE USER guest PASSWORD 'x'; GRANT SELECT ON "a b", bare, open TO guest"#)
        .await;
    database
        .run("INSERT INTO closed VALUES (1); INSERT INTO open VALUES (2)")
        .await;
    let guest = [
        ("mode", "incrementing"),
        ("connection.user", "guest"),
        ("connection.password", "x"),
    ];
    let mut task = source(&settings(&database, &guest), &SourceOffsets::new()).await;
    assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["2"]);
    let status = task.waits_for().unwrap();
    for reason in [
        "a b`, which cannot be read: its name",
        "bare`, which cannot be read: it has no column",
        "permission denied for table closed",
    ] {
        assert!(status.contains(reason), "{status}");
    }

    let mut stuck = source(
        &settings(
            &database,
            &[&guest[..], &[("table.whitelist", "closed")]].concat(),
        ),
        &SourceOffsets::new(),
    )
    .await;
    until(async || {
        stuck
            .poll(ByteCount::mib(1))
            .await
            .is_err_and(|error| !error.is_retriable())
    })
    .await;
    database.run("GRANT SELECT ON closed TO guest").await;
    assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["1"]);
    assert!(!task.waits_for().unwrap().contains("closed"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn an_open_query_of_a_source_holds_nothing_back_and_ends_with_a_pause() {
    let database = Database::new(Which::Postgres).await;
    database
        .run("CREATE TABLE big (id serial); INSERT INTO big SELECT generate_series(1, 5000)")
        .await;
    database
        .run(
            "CREATE TABLE users (id int, changed timestamptz not null default now()); INSERT INTO \
         users VALUES (1)",
        )
        .await;

    let more = [
        ("mode", "incrementing"),
        ("table.whitelist", "big"),
        ("batch.max.rows", "700"),
    ];
    let mut slow = source(&settings(&database, &more), &SourceOffsets::new()).await;
    let mut records = poll(&mut *slow, 1).await;
    let locks = "SELECT pid FROM pg_locks JOIN pg_database d ON d.oid = database WHERE relation = \
         'big'::regclass AND datname = current_database()";
    assert_eq!(database.rows(locks).await.len(), 1);

    let other = settings(
        &database,
        &[&BY_TIME[..], &[("table.whitelist", "users")]].concat(),
    );
    assert_eq!(
        values(
            &poll(&mut *source(&other, &SourceOffsets::new()).await, 1).await,
            "id"
        ),
        ["1"]
    );
    slow.paused();
    until(async || database.rows(locks).await.is_empty()).await;
    records.extend(poll(&mut *slow, 4300).await);
    assert_eq!(
        values(&records, "id"),
        (1..=5000).map(|id| id.to_string()).collect::<Vec<_>>()
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn ids_wait_only_for_transactions_on_their_table_or_sequence() {
    let database = Database::new(Which::Postgres).await;
    database
        .run("CREATE SEQUENCE ids; CREATE TABLE other (id serial)")
        .await;
    database
        .run(
            "CREATE TABLE a (id int not null default nextval('ids')); CREATE TABLE b (id int \
         generated by default as identity)",
        )
        .await;

    let unrelated = database.postgres().await;
    let slow = database.postgres().await;
    unrelated
        .batch_execute("BEGIN; INSERT INTO other DEFAULT VALUES")
        .await
        .unwrap();

    for (table, sequence) in [("a", "ids"), ("b", "b_id_seq")] {
        let more = [("mode", "incrementing"), ("table.whitelist", table)];
        let mut task = source(&settings(&database, &more), &SourceOffsets::new()).await;
        slow.batch_execute(&format!("BEGIN; SELECT nextval('{sequence}')"))
            .await
            .unwrap();
        database
            .run(&format!("INSERT INTO {table} DEFAULT VALUES"))
            .await;
        nothing(&mut *task).await;
        slow.batch_execute(&format!("INSERT INTO {table} VALUES (1); COMMIT"))
            .await
            .unwrap();
        assert_eq!(values(&poll(&mut *task, 2).await, "id"), ["1", "2"]);
    }
}
