//! Real clients, unmodified, against a running broker: ours, or Apache Kafka as the reference.
//!
//! A suite is a function that makes named checks. It never assumes a port, a clock's speed or an empty
//! machine; it starts the broker it needs and leaves nothing running. Every check must hold on Apache Kafka
//! first (`--broker kafka`): one that fails there says nothing about us.
//!
//! Two suites run at a time: one that mostly waits beside one that keeps the processor busy.

mod acls;
pub(crate) mod backup;
mod batches;
pub(crate) mod broker;
pub(crate) mod built;
pub(crate) mod capture;
mod chaos;
mod client;
mod cloud;
mod cluster;
mod compaction;
mod configs;
pub(crate) mod connect;
mod converters;
mod coordinators;
mod databases;
mod deployment;
mod disks;
mod dist;
mod files;
mod folder;
mod functions;
mod iceberg;
mod java;
mod java_worker;
mod kcat;
pub mod librdkafka;
mod million;
mod mirror;
mod mixed;
pub(crate) mod mongodb;
pub(crate) mod nodes;
mod page;
mod pipeline;
pub(crate) mod postgres_clients;
pub(crate) mod process;
mod programs;
pub(crate) mod provision;
pub(crate) mod registry;
mod released;
mod schemas;
mod search;
mod search_pipeline;
pub(crate) mod security;
mod session;
mod shells;
mod sql;
pub(crate) mod sql_peers;
mod streams;
mod systems;
mod tools;

use crate::workspace;
use anyhow::{Result, bail, ensure};
use broker::Kind;
use provision::{Need, Tools};
use session::Session;
use std::{
    collections::VecDeque,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

struct Suite {
    name: &'static str,
    about: &'static str,
    /// Whether it is in the fixed set that the gate always runs. In that set each part meets a real client or server.
    always: bool,
    needs: &'static [Need],
    /// How long it may take on two cores, beside another suite.
    minutes: u32,
    /// Whether it mostly waits.
    waits: bool,
    run: fn(&mut Session<'_>) -> Result<()>,
}

const SUITES: &[Suite] = &[
    Suite {
        name: "client",
        about: "the Rust client's own tests",
        always: true,
        needs: &[Need::Kafka, Need::Openssl],
        minutes: 8,
        waits: true,
        run: client::run,
    },
    Suite {
        name: "systems",
        about: "links for macOS and Windows, and runs the Windows binary under Wine",
        always: false,
        needs: &[Need::Kcat],
        minutes: 30,
        waits: false,
        run: systems::run,
    },
    Suite {
        name: "acls",
        about: "every API as restricted users, on Apache Kafka and on our broker; records Kafka's answers",
        always: false,
        needs: &[Need::Kafka],
        minutes: 3,
        waits: true,
        run: acls::run,
    },
    Suite {
        name: "librdkafka",
        about: "librdkafka's own test runner",
        always: false,
        needs: &[Need::Kafka, Need::Librdkafka],
        minutes: 12,
        waits: true,
        run: librdkafka::run,
    },
    Suite {
        name: "tools",
        about: "our tools answer as Kafka's do",
        always: true,
        needs: &[Need::Kafka, Need::TieredStorage],
        minutes: 4,
        waits: true,
        run: tools::run,
    },
    Suite {
        name: "databases",
        about: "rows to records and back, on PostgreSQL, MariaDB and SQLite",
        always: true,
        needs: &[Need::Databases, Need::Openssl],
        minutes: 3,
        waits: true,
        run: databases::run,
    },
    Suite {
        name: "database-setups",
        about: "the same through PgBouncer, on servers with unusual settings, and on MySQL",
        always: false,
        needs: &[Need::Databases, Need::Mysql, Need::Openssl],
        minutes: 12,
        waits: true,
        run: databases::run_setups,
    },
    Suite {
        name: "mongodb",
        about: "a copy from MongoDB to MongoDB, with all types and an election",
        always: true,
        needs: &[Need::PythonClient],
        minutes: 4,
        waits: false,
        run: mongodb::run,
    },
    Suite {
        name: "mongodb-faults",
        about: "the connectors for MongoDB through kills, restores and a lost resume token",
        always: false,
        needs: &[Need::PythonClient, Need::Openssl],
        minutes: 20,
        waits: false,
        run: mongodb::run_faults,
    },
    Suite {
        name: "mongodb-originals",
        about: "the connectors for MongoDB beside MongoDB's and Debezium's jars",
        always: false,
        needs: &[Need::PythonClient, Need::KafkaConnect],
        minutes: 15,
        waits: false,
        run: mongodb::run_beside_originals,
    },
    Suite {
        name: "capture-debezium",
        about: "change data capture beside Debezium on the same databases; records its events",
        always: false,
        needs: &[Need::Databases, Need::Mysql, Need::Debezium],
        minutes: 6,
        waits: false,
        run: capture::run_beside_debezium,
    },
    Suite {
        name: "capture-crashes",
        about: "a copy by change data capture ends equal while worker and database are killed",
        always: false,
        needs: &[Need::Databases, Need::Mysql],
        minutes: 20,
        waits: true,
        run: capture::run_crashes,
    },
    Suite {
        name: "cloud",
        about: "the sinks for Firebase and Snowflake",
        always: true,
        needs: &[Need::Kafka, Need::Openssl],
        minutes: 1,
        waits: true,
        run: cloud::run,
    },
    Suite {
        name: "cloud-crashes",
        about: "the same sinks in workers that are killed, and read back with Google's libraries",
        always: false,
        needs: &[Need::Kafka, Need::Openssl, Need::FirebaseClients],
        minutes: 4,
        waits: true,
        run: cloud::run_long,
    },
    Suite {
        name: "registry",
        about: "the schema registry with confluent-kafka and franz-go, and a killed leader",
        always: true,
        needs: &[Need::Kafka, Need::RegistryClients],
        minutes: 2,
        waits: true,
        run: registry::run,
    },
    Suite {
        name: "schemas",
        about: "records with schemas between confluent-kafka's serializers, Connect and SQL",
        always: true,
        needs: &[Need::RegistryClients],
        minutes: 1,
        waits: true,
        run: schemas::run,
    },
    Suite {
        name: "converters",
        about: "random schemas and values beside Confluent's converters, if MAINSTEM_CONFLUENT_CLASSPATH names them",
        always: true,
        needs: &[Need::Kafka],
        minutes: 2,
        waits: false,
        run: converters::run,
    },
    Suite {
        name: "move",
        about: "the steps of a move with `mainstem mirror`, its status and its losses",
        always: true,
        needs: &[Need::RegistryClients],
        minutes: 1,
        waits: true,
        run: mirror::run_move,
    },
    Suite {
        name: "avro",
        about: "generated pairs of Avro schemas beside Avro's Java library; records its answers",
        always: false,
        needs: &[Need::Avro],
        minutes: 1,
        waits: false,
        run: schemas::run_avro,
    },
    Suite {
        name: "backup",
        about: "a whole platform is restored from SeaweedFS; drills, outages and damage",
        always: true,
        needs: &[Need::PythonClient, Need::FileJudges],
        minutes: 1,
        waits: true,
        run: backup::run,
    },
    Suite {
        name: "tiering",
        about: "tiered storage beside Kafka's own, on all stores, and with faults",
        always: true,
        needs: &[
            Need::Kafka,
            Need::TieredStorage,
            Need::PythonClient,
            Need::FileJudges,
            Need::CloudEmulators,
        ],
        minutes: 2,
        waits: true,
        run: backup::run_tiering,
    },
    Suite {
        name: "bucket-outage",
        about: "tiered storage and backups through ten minutes without their bucket",
        always: false,
        needs: &[Need::PythonClient, Need::FileJudges],
        minutes: 15,
        waits: true,
        run: backup::run_outage,
    },
    Suite {
        name: "iceberg",
        about: "PostgreSQL captured into Iceberg through kills, read by pyiceberg, DuckDB and Java",
        always: true,
        needs: &[Need::PythonClient, Need::FileJudges, Need::Iceberg],
        minutes: 1,
        waits: true,
        run: iceberg::run,
    },
    Suite {
        name: "iceberg-long",
        about: "the same with thirty kills, and with S3, a signed catalog and a silent one",
        always: false,
        needs: &[Need::KafkaConnect, Need::PythonClient, Need::FileJudges, Need::Iceberg],
        minutes: 10,
        waits: true,
        run: iceberg::run_long,
    },
    Suite {
        name: "iceberg-speed",
        about: "the rows per CPU second of the Iceberg sink, beside Apache's",
        always: false,
        needs: &[Need::KafkaConnect, Need::PythonClient, Need::FileJudges, Need::Iceberg],
        minutes: 10,
        waits: false,
        run: iceberg::run_speed,
    },
    Suite {
        name: "files",
        about: "the connectors for files on a folder and S3, with pyarrow, DuckDB and fastavro",
        always: true,
        needs: &[Need::Kafka, Need::PythonClient, Need::FileJudges],
        minutes: 1,
        waits: true,
        run: files::run,
    },
    Suite {
        name: "files-long",
        about: "the same on HDFS, and through kills, a freeze, an outage and large inputs",
        always: false,
        needs: &[Need::Kafka, Need::PythonClient, Need::FileJudges, Need::Hadoop, Need::FirebaseClients],
        minutes: 15,
        waits: true,
        run: files::run_long,
    },
    Suite {
        name: "buckets",
        about: "logins to clouds, proxies, and the stores of Google and Azure",
        always: false,
        needs: &[Need::Kafka, Need::PythonClient, Need::FileJudges, Need::CloudEmulators],
        minutes: 3,
        waits: false,
        run: files::run_buckets,
    },
    Suite {
        name: "sql",
        about: "SQL as people type it, killed servers, and ksqlDB's clients",
        always: true,
        needs: &[Need::SqlClients],
        minutes: 3,
        waits: true,
        run: sql::run,
    },
    Suite {
        name: "functions",
        about: "functions in SQL and WebAssembly, in queries and Connect, beside DuckDB and Node",
        always: true,
        needs: &[Need::FileJudges],
        minutes: 6,
        waits: true,
        run: functions::run,
    },
    Suite {
        name: "functions-rust",
        about: "the template for functions in Rust",
        always: false,
        needs: &[Need::FileJudges],
        minutes: 6,
        waits: true,
        run: functions::run_rust,
    },
    Suite {
        name: "postgres-clients",
        about: "psql and PostgreSQL's drivers on SQL's port, beside a real PostgreSQL",
        always: true,
        needs: &[Need::PostgresClients, Need::Openssl],
        minutes: 5,
        waits: true,
        run: postgres_clients::run,
    },
    Suite {
        name: "postgres-queries",
        about: "6,000 random ad-hoc queries, compared with a real PostgreSQL",
        always: true,
        needs: &[Need::PostgresClients],
        minutes: 3,
        waits: false,
        run: |session| postgres_clients::run_queries(session, 6_000),
    },
    Suite {
        name: "postgres-queries-long",
        about: "100,000 random ad-hoc queries, compared with a real PostgreSQL",
        always: false,
        needs: &[Need::PostgresClients],
        minutes: 10,
        waits: false,
        run: |session| postgres_clients::run_queries(session, 100_000),
    },
    Suite {
        name: "superset",
        about: "a chart of a stream in Apache Superset",
        always: false,
        needs: &[Need::PostgresClients],
        minutes: 15,
        waits: false,
        run: postgres_clients::run_superset,
    },
    Suite {
        name: "sql-chains",
        about: "random chains of queries under pauses and kills, against a batch computation",
        always: true,
        needs: &[],
        minutes: 4,
        waits: true,
        run: sql::run_chains,
    },
    Suite {
        name: "sql-nexmark",
        about: "the 22 queries of Nexmark on two servers that are killed, against DuckDB",
        always: true,
        needs: &[Need::DuckDb],
        minutes: 4,
        waits: true,
        run: sql::run_nexmark,
    },
    Suite {
        name: "sql-chains-long",
        about: "the same with other seeds and more faults, also on Apache Kafka",
        always: false,
        needs: &[Need::Kafka],
        minutes: 40,
        waits: true,
        run: sql::run_long_chains,
    },
    Suite {
        name: "sql-cases",
        about: "all of ksqlDB's query cases on a real broker, with their topics",
        always: false,
        needs: &[],
        minutes: 20,
        waits: true,
        run: sql::run_cases,
    },
    Suite {
        name: "connect",
        about: "workers of ours and of Apache Kafka Connect in one group",
        always: true,
        needs: &[Need::KafkaConnect],
        minutes: 3,
        waits: true,
        run: connect::run,
    },
    Suite {
        name: "java-worker",
        about: "Apache Kafka's worker behind ours, the HTTP source on Datasette, and Filter beside JsonPath",
        always: true,
        needs: &[Need::KafkaConnect, Need::PythonClient, Need::Databases],
        minutes: 6,
        waits: true,
        run: java_worker::run,
    },
    Suite {
        name: "mirror",
        about: "a move from Apache Kafka with kills, and turns with Apache Kafka's MirrorMaker",
        always: false,
        needs: &[Need::Kafka, Need::Kcat, Need::MirrorMaker],
        minutes: 6,
        waits: true,
        run: mirror::run,
    },
    Suite {
        name: "search",
        about: "the sink for Elasticsearch on OpenSearch, in workers that are killed, and behind a join",
        always: false,
        needs: &[Need::Kcat, Need::OpenSearch, Need::Databases],
        minutes: 6,
        waits: true,
        run: search::run,
    },
    Suite {
        name: "streams",
        about: "applications exactly once, in streams groups, and beside Kafka Streams",
        always: true,
        needs: &[Need::Kafka, Need::KafkaStreams],
        minutes: 3,
        waits: true,
        run: streams::run,
    },
    Suite {
        name: "streams-crashes",
        about: "the same applications on our broker, with killed processes and instances in Java",
        always: false,
        needs: &[Need::Kafka, Need::KafkaStreams],
        minutes: 3,
        waits: true,
        run: streams::run_on_mainstem,
    },
    Suite {
        name: "kcat",
        about: "kcat: list, produce, consume, timestamps, groups, codecs",
        always: true,
        needs: &[Need::Kcat],
        minutes: 1,
        waits: true,
        run: kcat::run,
    },
    Suite {
        name: "programs",
        about: "the manual's first programs in Java, Python, Go and JavaScript, and its fixture for tests",
        always: false,
        needs: &[Need::Kafka, Need::SecurityClients],
        minutes: 1,
        waits: false,
        run: programs::run,
    },
    Suite {
        name: "shells",
        about: "completion in zsh, fish and PowerShell",
        always: false,
        needs: &[Need::Shells],
        minutes: 1,
        waits: true,
        run: shells::run,
    },
    Suite {
        name: "page",
        about: "the page for SQL in Chromium",
        always: true,
        needs: &[Need::Browser],
        minutes: 3,
        waits: true,
        run: page::run,
    },
    Suite {
        name: "console",
        about: "the console in Chromium: each page and action, and the rights of users",
        always: true,
        needs: &[Need::Browser, Need::Kcat],
        minutes: 6,
        waits: true,
        run: page::run_console,
    },
    Suite {
        name: "health",
        about: "faults of every part in each view of health, the advice for them, and the alerts in Prometheus",
        always: true,
        needs: &[Need::Browser, Need::Prometheus],
        minutes: 8,
        waits: true,
        run: page::run_health,
    },
    Suite {
        name: "console-long",
        about: "the console on Apache Kafka, through an outage, and with 5,000 topics",
        always: false,
        needs: &[Need::Browser, Need::Kafka, Need::Kcat],
        minutes: 20,
        waits: true,
        run: page::run_console_long,
    },
    Suite {
        name: "released",
        about: "data that released versions have stored",
        always: true,
        needs: &[Need::PythonClient],
        minutes: 3,
        waits: true,
        run: released::run,
    },
    Suite {
        name: "disks",
        about: "the broker on a disk that is full",
        always: true,
        needs: &[],
        minutes: 1,
        waits: true,
        run: disks::run,
    },
    Suite {
        name: "deployment",
        about: "the image, the Compose file and the Helm chart, run in namespaces",
        always: true,
        needs: &[Need::Deployment, Need::Hosts, Need::Kcat, Need::Openssl],
        minutes: 2,
        waits: true,
        run: deployment::run,
    },
    Suite {
        name: "dist",
        about: "the archive, the wheel and the Debian package, installed and run; more values of the chart",
        always: false,
        needs: &[Need::Packaging, Need::Deployment, Need::Hosts, Need::Kcat, Need::Openssl],
        minutes: 3,
        waits: false,
        run: dist::run,
    },
    Suite {
        name: "dist-static",
        about: "the static binary for Linux, compiled, packed and run",
        always: false,
        needs: &[Need::Packaging, Need::Deployment, Need::Hosts],
        minutes: 12,
        waits: false,
        run: dist::run_static,
    },
    Suite {
        name: "configs",
        about: "DescribeConfigs beside Apache Kafka's",
        always: true,
        needs: &[],
        minutes: 1,
        waits: false,
        run: configs::run,
    },
    Suite {
        name: "batches",
        about: "good and bad batches beside Apache Kafka",
        always: false,
        needs: &[],
        minutes: 1,
        waits: false,
        run: batches::run,
    },
    Suite {
        name: "million",
        about: "a million lines of a real log, byte for byte",
        always: false,
        needs: &[Need::Kafka, Need::Kcat, Need::WebServer],
        minutes: 2,
        waits: false,
        run: million::run,
    },
    Suite {
        name: "dump",
        about: "Kafka's dump tool reads the folder",
        always: true,
        needs: &[Need::Kafka, Need::Kcat],
        minutes: 1,
        waits: false,
        run: java::dump,
    },
    Suite {
        name: "coordinators",
        about: "Java's transactions and new groups, and Kafka's dump tool on the internal topics",
        always: true,
        needs: &[Need::Kafka],
        minutes: 1,
        waits: false,
        run: coordinators::run,
    },
    Suite {
        name: "copy",
        about: "Java's transactional copier while workers and nodes are killed",
        always: false,
        needs: &[Need::Kafka, Need::Kcat],
        minutes: 4,
        waits: false,
        run: coordinators::copy::run,
    },
    Suite {
        name: "share",
        about: "Java's VerifiableShareConsumer while nodes are killed",
        always: false,
        needs: &[Need::Kafka, Need::Kcat],
        minutes: 2,
        waits: true,
        run: coordinators::share::run,
    },
    Suite {
        name: "smoke",
        about: "the smoke test of Kafka Streams, exactly once, with both group protocols",
        always: false,
        needs: &[Need::Kafka, Need::KafkaStreams, Need::SmokeTest],
        minutes: 3,
        waits: false,
        run: coordinators::smoke::run,
    },
    Suite {
        name: "flink",
        about: "Flink's exactly-once sink in a job that fails",
        always: false,
        needs: &[Need::Flink, Need::Kcat],
        minutes: 2,
        waits: false,
        run: coordinators::flink::run,
    },
    Suite {
        name: "franz-go",
        about: "franz-go's own tests of transactions and groups",
        always: false,
        needs: &[Need::FranzGo],
        minutes: 4,
        waits: false,
        run: coordinators::franz_go::run,
    },
    Suite {
        name: "folder",
        about: "a folder that Apache Kafka wrote",
        always: false,
        needs: &[Need::Kafka, Need::Kcat],
        minutes: 4,
        waits: false,
        run: folder::run,
    },
    Suite {
        name: "cluster",
        about: "clients of Apache Kafka and librdkafka while three nodes stop and die",
        always: true,
        needs: &[Need::Kafka, Need::Kcat],
        minutes: 2,
        waits: true,
        run: cluster::run,
    },
    Suite {
        name: "security",
        about: "Java and kcat with TLS, client certificates and SASL",
        always: true,
        needs: &[Need::Kafka, Need::Kcat, Need::Openssl],
        minutes: 1,
        waits: false,
        run: security::run,
    },
    Suite {
        name: "security-clients",
        about: "the same with clients for Go, Python and JavaScript, and delegation tokens",
        always: false,
        needs: &[Need::Kafka, Need::Openssl, Need::SecurityClients],
        minutes: 2,
        waits: true,
        run: security::run_others,
    },
    Suite {
        name: "security-rollout",
        about: "a cluster goes from plaintext to TLS with SCRAM in rolling restarts, under load",
        always: false,
        needs: &[Need::Kafka, Need::Kcat, Need::Openssl],
        minutes: 4,
        waits: true,
        run: security::rollout::run,
    },
    Suite {
        name: "pipeline",
        about: "a source, a SQL aggregate and a JDBC sink end with exact totals while their processes are killed",
        always: false,
        needs: &[Need::KafkaConnect],
        minutes: 6,
        waits: true,
        run: pipeline::run,
    },
    Suite {
        name: "mixed",
        about: "our brokers and those of Apache Kafka in one cluster",
        always: false,
        needs: &[Need::Kafka, Need::Kcat],
        minutes: 3,
        waits: true,
        run: mixed::run,
    },
    Suite {
        name: "chaos",
        about: "clusters whose processes, disks and networks fail",
        always: false,
        needs: crate::chaos::NEEDS,
        minutes: 10,
        waits: true,
        run: chaos::run,
    },
    Suite {
        name: "compaction",
        about: "Apache Kafka and the broker compact copies of one folder",
        always: false,
        needs: &[Need::Kafka, Need::Kcat],
        minutes: 3,
        waits: false,
        run: compaction::run,
    },
    Suite {
        name: "java",
        about: "Apache Kafka's own tools, from topics to perf tests",
        always: true,
        needs: &[Need::Kafka],
        minutes: 5,
        waits: false,
        run: java::run,
    },
];

#[derive(Debug)]
struct Options {
    names: Vec<String>,
    kind: Kind,
    only: Option<String>,
    all: bool,
    against_kafka: bool,
    list: bool,
    provision: bool,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            names: Vec::new(),
            kind: Kind::Mainstem,
            only: None,
            all: false,
            against_kafka: false,
            list: false,
            provision: false,
        };
        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            match (word.as_str(), word.starts_with('-')) {
                ("--all", _) => options.all = true,
                ("--against-kafka", _) => options.against_kafka = true,
                ("--list", _) => options.list = true,
                ("--provision", _) => options.provision = true,
                ("--broker" | "--only", _) => {
                    let Some(value) = words.next() else { bail!("`{word}` needs a value") };
                    if word == "--broker" {
                        options.kind = Kind::parse(value)?;
                    } else {
                        options.only = Some(value.clone());
                    }
                }
                (_, true) => bail!("no option `{word}`"),
                (name, false) => {
                    ensure!(SUITES.iter().any(|suite| suite.name == name), "no suite `{name}`; see --list");
                    options.names.push(name.to_owned());
                }
            }
        }
        Ok(options)
    }

    /// The suites that were named, or else all with `--all`, or else the fixed set.
    fn suites(&self) -> Vec<&'static Suite> {
        if !self.names.is_empty() {
            return SUITES.iter().filter(|suite| self.names.iter().any(|name| name == suite.name)).collect();
        }
        SUITES.iter().filter(|suite| suite.always || self.all || self.against_kafka).collect()
    }
}

/// Runs `cargo xtask interop` with these arguments.
pub fn run(arguments: &[String]) -> Result<()> {
    let options = Options::parse(arguments)?;
    if options.list {
        for suite in SUITES {
            println!(
                "{:<12} {:<7} {}",
                suite.name,
                if suite.always { "always" } else { "--all" },
                suite.about
            );
        }
        return Ok(());
    }
    let suites = options.suites();
    let mut needs: Vec<Need> = suites.iter().flat_map(|suite| suite.needs).copied().collect();
    if options.kind == Kind::Kafka || options.against_kafka {
        needs.push(Need::Kafka);
    }
    let tools = provision::provision(&needs)?;
    if options.provision {
        return Ok(());
    }
    broker::build()?;
    if needs.contains(&Need::Kafka) {
        broker::archive_classes(&tools)?;
    }
    if options.names.is_empty() && suites.len() < SUITES.len() {
        let others: Vec<&str> = SUITES.iter().filter(|suite| !suite.always).map(|suite| suite.name).collect();
        println!("--- only `--all` runs these suites: {}", others.join(", "));
    }

    let (waiting, busy): (Vec<_>, Vec<_>) = suites.into_iter().partition(|suite| suite.waits);
    let queue: Mutex<VecDeque<&Suite>> = Mutex::new(waiting.into_iter().chain(busy).collect());
    let run_suite = |suite: &Suite| {
        println!("=== {}: {} ({})", suite.name, suite.about, options.kind.name());
        let started = Instant::now();
        let mut session = Session::new(&tools, suite.name, options.kind, options.only.as_deref());
        session.against_kafka = options.against_kafka;
        if let Err(error) = (suite.run)(&mut session) {
            session.fail("suite", &error);
        }
        SuiteResult { session, elapsed: started.elapsed(), allowed_minutes: suite.minutes }
    };
    let ran: Vec<SuiteResult<'_>> = thread::scope(|scope| {
        let worker = |next: fn(&mut VecDeque<&'static Suite>) -> Option<&'static Suite>| {
            let (queue, run_suite) = (&queue, &run_suite);
            let take = move || next(&mut queue.lock().expect("nobody panics with it"));
            scope.spawn(move || std::iter::from_fn(|| take().map(run_suite)).collect::<Vec<_>>())
        };
        let workers = [worker(VecDeque::pop_front), worker(VecDeque::pop_back)];
        workers.into_iter().flat_map(|worker| worker.join().expect("a suite does not panic")).collect()
    });
    report(&ran, &tools)
}

/// Runs `cargo xtask shared-tests`: the tests that read the folder `shared`. Without that folder they are skipped.
pub fn shared_tests() -> Result<()> {
    const MINUTES: u32 = 3;
    let (tools, shared, started) = (Tools::new(), workspace::shared(), Instant::now());
    let mut session = Session::new(&tools, "shared", Kind::Mainstem, None);
    let obstacle = (!shared.is_dir()).then(|| format!("there is no folder {}", shared.display()));
    let timeout = 5 * Duration::from_secs(60) * MINUTES;
    built::check_tests_of(&mut session, "cargo xtask shared-tests", obstacle.as_deref(), timeout)?;
    report(&[SuiteResult { session, elapsed: started.elapsed(), allowed_minutes: MINUTES }], &tools)
}

struct SuiteResult<'a> {
    session: Session<'a>,
    elapsed: Duration,
    allowed_minutes: u32,
}

/// Prints a table and the totals. `.ci/run` reads the last two lines.
fn report(results: &[SuiteResult<'_>], tools: &Tools) -> Result<()> {
    println!("\nsuite        passed failed skipped second tries  minutes  allowed");
    for SuiteResult { session, elapsed, allowed_minutes } in results {
        let Session { suite, passed, skipped, second_tries, .. } = session;
        let (failed, minutes) = (session.failed.len(), elapsed.as_secs_f64() / 60.0);
        let note = if minutes > f64::from(*allowed_minutes) { "  too long" } else { "" };
        println!(
            "{suite:<12} {passed:>6} {failed:>6} {skipped:>7} {second_tries:>12} {minutes:>8.1} {allowed_minutes:>8}{note}"
        );
    }
    let (mut passed, mut failed, mut skipped, mut ignored) = (0, 0, 0, 0);
    for SuiteResult { session, .. } in results {
        session.failed.iter().for_each(|name| println!("FAILED {}: {name}", session.suite));
        passed += session.passed;
        failed += session.failed.len();
        skipped += session.skipped;
        ignored += session.ignored_by_cargo;
    }
    println!("{ignored} of these checks are tests that cargo ignores");
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    ensure!(failed == 0, "checks failed; logs are in {}", tools.logs("")?.display());
    Ok(())
}
