//! The Iceberg sink, judged by pyiceberg, DuckDB and Iceberg's Java reader. The checks are in
//! `interop/connect/iceberg`.

use super::{
    broker, files, process,
    provision::{self, Tools},
    session::Session,
};
use crate::workspace;
use anyhow::Result;
use std::{fs, path::PathBuf, process::Command};

/// An extension of DuckDB loads only into its own version, and only with DuckDB's signature.
const LIBRARIES: [&str; 8] = [
    "pyiceberg==0.12.0",
    "pyiceberg-core==0.11.0",
    "duckdb==2.0.0",
    "duckdb-extension-iceberg==2.0.0",
    "duckdb-extension-avro==2.0.0",
    "duckdb-extension-httpfs==2.0.0",
    "psycopg[binary]==3.3.11",
    "pytz==2026.6",
];
pub(crate) const ICEBERG: &str = "1.12.0";

/// A folder for `PYTHONPATH` that has pyiceberg and DuckDB.
pub(crate) fn libraries(tools: &Tools) -> PathBuf {
    tools.root.join("iceberg-libraries")
}

pub(super) fn install_readers(tools: &Tools) -> Result<()> {
    provision::python_packages(&libraries(tools), &LIBRARIES)
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    install_readers(tools)?;
    let pom = provision::pom_of(&[
        ("org.apache.iceberg", "iceberg-kafka-connect", ICEBERG),
        (
            "org.apache.iceberg",
            "iceberg-kafka-connect-transforms",
            ICEBERG,
        ),
        ("org.apache.iceberg", "iceberg-parquet", ICEBERG),
        ("org.apache.iceberg", "iceberg-orc", ICEBERG),
        ("org.apache.hadoop", "hadoop-client-api", files::HADOOP),
        ("org.apache.hadoop", "hadoop-client-runtime", files::HADOOP),
    ]);
    let folder = tools.root.join("iceberg");
    provision::piece(&folder, &pom, || provision::fetch_libraries(&folder, &pom))
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    check(session, "quick")
}

pub(super) fn run_long(session: &mut Session<'_>) -> Result<()> {
    check(session, "long")
}

fn check(session: &mut Session<'_>, set: &str) -> Result<()> {
    let tools = session.tools;
    let folder = session.folder("checks");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    let mut python = script(tools, "suite.py")?;
    python.arg(set).arg(&folder).args(session.only);
    let seaweedfs = tools.root.join("seaweedfs/bin/weed");
    if seaweedfs.exists() {
        python.env("SEAWEEDFS", seaweedfs);
    } else if set == "long" {
        session.skip("S3", "no micromamba to install SeaweedFS");
    }
    files::run_checks(session, &mut python)
}

pub(crate) fn script(tools: &Tools, name: &str) -> Result<Command> {
    let scripts = workspace::root().join("interop/connect");
    let modules = [
        scripts.join("files"),
        libraries(tools),
        files::libraries(tools),
        tools.python_packages(),
    ];
    let mut python = process::command("python3");
    python.arg(scripts.join("iceberg").join(name));
    python
        .env("PYTHONPATH", process::python_path(modules))
        .env("MAINSTEM_BINARY", broker::binary())
        .env("ICEBERG_CLASSES", tools.root.join("iceberg/libs/*"))
        .env("CONNECT_CLASSES", tools.connect_libraries().join("*"))
        .env("NO_PROXY", "127.0.0.1")
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env_remove("SEAWEEDFS");
    Ok(python)
}
