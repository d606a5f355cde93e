use super::{
    database::{Database, Which},
    runner::{check, on_each, put, record, settings, sink, sink_plugin},
};
use connect::record::SinkRecord;
use schema::data::{Data, Decimal, Schema, Value};
use std::sync::{Arc, LazyLock};

static USER: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let fields = Schema::structure()
        .field("id", Schema::int32())
        .field("name", Schema::string().optional());
    fields.build().unwrap().into()
});

fn user(offset: i64, id: i32, name: &str) -> SinkRecord {
    let value = Data::structure(
        Arc::clone(&USER),
        [("id", id.into()), ("name", name.into())],
    )
    .unwrap();
    record("users", offset, Data::new(Schema::int32(), id), value)
}

fn deletion(offset: i64, id: i32) -> SinkRecord {
    record(
        "users",
        offset,
        Data::new(Schema::int32(), id),
        Data::null(),
    )
}

/// Writes records with these settings, and returns the table.
async fn write(database: &Database, more: &[(&str, &str)], records: &[SinkRecord]) -> Vec<String> {
    let mut task = sink(&settings(database, more)).await;
    let reply = put(&mut *task, records).await.unwrap();
    assert!(reply.rejected.is_empty(), "{:?}", reply.rejected);
    database
        .rows("SELECT id, name FROM users ORDER BY id, name")
        .await
}

async fn changes(which: Which) {
    let database = Database::new(which).await;
    let upsert = [
        ("insert.mode", "upsert"),
        ("pk.mode", "record_key"),
        ("pk.fields", "id"),
        ("delete.enabled", "true"),
        ("auto.create", "true"),
    ];
    let records = [
        user(0, 1, "Ada"),
        user(1, 2, "Bob"),
        user(2, 1, "Ann"),
        user(3, 3, "Eve"),
        deletion(4, 3),
        user(5, 4, "x"),
    ];
    assert_eq!(
        write(&database, &upsert, &records).await,
        ["1|Ann", "2|Bob", "4|x"],
        "{which:?}"
    );
    let again = [deletion(6, 1), user(7, 1, "it's; \"quoted\" `text` \\ ?")];
    assert_eq!(
        write(&database, &upsert, &again).await,
        ["1|it's; \"quoted\" `text` \\ ?", "2|Bob", "4|x"]
    );
    let update = [
        ("insert.mode", "update"),
        ("pk.mode", "record_value"),
        ("pk.fields", "id"),
    ];
    let updated = write(
        &database,
        &update,
        &[user(8, 1, "new"), user(9, 9, "nobody")],
    )
    .await;
    assert_eq!(updated, ["1|new", "2|Bob", "4|x"]);

    // A record that comes twice is written once.
    let database = Database::new(which).await;
    let once = [("pk.mode", "kafka"), ("auto.create", "true")];
    for _ in 0..2 {
        assert_eq!(
            write(&database, &once, &[user(0, 1, "Ada"), user(1, 1, "Ada")]).await,
            ["1|Ada", "1|Ada"]
        );
    }
}

test_on!(Postgres, Mariadb, Sqlite: changes);

/// Makes a table with a column of every type, reads it back as text, and adds a column later.
async fn tables(which: Which, expected: &str) {
    let database = Database::new(which).await;
    let schema = |more: bool| {
        let mut schema = Schema::structure()
            .field("a", Schema::int8())
            .field("b", Schema::int64())
            .field("c", Schema::float64())
            .field("d", Schema::boolean())
            .field("e", Schema::string())
            .field("f", Schema::decimal(2))
            .field("g", Schema::date())
            .field("h", Schema::time())
            .field("i", Schema::timestamp())
            .field("j", Schema::bytes().optional());
        if more {
            schema = schema.field("later", Schema::string());
        }
        Arc::new(schema.build().unwrap())
    };

    let row = |more: bool| {
        let mut row = vec![
            Value::Int8(1),
            Value::Int64(2),
            Value::Float64(1.5),
            Value::Boolean(true),
            "x".into(),
            Decimal::new(150, 2).into(),
            Value::Date(1),
            Value::Time(3_600_000),
            Value::Timestamp(1_500),
            Value::Null,
        ];
        row.extend(more.then(|| "new".into()));
        Data::new(schema(more), Value::Struct(row.into()))
    };

    let mut task = sink(&settings(
        &database,
        &[("auto.create", "true"), ("auto.evolve", "true")],
    ))
    .await;
    let records =
        [false, true].map(|more| record("things", i64::from(more), Data::null(), row(more)));
    put(&mut *task, &records).await.unwrap();

    let found = database
        .rows("SELECT a, b, c, d, e, f, g, h, i, j, later FROM things ORDER BY later IS NULL DESC")
        .await;
    assert_eq!(
        found,
        [
            format!("{expected}|NULL|NULL"),
            format!("{expected}|NULL|new")
        ]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn tables_on_postgres() {
    tables(
        Which::Postgres,
        "1|2|1.5|t|x|1.50|1970-01-02|01:00:00|1970-01-01 00:00:01.5",
    )
    .await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn tables_on_mariadb() {
    tables(
        Which::Mariadb,
        "1|2|1.5|1|x|1.50|1970-01-02|01:00:00.000|1970-01-01 00:00:01.500",
    )
    .await;
}

#[tokio::test]
async fn tables_on_sqlite() {
    tables(
        Which::Sqlite,
        "1|2|1.5|1|x|1.5|1970-01-02|01:00:00|1970-01-01 00:00:01.500000",
    )
    .await;
}

/// Other topics have points in their names, and other languages other letters.
async fn names_and_letters(which: Which) {
    let database = Database::new(which).await;
    let quote = if which == Which::Mariadb { '`' } else { '"' };
    let schema = Schema::structure()
        .field("id", Schema::string())
        .field("text", Schema::string());
    let schema = Arc::new(schema.build().unwrap());
    let word = |offset: i64, id: &str, text: &str| {
        let value = Data::structure(
            Arc::clone(&schema),
            [("id", id.into()), ("text", text.into())],
        )
        .unwrap();
        record("eu.shop.words.v1", offset, Data::null(), value)
    };

    let upsert = [
        ("insert.mode", "upsert"),
        ("pk.mode", "record_value"),
        ("pk.fields", "id"),
        ("auto.create", "true"),
        ("auto.evolve", "true"),
    ];

    let records = [
        word(0, "ä", "日本 😀"),
        word(1, "a", "small"),
        word(2, "A", "large"),
    ];
    for (format, table) in [
        ("${topic}", "eu.shop.words.v1"),
        ("copy-`${topic}`", "copy-eu.shop.words.v1"),
    ] {
        let more = [&upsert[..], &[("table.name.format", format)]].concat();
        let mut task = sink(&settings(&database, &more)).await;
        put(&mut *task, &records).await.unwrap();
        let sql = format!("SELECT id, text FROM {quote}{table}{quote} ORDER BY text");
        let mut rows = database.rows(&sql).await;
        rows.sort();
        assert_eq!(
            rows,
            ["A|large", "a|small", "ä|日本 😀"],
            "{which:?} {format}"
        );
    }

    // The table has the character set of the server, and the new column has not.
    database
        .run("CREATE TABLE words (id varchar(9) primary key)")
        .await;

    let more = [&upsert[..], &[("table.name.format", "words")]].concat();
    put(
        &mut *sink(&settings(&database, &more)).await,
        &[word(3, "b", "日本")],
    )
    .await
    .unwrap();
    assert_eq!(
        database.rows("SELECT id, text FROM words").await,
        ["b|日本"]
    );
}

test_on!(Postgres, Mariadb, Sqlite: names_and_letters);

/// A new row must not overwrite another one that has the same value in a unique column beside the
/// key.
async fn unique_columns(which: Which) {
    let database = Database::new(which).await;
    database
        .run("CREATE TABLE users (id integer primary key, name varchar(50) unique)")
        .await;

    let settings = |more: &[(&'static str, &'static str)]| {
        let all = [&[("errors.tolerance", "all"), ("pk.fields", "id")], more].concat();
        settings(&database, &all)
    };
    let mut task = sink(&settings(&[
        ("insert.mode", "upsert"),
        ("pk.mode", "record_value"),
    ]))
    .await;
    let records = [
        user(0, 1, "Ada"),
        user(1, 2, "Bob"),
        user(2, 3, "Ada"),
        user(3, 2, "Ada"),
        user(4, 1, "Ann"),
    ];

    let reply = put(&mut *task, &records).await.unwrap();
    let rejected: Vec<usize> = reply.rejected.iter().map(|(index, _)| *index).collect();
    assert_eq!(rejected, [2, 3], "{which:?} {:?}", reply.rejected);
    assert_eq!(
        database
            .rows("SELECT id, name FROM users ORDER BY id")
            .await,
        ["1|Ann", "2|Bob"],
        "{which:?}"
    );
}

test_on!(Postgres, Mariadb, Sqlite: unique_columns);

/// Every upsert reaches the table, wherever a batch ends, unless the user asks for fewer.
async fn repeated_keys(which: Which) {
    // Long and short runs of different keys.
    let ids = (0..40).chain([1, 1, 2, 1]).chain(0..20);
    let name = |offset| {
        if offset == 41 {
            "bad".to_owned()
        } else {
            format!("v{offset}")
        }
    };

    let records: Vec<_> = ids
        .zip(0..)
        .map(|(id, offset)| user(offset, id, &name(offset)))
        .collect();
    for (is_reduced, expected) in [("false", vec![41]), ("true", vec![])] {
        let database = Database::new(which).await;
        database
            .run(
                "CREATE TABLE users (id integer primary key, name varchar(50) CHECK (name <> \
                 'bad'))",
            )
            .await;

        let upsert = [
            ("insert.mode", "upsert"),
            ("pk.mode", "record_key"),
            ("pk.fields", "id"),
        ];
        let more = [
            ("errors.tolerance", "all"),
            ("use.reduction.buffer", is_reduced),
        ];
        let mut task = sink(&settings(&database, &[&upsert[..], &more].concat())).await;
        let reply = put(&mut *task, &records).await.unwrap();
        assert_eq!(
            reply
                .rejected
                .iter()
                .map(|(index, _)| *index)
                .collect::<Vec<_>>(),
            expected,
            "{which:?}"
        );

        let last: Vec<_> = (0..40)
            .map(|id| format!("{id}|v{}", if id < 20 { 44 + id } else { id }))
            .collect();
        assert_eq!(
            database
                .rows("SELECT id, name FROM users ORDER BY id")
                .await,
            last,
            "{which:?}"
        );
    }
}

test_on!(Postgres, Mariadb, Sqlite: repeated_keys);

/// A trigger refuses one record, and the others are written.
async fn triggers(which: Which, function: &str, trigger: &str) {
    let database = Database::new(which).await;
    database
        .run("CREATE TABLE users (id integer primary key, name varchar(50))")
        .await;
    for sql in [function, trigger]
        .into_iter()
        .filter(|sql| !sql.is_empty())
    {
        database.run(sql).await;
    }

    let mut task = sink(&settings(&database, &[("errors.tolerance", "all")])).await;
    let reply = put(
        &mut *task,
        &[user(0, 1, "Ada"), user(1, 2, "bad"), user(2, 3, "Eve")],
    )
    .await
    .unwrap();
    let [(1, error)] = &reply.rejected[..] else {
        panic!("{which:?} {:?}", reply.rejected)
    };

    assert!(error.to_string().contains("no such name"), "{error}");
    assert_eq!(
        database
            .rows("SELECT id, name FROM users ORDER BY id")
            .await,
        ["1|Ada", "3|Eve"]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn triggers_on_postgres() {
    let function = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no such \
         name'; END $$";
    let trigger = "CREATE TRIGGER names BEFORE INSERT ON users FOR EACH ROW WHEN (NEW.name = 'bad') \
         EXECUTE FUNCTION refuse()";
    triggers(Which::Postgres, function, trigger).await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn triggers_on_mariadb() {
    let trigger = "CREATE TRIGGER names BEFORE INSERT ON users FOR EACH ROW IF NEW.name = 'bad' THEN \
         SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'no such name'; END IF";
    triggers(Which::Mariadb, "", trigger).await;
}

#[tokio::test]
async fn triggers_on_sqlite() {
    let trigger = "CREATE TRIGGER names BEFORE INSERT ON users WHEN NEW.name = 'bad' BEGIN SELECT \
         RAISE(ABORT, 'no such name'); END";
    triggers(Which::Sqlite, "", trigger).await;
}

/// Plain JSON has no schema. The table says what the values are.
async fn schemaless(which: Which) {
    let database = Database::new(which).await;
    database
        .run(
            "CREATE TABLE users (id int primary key, name varchar(50), price decimal(8,2), seen \
         timestamp NULL)",
        )
        .await;
    let json = |id: i64, name: Value| {
        let seen = Value::from("2026-12-23T10:00:00Z");
        Data::schemaless(Value::map([
            ("id", id.into()),
            ("name", name),
            ("price", 1.25.into()),
            ("seen", seen),
        ]))
    };

    let mut task = sink(&settings(&database, &[("errors.tolerance", "all")])).await;
    let records = [
        record("users", 0, Data::null(), json(1, "Ada".into())),
        record(
            "users",
            1,
            Data::null(),
            json(2, Value::map([("first", "Bob")])),
        ),
        record("users", 2, Data::null(), json(1, "again".into())),
        record("users", 3, Data::null(), json(i64::MAX, "large".into())),
        record("users", 4, Data::null(), Data::schemaless("text")),
    ];

    let mut reply = put(&mut *task, &records).await.unwrap();
    // SQLite's columns take any integer.
    reply
        .rejected
        .retain(|(index, _)| which != Which::Sqlite || *index != 3);

    let rejected: Vec<String> = reply
        .rejected
        .iter()
        .map(|(index, error)| format!("{index} {error}"))
        .collect();
    assert!(
        rejected[0].starts_with("2 record 2 of users-0: "),
        "{rejected:?}"
    );
    assert!(
        rejected[0].ends_with("insert.mode=upsert replaces rows that are there"),
        "{rejected:?}"
    );
    if which != Which::Sqlite {
        let expected = "3 record 3 of users-0: field `id`: the value `9223372036854775807` does not fit the \
             type integer";
        assert_eq!(rejected[1], expected);
    }

    assert!(
        rejected
            .last()
            .unwrap()
            .contains("is `text`, not an object"),
        "{rejected:?}"
    );

    let rows = database
        .rows("SELECT id, name, price FROM users WHERE id < 5 ORDER BY id")
        .await;
    assert_eq!(rows, ["1|Ada|1.25", "2|{\"first\":\"Bob\"}|1.25"]);

    let seen = database.rows("SELECT DISTINCT seen FROM users").await;
    assert!(
        seen.len() == 1 && seen[0].starts_with("2026-12-23 10:00:00"),
        "{seen:?}"
    );
}

test_on!(Postgres, Mariadb, Sqlite: schemaless);

/// The task fails at a rejected record, and what comes after it comes again.
#[tokio::test]
async fn after_a_rejected_record_only_a_tolerant_sink_writes() {
    // The worker trims the value, and then commits the whole batch.
    let both = vec!["1|Ada", "2|Bob"];
    for (tolerance, expected) in [
        ("none", vec!["1|Ada"]),
        ("all", both.clone()),
        ("all ", both),
    ] {
        let database = Database::new(Which::Sqlite).await;
        database
            .run("CREATE TABLE users (id integer primary key, name text)")
            .await;

        let mut task = sink(&settings(&database, &[("errors.tolerance", tolerance)])).await;
        let reply = put(
            &mut *task,
            &[user(0, 1, "Ada"), user(1, 1, "again"), user(2, 2, "Bob")],
        )
        .await
        .unwrap();
        let rejected: Vec<usize> = reply.rejected.iter().map(|(index, _)| *index).collect();
        assert_eq!((rejected, tolerance), (vec![1], tolerance));
        assert_eq!(
            database
                .rows("SELECT id, name FROM users ORDER BY id")
                .await,
            expected
        );
    }
}

#[tokio::test]
async fn a_record_with_a_field_more_is_rejected_alone() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run("CREATE TABLE users (id integer primary key, name text)")
        .await;

    let mut task = sink(&settings(&database, &[("errors.tolerance", "all")])).await;
    let more = Data::schemaless(Value::map([
        ("id", Value::from(2)),
        ("shoe", Value::from(43)),
    ]));
    let records = [
        user(0, 1, "Ada"),
        record("users", 1, Data::null(), more),
        user(2, 3, "Bob"),
    ];
    let reply = put(&mut *task, &records).await.unwrap();
    let [(1, error)] = &reply.rejected[..] else {
        panic!("{:?}", reply.rejected)
    };

    let expected = "record 1 of users-0: table `users` has no column for `shoe`; add them";
    assert!(error.to_string().starts_with(expected), "{error}");
    assert_eq!(
        database
            .rows("SELECT id, name FROM users ORDER BY id")
            .await,
        ["1|Ada", "3|Bob"]
    );
}

#[tokio::test]
async fn sqlite_loses_no_digits() {
    let database = Database::new(Which::Sqlite).await;
    let schema = |scale| {
        let schema = Schema::structure()
            .field("price", Schema::decimal(scale))
            .build()
            .unwrap();
        Arc::new(schema)
    };

    let row = |scale, number: &str| {
        let number: Decimal = number.parse().unwrap();
        let number = number.with_scale(scale).unwrap();
        record(
            "prices",
            0,
            Data::null(),
            Data::new(schema(scale), Value::Struct(vec![number.into()].into())),
        )
    };

    let mut task = sink(&settings(&database, &[("auto.create", "true")])).await;
    put(&mut *task, &[row(127, "1.000000000000000001")])
        .await
        .unwrap();
    assert_eq!(
        database.rows("SELECT price FROM prices").await,
        ["1.000000000000000001"]
    );
    database.run("DROP TABLE prices").await;

    let mut task = sink(&settings(&database, &[("auto.create", "true")])).await;
    let reply = put(&mut *task, &[row(2, "123456789012345678.25")])
        .await
        .unwrap();
    let error = reply.rejected[0].1.to_string();
    assert!(
        error.contains("`123456789012345678.25` does not fit the type numeric"),
        "{error}"
    );
}

#[tokio::test]
async fn errors_name_the_next_step() {
    let database = Database::new(Which::Sqlite).await;
    database.run("CREATE TABLE users (id int)").await;
    let refused = async |more: &[(&str, &str)], record: SinkRecord| {
        let mut task = sink(&settings(&database, more)).await;
        put(&mut *task, &[record]).await.unwrap_err().to_string()
    };
    let elsewhere = [("table.name.format", "people")];
    assert_eq!(
        refused(&elsewhere, user(0, 1, "x")).await,
        "there is no table `people`; create it, or set auto.create=true"
    );
    let upsert = [
        ("insert.mode", "upsert"),
        ("pk.mode", "record_value"),
        ("pk.fields", "id"),
        ("fields.whitelist", "id"),
    ];
    assert!(
        refused(&upsert, user(0, 1, "x"))
            .await
            .contains("has no primary key or unique index on `id`")
    );
    let create = [("auto.create", "true"), ("table.name.format", "people")];
    let plain = record(
        "users",
        0,
        Data::null(),
        Data::schemaless(Value::map([("id", 1)])),
    );
    assert!(
        refused(&create, plain)
            .await
            .contains("the records have no schema")
    );

    let found = check(
        &sink_plugin(),
        &settings(&database, &[("topics", "users, people")]),
    )
    .await;
    assert_eq!(
        found,
        ["auto.create: there is no table `people`; create it, or set auto.create=true"]
    );
    let misspelled = [
        ("topics", "users"),
        ("pk.mode", "record_value"),
        ("pk.fields", "idd"),
    ];
    let found = check(&sink_plugin(), &settings(&database, &misspelled)).await;
    assert_eq!(found, ["pk.fields: the table `users` has no column `idd`"]);
    // With auto.create, only the records can tell.
    let connector = sink_plugin()
        .connector
        .create(&settings(&database, &misspelled))
        .unwrap();
    let found = connector.check_record(&user(0, 1, "x")).remove(0);
    let expected = "the record's value has no field `idd`, which pk.fields names";
    assert_eq!(
        (found.key.as_str(), found.message.as_str()),
        ("pk.fields", expected)
    );
}

async fn a_new_table_keeps_similar_keys_apart(which: Which) {
    let database = Database::new(which).await;
    let upsert = [
        ("insert.mode", "upsert"),
        ("pk.mode", "record_value"),
        ("pk.fields", "name"),
        ("auto.create", "true"),
    ];
    let records = [user(0, 1, "a"), user(1, 2, "A"), user(2, 3, "a ")];
    assert_eq!(
        write(&database, &upsert, &records).await,
        ["1|a", "2|A", "3|a "]
    );
}
on_each!(a_new_table_keeps_similar_keys_apart);
