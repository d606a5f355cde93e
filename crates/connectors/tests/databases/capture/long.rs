//! Workers of the program in `MAINSTEM_BINARY` and their database are killed under a write load.
//! `cargo xtask interop capture-crashes` runs it.

use super::{
    Which, namespace, pairs, parts, settings,
    sink::{DEBEZIUM, sink_settings},
    start,
};
use crate::{
    database::{Client, Database},
    server::Kind,
};
use connect::config_def::Settings;
use std::{
    fs,
    path::Path,
    process::{Child, Command},
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};
use testkit::TestBroker;
use tokio::time::sleep;
use web::{Method, Url};

const ROWS: usize = 5000;
const TIMEOUT: Duration = Duration::from_secs(180);

const WORKER: &str = "group.id=capture
exactly.once.source.support=enabled
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
config.storage.topic=configs
offset.storage.topic=offsets
status.storage.topic=statuses
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
offset.storage.partitions=1
session.timeout.ms=2000
heartbeat.interval.ms=300
consumer.session.timeout.ms=2000
consumer.heartbeat.interval.ms=300
consumer.isolation.level=read_committed
scheduled.rebalance.max.delay.ms=0
offset.flush.interval.ms=300
";

struct Worker(Child, Url);

impl Worker {
    fn start(broker: &TestBroker, folder: &Path) -> Self {
        let url = format!("http://127.0.0.1:{}", testkit::free_port());
        let file = folder.join("worker.properties");
        fs::write(
            &file,
            format!(
                "{WORKER}bootstrap.servers={}\nlisteners={url}\n",
                broker.address()
            ),
        )
        .unwrap();

        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(folder.join("log"))
            .unwrap();
        let mut command =
            Command::new(std::env::var_os("MAINSTEM_BINARY").expect("the suite names the program"));
        command
            .args(["connect", "run"])
            .arg(file)
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        Self(command.spawn().unwrap(), Url::parse(&url).unwrap())
    }

    async fn put(&self, name: &str, mut settings: Settings) {
        settings.extend(pairs(&[("name", name)]));
        let path = format!("/connectors/{name}/config");
        let body = serde_json::to_string(&settings).unwrap();
        let started = Instant::now();
        loop {
            let response = web::Client::new()
                .request(Method::PUT, &self.1, &path)
                .json(body.clone())
                .send()
                .await;
            match response.map(|response| (response.status.as_u16(), response.text())) {
                Ok((200 | 201, _)) => return,
                Ok((400, text)) => panic!("{text}"),
                other => assert!(started.elapsed() < TIMEOUT, "{other:?}"),
            }
            sleep(Duration::from_millis(200)).await;
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Changes rows all over the table. Each change gives its row a new version.
async fn write(source: &Database, is_done: &AtomicBool) {
    let (server, name) = parts(source);
    let mut step = 0;
    while !is_done.load(Ordering::Relaxed) {
        let mut client = Client::connect(server, name).await;
        while let Some(connected) = client.as_mut().filter(|_| !is_done.load(Ordering::Relaxed)) {
            step += 1;
            let [first, second, third] = [7919, 104_729, 31].map(|factor| step * factor % ROWS);
            let sql = format!(
                "BEGIN; UPDATE items SET version = {step} WHERE id BETWEEN {first} AND {first} + 4; DELETE FROM items WHERE id = {second};
                 UPDATE items SET id = {}, version = -{step} WHERE id = {third}; INSERT INTO items VALUES ({}, {step}); COMMIT",
                ROWS + 2 * step + 9,
                ROWS + 2 * step + 10
            );
            if !connected.run(&sql).await {
                client = None;
            }
            sleep(Duration::from_millis(30)).await;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

async fn the_copy_ends_equal(kind: Kind) {
    let source = Database::on(Box::leak(Box::new(start(kind)))).await;
    let server = parts(&source).0;
    let target = Database::new(Which::Postgres).await;
    let rows: Vec<_> = (0..ROWS).map(|id| format!("({id}, 0)")).collect();
    source
        .run(&format!(
            "CREATE TABLE items (id int PRIMARY KEY, version int); INSERT INTO items VALUES {}",
            rows.join(",")
        ))
        .await;

    let tables = "CREATE TABLE items (id int PRIMARY KEY, version int); CREATE TABLE events (id int, version int, __op text, __deleted text,
        __connect_topic text, __connect_partition int, __connect_offset bigint, PRIMARY KEY (__connect_topic, __connect_partition, __connect_offset))";
    target.run(tables).await;
    let broker = TestBroker::with(&[
        ("group.min.session.timeout.ms", "1000"),
        ("group.initial.rebalance.delay.ms", "0"),
    ]);
    let folder = tempfile::tempdir().unwrap();
    let is_done = AtomicBool::new(false);
    let topic = format!("shop.{}.items", namespace(&source));
    let count = async |condition| {
        target
            .rows(&format!("SELECT count(*) FROM events {condition}"))
            .await[0]
            .parse::<usize>()
            .unwrap()
    };

    let log = || fs::read_to_string(folder.path().join("log")).unwrap();
    let wait_for = async |holds: &mut dyn FnMut(usize, bool) -> bool| {
        let started = Instant::now();
        loop {
            const ALL: &str = "SELECT id, version FROM items ORDER BY id";
            let is_equal =
                is_done.load(Ordering::Relaxed) && source.rows(ALL).await == target.rows(ALL).await;
            if holds(count("").await, is_equal) {
                return;
            }
            let end = || log().lines().rev().take(30).collect::<Vec<_>>().join("\n");
            assert!(
                started.elapsed() < TIMEOUT,
                "no progress; the log ends with:\n{}",
                end()
            );
            sleep(Duration::from_millis(200)).await;
        }
    };

    let harm = async {
        let mut worker = Worker::start(&broker, folder.path());
        let own = [
            ("max.batch.size", "20"),
            ("exactly.once.support", "required"),
            ("status.update.interval.ms", "500"),
        ];
        let copy = [
            ("topics", topic.as_str()),
            ("primary.key.mode", "record_key"),
            ("collection.name.format", "items"),
        ];
        worker
            .put("copy", sink_settings(&target, DEBEZIUM, &copy))
            .await;

        let events = [
            ("topics", topic.as_str()),
            ("pk.mode", "kafka"),
            ("insert.mode", "insert"),
            ("delete.enabled", "false"),
            ("table.name.format", "events"),
            ("transforms", "unwrap"),
            ("transforms.unwrap.type", "ExtractNewRecordState"),
            ("transforms.unwrap.delete.handling.mode", "rewrite"),
            ("transforms.unwrap.add.fields", "op"),
        ];
        worker
            .put(
                "events",
                sink_settings(&target, "JdbcSinkConnector", &events),
            )
            .await;
        worker.put("source", settings(&source, &own)).await;

        let mut read_at_kills = Vec::new();
        for kill in 0..20 {
            // The first half of the kills meets the snapshot, and the second half the log.
            if kill == 10 {
                worker
                    .put(
                        "source",
                        settings(&source, &[&own[..], &[("max.batch.size", "500")]].concat()),
                    )
                    .await;
                wait_for(&mut |_, _| log().contains("the snapshot is complete")).await;
            }

            let before = count("").await;
            wait_for(&mut |events, _| events > before).await;
            read_at_kills.push(count("WHERE __op = 'r'").await);
            if kill % 2 == 0 {
                drop(worker);
                worker = Worker::start(&broker, folder.path());
            } else {
                tokio::task::block_in_place(|| {
                    server.kill();
                    server.begin();
                });
            }
        }

        is_done.store(true, Ordering::Relaxed);
        (worker, read_at_kills)
    };

    let ((_worker, read_at_kills), ()) = tokio::join!(harm, write(&source, &is_done));
    wait_for(&mut |_, is_equal| is_equal).await;
    let read = count("WHERE __op = 'r'").await;
    let repeated = "SELECT id FROM events GROUP BY id, __op, CASE WHEN __op <> 'r' THEN version END HAVING \
         count(*) > 1";
    assert_eq!(
        target.rows(repeated).await,
        [""; 0],
        "rows with repeated events"
    );

    let starts = log().matches("the snapshot reads the table").count();
    assert!(
        starts > 1,
        "no kill met the snapshot: {read_at_kills:?} of {read} rows"
    );
    println!(
        "{} events; the snapshot of {read} rows was resumed {} times",
        count("").await,
        starts - 1
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program and PostgreSQL; run by cargo xtask interop capture-crashes"]
async fn the_copy_of_postgres_ends_equal() {
    the_copy_ends_equal(Kind::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program and MariaDB; run by cargo xtask interop capture-crashes"]
async fn the_copy_of_mariadb_ends_equal() {
    the_copy_ends_equal(Kind::Mariadb).await;
}
