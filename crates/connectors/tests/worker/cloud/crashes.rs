//! The three sinks in workers of the program in `MAINSTEM_BINARY`, which are killed ten times and
//! frozen once.

use super::{firestore, realtime_server, snowflake_server, support::with};
use connect::config_def::Settings;
use std::{
    fs,
    path::Path,
    process::{Child, Command},
    time::{Duration, Instant},
};
use testkit::TestBroker;
use web::{Client, Method, Url};

const PARTITIONS: i32 = 3;
const TIMEOUT: Duration = Duration::from_secs(120);

const SETTINGS: &str = "group.id=cloud
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
config.storage.topic=configs
offset.storage.topic=offsets
status.storage.topic=statuses
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
session.timeout.ms=3000
heartbeat.interval.ms=300
consumer.session.timeout.ms=3000
consumer.heartbeat.interval.ms=300
scheduled.rebalance.max.delay.ms=0
offset.flush.interval.ms=700
";

pub(super) struct Worker {
    process: Child,
    url: Url,
}

impl Worker {
    pub(super) fn start(broker: &TestBroker, folder: &Path) -> Self {
        let port = testkit::free_port();
        let file = folder.join(format!("{port}.properties"));
        let url = format!("http://127.0.0.1:{port}");
        fs::write(
            &file,
            format!(
                "{SETTINGS}bootstrap.servers={}\nlisteners={url}\n",
                broker.address()
            ),
        )
        .unwrap();

        let binary = std::env::var_os("MAINSTEM_BINARY").expect("the suite names the program");
        let log = fs::File::create(file.with_extension("log")).unwrap();
        let process = Command::new(binary)
            .args(["connect", "run"])
            .arg(file)
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        Self {
            process: process.unwrap(),
            url: Url::parse(&url).unwrap(),
        }
    }

    fn signal(&self, signal: &str) {
        assert!(
            Command::new("kill")
                .args([signal, &self.process.id().to_string()])
                .status()
                .unwrap()
                .success()
        );
    }

    async fn put(&self, class: &str, settings: Settings) {
        let settings = with(
            settings,
            &[
                ("name", class),
                ("connector.class", class),
                ("topics", "orders"),
                ("tasks.max", "2"),
            ],
        );
        self.create(class, &settings).await;
    }

    pub(super) async fn create(&self, name: &str, settings: &Settings) {
        let path = format!("/connectors/{name}/config");
        let body = serde_json::to_string(settings).unwrap();
        let started = Instant::now();
        loop {
            let response = Client::new()
                .request(Method::PUT, &self.url, &path)
                .json(body.clone())
                .send()
                .await;
            if response
                .as_ref()
                .is_ok_and(|response| response.status.is_success())
            {
                return;
            }

            assert!(
                started.elapsed() < TIMEOUT,
                "{:?}",
                response.map(|response| response.text())
            );
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
#[ignore = "needs the program and Firestore's emulator; run by cargo xtask interop cloud-crashes"]
fn no_record_is_lost_or_repeated() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let broker = TestBroker::with(&[
        ("group.min.session.timeout.ms", "1000"),
        ("group.initial.rebalance.delay.ms", "0"),
    ]);
    let folder = tempfile::tempdir().unwrap();
    let mut wire = broker.connect();
    wire.create("orders", PARTITIONS);
    let mut workers = [
        Worker::start(&broker, folder.path()),
        Worker::start(&broker, folder.path()),
    ];
    let (snowflake, realtime) = runtime.block_on(async {
        let snowflake = snowflake_server::start().await;
        let realtime = realtime_server::start().await;
        workers[0]
            .put("SnowflakeStreamingSinkConnector", snowflake.1)
            .await;
        workers[0].put("FirebaseSinkConnector", realtime.1).await;
        workers[0]
            .put("FirestoreSinkConnector", firestore::settings("crashes"))
            .await;
        (snowflake.0, realtime.0)
    });
    let stored = || {
        let documents = runtime.block_on(firestore::numbers("crashes"));
        [
            snowflake.lock().unwrap().numbers(),
            realtime.lock().unwrap().numbers(),
            documents,
        ]
    };
    let mut written = 0;
    // Writes until all sinks have passed the records that exist now, so that each harm meets sinks
    // at work.
    let mut write_until_progress = || {
        let goal = written + 1;
        let started = Instant::now();
        while stored().iter().any(|numbers| numbers.len() < goal) {
            assert!(
                started.elapsed() < TIMEOUT,
                "the sinks have {:?} of {written} records",
                stored().map(|numbers| numbers.len())
            );
            for partition in 0..PARTITIONS {
                let values = [written, written + 1].map(|n| format!(r#"{{"n":{n}}}"#));
                wire.append("orders", partition, &[&values[0], &values[1]]);
                written += 2;
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    };
    for kill in 0..10 {
        write_until_progress();
        workers[kill % 2] = Worker::start(&broker, folder.path());
    }
    write_until_progress();
    workers[0].signal("-STOP");
    write_until_progress();
    workers[0].signal("-CONT");
    write_until_progress();

    let started = Instant::now();
    while stored().iter().any(|numbers| numbers.len() < written) && started.elapsed() < TIMEOUT {
        std::thread::sleep(Duration::from_millis(200));
    }
    for mut numbers in stored() {
        numbers.sort_unstable();
        assert_eq!(numbers, (0..).take(written).collect::<Vec<i64>>());
    }
    println!("{written} records");
}
