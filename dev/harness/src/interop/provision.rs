//! What the suites need from outside, fetched by ordinary package clients into `target/interop`.
//!
//! A suite or a benchmark names what it needs, and only that is fetched. Every piece has a stamp
//! that names what it was made from; a piece whose stamp fits is left alone. Debian's packages come
//! first, and then all pieces at the same time.

use super::process;
use crate::{steps, workspace};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, MutexGuard},
    thread,
    time::{Duration, Instant},
};

/// The version of Apache Kafka that is the reference.
pub(crate) const KAFKA: &str = "4.4.0";
/// The version of Kafka's Connect workers. `connect-file` 4.4.0 could not be fetched, and older
/// ones do not run in a worker of [`KAFKA`].
pub(crate) const CONNECT: &str = "4.3.1";
const LOG4J: &str = "2.25.1";
const JACKSON: &str = "2.21.4";
const FLINK: &str = "2.0.0";
const FLINK_CONNECTOR: &str = "4.0.1-2.0";
const FRANZ_GO: &str = "v1.22.4";
/// For machines without Go. Debian's is too old for [`FRANZ_GO`].
const GO: &str = "go-nocgo=1.26";
const MYSQL: &str = "mysql-server=9";
const POWERSHELL: &str = "powershell=7";
/// What drives a browser, what checks a page's accessibility, and an identity provider for single
/// sign-on.
const BROWSER_TOOLS: [&str; 3] = [
    "playwright-core@1.66.1",
    "axe-core@4.14.1",
    "oidc-provider@8.8.1",
];
const RDKAFKA_SYS: &str = "4.10.0+2.12.1";
const KAFKA_PYTHON: &str = "kafka-python==3.0.13";
const KAFKAJS: &str = "kafkajs@2.2.4";
const PYTHON_CLIENT: [&str; 2] = ["confluent-kafka==2.16.2", "crc32c==2.9.post0"];
const FIREBASE_CLIENTS: [&str; 2] = ["firebase-admin==7.8.0", "google-cloud-firestore==2.34.3"];
/// ksql-python-ng does not start with a later httpx.
const SQL_PYTHON_CLIENTS: &[&str] = &[
    "jetblack-ksql-dbapi==0.1.0",
    "ksql-python-ng==0.29.0.1",
    "httpx[http2]==0.27.2",
];
const SQL_NODE_CLIENT: &str = "ksqldb-client@1.0.5";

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
    /// Emulators of AWS and of Azure's storage.
    CloudEmulators,
    /// Clients of ksqlDB.
    SqlClients,
    /// Flink with its planner for SQL, and DuckDB.
    SqlPeers,
    /// DuckDB alone.
    DuckDb,
    /// PostgreSQL, and its drivers for Python, Java, Node.js and Go.
    PostgresClients,
    Openssl,
    /// MIT's KDC and OpenLDAP.
    LoginServers,
    Databases,
    /// Debezium's connectors, with the libraries of Kafka Connect.
    Debezium,
    /// MySQL itself, which Debian does not have.
    Mysql,
    Browser,
    Shells,
    /// nginx and wrk, which make an access log.
    WebServer,
    /// Programs that make network namespaces, firewall rules, file systems and wrong clocks.
    Hosts,
    /// Programs that make and check a Debian package.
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
    /// CSV files that others have published.
    PublicFiles,
    Superset,
    /// The queries of TPC-H, and the generator of its data.
    Tpch,
    /// Apache Kafka's integration tests of brokers, with our adapter.
    KafkaTests,
    /// The same for Kafka Streams.
    KafkaStreamsTests,
}

impl Need {
    /// Returns its Debian packages: a file that shows that one is installed, and its name.
    fn packages(self) -> &'static [(&'static str, &'static str)] {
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
            | Self::TieredStorage => &[
                ("/usr/bin/javac", "default-jdk-headless"),
                ("/usr/bin/mvn", "maven"),
            ],
            Self::OpenSearch => &[("/usr/bin/curl", "curl")],
            Self::Prometheus => &[("/usr/bin/prometheus", "prometheus")],
            Self::Kcat => &[("/usr/bin/kcat", "kcat")],
            Self::Librdkafka => &[
                ("/usr/bin/g++", "g++"),
                ("/usr/bin/make", "make"),
                ("/usr/bin/python3", "python3"),
                ("/usr/include/zstd.h", "libzstd-dev"),
                ("/usr/include/openssl/ssl.h", "libssl-dev"),
                ("/usr/include/zlib.h", "zlib1g-dev"),
                ("/usr/include/rapidjson/rapidjson.h", "rapidjson-dev"),
            ],
            Self::PythonClient | Self::FirebaseClients => &[("/usr/bin/pip3", "python3-pip")],
            Self::RegistryClients => &[("/usr/bin/pip3", "python3-pip")],
            Self::FileJudges
            | Self::DuckDb
            | Self::Pytest
            | Self::SampleDatabase
            | Self::Mongodb
            | Self::Dbt
            | Self::Superset => &[("/usr/bin/pip3", "python3-pip")],
            Self::SecurityClients | Self::CloudEmulators => {
                &[("/usr/bin/pip3", "python3-pip"), ("/usr/bin/npm", "npm")]
            }
            Self::PostgresClients | Self::Iceberg => &[
                ("/usr/lib/postgresql/15/bin/postgres", "postgresql-15"),
                ("/usr/bin/javac", "default-jdk-headless"),
                ("/usr/bin/mvn", "maven"),
                ("/usr/bin/pip3", "python3-pip"),
                ("/usr/bin/npm", "npm"),
            ],

            Self::SqlPeers | Self::JavaPlugins | Self::Tpch => &[
                ("/usr/bin/javac", "default-jdk-headless"),
                ("/usr/bin/mvn", "maven"),
                ("/usr/bin/pip3", "python3-pip"),
            ],
            Self::SqlClients
            | Self::ConfluentRust
            | Self::FranzGo
            | Self::Mysql
            | Self::TestPrograms
            | Self::UpdatedPostgres
            | Self::LastRelease => &[],
            Self::Loopback => &[("/usr/sbin/ip", "iproute2")],
            Self::WasmCompilers | Self::PublicFiles => &[("/usr/bin/npm", "npm")],
            Self::LoginServers => super::security::logins::PACKAGES,
            Self::Openssl => &[("/usr/bin/openssl", "openssl")],
            Self::Databases => &[
                ("/usr/lib/postgresql/15/bin/postgres", "postgresql-15"),
                ("/usr/sbin/mariadbd", "mariadb-server"),
                ("/usr/sbin/pgbouncer", "pgbouncer"),
            ],
            Self::Browser => &[("/usr/bin/chromium", "chromium"), ("/usr/bin/npm", "npm")],
            Self::Shells => &[("/usr/bin/zsh", "zsh"), ("/usr/bin/fish", "fish")],
            Self::WebServer => &[("/usr/sbin/nginx", "nginx-light"), ("/usr/bin/wrk", "wrk")],
            Self::Hosts => &[
                ("/usr/sbin/ip", "iproute2"),
                ("/usr/sbin/iptables", "iptables"),
                ("/usr/bin/curl", "curl"),
                ("/usr/sbin/mkfs.ext4", "e2fsprogs"),
                (
                    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
                    "libfaketime",
                ),
            ],
            Self::Deployment => &[
                ("/usr/bin/skopeo", "skopeo"),
                ("/usr/bin/umoci", "umoci"),
                ("/usr/bin/pip3", "python3-pip"),
            ],
            Self::Packaging => &[
                ("/usr/bin/dpkg-shlibdeps", "dpkg-dev"),
                ("/usr/bin/zip", "zip"),
                ("/usr/bin/systemd-analyze", "systemd"),
                ("/usr/sbin/ip", "iproute2"),
            ],
        }
    }

    /// Fetches what does not come as a Debian package.
    fn fetch(self, tools: &Tools) -> Result<()> {
        match self {
            Self::Kafka => kafka(tools),
            Self::KafkaConnect => libraries(
                tools,
                "connect",
                [("connect-runtime", CONNECT), ("connect-file", CONNECT)],
            ),
            Self::MirrorMaker => libraries(
                tools,
                "mirror",
                [("connect-runtime", CONNECT), ("connect-mirror", CONNECT)],
            ),
            Self::OpenSearch => conda(tools, "opensearch", &["opensearch=3.5.0"]),
            Self::KafkaStreams => libraries(
                tools,
                "streams",
                [("kafka-streams", KAFKA), ("kafka-clients", KAFKA)],
            ),
            Self::SmokeTest => {
                test_fixtures(tools, "smoke-test", &["kafka-streams", "kafka-clients"])
            }
            Self::Flink => flink(tools),
            Self::Debezium => {
                let folder = tools.debezium();
                let pom = pom_of(&super::capture::ARTIFACTS);
                piece(&folder, &pom, || fetch_libraries(&folder, &pom))
            }
            Self::FranzGo => franz_go(tools),
            Self::TieredStorage => test_fixtures(tools, "tiered-storage", &["kafka-storage"]),
            Self::Librdkafka => librdkafka_sources(tools).and_then(|()| build_librdkafka(tools)),
            Self::PythonClient => python_packages(&tools.python_packages(), &PYTHON_CLIENT),
            Self::FirebaseClients => python_packages(&tools.firebase_packages(), &FIREBASE_CLIENTS),
            Self::FileJudges => super::files::fetch_judges(tools),
            Self::LoginServers => super::security::logins::install(tools),
            Self::Iceberg => super::iceberg::install(tools),
            Self::SparkStreaming => super::moving::install_spark(tools),
            Self::Hadoop => super::files::fetch_hadoop(tools),
            Self::CloudEmulators => super::files::fetch_emulators(tools),
            Self::SecurityClients => security_clients(tools),
            Self::RegistryClients => super::registry::install(tools),
            Self::Avro => super::schemas::install_avro(tools),
            Self::SqlClients => sql_clients(tools),
            Self::PostgresClients => super::postgres_clients::install(tools),
            Self::DuckDb => super::sql_peers::install_duckdb(tools),
            Self::SqlPeers => super::sql_peers::install(tools),
            Self::Browser => browser_tools(tools),
            Self::Mysql => conda(tools, "mysql", &[MYSQL]),
            Self::Shells => conda(tools, "powershell", &[POWERSHELL]),
            Self::Deployment => super::deployment::install(tools),
            Self::LastRelease => super::released::compile_last_release(tools),
            Self::Pytest => super::pytest::install(tools),
            Self::SampleDatabase => unpack_debian(tools, "samples", &["zabbix-server-pgsql"]),
            Self::Mongodb => super::mongodb::install(tools),
            Self::MongodbOriginals => super::mongodb::install_originals(tools).map(drop),
            Self::WasmCompilers => super::functions::install(tools),
            Self::PublishedPlugins => super::plugins::install(tools),
            Self::JavaPlugins => super::java_worker::install(tools),
            Self::PublicFiles => super::views::install_public_files(tools),
            Self::ConfluentRust => super::confluent_rust::install(tools),
            Self::Dbt => super::views::install_dbt(tools),
            Self::Superset => super::postgres_clients::install_superset(tools),
            Self::Tpch => super::views::install_tpch(tools),
            Self::KafkaTests => super::tutorials::compile_adapter(tools, "broker"),
            Self::KafkaStreamsTests => super::tutorials::compile_adapter(tools, "streams"),
            Self::Kcat
            | Self::Loopback
            | Self::UpdatedPostgres
            | Self::TestPrograms
            | Self::Prometheus
            | Self::Openssl
            | Self::Databases
            | Self::WebServer
            | Self::Hosts
            | Self::Packaging => Ok(()),
        }
    }
}

/// Where everything is, after [`provision`].
#[derive(Clone, Debug)]
pub(crate) struct Tools {
    pub(super) root: PathBuf,
}

impl Tools {
    pub(crate) fn new() -> Self {
        Self {
            root: workspace::target().join("interop"),
        }
    }

    /// A folder of runs: data, settings, logs. Kept until the next run of the same name.
    pub(crate) fn run_folder(&self, name: &str) -> PathBuf {
        self.root.join("run").join(name)
    }

    pub(crate) fn logs(&self, name: &str) -> Result<PathBuf> {
        let folder = self.root.join("logs").join(name);
        fs::create_dir_all(&folder)?;
        Ok(folder)
    }

    pub(super) fn registry_clients(&self) -> PathBuf {
        self.root.join("registry-clients")
    }

    pub(crate) fn kafka_libraries(&self) -> PathBuf {
        self.root.join("kafka/libs")
    }

    pub(crate) fn connect_libraries(&self) -> PathBuf {
        self.root.join("connect/libs")
    }

    pub(crate) fn mirror_libraries(&self) -> PathBuf {
        self.root.join("mirror/libs")
    }

    /// The environment with OpenSearch and its Java, or `None` where nothing could install it.
    pub(crate) fn opensearch(&self) -> Option<PathBuf> {
        Some(self.root.join("opensearch")).filter(|folder| folder.exists())
    }

    /// A folder shaped like a Kafka distribution: `bin/kafka-topics.sh` and the like.
    pub(crate) fn kafka_home(&self) -> PathBuf {
        self.root.join("kafka")
    }

    /// Kafka's own stand-in for a remote storage, of its tests: one file of classes.
    pub(crate) fn tiered_storage(&self) -> PathBuf {
        self.root
            .join("tiered-storage")
            .join(format!("kafka-storage-{KAFKA}-test-fixtures.jar"))
    }

    pub(crate) fn librdkafka(&self) -> PathBuf {
        self.root.join("librdkafka")
    }

    pub(crate) fn debezium(&self) -> PathBuf {
        self.root.join("debezium")
    }

    /// The server of MySQL, or `None` where nothing could install it.
    pub(crate) fn mysqld(&self) -> Option<PathBuf> {
        let program = self.root.join("mysql/bin/mysqld");
        program.exists().then_some(program)
    }

    /// PowerShell, or `None` where nothing could install it.
    pub(crate) fn powershell(&self) -> Option<PathBuf> {
        let program = self.root.join("powershell/bin/pwsh");
        program.exists().then_some(program)
    }

    /// The folder with `helm` and `docker-compose`, or `None` where nothing could install them.
    pub(crate) fn deployment_tools(&self) -> Option<PathBuf> {
        let folder = self.root.join("deployment/bin");
        folder.exists().then_some(folder)
    }

    /// A folder whose `node_modules` has the [`BROWSER_TOOLS`].
    pub(crate) fn browser_tools(&self) -> PathBuf {
        self.root.join("browser")
    }

    /// A folder with clients of ksqlDB and the Python and Node.js that they run on, or `None` where
    /// nothing could install them.
    pub(crate) fn sql_clients(&self) -> Option<PathBuf> {
        let folder = self.root.join("sql-clients");
        folder.exists().then_some(folder)
    }

    /// A folder for `PYTHONPATH` that has the [`PYTHON_CLIENT`].
    pub(crate) fn python_packages(&self) -> PathBuf {
        self.root.join("python-client")
    }

    /// A folder with packages for Python, `node_modules`, and the program `login` if there is Go.
    pub(crate) fn security_clients(&self) -> PathBuf {
        self.root.join("security-clients")
    }

    /// A folder for `PYTHONPATH` that has the [`FIREBASE_CLIENTS`].
    pub(crate) fn firebase_packages(&self) -> PathBuf {
        self.root.join("firebase-clients")
    }

    /// The class path of Kafka Streams.
    pub(crate) fn streams_classes(&self) -> String {
        format!("{}/streams/libs/*", self.root.display())
    }

    /// The class path of Kafka Streams and its smoke test.
    pub(crate) fn smoke_test_classes(&self) -> String {
        format!(
            "{}:{}/smoke-test/*",
            self.streams_classes(),
            self.root.display()
        )
    }

    /// The class path of Flink.
    pub(crate) fn flink_classes(&self) -> String {
        format!("{}/flink/libs/*", self.root.display())
    }

    /// The program with the tests of franz-go, or `None` where nothing could install Go.
    pub(crate) fn franz_go_tests(&self) -> Option<PathBuf> {
        let program = self.root.join("franz-go/tests");
        program.exists().then_some(program)
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.root.join("data")
    }
}

/// Installs what is needed, unless it is there.
pub(crate) fn provision(needs: &[Need]) -> Result<Tools> {
    let tools = Tools::new();
    fs::create_dir_all(&tools.root)?;
    let started = Instant::now();
    let needs: BTreeSet<Need> = needs.iter().copied().collect();
    packages(&needs)?;
    thread::scope(|scope| {
        let tools = &tools;
        let pieces: Vec<_> = needs
            .iter()
            .map(|need| scope.spawn(move || need.fetch(tools)))
            .collect();
        pieces
            .into_iter()
            .try_for_each(|piece| piece.join().expect("no piece panics"))
    })?;
    println!(
        "--- everything is there ({})",
        steps::seconds(started.elapsed())
    );
    Ok(tools)
}

/// Makes a piece unless its stamp says that it was made from the same.
pub(crate) fn piece(
    folder: &Path,
    made_from: &str,
    make: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let stamp = folder.join(".made-from");
    if fs::read_to_string(&stamp).is_ok_and(|found| found == made_from) {
        return Ok(());
    }
    let name = folder
        .file_name()
        .map(|name| name.to_string_lossy().into_owned())
        .unwrap_or_default();
    println!("    {name}: making");
    let started = Instant::now();
    fs::create_dir_all(folder)?;
    make().with_context(|| name.clone())?;
    fs::write(stamp, made_from)?;
    println!("    {name}: made ({})", steps::seconds(started.elapsed()));
    Ok(())
}

fn update_postgres() -> Result<()> {
    const MIN_MINOR_VERSION: u32 = 19;
    let is_current = || postgres_minor_version().is_some_and(|it| it >= MIN_MINOR_VERSION);

    if !is_current() {
        install_or_upgrade(&["postgresql-15"])?;
    }
    ensure!(
        is_current(),
        "apt has no PostgreSQL 15.{MIN_MINOR_VERSION} or later; add Debian's security updates to \
         its sources"
    );
    Ok(())
}

/// Reads it from a line such as `postgres (PostgreSQL) 15.20 (Debian 15.20-0+deb12u1)`.
fn postgres_minor_version() -> Option<u32> {
    let mut postgres = Command::new("/usr/lib/postgresql/15/bin/postgres");
    let line = steps::quiet(postgres.arg("--version")).ok()?;
    let minor = line
        .split_whitespace()
        .find_map(|word| word.strip_prefix("15."))?;
    minor.parse().ok()
}

fn packages(needs: &BTreeSet<Need>) -> Result<()> {
    if needs.contains(&Need::UpdatedPostgres) {
        update_postgres()?;
    }

    debian_packages(
        &needs
            .iter()
            .flat_map(|need| need.packages())
            .copied()
            .collect::<Vec<_>>(),
    )
}

/// Installs each package whose file is missing.
pub(crate) fn debian_packages(needed: &[(&str, &str)]) -> Result<()> {
    let missing = needed
        .iter()
        .filter(|(file, _)| !Path::new(file).exists() && !on_path(file));
    let missing = Vec::from_iter(
        missing
            .map(|(_, package)| *package)
            .collect::<BTreeSet<_>>(),
    );
    if missing.is_empty() {
        return Ok(());
    }
    install_or_upgrade(&missing)
}

fn install_or_upgrade(packages: &[&str]) -> Result<()> {
    println!("    installing {}", packages.join(", "));
    let apt = || {
        let mut apt = Command::new("apt-get");
        apt.env("DEBIAN_FRONTEND", "noninteractive");
        apt
    };
    steps::quiet(apt().args(["update", "--quiet"]))?;
    steps::quiet(
        apt()
            .args(["install", "--yes", "--quiet", "--no-install-recommends"])
            .args(packages),
    )?;
    Ok(())
}

/// PowerShell comes from conda-forge, whose client not every machine has; without it its check is
/// skipped.
pub(super) fn conda(tools: &Tools, name: &str, packages: &[&str]) -> Result<()> {
    if !has_micromamba() {
        return Ok(());
    }
    let folder = tools.root.join(name);
    piece(&folder, &packages.join(" "), || {
        let mut create = Command::new("micromamba");
        create.args([
            "create",
            "--yes",
            "--quiet",
            "--channel",
            "conda-forge",
            "--prefix",
        ]);
        steps::quiet(create.arg(&folder).args(packages))?;
        Ok(())
    })
}

/// Unpacks packages of Debian without installing them.
pub(super) fn unpack_debian(tools: &Tools, name: &str, packages: &[&str]) -> Result<()> {
    let folder = tools.root.join(name);
    piece(&folder, &packages.join(" "), || {
        steps::quiet(
            Command::new("apt-get")
                .arg("download")
                .args(packages)
                .current_dir(&folder),
        )?;

        for entry in fs::read_dir(&folder)? {
            let path = entry?.path();
            if path.extension().is_some_and(|it| it == "deb") {
                steps::quiet(
                    Command::new("dpkg-deb")
                        .arg("--extract")
                        .args([&path, &folder]),
                )?;
                fs::remove_file(path)?;
            }
        }
        Ok(())
    })
}

fn browser_tools(tools: &Tools) -> Result<()> {
    let folder = tools.browser_tools();
    piece(&folder, &BROWSER_TOOLS.join(" "), || {
        let mut install = Command::new("npm");
        install.args(["install", "--silent", "--no-audit", "--no-fund", "--prefix"]);
        steps::quiet(install.arg(&folder).args(BROWSER_TOOLS))?;
        Ok(())
    })
}

pub(crate) fn python_packages(folder: &Path, packages: &[&str]) -> Result<()> {
    piece(folder, &packages.join(" "), || {
        let mut pip = Command::new("python3");
        pip.args([
            "-m",
            "pip",
            "install",
            "--quiet",
            "--no-compile",
            "--upgrade",
            "--target",
        ]);
        steps::quiet(pip.arg(folder).args(packages))?;
        Ok(())
    })
}

/// Their Python and Node.js come from conda-forge; without its client their checks are skipped.
fn sql_clients(tools: &Tools) -> Result<()> {
    if !has_micromamba() {
        return Ok(());
    }
    let folder = tools.root.join("sql-clients");
    piece(
        &folder,
        &format!("{SQL_PYTHON_CLIENTS:?} {SQL_NODE_CLIENT}"),
        || {
            let mut create = Command::new("micromamba");
            create
                .args([
                    "create",
                    "--yes",
                    "--quiet",
                    "--channel",
                    "conda-forge",
                    "--prefix",
                ])
                .arg(&folder);
            steps::quiet(create.args(["python=3.12", "pip", "nodejs=22"]))?;

            let mut pip = Command::new(folder.join("bin/python"));
            pip.args([
                "-m",
                "pip",
                "install",
                "--quiet",
                "--root-user-action",
                "ignore",
            ]);
            steps::quiet(pip.args(SQL_PYTHON_CLIENTS))?;

            let path = std::env::var_os("PATH").unwrap_or_default();
            let path = std::env::join_paths(
                [folder.join("bin")]
                    .into_iter()
                    .chain(std::env::split_paths(&path)),
            )?;
            let mut npm = Command::new("bin/npm");
            npm.args(["install", "--no-audit", "--no-fund", "--prefix", "."])
                .arg(SQL_NODE_CLIENT);
            steps::quiet(npm.env("PATH", path).current_dir(&folder))?;
            Ok(())
        },
    )
}

/// Whether the client of conda-forge is there.
pub(super) fn has_micromamba() -> bool {
    on_path("/usr/bin/micromamba")
}

/// A JDK or Maven may be installed elsewhere than where Debian puts it.
fn on_path(file: &str) -> bool {
    let Some(name) = file.strip_prefix("/usr/bin/") else {
        return false;
    };
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(name).exists())
}

const POM: &str = r#"<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>mainstem</groupId><artifactId>interop</artifactId><version>1</version>
  <dependencies>
DEPENDENCIES  </dependencies>
</project>
"#;

/// A list of libraries for Maven: these artifacts of Kafka in these versions, and what writes their
/// logs.
fn pom(artifacts: [(&str, &str); 2]) -> String {
    let kafka = artifacts.map(|(artifact, version)| ("org.apache.kafka", artifact, version));
    let logging =
        ["log4j-slf4j-impl", "log4j-core"].map(|name| ("org.apache.logging.log4j", name, LOG4J));
    let mut all = [kafka, logging].concat();

    // Log4j needs this to read `log4j2.yaml`. Kafka's broker brings it along, but Connect does not.
    if artifacts.iter().any(|(name, _)| *name == "connect-runtime") {
        all.push((
            "com.fasterxml.jackson.dataformat",
            "jackson-dataformat-yaml",
            JACKSON,
        ));
    }
    pom_of(&all)
}

/// The same for any groups, artifacts and versions.
pub(super) fn pom_of(artifacts: &[(&str, &str, &str)]) -> String {
    let dependencies = artifacts.iter().map(|(group, artifact, version)| {
        format!(
            "    <dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId>\
             <version>{version}</version></dependency>\n"
        )
    });
    POM.replace("DEPENDENCIES", &dependencies.collect::<String>())
}

fn libraries(tools: &Tools, name: &str, artifacts: [(&str, &str); 2]) -> Result<()> {
    let folder = tools.root.join(name);
    let pom = pom(artifacts);
    piece(&folder, &format!("{pom}{LOGGING}"), || {
        fetch_libraries(&folder, &pom)
    })
}

pub(super) fn fetch_libraries(folder: &Path, pom: &str) -> Result<()> {
    // Those of another version would stay on the class path.
    if folder.join("libs").exists() {
        fs::remove_dir_all(folder.join("libs"))?;
    }
    fs::write(folder.join("pom.xml"), pom)?;
    fs::write(folder.join("log4j2.yaml"), LOGGING)?;
    maven(
        folder,
        &["dependency:copy-dependencies", "-DoutputDirectory=libs"],
    )
}

/// Waits until no other piece uses Maven, which does not lock its local repository.
pub(super) fn lock_maven() -> MutexGuard<'static, ()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    ONE_AT_A_TIME.lock().expect("nobody panics with it")
}

pub(super) fn maven(folder: &Path, arguments: &[&str]) -> Result<()> {
    // Maven ends before the optimising compiler of the JVM pays off.
    let user_options = std::env::var("MAVEN_OPTS").unwrap_or_default();
    let options = format!("-XX:TieredStopAtLevel=1 {user_options}");

    let _turn = lock_maven();
    steps::quiet(
        Command::new("mvn")
            .env("MAVEN_OPTS", options)
            .args(["--quiet", "--batch-mode"])
            .args(arguments)
            .current_dir(folder),
    )?;
    Ok(())
}

/// Kafka's own programs by the names under which its distribution ships them.
const SCRIPTS: &[(&str, &str)] = &[
    ("kafka-topics", "org.apache.kafka.tools.TopicCommand"),
    ("kafka-acls", "org.apache.kafka.tools.AclCommand"),
    ("kafka-configs", "org.apache.kafka.tools.ConfigCommand"),
    (
        "kafka-console-producer",
        "org.apache.kafka.tools.ConsoleProducer",
    ),
    (
        "kafka-console-consumer",
        "org.apache.kafka.tools.consumer.ConsoleConsumer",
    ),
    (
        "kafka-consumer-groups",
        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    ),
];

const LOGGING: &str = "\
Configuration:
  Appenders:
    Console:
      name: errors
      target: SYSTEM_ERR
      PatternLayout: { pattern: \"[%d] %p %m (%c)%n\" }
  Loggers:
    Root: { level: INFO, AppenderRef: [ { ref: errors } ] }
    Logger:
      - { name: org.apache.kafka.clients, level: WARN }
      - { name: org.apache.kafka.common, level: WARN }
";

fn kafka(tools: &Tools) -> Result<()> {
    let home = tools.kafka_home();
    let pom = pom([("kafka_2.13", KAFKA), ("kafka-tools", KAFKA)]);
    let scripts: String = SCRIPTS
        .iter()
        .map(|(name, class)| format!("{name} {class}\n"))
        .collect();
    piece(&home, &format!("{pom}{scripts}{LOGGING}"), || {
        fetch_libraries(&home, &pom)?;
        fs::create_dir_all(home.join("bin"))?;
        for (name, class) in SCRIPTS {
            let script = format!(
                "#!/bin/sh\nexec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \\\n  \
                 -Dlog4j2.configurationFile='{home}/log4j2.yaml' -cp '{home}/libs/*' {class} \"$@\"\n",
                home = home.display()
            );
            let path = home.join("bin").join(format!("{name}.sh"));
            fs::write(&path, script)?;
            steps::quiet(Command::new("chmod").arg("+x").arg(path))?;
        }
        Ok(())
    })
}

/// Fetches the classes that Kafka's own tests of these artifacts share.
fn test_fixtures(tools: &Tools, name: &str, artifacts: &[&str]) -> Result<()> {
    let folder = tools.root.join(name);
    let artifacts: Vec<String> = artifacts
        .iter()
        .map(|artifact| format!("org.apache.kafka:{artifact}:{KAFKA}:jar:test-fixtures"))
        .collect();
    piece(&folder, &artifacts.join(" "), || {
        artifacts.iter().try_for_each(|artifact| {
            let artifact = format!("-Dartifact={artifact}");
            maven(
                &folder,
                &[
                    "dependency:copy",
                    "-DoutputDirectory=.",
                    "-Dtransitive=false",
                    &artifact,
                ],
            )
        })
    })
}

fn flink(tools: &Tools) -> Result<()> {
    let artifacts = [
        ("flink-connector-kafka", FLINK_CONNECTOR),
        ("flink-clients", FLINK),
        ("flink-connector-base", FLINK),
    ];
    let pom = pom_of(&artifacts.map(|(artifact, version)| ("org.apache.flink", artifact, version)));
    let folder = tools.root.join("flink");
    piece(&folder, &pom, || fetch_libraries(&folder, &pom))
}

/// Returns the program `go`, or `None` where nothing can install it.
pub(super) fn go(tools: &Tools) -> Result<Option<PathBuf>> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock().expect("nobody panics with it");
    if on_path("/usr/bin/go") {
        return Ok(Some(PathBuf::from("go")));
    }
    conda(tools, "go", &[GO])?;
    Ok(has_micromamba().then(|| tools.root.join("go/bin/go")))
}

fn security_clients(tools: &Tools) -> Result<()> {
    let folder = tools.security_clients();
    let go = go(tools)?;
    let source = fs::read_to_string(workspace::root().join("interop/security/login.go"))?;
    let python = [PYTHON_CLIENT[0], KAFKA_PYTHON];
    piece(
        &folder,
        &format!("{python:?} {KAFKAJS} {FRANZ_GO} {go:?}\n{source}"),
        || {
            let mut pip = Command::new("python3");
            pip.args([
                "-m",
                "pip",
                "install",
                "--quiet",
                "--no-compile",
                "--upgrade",
                "--target",
            ]);
            steps::quiet(pip.arg(&folder).args(python))?;
            let mut npm = Command::new("npm");
            npm.args(["install", "--silent", "--no-audit", "--no-fund", "--prefix"]);
            steps::quiet(npm.arg(&folder).arg(KAFKAJS))?;

            let Some(go) = &go else { return Ok(()) };
            fs::write(folder.join("login.go"), &source)?;
            let module = format!(
                "module login\n\ngo 1.26.0\n\nrequire github.com/twmb/franz-go {FRANZ_GO}\n"
            );
            fs::write(folder.join("go.mod"), module)?;
            steps::quiet(
                Command::new(go)
                    .args(["build", "-mod=mod", "login.go"])
                    .current_dir(&folder),
            )?;
            Ok(())
        },
    )
}

/// A Go module has its tests with it, and `go` is the client that fetches it.
fn franz_go(tools: &Tools) -> Result<()> {
    let Some(go) = go(tools)? else { return Ok(()) };
    let folder = tools.root.join("franz-go");
    piece(&folder, FRANZ_GO, || {
        fs::write(
            folder.join("go.mod"),
            format!("module tests\n\ngo 1.26.0\n\nrequire github.com/twmb/franz-go {FRANZ_GO}\n"),
        )?;
        let arguments = [
            "test",
            "-mod=mod",
            "-vet=off",
            "-c",
            "-o",
            "tests",
            "github.com/twmb/franz-go/pkg/kgo",
        ];
        steps::quiet(Command::new(go).args(arguments).current_dir(&folder))?;
        Ok(())
    })
}

const MANIFEST: &str = r#"[package]
name = "sources"
version = "0.0.0"
edition = "2024"

[workspace]

[dependencies]
rdkafka-sys = { version = "=VERSION", default-features = false }
"#;

/// librdkafka's source, tests and examples come inside a crate; cargo is the client that fetches
/// it.
fn librdkafka_sources(tools: &Tools) -> Result<()> {
    let folder = tools.root.join("librdkafka-sources");
    piece(&folder, RDKAFKA_SYS, || {
        let manifest = folder.join("Cargo.toml");
        let version = RDKAFKA_SYS.split('+').next().unwrap_or(RDKAFKA_SYS);
        fs::write(&manifest, MANIFEST.replace("VERSION", version))?;
        fs::create_dir_all(folder.join("src"))?;
        fs::write(folder.join("src/lib.rs"), "")?;

        let arguments = [
            "metadata",
            "--format-version=1",
            "--filter-platform=x86_64-unknown-linux-gnu",
        ];
        let metadata = steps::quiet(workspace::cargo().args(arguments).current_dir(&folder))?;
        let metadata: Value = serde_json::from_str(&metadata)?;
        let packages = metadata["packages"].as_array().context("no packages")?;
        let package = packages
            .iter()
            .find(|package| package["name"] == "rdkafka-sys")
            .context("no rdkafka-sys")?;
        ensure!(
            package["version"] == RDKAFKA_SYS,
            "the crate is {}",
            package["version"]
        );

        let manifest = PathBuf::from(package["manifest_path"].as_str().context("no path")?);
        let source = manifest.with_file_name("librdkafka");
        let copy = tools.librdkafka();
        if copy.exists() {
            fs::remove_dir_all(&copy)?;
        }

        steps::quiet(Command::new("cp").arg("-r").arg(source).arg(&copy))?;
        // What the crate's archive does not keep.
        steps::quiet(
            Command::new("chmod")
                .args(["+x", "configure", "lds-gen.py"])
                .current_dir(&copy),
        )?;
        Ok(())
    })
}

fn build_librdkafka(tools: &Tools) -> Result<()> {
    let folder = tools.librdkafka();
    piece(&folder, RDKAFKA_SYS, || {
        let log = tools.logs("provision")?.join("librdkafka.log");
        // A build that was killed can leave an empty object file, which make takes for finished.
        let script = "find . -name '*.o' -delete && ./configure && make -j2 libs && \
             make -j2 -C tests test-runner && make -C examples rdkafka_performance";
        let mut build = process::command("nice");
        build
            .args(["-n", "5", "sh", "-c", script])
            .current_dir(&folder);

        // It gets little CPU beside the release build and the other installations.
        process::between(&mut build, None, &log, Duration::from_hours(1))
    })
}
