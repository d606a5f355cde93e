//! The paths of the installed tools.

use super::KAFKA;
use crate::workspace;
use anyhow::Result;
use std::{fs, path::PathBuf};

/// Where everything is, after [`provision`](super::provision).
#[derive(Clone, Debug)]
pub(crate) struct Tools {
    pub(in crate::interop) root: PathBuf,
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

    pub(crate) fn registry_clients(&self) -> PathBuf {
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

    /// The programs of a recent PostgreSQL, or `None` where nothing could install them.
    pub(crate) fn new_postgres(&self) -> Option<PathBuf> {
        let programs = self.root.join("new-postgres/bin");
        programs.exists().then_some(programs)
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

    /// A folder whose `node_modules` has the tools for tests in a browser.
    pub(crate) fn browser_tools(&self) -> PathBuf {
        self.root.join("browser")
    }

    /// A folder with clients of ksqlDB, in `python` and `node_modules`.
    pub(crate) fn sql_clients(&self) -> PathBuf {
        self.root.join("sql-clients")
    }

    /// A folder for `PYTHONPATH` that has `confluent-kafka`.
    pub(crate) fn python_packages(&self) -> PathBuf {
        self.root.join("python-client")
    }

    /// A folder with packages for Python, `node_modules`, and the program `login`.
    pub(crate) fn security_clients(&self) -> PathBuf {
        self.root.join("security-clients")
    }

    /// A folder for `PYTHONPATH` that has Google's clients for Firebase.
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

    /// The program with the tests of franz-go.
    pub(crate) fn franz_go_tests(&self) -> PathBuf {
        self.root.join("franz-go/tests")
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.root.join("data")
    }
}
