//! Databases that are killed while data flows. Each test prints how many rows were lost, repeated
//! and out of order.

use super::{
    database::{Client, Database},
    runner::{divide, offsets, put, record, settings, sink, source_task},
    server::{Kind, Server},
};
use client::ByteCount;
use connect::record::SourceOffsets;
use schema::data::{Data, Schema, Value};
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

/// Leaked, as tasks of a test outlive its function.
fn server(kind: Kind) -> &'static Server {
    Box::leak(Box::new(Server::start(kind)))
}

/// Kills the server several times, and starts it again.
async fn strike(server: &'static Server, times: u32, every: Duration) {
    for _ in 0..times {
        tokio::time::sleep(every).await;
        tokio::task::spawn_blocking(|| {
            server.kill();
            server.begin();
        })
        .await
        .unwrap();
    }
}

/// Inserts rows in transactions that end in no order, until it is told to stop. Returns how many
/// may have been committed or not.
async fn write_events(
    server: &'static Server,
    database: String,
    writer: u64,
    writing: Arc<AtomicBool>,
) -> u32 {
    let mut number = 0;
    let mut unclear = 0;
    while writing.load(Ordering::Relaxed) {
        let Some(mut client) = Client::connect(server, &database).await else {
            tokio::time::sleep(Duration::from_millis(20)).await;
            continue;
        };
        while writing.load(Ordering::Relaxed) {
            number += 1;
            let insert = format!("INSERT INTO events (writer, number) VALUES ({writer}, {number})");
            let inserted = client.run("BEGIN").await && client.run(&insert).await;
            tokio::time::sleep(Duration::from_millis(writer * 2)).await;
            if !inserted || !client.run("COMMIT").await {
                unclear += 1;
                break;
            }
        }
    }
    unclear
}

/// Four writers commit in no order while the server is killed; the task is replaced once. No
/// committed row may be lost.
async fn a_source_loses_no_row(kind: Kind, number: &str, delay: &str) {
    let server = server(kind);
    let database = Database::on(server).await;
    database
        .run(&format!(
            "CREATE TABLE events (id {number}, writer int not null, number int not null)"
        ))
        .await;
    let Database::Server { name, .. } = &database else {
        unreachable!("it is on a server")
    };
    let writing = Arc::new(AtomicBool::new(true));
    let write = |writer| {
        tokio::spawn(write_events(
            server,
            name.clone(),
            writer,
            Arc::clone(&writing),
        ))
    };
    let writers = [0, 1, 2, 3].map(write);
    let more = [
        ("mode", "incrementing"),
        ("batch.max.rows", "100"),
        ("timestamp.delay.interval.ms", delay),
    ];
    let settings = divide(&settings(&database, &more), 1).await.remove(0);
    let striking = tokio::spawn(strike(server, 3, Duration::from_millis(1_500)));

    let mut stored = SourceOffsets::new();
    let mut seen = Vec::new();
    let mut task = source_task(&settings, &stored).await;
    let mut replaced = false;
    let mut done = false;
    let mut quiet = Instant::now();
    while !done || quiet.elapsed() < Duration::from_secs(3) {
        // A busy machine needs longer for as many rows. Some of them may have come twice.
        if striking.is_finished() && !done && seen.len() > 300 {
            writing.store(false, Ordering::Relaxed);
            (done, quiet) = (true, Instant::now());
        }

        match task.poll(ByteCount::mib(1)).await {
            Ok(records) if records.is_empty() => {}
            Ok(records) => {
                quiet = Instant::now();
                stored.extend(offsets(&records[..records.len().div_ceil(2)]));
                seen.extend(records.iter().map(|record| {
                    record
                        .record
                        .value
                        .get("id")
                        .unwrap()
                        .value
                        .as_i64()
                        .unwrap()
                }));

                if !replaced && seen.len() > 150 {
                    // A worker dies: the next task begins at the last offsets that were committed.
                    replaced = true;
                    task = source_task(&settings, &stored).await;
                }
            }
            Err(error) => assert!(error.is_retriable(), "{error}"),
        }
    }
    let mut unclear = 0;
    for writer in writers {
        unclear += writer.await.unwrap();
    }
    let committed = database.rows("SELECT id FROM events ORDER BY id").await;
    let committed: Vec<i64> = committed.iter().map(|id| id.parse().unwrap()).collect();
    let mut times: HashMap<i64, usize> = HashMap::new();
    seen.iter()
        .for_each(|id| *times.entry(*id).or_default() += 1);
    let lost = committed
        .iter()
        .filter(|id| !times.contains_key(id))
        .count();
    let repeated: usize = times.values().map(|times| times - 1).sum();
    let reordered = seen.windows(2).filter(|pair| pair[1] < pair[0]).count();
    let count = committed.len();
    println!(
        "{count} rows committed, {unclear} unclear; {lost} lost, {repeated} repeated, \
         {reordered} steps back"
    );
    assert!(committed.len() > 200, "too few rows to say anything");
    assert_eq!(lost, 0);
    // Only the change of the task repeats rows: what was read and not committed.
    assert!(repeated <= 100 && reordered <= 1, "{repeated} {reordered}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_source_loses_no_row_when_postgres_is_killed() {
    a_source_loses_no_row(Kind::Postgres, "bigserial primary key", "0").await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_source_loses_no_row_when_mariadb_is_killed() {
    a_source_loses_no_row(Kind::Mariadb, "bigint auto_increment primary key", "1000").await;
}

/// Rows that are named after their records are written exactly once, whatever happens to the
/// server.
async fn a_sink_writes_each_record_once(kind: Kind) {
    const COUNT: i64 = 20_000;
    let server = server(kind);
    let database = Database::on(server).await;
    let schema: Arc<Schema> = Schema::structure()
        .field("number", Schema::int64())
        .build()
        .unwrap()
        .into();
    let more = [
        ("pk.mode", "kafka"),
        ("auto.create", "true"),
        ("batch.size", "200"),
        ("max.retries", "1000"),
    ];
    let mut task = sink(&settings(&database, &more)).await;
    let striking = tokio::spawn(strike(server, 3, Duration::from_millis(300)));
    let mut offset = 0;

    while offset < COUNT || !striking.is_finished() {
        let value =
            |number: i64| Data::new(Arc::clone(&schema), Value::Struct([number.into()].into()));
        let records: Vec<_> = (offset..offset + 1_000)
            .map(|at| record("events", at, Data::null(), value(at)))
            .collect();
        let reply = put(&mut *task, &records).await.unwrap();
        assert!(reply.rejected.is_empty(), "{:?}", reply.rejected);
        offset += 1_000;
    }

    let found = database
        .rows("SELECT count(*), count(DISTINCT number), max(number) FROM events")
        .await;
    println!("{offset} records written; rows, different ones, greatest: {found:?}");
    assert_eq!(found, [format!("{offset}|{offset}|{}", offset - 1)]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_sink_loses_and_repeats_nothing_when_postgres_is_killed() {
    a_sink_writes_each_record_once(Kind::Postgres).await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_sink_loses_and_repeats_nothing_when_mariadb_is_killed() {
    a_sink_writes_each_record_once(Kind::Mariadb).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_sink_gives_up_after_its_retries() {
    let server = server(Kind::Postgres);
    let database = Database::on(server).await;
    database.run("CREATE TABLE events (number bigint)").await;
    let mut task = sink(&settings(&database, &[("max.retries", "2")])).await;
    server.kill();

    let value = Data::schemaless(Value::map([("number", 1)]));
    let records = [record("events", 0, Data::null(), value)];
    for _ in 0..2 {
        assert!(task.put(&records).await.unwrap_err().is_retriable());
    }

    let error = task.put(&records).await.unwrap_err();
    assert!(
        !error.is_retriable() && error.to_string().contains("gave up after 3 attempts"),
        "{error}"
    );
    server.begin();
    put(&mut *task, &records).await.unwrap();
    assert_eq!(database.rows("SELECT count(*) FROM events").await, ["1"]);
}
