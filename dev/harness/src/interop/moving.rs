//! Moves from Apache Kafka and back, and what a team brings along. The checks are in
//! `interop/moving`.

use super::{
    files::SPARK,
    postgres_clients, process,
    provision::{self, Tools},
    pytest,
    session::Session,
};
use crate::workspace;
use anyhow::Result;
use std::process::Command;

pub(super) fn install_spark(tools: &Tools) -> Result<()> {
    let artifacts = ["spark-sql_2.13", "spark-sql-kafka-0-10_2.13"];
    let pom = provision::pom_of(&artifacts.map(|name| ("org.apache.spark", name, SPARK)));
    let folder = tools.root.join("spark-streaming");
    provision::piece(&folder, &pom, || provision::fetch_libraries(&folder, &pom))
}

pub(super) fn run(session: &mut Session<'_>, tests: &str) -> Result<()> {
    let mut python = python(session.tools);
    python.env("SUITE_LOGS", session.logs()?);
    pytest::check(session, &mut python, tests);
    Ok(())
}

pub(crate) fn python(tools: &Tools) -> Command {
    let modules = [
        postgres_clients::packages(tools).join("python"),
        pytest::packages(tools),
        tools.python_packages(),
    ];

    let mut python = process::command("python3");
    python
        .current_dir(workspace::root().join("interop/moving"))
        .env("PYTHONPATH", process::python_path(modules))
        .env("KAFKA_CLASSES", tools.kafka_home().join("libs/*"))
        .env("SPARK_CLASSES", tools.root.join("spark-streaming/libs/*"))
        .env("MIRROR_CLASSES", tools.root.join("mirror/libs/*"));
    python
}
