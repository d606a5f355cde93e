//! A task goes on exactly behind each offset, and snapshots fit between the changes.

use super::{
    Capture, TIMEOUT, Which, all_tables, database, line, lines, namespace, on_each_server, settings,
};
use crate::runner::offsets;
use connect::record::SourceOffsets;
use std::{collections::BTreeMap, time::Instant};

const NOTES: &str = "CREATE TABLE notes (id int PRIMARY KEY, note varchar(20));";

async fn each_offset_in_the_log_resumes_behind_its_record(which: Which) {
    let database = database(which).await;
    database
        .run(&format!("{NOTES} CREATE TABLE other (id int PRIMARY KEY)"))
        .await;

    let more = [
        ("max.batch.size", "1"),
        ("provide.transaction.metadata", "true"),
        ("table.whitelist", "NS.notes"),
    ];
    let settings = settings(&database, &more);
    let mut capture = Capture {
        commits: false,
        ..Capture::new(&settings).await
    };
    database
        .run(
            "BEGIN; INSERT INTO notes VALUES (1, 'a'), (2, 'b'); INSERT INTO other VALUES (1); \
         UPDATE notes SET id = 3 WHERE id = 1; COMMIT",
        )
        .await;

    if which == Which::Postgres {
        // The transaction that begins first commits last, and `COPY` writes its rows at one
        // position.
        let early = database.postgres().await;
        early
            .batch_execute("BEGIN; COPY notes (id) FROM PROGRAM 'seq 4 6'")
            .await
            .unwrap();
        database.run("INSERT INTO notes VALUES (7, 'c')").await;
        early.batch_execute("COMMIT").await.unwrap();
    }

    database.run("INSERT INTO notes VALUES (9, 'end')").await;
    let all = capture
        .until(|record| line(record) == "notes c 9,end")
        .await;
    drop(capture);

    let counts = |records: &[connect::record::SourceRecord]| -> Vec<String> {
        let count = |it: &connect::record::SourceRecord| {
            it.record.value.get("transaction").map(|it| it.to_string())
        };
        records
            .iter()
            .map(|record| format!("{} {:?}", line(record), count(record)))
            .collect()
    };

    let resumable: Vec<_> = (0..all.len() - 1)
        .filter(|index| all[*index].offset.is_some())
        .collect();
    assert!(resumable.len() >= 4, "{:?}", lines(&all));
    for index in resumable {
        let mut capture = Capture {
            commits: false,
            ..Capture::start(&settings, &offsets(&all[..=index])).await
        };
        let rest = capture
            .until(|record| line(record) == "notes c 9,end")
            .await;
        assert_eq!(
            counts(&rest),
            counts(&all[index + 1..]),
            "after {:?}",
            all[index].offset
        );
    }
}
on_each_server!(each_offset_in_the_log_resumes_behind_its_record);

async fn an_interrupted_snapshot_goes_on_after_the_changes_since(which: Which) {
    let database = database(which).await;
    let tables = "CREATE TABLE a (k varchar(9), n int, note varchar(9), PRIMARY KEY (k, n)); CREATE TABLE b (n int);
                  INSERT INTO a VALUES ('it''s', 2, 'old'), ('it''s', 10, 'old'), ('x', 1, 'old'), ('y', 1, 'old'); INSERT INTO b VALUES (1), (2);";
    database.run(tables).await;
    if which == Which::Postgres {
        database.run("ALTER TABLE b REPLICA IDENTITY FULL").await;
    }

    let settings = settings(
        &database,
        &[("max.batch.size", "1"), ("tombstones.on.delete", "false")],
    );
    let mut capture = Capture::new(&settings).await;
    assert_eq!(capture.until_line("a r it's,2,old").await.len(), 1);

    let from = capture.offsets.clone();
    drop(capture);
    database
        .run(
            "DELETE FROM a WHERE n = 2; UPDATE a SET note = 'new' WHERE k = 'x'; INSERT INTO b \
             VALUES (3)",
        )
        .await;

    let mut capture = Capture::start(&settings, &from).await;
    let mut records = capture
        .until(|record| line(record).starts_with("a r"))
        .await;
    database
        .run("UPDATE a SET note = 'later' WHERE k = 'y'")
        .await;
    records.extend(capture.until(|record| line(record).contains("later")).await);
    assert!(line(&records[0]).starts_with("a d it's,2,"));

    let expected = [
        "a u x,1,new",
        "a r it's,10,old",
        "a r x,1,new",
        "a r y,1,old",
        "b r 1",
        "b r 2",
        "b r 3",
        "a u y,1,later",
    ];
    assert_eq!(lines(&records[1..]), expected);

    // A table without a key is sent as a whole.
    assert_eq!(
        records[5..8]
            .iter()
            .map(|record| record.offset.is_some())
            .collect::<Vec<_>>(),
        [false, false, true]
    );
}
on_each_server!(an_interrupted_snapshot_goes_on_after_the_changes_since);

async fn a_signal_starts_a_snapshot_that_survives_restarts_under_changes(which: Which) {
    let database = database(which).await;
    let rows: Vec<_> = (0..60).map(|id| format!("({id}, '0')")).collect();
    let signals = "CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32) NOT NULL, data \
         varchar(2048))";
    database
        .run(&format!(
            "{NOTES} {signals}; INSERT INTO notes VALUES {}",
            rows.join(",")
        ))
        .await;

    let more = [
        ("snapshot.mode", "no_data"),
        ("table.include.list", "NS.notes"),
        ("signal.data.collection", "NS.signals"),
        ("incremental.snapshot.chunk.size", "7"),
        ("max.batch.size", "3"),
    ];

    let settings = settings(&database, &more);
    let mut capture = Capture::new(&settings).await;
    let table = format!("{}.notes", namespace(&database));
    let data = format!(
        r#"{{"data-collections": ["{table}"], "additional-conditions": [{{"data-collection": "{table}", "filter": "id < 50"}}]}}"#
    );
    database
        .run(&format!(
            "INSERT INTO signals VALUES ('0', 'execute-snapshot', 'no JSON'), ('1', \
         'execute-snapshot', '{data}')"
        ))
        .await;

    let mut state = BTreeMap::new();
    let mut reads = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    for round in 1.. {
        database
            .run(&format!(
                "UPDATE notes SET note = '{round}' WHERE id = {}",
                round * 11 % 50
            ))
            .await;
        capture.go_on(deadline).await.unwrap();

        for record in std::mem::take(&mut capture.ahead) {
            let row = record.record.value.get("after").unwrap();
            let [id, note] = ["id", "note"]
                .map(|name| row.get(name).unwrap().to_string().parse::<i32>().unwrap());
            assert!(
                state.insert(id, note).is_none_or(|earlier| earlier <= note),
                "row {id} went back in time"
            );
            reads.extend(line(&record).starts_with("notes r").then_some(id));
        }

        if state.len() == 50 && !format!("{:?}", capture.offsets).contains("incremental") {
            break;
        }
        if round % 5 == 0 {
            capture = Capture::start(&settings, &capture.offsets.clone()).await;
        }
    }

    assert!(
        state.keys().copied().eq(0..50) && reads.is_sorted_by(|a, b| a < b),
        "{reads:?}"
    );
}
on_each_server!(a_signal_starts_a_snapshot_that_survives_restarts_under_changes);

async fn old_changes_keep_the_columns_of_their_time(which: Which) {
    let database = database(which).await;
    database.run(NOTES).await;
    let more = [("snapshot.mode", "never"), ("skipped.operations", "t")];
    let settings = settings(&database, &[all_tables(which), &more].concat());
    let from = Capture::new(&settings).await.offsets;
    let required = if which == Which::Postgres {
        "ALTER note SET NOT NULL"
    } else {
        "MODIFY note varchar(20) NOT NULL"
    };

    for sql in [
        "INSERT INTO notes VALUES (1, NULL)",
        "UPDATE notes SET note = 'a'",
        &format!("ALTER TABLE notes {required}, ADD more int"),
        "INSERT INTO notes VALUES (2, 'b', 3)",
        "CREATE TABLE gone (id int PRIMARY KEY); INSERT INTO gone VALUES (5); DROP TABLE gone",
    ] {
        database.run(sql).await;
    }

    let records = Capture::start(&settings, &from)
        .await
        .until(|record| line(record) == "gone c 5")
        .await;
    assert_eq!(
        lines(&records),
        ["notes c 1,null", "notes u 1,a", "notes c 2,b,3", "gone c 5"]
    );
    assert_eq!(records[3].record.key.to_string(), "Struct{id=5}");

    for value in records.iter().map(|record| &record.record.value) {
        value
            .schema
            .as_ref()
            .unwrap()
            .validate(&value.value)
            .unwrap();
    }
}
on_each_server!(old_changes_keep_the_columns_of_their_time);

async fn a_value_that_does_not_fit_is_a_bad_record(which: Which) {
    let database = database(which).await;
    let (kind, value) = if which == Which::Postgres {
        ("numeric(5,2)", "'NaN'")
    } else {
        ("bigint unsigned", "18446744073709551615")
    };
    database
        .run(&format!("CREATE TABLE t (id int PRIMARY KEY, n {kind})"))
        .await;

    let strict = settings(&database, &[("snapshot.mode", "no_data")]);
    let mut capture = Capture {
        commits: false,
        ..Capture::new(&strict).await
    };
    database
        .run(&format!(
            "INSERT INTO t VALUES (1, NULL), (2, {value}), (3, NULL)"
        ))
        .await;

    let mut error = capture.failure().await;
    assert!(
        error
            .to_string()
            .contains(".t.n` does not fit its field; set ")
            && error.take_record().is_some(),
        "{error}"
    );

    let before = capture.offsets.clone();
    assert_eq!(
        capture.until_line("t c 3,null").await,
        ["t c 1,null", "t c 3,null"]
    );
    drop(capture);

    let lenient = settings(
        &database,
        &[("event.converting.failure.handling.mode", "warn")],
    );
    assert_eq!(
        Capture::start(&lenient, &before)
            .await
            .until_line("t c 3,null")
            .await,
        ["t c 2,null", "t c 3,null"]
    );
}
on_each_server!(a_value_that_does_not_fit_is_a_bad_record);

async fn snapshot_modes_and_heartbeats(which: Which) {
    let database = database(which).await;
    database
        .run(&format!(
            "{NOTES} INSERT INTO notes VALUES (1, 'a'), (2, 'b')"
        ))
        .await;

    let query = format!(
        "snapshot.select.statement.overrides.{}.notes",
        namespace(&database)
    );
    let only = [
        ("snapshot.mode", "initial_only"),
        ("snapshot.select.statement.overrides", "NS.notes"),
        (&query, "SELECT id FROM NS.notes WHERE id > 1"),
    ];
    let mut capture = Capture::start(&settings(&database, &only), &SourceOffsets::new()).await;
    assert_eq!(capture.until_line("notes r 2,null").await.len(), 1);

    let beat = "UPDATE NS.notes SET note = 'beat' WHERE id = 2";
    let always = [
        ("snapshot.mode", "always"),
        ("heartbeat.interval.ms", "60000"),
        ("heartbeat.action.query", beat),
    ];
    let always = settings(&database, &always);
    let mut capture = Capture::new(&always).await;
    assert_eq!(
        capture.until_line("notes u 2,beat").await,
        ["notes r 1,a", "notes r 2,b", "shop -", "notes u 2,beat"]
    );
    capture = Capture::start(&always, &capture.offsets.clone()).await;
    assert_eq!(
        capture.until_line("shop -").await,
        ["notes r 1,a", "notes r 2,beat", "shop -"]
    );
}
on_each_server!(snapshot_modes_and_heartbeats);
