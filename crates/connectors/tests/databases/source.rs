use super::{
    database::{Database, Which},
    runner::{
        check, divide, nothing, offsets, poll, put, record, settings, sink, source, source_plugin,
        source_task, values,
    },
    server::{ISSUER, STANDBY, STRANGER},
};
use client::ByteCount;
use connect::{catalogue::TaskPlugin, record::SourceOffsets};
use connect_api::loss::AcceptedLosses;
use mysql_async::prelude::Queryable;
use schema::data::{Data, Value};
use std::time::Duration;

/// Copies two rows of every type, and compares schema and values.
async fn types(which: Which, table: &str, row: &str, schema: &str, values: &str) {
    let database = Database::new(which).await;
    database
        .run(&format!("CREATE TABLE things ({table})"))
        .await;
    database
        .run(&format!("INSERT INTO things VALUES ({row})"))
        .await;

    let settings = settings(&database, &[("mode", "bulk")]);
    let mut task = source(&settings, &SourceOffsets::new()).await;
    let records = poll(&mut *task, 1).await;
    let value = &records[0].record.value;
    let fields = value.schema.as_ref().unwrap().fields().unwrap();
    let fields = fields.iter().map(|field| {
        let kind = field
            .schema
            .name()
            .and_then(|name| name.rsplit('.').next())
            .unwrap_or(field.schema.kind().name());
        format!(
            "{}:{kind}{}",
            field.name,
            if field.schema.is_optional() { "?" } else { "" }
        )
    });
    assert_eq!(fields.collect::<Vec<_>>().join(" "), schema);
    assert_eq!(value.to_string(), format!("Struct{{{values}}}"));
    assert_eq!(
        (&*records[0].record.topic, &records[0].offset),
        ("shop-things", &None)
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn types_of_postgres() {
    types(
        Which::Postgres,
        "a int primary key, b smallint, c bigint, d real, e double precision, f numeric(8,2), g \
         text, h varchar(5) not null, i bytea, j date, k time, l timestamp, m timestamptz, n \
         boolean, o uuid, p jsonb, q numeric, r point, s text[] not null",
        "1, 2, 3, 1.5, 2.5, 12.3, 'x', 'y', '\\x01ff', '2026-12-23', '10:00', '2026-12-23 10:00', '2026-12-23 10:00+01', true, \
         '00000000-0000-0000-0000-00000000000a', '{\"a\": 1}', null, '(1,2)', '{a,b}'",
        "a:INT32 b:INT16? c:INT64? d:FLOAT32? e:FLOAT64? f:Decimal? g:STRING? h:STRING i:BYTES? \
         j:Date? k:Time? l:Timestamp? m:Timestamp? n:BOOLEAN? o:STRING? p:STRING? q:Decimal? \
         r:STRING? s:STRING?",
        "a=1,b=2,c=3,d=1.5,e=2.5,f=12.30,g=x,h=y,i=0x01ff,j=2026-12-23,k=10:00:00.000,l=2026-12-23T10:00:00.000Z,m=2026-12-23T09:00:00.000Z,n=true,o=00000000-0000-0000-0000-00000000000a,p={\"a\": \
         1},r=(1,2),s={a,b}",
    )
    .await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn types_of_mariadb() {
    types(
        Which::Mariadb,
        "a int primary key, b tinyint, c bigint unsigned, d float, e double, f decimal(8,2), g \
         text, h varchar(5) not null, i blob, j date, k time, l datetime(3), m int unsigned, n \
         boolean, o enum('x', 'y')",
        "1, 2, 3, 1.5, 2.5, 12.3, 'x', 'y', x'01ff', '2026-12-23', '10:00', '2026-12-23 \
         10:00:00.5', 4000000000, true, 'y'",
        "a:INT32 b:INT8? c:INT64? d:FLOAT32? e:FLOAT64? f:Decimal? g:STRING? h:STRING i:BYTES? \
         j:Date? k:Time? l:Timestamp? m:INT64? n:INT8? o:STRING?",
        "a=1,b=2,c=3,d=1.5,e=2.5,f=12.30,g=x,h=y,i=0x01ff,j=2026-12-23,k=10:00:00.000,l=2026-12-23T10:00:00.500Z,m=4000000000,n=1,o=y",
    )
    .await;
}

#[tokio::test]
async fn types_of_sqlite() {
    types(
        Which::Sqlite,
        "a integer primary key, b smallint, d real, f decimal(8,2), g text, h varchar(5) not \
         null, i blob, j date, l timestamp, m datetime, n boolean",
        "1, 2, 1.5, 12.3, 'x', 'y', x'01ff', '2026-12-23', '2026-12-23 10:00:00', 1000, 1",
        "a:INT64 b:INT16? d:FLOAT64? f:Decimal? g:STRING? h:STRING i:BYTES? j:Date? l:Timestamp? \
         m:Timestamp? n:BOOLEAN?",
        "a=1,b=2,d=1.5,f=12.30,g=x,h=y,i=0x01ff,j=2026-12-23,l=2026-12-23T10:00:00.000Z,m=1970-01-01T00:00:01.000Z,n=true",
    )
    .await;
}

/// Copies rows in each mode, stops, and goes on with the stored position.
async fn modes(which: Which) {
    let time = if which == Which::Mariadb {
        "datetime(6)"
    } else {
        "timestamp"
    };
    for (mode, offset) in [
        ("incrementing", r#"{"incrementing":3}"#),
        (
            "timestamp",
            r#"{"timestamp":1766484003500,"timestamp_nanos":500000000}"#,
        ),
        (
            "timestamp+incrementing",
            r#"{"incrementing":3,"timestamp":1766484003500,"timestamp_nanos":500000000}"#,
        ),
    ] {
        let database = Database::new(which).await;
        database
            .run(&format!(
                "CREATE TABLE users (id int not null primary key, changed {time} not null)"
            ))
            .await;

        let insert = async |id: u32| {
            database
                .run(&format!(
                    "INSERT INTO users VALUES ({id}, '2025-12-23 10:00:0{id}.5')"
                ))
                .await;
        };

        for id in 1..=3 {
            insert(id).await;
        }
        let columns = [
            ("mode", mode),
            ("incrementing.column.name", "id"),
            ("timestamp.column.name", "changed"),
        ];
        let settings = settings(&database, &columns);
        let mut task = source(&settings, &SourceOffsets::new()).await;
        let records = poll(&mut *task, 3).await;
        assert_eq!(values(&records, "id"), ["1", "2", "3"], "{which:?} {mode}");

        let mut last = records.last().unwrap().offset.clone().unwrap();
        assert_eq!(
            last.remove("mainstem_history").is_some(),
            mode == "incrementing"
        );
        assert_eq!(serde_json::to_string(&last).unwrap(), offset, "{which:?}");
        insert(4).await;
        assert_eq!(
            values(&poll(&mut *task, 1).await, "id"),
            ["4"],
            "{which:?} {mode}"
        );
        insert(5).await;

        let mut next = source(&settings, &offsets(&records)).await;
        assert_eq!(
            values(&poll(&mut *next, 2).await, "id"),
            ["4", "5"],
            "{which:?} {mode}"
        );
        nothing(&mut *next).await;
    }
}

test_on!(Postgres, Mariadb, Sqlite: modes);

/// Another epoch in the offset stands for a restart of the server.
fn offsets_before_a_restart(records: &[connect::record::SourceRecord]) -> SourceOffsets {
    let mut stored = offsets(records);
    for offset in stored.values_mut() {
        let history = offset.get_mut("mainstem_history").unwrap();
        *history = history.as_str().unwrap().replacen(':', ":1", 1).into();
    }
    stored
}

async fn the_counter_of_another_column_shows_no_loss(which: Which) {
    let id = if which == Which::Sqlite {
        "integer PRIMARY KEY AUTOINCREMENT"
    } else {
        "serial PRIMARY KEY"
    };
    let database = Database::new(which).await;
    database
        .run(&format!(
            "CREATE TABLE outbox (id {id}, n int NOT NULL); INSERT INTO outbox (n) VALUES (1), \
             (100)"
        ))
        .await;

    let settings = settings(
        &database,
        &[("mode", "incrementing"), ("incrementing.column.name", "n")],
    );
    let stored = offsets_before_a_restart(
        &poll(&mut *source(&settings, &SourceOffsets::new()).await, 2).await,
    );
    database
        .run("DELETE FROM outbox WHERE n = 100; INSERT INTO outbox (n) VALUES (101)")
        .await;
    assert_eq!(
        values(&poll(&mut *source(&settings, &stored).await, 1).await, "n"),
        ["101"]
    );
}

test_on!(Postgres, Mariadb, Sqlite: the_counter_of_another_column_shows_no_loss);

/// Reads three rows, and changes the table while the task is stopped.
async fn only_numbers_that_are_given_out_again_are_a_loss(which: Which) {
    let id = if which == Which::Sqlite {
        "integer PRIMARY KEY AUTOINCREMENT"
    } else {
        "serial PRIMARY KEY"
    };
    let create = format!("CREATE TABLE outbox (id {id}, n int)");

    for (change, expected) in [
        ("DELETE FROM outbox WHERE id > 1", Some(0)),
        ("DELETE FROM outbox", Some(0)),
        ("UPDATE outbox SET n = 0 WHERE id = 3", Some(1)),
        (&format!("DROP TABLE outbox; {create}"), None),
    ] {
        let database = Database::new(which).await;
        database
            .run(&format!(
                "{create}; INSERT INTO outbox (n) VALUES (1), (2), (3)"
            ))
            .await;

        let settings = settings(
            &database,
            &[("mode", "incrementing"), ("incrementing.column.name", "id")],
        );
        let stored = offsets_before_a_restart(
            &poll(&mut *source(&settings, &SourceOffsets::new()).await, 3).await,
        );
        database
            .run(&format!("{change}; INSERT INTO outbox (n) VALUES (4)"))
            .await;

        let mut task = source(&settings, &stored).await;
        if expected.is_none() {
            let error = task.poll(ByteCount::mib(1)).await.unwrap_err();
            let mut accepted = AcceptedLosses::default();
            accepted.insert(error.loss_id().unwrap());
            task.accept_losses(&accepted);
            task.start(&stored).await.unwrap();
        }

        assert_eq!(values(&poll(&mut *task, 1).await, "n"), ["4"], "{change}");
        assert_eq!(
            task.progress().warnings.len(),
            expected.unwrap_or(0),
            "{change}"
        );
    }
}

test_on!(Postgres, Mariadb, Sqlite: only_numbers_that_are_given_out_again_are_a_loss);

#[tokio::test]
async fn the_counter_of_sqlite_is_found_in_any_case() {
    let database = Database::new(Which::Sqlite).await;
    let create = "CREATE TABLE outbox (Id integer PRIMARY KEY AUTOINCREMENT, n int)";
    database
        .run(&format!(
            "{create}; INSERT INTO outbox (n) VALUES (1), (2), (3)"
        ))
        .await;

    let settings = settings(
        &database,
        &[("mode", "incrementing"), ("incrementing.column.name", "ID")],
    );
    let stored = offsets_before_a_restart(
        &poll(&mut *source(&settings, &SourceOffsets::new()).await, 3).await,
    );

    // Only the counter tells this restore from a deletion.
    database
        .run("DELETE FROM outbox WHERE n > 1; UPDATE sqlite_sequence SET seq = 1")
        .await;

    let error = source(&settings, &stored)
        .await
        .poll(ByteCount::mib(1))
        .await
        .unwrap_err();
    assert!(error.loss_id().is_some(), "{error}");
}

#[tokio::test]
async fn no_offset_lies_between_rows_with_the_same_number() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run("CREATE TABLE t (id int NOT NULL); INSERT INTO t VALUES (1), (2), (2), (3)")
        .await;
    let settings = settings(
        &database,
        &[("mode", "incrementing"), ("incrementing.column.name", "id")],
    );
    let records = poll(&mut *source(&settings, &SourceOffsets::new()).await, 4).await;
    let mut task = source(&settings, &offsets(&records[..2])).await;
    assert_eq!(values(&poll(&mut *task, 3).await, "id"), ["2", "2", "3"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_query_that_fails_only_for_old_rows_goes_on() {
    let database = Database::new(Which::Postgres).await;
    database
        .run("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
        .await;

    let query = ("query", "SELECT id, 1 / n AS share FROM t");
    let settings = settings(
        &database,
        &[
            ("mode", "incrementing"),
            ("incrementing.column.name", "id"),
            query,
        ],
    );

    let mut task = source(&settings, &SourceOffsets::new()).await;
    poll(&mut *task, 1).await;
    database
        .run("UPDATE t SET n = 0; INSERT INTO t VALUES (2, 1)")
        .await;
    assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["2"]);
    assert!(
        task.progress()
            .warnings
            .concat()
            .contains("division by zero")
    );
}

#[tokio::test]
async fn an_offset_without_a_history_stays_until_a_row_is_read() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run("CREATE TABLE t (id integer PRIMARY KEY); INSERT INTO t VALUES (1)")
        .await;

    let settings = settings(
        &database,
        &[("mode", "incrementing"), ("incrementing.column.name", "id")],
    );
    let mut stored = offsets(&poll(&mut *source(&settings, &SourceOffsets::new()).await, 1).await);
    assert!(
        stored
            .values_mut()
            .all(|offset| offset.remove("mainstem_history").is_some())
    );

    let mut task = source(&settings, &stored).await;
    nothing(&mut *task).await;
    assert_eq!(task.take_positions(), SourceOffsets::new());
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn rows_that_commit_late_are_not_missed() {
    for (mode, user) in [
        ("incrementing", "one"),
        ("timestamp", "two"),
        ("timestamp+incrementing", "three"),
    ] {
        let database = Database::new(Which::Postgres).await;
        let table = "CREATE TABLE users (id serial primary key, changed timestamptz not null default \
             now())";
        database.run(table).await;

        // The connector needs no right but to read.
        let grant =
            format!("CREATE ROLE {user} LOGIN PASSWORD 'x'; GRANT SELECT ON users TO {user}");
        database.run(&grant).await;

        let login = [("connection.user", user), ("connection.password", "x")];
        let columns = [
            [("mode", mode), ("timestamp.column.name", "changed")],
            login,
        ]
        .concat();
        let mut task = source(&settings(&database, &columns), &SourceOffsets::new()).await;
        let slow = database.postgres().await;
        slow.batch_execute("BEGIN; INSERT INTO users DEFAULT VALUES")
            .await
            .unwrap();
        database.run("INSERT INTO users DEFAULT VALUES").await;
        nothing(&mut *task).await;
        slow.batch_execute("COMMIT").await.unwrap();
        assert_eq!(
            values(&poll(&mut *task, 2).await, "id"),
            ["1", "2"],
            "{mode}"
        );

        // A transaction that only reads holds back nothing but times, which it may still write.
        slow.batch_execute("BEGIN; SELECT count(*) FROM users")
            .await
            .unwrap();
        database.run("INSERT INTO users DEFAULT VALUES").await;
        if mode == "incrementing" {
            assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["3"]);
        } else {
            nothing(&mut *task).await;
            slow.batch_execute("INSERT INTO users DEFAULT VALUES; COMMIT")
                .await
                .unwrap();
            assert_eq!(
                values(&poll(&mut *task, 2).await, "id"),
                ["4", "3"],
                "{mode}"
            );
        }
    }
}

/// A standby does not see the sessions of its primary.
#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn rows_that_commit_late_are_not_missed_on_a_standby() {
    for mode in ["incrementing", "timestamp+incrementing"] {
        let database = Database::new(Which::Postgres).await;
        let table = "CREATE TABLE users (id serial primary key, changed timestamptz not null default \
             now())";
        database.run(table).await;
        let Database::Server { name, .. } = &database else {
            panic!("it is a server")
        };

        let copy = Database::Server {
            server: &STANDBY,
            name: name.clone(),
        };
        let replayed = async || {
            // What is only inserted may not be sent for a long time. All commits are flushed.
            let here = database
                .rows("SELECT pg_current_wal_flush_lsn()")
                .await
                .remove(0);
            let sql = format!("SELECT pg_last_wal_replay_lsn() >= '{here}'");
            // The database itself may not be there yet.
            let anywhere = Database::Server {
                server: &STANDBY,
                name: "postgres".to_owned(),
            };
            while anywhere.rows(&sql).await != ["t"] {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        replayed().await;

        let columns = [("mode", mode), ("timestamp.column.name", "changed")];
        let mut task = source(&settings(&copy, &columns), &SourceOffsets::new()).await;
        let slow = database.postgres().await;
        slow.batch_execute("BEGIN; INSERT INTO users DEFAULT VALUES")
            .await
            .unwrap();
        for _ in 0..2 {
            database.run("INSERT INTO users DEFAULT VALUES").await;
        }

        replayed().await;
        nothing(&mut *task).await;
        nothing(&mut *task).await;
        slow.batch_execute("COMMIT").await.unwrap();
        assert_eq!(
            values(&poll(&mut *task, 3).await, "id"),
            ["1", "2", "3"],
            "{mode}"
        );

        // A transaction can draw its number long before its first change. The standby learns of it
        // with the next commit.
        slow.batch_execute("BEGIN; SELECT nextval('users_id_seq')")
            .await
            .unwrap();
        database.run("INSERT INTO users DEFAULT VALUES").await;
        replayed().await;

        let late = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            slow.batch_execute("INSERT INTO users VALUES (4)")
                .await
                .unwrap();
            database.run("INSERT INTO users DEFAULT VALUES").await;
            tokio::time::sleep(Duration::from_millis(1500)).await;
            slow.batch_execute("COMMIT").await.unwrap();
        };

        let (records, ()) = tokio::join!(poll(&mut *task, 3), late);
        assert_eq!(values(&records, "id"), ["4", "5", "6"], "{mode}");
    }
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_delay_lets_late_rows_in() {
    use mysql_async::prelude::Queryable;
    let database = Database::new(Which::Mariadb).await;
    database
        .run("CREATE TABLE users (id int primary key auto_increment, name text)")
        .await;

    let delay = [
        ("mode", "incrementing"),
        ("timestamp.delay.interval.ms", "1500"),
    ];
    let mut task = source(&settings(&database, &delay), &SourceOffsets::new()).await;
    let mut slow = database.mariadb().await;
    slow.query_drop("START TRANSACTION").await.unwrap();
    slow.query_drop("INSERT INTO users (name) VALUES ('slow')")
        .await
        .unwrap();
    database
        .run("INSERT INTO users (name) VALUES ('quick')")
        .await;
    nothing(&mut *task).await;
    slow.query_drop("COMMIT").await.unwrap();
    assert_eq!(
        values(&poll(&mut *task, 2).await, "name"),
        ["slow", "quick"]
    );
}

#[tokio::test]
async fn names_without_a_table_are_awaited() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run(
            "CREATE TABLE users (id integer primary key); CREATE VIEW people AS SELECT * FROM \
             users",
        )
        .await;
    database.run("INSERT INTO users VALUES (1)").await;

    let columns = [
        ("mode", "incrementing"),
        ("table.whitelist", "users,orders,people"),
    ];
    let mut task = source(&settings(&database, &columns), &SourceOffsets::new()).await;
    assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["1"]);

    let expected =
        "the table `orders`, which does not exist; VIEW in table.types, as `people` is one";
    assert_eq!(task.waits_for().as_deref(), Some(expected));
    database
        .run("CREATE TABLE orders (id integer primary key)")
        .await;

    let columns = [
        ("mode", "incrementing"),
        ("table.whitelist", "users,orders"),
    ];
    let task = source(&settings(&database, &columns), &SourceOffsets::new()).await;
    assert_eq!(task.waits_for(), None);
}

/// Without a delay, a source reads the newest row at once. More rows with its time can come until
/// the second is over.
#[tokio::test]
async fn a_second_ends_before_its_rows_are_read() {
    const COUNT: usize = 30;
    let database = Database::new(Which::Sqlite).await;
    database
        .run("CREATE TABLE users (id integer primary key, changed text not null)")
        .await;

    let columns = [
        ("mode", "timestamp"),
        ("timestamp.column.name", "changed"),
        ("timestamp.delay.interval.ms", "0"),
        ("poll.interval.ms", "20"),
    ];
    let mut task = source(&settings(&database, &columns), &SourceOffsets::new()).await;
    let writing = async {
        for id in 0..COUNT {
            database
                .run(&format!("INSERT INTO users VALUES ({id}, datetime('now'))"))
                .await;
            tokio::time::sleep(Duration::from_millis(60)).await;
        }
    };

    let (records, ()) = tokio::join!(poll(&mut *task, COUNT), writing);
    let expected: Vec<String> = (0..COUNT).map(|id| id.to_string()).collect();
    assert_eq!(values(&records, "id"), expected);
}

#[tokio::test]
async fn rows_with_the_same_time_are_not_separated() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run("CREATE TABLE users (id integer primary key, changed text not null)")
        .await;
    for (id, second) in [(1, 1), (2, 2), (3, 2), (4, 2), (5, 3)] {
        database
            .run(&format!(
                "INSERT INTO users VALUES ({id}, '2025-12-23 10:00:0{second}')"
            ))
            .await;
    }

    let columns = [
        ("mode", "timestamp"),
        ("timestamp.column.name", "changed"),
        ("batch.max.rows", "3"),
    ];
    let settings = settings(&database, &columns);
    let mut task = source(&settings, &SourceOffsets::new()).await;
    let records = poll(&mut *task, 3).await;
    let has_offset: Vec<bool> = records
        .iter()
        .map(|record| record.offset.is_some())
        .collect();
    assert_eq!(
        (values(&records, "id"), has_offset),
        (
            ["1", "2", "3"].map(str::to_owned).into(),
            vec![true, false, false]
        )
    );

    let mut next = source(&settings, &offsets(&records)).await;
    assert_eq!(
        values(&poll(&mut *next, 4).await, "id"),
        ["2", "3", "4", "5"]
    );
}

#[tokio::test]
async fn a_row_that_no_record_can_hold_is_not_passed() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run("CREATE TABLE prices (id integer primary key, price real not null)")
        .await;
    database
        .run("INSERT INTO prices VALUES (1, 1.5), (2, 'cheap'), (3, 3.5)")
        .await;

    let settings = settings(
        &database,
        &[("mode", "incrementing"), ("incrementing.column.name", "id")],
    );
    let mut from = SourceOffsets::new();

    // A task that starts again after the failure meets the row again.
    for expected in [&["1"][..], &[]] {
        let mut task = source(&settings, &from).await;
        let mut records = Vec::new();
        let error = loop {
            match task.poll(ByteCount::mib(1)).await {
                Ok(more) => records.extend(more),
                Err(error) => break error,
            }
        };
        assert_eq!(values(&records, "id"), expected);
        assert!(
            error.to_string().contains("the row with the number 2"),
            "{error}"
        );
        from.extend(offsets(&records));

        // A worker that may skip the row polls again.
        assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["3"]);
    }
}

#[tokio::test]
async fn rows_from_the_future_wait_for_their_time() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run("CREATE TABLE users (id integer primary key, changed timestamp not null)")
        .await;
    database
        .run("INSERT INTO users VALUES (1, '2025-12-23 10:00:00'), (2, '9000-01-01 00:00:00')")
        .await;

    let columns = [("mode", "timestamp"), ("timestamp.column.name", "changed")];
    let mut task = source(&settings(&database, &columns), &SourceOffsets::new()).await;
    assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["1"]);
    database
        .run("INSERT INTO users VALUES (3, '2025-12-23 10:00:01')")
        .await;
    assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["3"]);
    nothing(&mut *task).await;

    let awaited = task.waits_for().unwrap();
    assert!(
        awaited.contains("table `users`, 9000-01-01 00:00:00") && awaited.contains("db.timezone"),
        "{awaited}"
    );
    database.run("DELETE FROM users WHERE id = 2").await;
    nothing(&mut *task).await;
    assert_eq!(task.waits_for(), None);
}

#[tokio::test]
async fn what_is_only_shown_is_read_once() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run(
            "CREATE TABLE users (id integer primary key); CREATE TABLE empty (id integer primary \
             key)",
        )
        .await;
    database.run("INSERT INTO users VALUES (1), (2)").await;
    for mode in ["bulk", "incrementing"] {
        let delay = [
            ("mode", mode),
            ("poll.interval.ms", "0"),
            ("timestamp.delay.interval.ms", "60000"),
        ];
        let tasks = divide(&settings(&database, &delay), 1).await;
        let plugin = source_plugin();
        let TaskPlugin::Source(create) = &plugin.task else {
            panic!("it is a source")
        };

        let mut task = create(&plugin.connector.definition.parse(&tasks[0]).unwrap()).unwrap();
        task.will_be_shown();
        task.start(&SourceOffsets::new()).await.unwrap();
        let mut records = Vec::new();
        while !task.is_at_end() {
            records.extend(task.poll(ByteCount::mib(1)).await.unwrap());
        }
        assert_eq!(values(&records, "id"), ["1", "2"], "{mode}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn times_without_end_and_before_christ_are_copied() {
    let database = Database::new(Which::Postgres).await;
    let columns = "id int primary key, since timestamp, until timestamptz, day date";
    database
        .run(&format!(
            "CREATE TABLE contracts ({columns}); CREATE TABLE copies ({columns})"
        ))
        .await;
    database
        .run("INSERT INTO contracts VALUES (1, '-infinity', 'infinity', 'infinity')")
        .await;
    database
        .run(
            "INSERT INTO contracts VALUES (2, '0044-03-15 BC', '12000-01-01 UTC', '0044-03-15 BC')",
        )
        .await;

    let more = [
        ("mode", "bulk"),
        ("table.whitelist", "contracts"),
        ("db.timezone", "Europe/Berlin"),
    ];
    let records = poll(
        &mut *source(&settings(&database, &more), &SourceOffsets::new()).await,
        2,
    )
    .await;
    let copy = |index: usize| {
        let value = records[index].record.value.clone();
        record("copies", i64::try_from(index).unwrap(), Data::null(), value)
    };
    put(
        &mut *sink(&settings(&database, &[("db.timezone", "Europe/Berlin")])).await,
        &[copy(0), copy(1)],
    )
    .await
    .unwrap();

    let rows = database
        .rows("SELECT id, since, until AT TIME ZONE 'UTC', day FROM copies ORDER BY id")
        .await;
    let late = "2|0044-03-15 00:00:00 BC|12000-01-01 00:00:00|0044-03-15 BC";
    assert_eq!(rows, ["1|-infinity|infinity|infinity", late]);
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn days_that_are_none_become_what_the_address_says() {
    let database = Database::new(Which::Mariadb).await;
    database
        .run("CREATE TABLE visits (id int primary key, day datetime not null)")
        .await;

    // Only an old table or a lenient server has such days.
    let mut connection = database.mariadb().await;
    connection.query_drop("SET sql_mode = ''").await.unwrap();
    connection
        .query_drop("INSERT INTO visits VALUES (1, '0000-00-00')")
        .await
        .unwrap();

    let copy = async |behavior: &str| {
        let mut settings = settings(&database, &[("mode", "bulk")]);
        let address = format!(
            "{}?zeroDateTimeBehavior={behavior}",
            settings["connection.url"]
        );
        settings.insert("connection.url".to_owned(), address);
        let polled = source(&settings, &SourceOffsets::new())
            .await
            .poll(ByteCount::mib(1))
            .await;
        polled
            .map(|records| records[0].record.value.to_string())
            .map_err(|error| error.to_string())
    };
    assert_eq!(copy("CONVERT_TO_NULL").await.unwrap(), "Struct{id=1}");
    assert_eq!(copy("convertToNull").await.unwrap(), "Struct{id=1}");
    assert_eq!(
        copy("round").await.unwrap(),
        "Struct{id=1,day=0001-01-01T00:00:00.000Z}"
    );
    assert!(copy("exception").await.unwrap_err().contains("0000-00-00"));
}

#[tokio::test]
async fn queries_have_their_own_conditions() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run("CREATE TABLE users (id integer primary key, name text)")
        .await;
    database
        .run("INSERT INTO users VALUES (1, 'ada'), (2, 'bob'), (3, 'ann')")
        .await;

    let query = "SELECT id, upper(name) AS name FROM users WHERE name LIKE 'a%'";
    let mode = [
        ("query", query),
        ("mode", "incrementing"),
        ("incrementing.column.name", "id"),
        ("query.suffix", "LIMIT 1"),
    ];
    let mut task = source(&settings(&database, &mode), &SourceOffsets::new()).await;
    let records = poll(&mut *task, 2).await;
    assert_eq!(values(&records, "name"), ["ADA", "ANN"]);
    assert_eq!(&*records[0].record.topic, "shop-");
    assert_eq!(records[0].partition["query"], "query");
}

#[tokio::test]
async fn tables_are_divided_among_tasks() {
    let database = Database::new(Which::Sqlite).await;
    for name in ["a", "b", "c", "d", "e"] {
        database
            .run(&format!(
                "CREATE TABLE {name} (id integer primary key); INSERT INTO {name} DEFAULT VALUES"
            ))
            .await;
    }
    let settings = settings(
        &database,
        &[
            ("mode", "incrementing"),
            ("table.blacklist", "c"),
            ("table.poll.interval.ms", "20"),
        ],
    );
    let tasks = divide(&settings, 3).await;
    let tables: Vec<&str> = tasks.iter().map(|task| task["tables"].as_str()).collect();
    assert_eq!(tables, [r#""a","b""#, r#""d""#, r#""e""#]);
    let mut task = source_task(&tasks[0], &SourceOffsets::new()).await;
    let mut topics: Vec<String> = poll(&mut *task, 2)
        .await
        .iter()
        .map(|record| record.record.topic.to_string())
        .collect();
    topics.sort();
    assert_eq!(topics, ["shop-a", "shop-b"]);

    let mut connector = source_plugin().connector.create(&settings).unwrap();
    assert_eq!(connector.tasks(9).await.unwrap().len(), 4);
    database
        .run("CREATE TABLE f (id integer primary key)")
        .await;
    connector.changed().await.unwrap();
    assert_eq!(connector.tasks(9).await.unwrap().len(), 5);
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn settings_are_tried_on_postgres() {
    let database = Database::new(Which::Postgres).await;
    database
        .run("CREATE TABLE users (id int, changed timestamp, name text not null)")
        .await;

    let found = async |more: &[(&str, &str)]| {
        check(&source_plugin(), &settings(&database, more))
            .await
            .join("\n")
    };
    assert_eq!(found(&[("mode", "bulk")]).await, "");

    let id = [("mode", "incrementing"), ("incrementing.column.name", "id")];
    assert!(
        found(&id)
            .await
            .contains("public.users` has rows that would be missed if `id` is null")
    );

    let text = [
        ("mode", "incrementing"),
        ("incrementing.column.name", "name"),
    ];
    let found_text = found(&text).await;
    assert!(
        found_text.starts_with("incrementing.column.name: ")
            && found_text.contains("whole numbers"),
        "{found_text}"
    );
    assert!(
        found(&[("mode", "bulk"), ("table.whitelist", "user")])
            .await
            .contains("did you mean users?")
    );
    assert!(
        found(&[("mode", "bulk"), ("table.whitelist", "USERS")])
            .await
            .contains("did you mean users?")
    );
    database
        .run("CREATE VIEW names AS SELECT name FROM users")
        .await;

    let view = found(&[("mode", "bulk"), ("table.whitelist", "names")]).await;
    assert_eq!(
        view,
        "table.types: `names` is a VIEW; add VIEW to table.types"
    );
    assert!(
        found(&[("mode", "bulk"), ("query", "SELECT * FROM nowhere")])
            .await
            .contains(r#"relation "nowhere" does not exist"#)
    );

    let wrong = found(&[("mode", "bulk"), ("connection.password", "wr0ng-secret")]).await;
    assert!(
        wrong.starts_with("connection.user: ") && !wrong.contains("wr0ng"),
        "{wrong}"
    );
}

#[tokio::test]
async fn decimals_of_any_length_keep_their_digits() {
    let database = Database::new(Which::Sqlite).await;
    database.run("CREATE TABLE things (price numeric)").await;
    database.run("INSERT INTO things VALUES ('1.5')").await;
    let mut task = source(
        &settings(&database, &[("mode", "bulk")]),
        &SourceOffsets::new(),
    )
    .await;
    let records = poll(&mut *task, 1).await;

    let Some(Value::Decimal(price)) = records[0]
        .record
        .value
        .get("price")
        .map(|price| price.value.clone())
    else {
        panic!("it is a decimal")
    };
    assert_eq!((price.scale(), price.to_f64()), (127, 1.5));
}

/// Connects with these options to a server whose certificate is for `localhost`.
async fn tls(which: Which, cases: &[(&str, &str, bool)]) {
    let database = Database::new(which).await;
    let Database::Server { server, name } = &database else {
        unreachable!("it is on a server")
    };

    for (host, options, expected) in cases {
        let issuer = server.file(ISSUER);
        let stranger = server.file(STRANGER);
        let options = options
            .replace("ISSUER", issuer.to_str().unwrap())
            .replace("STRANGER", stranger.to_str().unwrap());
        let url = format!(
            "{}?{options}",
            server.direct_address(name).replace("127.0.0.1", host)
        );
        let found = check(
            &source_plugin(),
            &settings(&database, &[("mode", "bulk"), ("connection.url", &url)]),
        )
        .await;
        assert_eq!(found.is_empty(), *expected, "{url}: {found:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn tls_on_postgres() {
    let cases = [
        ("127.0.0.1", "sslmode=disable", true),
        ("127.0.0.1", "sslmode=require", true),
        ("127.0.0.1", "sslmode=require&sslrootcert=ISSUER", true),
        ("127.0.0.1", "sslmode=require&sslrootcert=STRANGER", false),
        ("127.0.0.1", "sslrootcert=STRANGER", false),
        ("localhost", "sslrootcert=system", false),
        ("127.0.0.1", "sslmode=verify-ca&sslrootcert=ISSUER", true),
        ("127.0.0.1", "sslmode=verify-ca&sslrootcert=STRANGER", false),
        ("127.0.0.1", "sslmode=verify-full&sslrootcert=ISSUER", false),
        ("localhost", "sslmode=verify-full&sslrootcert=ISSUER", true),
        ("localhost", "ssl=true&sslrootcert=ISSUER", true),
        ("localhost", "ssl=true", false),
        ("localhost", "sslmode=sometimes", false),
        (
            "127.0.0.1",
            "sslmode=disable&channel_binding=require",
            false,
        ),
    ];
    tls(Which::Postgres, &cases).await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn tls_on_mariadb() {
    let cases = [
        ("127.0.0.1", "sslMode=DISABLED", true),
        (
            "127.0.0.1",
            "requireSSL=true&verifyServerCertificate=false",
            true,
        ),
        ("localhost", "useSsl=true", false),
        ("localhost", "serverSslCert=STRANGER", false),
        ("localhost", "useSsl=true&serverSslCert=ISSUER", true),
        ("127.0.0.1", "useSsl=true&trustServerCertificate=true", true),
        ("localhost", "sslMode=VERIFY_CA&serverSslCert=ISSUER", true),
        (
            "localhost",
            "sslMode=VERIFY_CA&serverSslCert=STRANGER",
            false,
        ),
        (
            "127.0.0.1",
            "sslMode=VERIFY_IDENTITY&serverSslCert=ISSUER",
            false,
        ),
        (
            "localhost",
            "sslMode=VERIFY_IDENTITY&serverSslCert=ISSUER",
            true,
        ),
        ("localhost", "sslMode=VERIFY_IDENTITY", false),
        ("127.0.0.1", "ssl-mode=REQUIRED", true),
        ("localhost", "ssl-mode=VERIFY_IDENTITY", false),
        ("localhost", "sslaccept=strict", false),
        ("127.0.0.1", "sslmode=require", true),
        ("localhost", r#"ssl={"rejectUnauthorized":true}"#, false),
        ("localhost", r#"ssl={"rejectUnauthorized":false}"#, true),
        ("localhost", "sslaccept=strict&serverSslCert=ISSUER", true),
    ];
    tls(Which::Mariadb, &cases).await;
}
