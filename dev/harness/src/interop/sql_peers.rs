//! Installs the programs that the benchmark of SQL compares with.
use super::provision::{self, Tools};
use anyhow::Result;
use std::path::PathBuf;

/// The latest release for which there is a connector for Kafka.
pub(crate) const FLINK: &str = "2.2.1";
pub(super) const FLINK_CONNECTOR: &str = "5.0.0-2.2";
pub(crate) const DUCKDB: &str = "2.0.1";
/// The second package has ClickHouse itself.
const CHDB: [&str; 2] = ["chdb==4.6.0", "chdb-core==26.12.0"];

/// The class path of Flink with its planner for SQL.
pub(crate) fn flink_classes(tools: &Tools) -> String {
    format!("{}/flink-sql/libs/*", tools.root.display())
}

/// A folder for `PYTHONPATH` that has DuckDB.
pub(crate) fn duckdb(tools: &Tools) -> PathBuf {
    tools.root.join("duckdb")
}

/// A folder for `PYTHONPATH` that has `chdb`.
pub(crate) fn clickhouse(tools: &Tools) -> PathBuf {
    tools.root.join("clickhouse")
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    let parts = [
        "clients",
        "connector-base",
        "json",
        "table-api-java-bridge",
        "table-planner-loader",
        "table-runtime",
    ];

    let names = parts.map(|part| format!("flink-{part}"));
    let mut artifacts = vec![("org.apache.flink", "flink-connector-kafka", FLINK_CONNECTOR)];
    artifacts.extend(
        names
            .iter()
            .map(|name| ("org.apache.flink", name.as_str(), FLINK)),
    );

    let folder = tools.root.join("flink-sql");
    let pom = provision::pom_of(&artifacts);
    provision::piece(&folder, &pom, || provision::fetch_libraries(&folder, &pom))?;
    install_duckdb(tools)
}

pub(super) fn install_clickhouse(tools: &Tools) -> Result<()> {
    provision::python_packages(&clickhouse(tools), &CHDB)
}

pub(super) fn install_duckdb(tools: &Tools) -> Result<()> {
    provision::python_packages(&duckdb(tools), &[&format!("duckdb=={DUCKDB}")])
}
