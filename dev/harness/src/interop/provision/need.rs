//! Everything that a suite can ask for, and where each comes from.

use super::{
    Toolchain, Tools, clients, conda, debian, java, librdkafka, piece, python_packages,
    unpack_debian,
};
use crate::interop;
use anyhow::Result;

const MYSQL: &str = "mysql-server=9";
const NEW_POSTGRES: &str = "postgresql=18";
const POWERSHELL: &str = "powershell=7";

/// Something from outside that a suite or a benchmark runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// Apache Kafka's broker and tools.
    Kafka,
    KafkaConnect,
    MirrorMaker,
    OpenSearch,
    KafkaStreams,
    /// The classes of the smoke test of Kafka Streams.
    SmokeTest,
    /// Apache Flink with its connector for Kafka.
    Flink,
    /// The tests of franz-go, compiled.
    FranzGo,
    /// The remote storage of Kafka's own tests.
    TieredStorage,
    Kcat,
    Prometheus,
    /// The library with its tests and its benchmark, compiled from source.
    Librdkafka,
    /// `confluent-kafka` for Python.
    PythonClient,
    /// `confluent-kafka` for Rust, compiled with our checks.
    ConfluentRust,
    /// Clients for Go, Python and JavaScript that have TLS and SASL.
    SecurityClients,
    /// Clients of a schema registry for Python and Go.
    RegistryClients,
    /// Avro's library for Java.
    Avro,
    /// Google's Python libraries for Firestore and the Realtime Database.
    FirebaseClients,
    /// Libraries for Parquet, Avro and S3, and a server for S3.
    FileJudges,
    /// A cluster of HDFS in one process, and Spark.
    Hadoop,
    /// Spark with its source for Kafka.
    SparkStreaming,
    /// Readers of Iceberg tables, Apache's sink, and PostgreSQL.
    Iceberg,
    /// The readers for Python alone: pyiceberg, DuckDB and psycopg.
    LakeReaders,
    /// Emulators of AWS and of Azure's storage.
    CloudEmulators,
    /// Clients of ksqlDB.
    SqlClients,
    /// Flink with its planner for SQL, and DuckDB.
    SqlPeers,
    /// DuckDB alone.
    DuckDb,
    /// ClickHouse as a library for Python.
    ClickHouse,
    /// PostgreSQL, and its drivers for Python, Java, Node.js and Go.
    PostgresClients,
    Openssl,
    /// It delays the system calls of a process, or lets them fail.
    Strace,
    /// MIT's KDC and OpenLDAP.
    LoginServers,
    Databases,
    /// Debezium's connectors, with the libraries of Kafka Connect.
    Debezium,
    /// MySQL itself, which Debian does not have.
    Mysql,
    /// A later PostgreSQL than Debian's, whose slots can fail over.
    NewPostgres,
    Browser,
    Shells,
    /// nginx and wrk, which make an access log.
    WebServer,
    /// Programs that make network namespaces, firewall rules, file systems and wrong clocks.
    Hosts,
    /// Programs that make and check a Debian package, and the crates whose licences it lists.
    Packaging,
    /// Helm, Compose, and programs that make and check an image.
    Deployment,
    /// `ip`, which starts the loopback interface in the network namespace of each suite.
    Loopback,
    /// PostgreSQL 15.19 or later. In earlier ones, `@?` and `@@` ignore a missing variable.
    UpdatedPostgres,
    /// Our own test programs and examples, which the runner builds.
    TestPrograms,
    /// The binary of the last release.
    LastRelease,
    /// The binary of release 0.4.0.
    ReleaseBeforeRecords,
    /// The binary of release 0.3.0.
    ReleaseBeforeEvents,
    /// The binary of release 0.2.0.
    ReleaseBeforeChunks,
    Pytest,
    /// The tables and rows of Zabbix.
    SampleDatabase,
    Mongodb,
    /// The connectors of MongoDB and of Debezium for it.
    MongodbOriginals,
    /// Compilers from text, AssemblyScript and Go to WebAssembly.
    WasmCompilers,
    /// Plug-ins for Apache Kafka's worker, and Datasette.
    JavaPlugins,
    /// Connectors of third parties, as their makers publish them.
    PublishedPlugins,
    Dbt,
    /// The Python libraries of services that sign their webhooks.
    WebhookLibraries,
    /// The compiler of Protobuf.
    Protoc,
    /// CSV files that others have published.
    PublicFiles,
    Superset,
    /// The programs of `docs/recipes.md`, and a client for MCP.
    Recipes,
    /// The queries of TPC-H, and the generator of its data.
    Tpch,
    /// Apache Kafka's integration tests of brokers, with our adapter.
    KafkaTests,
    /// The same for Kafka Streams.
    KafkaStreamsTests,
}

impl Need {
    /// Returns the languages' tools that install or run it, apart from Python.
    pub(super) fn toolchains(self) -> &'static [Toolchain] {
        use Toolchain::{Go, Java, Maven, Node};

        match self {
            Self::Kafka
            | Self::KafkaConnect
            | Self::MirrorMaker
            | Self::KafkaStreams
            | Self::SmokeTest
            | Self::Flink
            | Self::Avro
            | Self::Hadoop
            | Self::SparkStreaming
            | Self::Debezium
            | Self::PublishedPlugins
            | Self::MongodbOriginals
            | Self::KafkaTests
            | Self::KafkaStreamsTests
            | Self::TieredStorage
            | Self::Iceberg
            | Self::SqlPeers
            | Self::JavaPlugins
            | Self::Tpch => &[Java, Maven],
            Self::CloudEmulators
            | Self::Recipes
            | Self::SqlClients
            | Self::PublicFiles
            | Self::Browser => &[Node],
            Self::FranzGo | Self::RegistryClients => &[Go],
            Self::SecurityClients | Self::WasmCompilers => &[Node, Go],
            Self::PostgresClients => &[Java, Maven, Node, Go],
            _ => &[],
        }
    }

    /// Returns its Debian packages: a file that shows that one is installed, and its name.
    pub(super) fn packages(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::OpenSearch | Self::Recipes => &[("/usr/bin/curl", "curl")],
            Self::Prometheus => &[("/usr/bin/prometheus", "prometheus")],
            Self::Kcat => &[("/usr/bin/kcat", "kcat")],
            Self::Librdkafka => &[
                ("/usr/bin/g++", "g++"),
                ("/usr/bin/make", "make"),
                ("/usr/include/zstd.h", "libzstd-dev"),
                ("/usr/include/openssl/ssl.h", "libssl-dev"),
                ("/usr/include/zlib.h", "zlib1g-dev"),
                ("/usr/include/rapidjson/rapidjson.h", "rapidjson-dev"),
            ],
            Self::PostgresClients | Self::Iceberg => &[debian::POSTGRES],
            Self::Loopback => &[("/usr/sbin/ip", "iproute2")],
            Self::LoginServers => interop::security::logins::PACKAGES,
            Self::Openssl => &[("/usr/bin/openssl", "openssl")],
            Self::Strace => &[("/usr/bin/strace", "strace")],
            Self::Databases => &[
                debian::POSTGRES,
                ("/usr/sbin/mariadbd", "mariadb-server"),
                ("/usr/sbin/pgbouncer", "pgbouncer"),
            ],
            Self::Browser => &[("/usr/bin/chromium", "chromium")],
            Self::Shells => &[("/usr/bin/zsh", "zsh"), ("/usr/bin/fish", "fish")],
            Self::WebServer => &[("/usr/sbin/nginx", "nginx-light"), ("/usr/bin/wrk", "wrk")],
            Self::Hosts => &[
                ("/usr/sbin/ip", "iproute2"),
                ("/usr/sbin/iptables", "iptables"),
                ("/usr/bin/curl", "curl"),
                ("/usr/sbin/mkfs.ext4", "e2fsprogs"),
                ("/usr/lib/systemd/systemd", "systemd"),
                (
                    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
                    "libfaketime",
                ),
            ],
            Self::Deployment => &[("/usr/bin/skopeo", "skopeo"), ("/usr/bin/umoci", "umoci")],
            Self::Packaging => &[
                ("/usr/bin/dpkg-shlibdeps", "dpkg-dev"),
                ("/usr/bin/zip", "zip"),
                ("/usr/bin/systemd-analyze", "systemd"),
                ("/usr/sbin/ip", "iproute2"),
            ],
            _ => &[],
        }
    }

    /// Fetches what does not come as a Debian package.
    pub(super) fn fetch(self, tools: &Tools) -> Result<()> {
        match self {
            Self::Kafka => java::kafka(tools),
            Self::KafkaConnect => {
                java::libraries(tools, "connect", ["connect-runtime", "connect-file"])
            }
            Self::MirrorMaker => {
                java::libraries(tools, "mirror", ["connect-runtime", "connect-mirror"])
            }
            Self::OpenSearch => conda(tools, "opensearch", &["opensearch=3.5.0"]),
            Self::KafkaStreams => {
                java::libraries(tools, "streams", ["kafka-streams", "kafka-clients"])
            }
            Self::SmokeTest => {
                java::test_fixtures(tools, "smoke-test", &["kafka-streams", "kafka-clients"])
            }
            Self::Flink => java::flink(tools),
            Self::Debezium => {
                let folder = tools.debezium();
                let pom = java::pom_of(&interop::capture::ARTIFACTS);
                piece(&folder, &pom, || java::fetch_libraries(&folder, &pom))
            }
            Self::FranzGo => clients::franz_go(tools),
            Self::TieredStorage => java::test_fixtures(tools, "tiered-storage", &["kafka-storage"]),
            Self::Librdkafka => librdkafka::install(tools),
            Self::PythonClient => {
                python_packages(&tools.python_packages(), &clients::PYTHON_CLIENT)
            }
            Self::FirebaseClients => {
                python_packages(&tools.firebase_packages(), &clients::FIREBASE_CLIENTS)
            }
            Self::FileJudges => interop::files::fetch_judges(tools),
            Self::LoginServers => interop::security::logins::install(tools),
            Self::Iceberg => interop::iceberg::install(tools),
            Self::LakeReaders => interop::iceberg::install_readers(tools),
            Self::SparkStreaming => interop::moving::install_spark(tools),
            Self::Hadoop => interop::files::fetch_hadoop(tools),
            Self::CloudEmulators => interop::files::fetch_emulators(tools),
            Self::SecurityClients => clients::security_clients(tools),
            Self::RegistryClients => interop::registry::install(tools),
            Self::Avro => interop::schemas::install_avro(tools),
            Self::SqlClients => clients::sql_clients(tools),
            Self::PostgresClients => interop::postgres_clients::install(tools),
            Self::DuckDb => interop::sql_peers::install_duckdb(tools),
            Self::ClickHouse => interop::sql_peers::install_clickhouse(tools),
            Self::SqlPeers => interop::sql_peers::install(tools),
            Self::Browser => clients::browser_tools(tools),
            Self::Mysql => conda(tools, "mysql", &[MYSQL]),
            Self::NewPostgres => conda(tools, "new-postgres", &[NEW_POSTGRES]),
            Self::Shells => conda(tools, "powershell", &[POWERSHELL]),
            Self::Deployment => interop::deployment::install(tools),
            Self::Packaging => interop::dist::fetch_crates(),
            Self::LastRelease => interop::released::compile_last_release(tools),
            Self::ReleaseBeforeRecords => interop::released::binary_before_records(tools).map(drop),
            Self::ReleaseBeforeEvents => interop::released::binary_before_events(tools).map(drop),
            Self::ReleaseBeforeChunks => interop::released::binary_before_chunks(tools).map(drop),
            Self::Pytest => interop::pytest::install(tools),
            Self::SampleDatabase => unpack_debian(tools, "samples", &["zabbix-server-pgsql"]),
            Self::Mongodb => interop::mongodb::install(tools),
            Self::MongodbOriginals => interop::mongodb::install_originals(tools).map(drop),
            Self::WasmCompilers => interop::functions::install(tools),
            Self::PublishedPlugins => interop::plugins::install(tools),
            Self::JavaPlugins => interop::java_worker::install(tools),
            Self::PublicFiles => interop::views::install_public_files(tools),
            Self::ConfluentRust => interop::confluent_rust::install(tools),
            Self::WebhookLibraries => interop::events::install_webhook_libraries(tools),
            Self::Protoc => interop::events::install_protoc(tools),
            Self::Dbt => interop::views::install_dbt(tools),
            Self::Superset => interop::postgres_clients::install_superset(tools),
            Self::Recipes => interop::recipes::install(tools),
            Self::Tpch => interop::views::install_tpch(tools),
            Self::KafkaTests => interop::tutorials::compile_adapter(tools, "broker"),
            Self::KafkaStreamsTests => interop::tutorials::compile_adapter(tools, "streams"),
            Self::Kcat
            | Self::Loopback
            | Self::UpdatedPostgres
            | Self::TestPrograms
            | Self::Prometheus
            | Self::Openssl
            | Self::Strace
            | Self::Databases
            | Self::WebServer
            | Self::Hosts => Ok(()),
        }
    }
}
