//! `mainstem connect install`, and the logins to clouds beside botocore. The tests are in
//! `interop/plugins`.

use super::{
    files, postgres_clients, process,
    provision::{self, Tools},
    pytest,
    session::Session,
};
use crate::workspace;
use anyhow::Result;
use std::fs;

/// Plug-ins in the form in which their makers publish them.
const DOWNLOADS: [&str; 2] = [
    "io.debezium:debezium-connector-postgres:3.8.0.Final:tar.gz:plugin",
    "org.mongodb.kafka:mongo-kafka-connect:2.0.1:jar:all",
];

/// It also fills Maven's local repository, from which a worker in the suite gets Kafka's jars.
pub(super) fn install(tools: &Tools) -> Result<()> {
    let folder = tools.root.join("published-plugins");
    let pom =
        fs::read_to_string(workspace::root().join("crates/connect/src/jvm/launcher/pom.xml"))?;
    provision::piece(&folder, &format!("{pom}{DOWNLOADS:?}"), || {
        provision::fetch_libraries(&folder, &pom)?;
        DOWNLOADS.iter().try_for_each(|artifact| {
            provision::maven(
                &folder,
                &[
                    "dependency:copy",
                    &format!("-Dartifact={artifact}"),
                    "-DoutputDirectory=.",
                ],
            )
        })
    })
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    check(
        session,
        &[
            "test_without_java.py",
            "test_aws.py",
            "test_google.py",
            "test_snowflake.py",
        ],
    )
}

pub(super) fn run_with_java(session: &mut Session<'_>) -> Result<()> {
    check(
        session,
        &[
            "test_third_parties.py",
            "test_supervision.py",
            "test_image.py",
        ],
    )
}

fn check(session: &mut Session<'_>, modules: &[&str]) -> Result<()> {
    let tools = session.tools;
    for module in modules {
        let path = process::python_path([
            postgres_clients::packages(tools).join("python"),
            pytest::packages(tools),
            files::libraries(tools),
            tools.root.join("pymongo"),
        ]);
        let mut python = process::command("python3");
        python
            .current_dir(workspace::root().join("interop/plugins"))
            .env("PYTHONPATH", path)
            .env("TOOLS", &tools.root)
            .env("LOGS", session.logs()?);
        pytest::check(session, &mut python, module);
    }
    Ok(())
}
