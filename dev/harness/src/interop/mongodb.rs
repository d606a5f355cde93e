//! The connectors for MongoDB, on replica sets and beside the original jars. The checks and the
//! benchmark are in `interop/mongodb`.

use super::{
    broker, built, process,
    provision::{self, Tools},
    session::Session,
};
use crate::workspace;
use anyhow::{Context, Result};
use std::{ffi::OsString, process::Command, time::Duration};

const SERVER: &str = "mongodb=8.3.7";
const PYMONGO: &str = "pymongo==4.21.0";
/// The releases whose settings, records and offsets our connectors follow.
pub(crate) const ORIGINALS: [(&str, &str, &str); 2] = [
    ("org.mongodb.kafka", "mongo-kafka-connect", "2.0.1"),
    ("io.debezium", "debezium-connector-mongodb", "3.6.1.Final"),
];
const TIMEOUT: Duration = Duration::from_secs(1800);
const NO_SERVER: &str = "there is no micromamba to install MongoDB";

/// The variables that tell the scripts where their programs are.
type Environment = Vec<(&'static str, OsString)>;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    check(
        session,
        "the manual's copy has all types after an election",
        "test_replication.Quick",
        Vec::new(),
    )
}

pub(super) fn run_faults(session: &mut Session<'_>) -> Result<()> {
    check(
        session,
        "kills, a lost resume token, bad records, signals and logins",
        "test_replication.Faults",
        Vec::new(),
    )?;
    check(
        session,
        "secondaries, shards and users with few roles",
        "test_replication.Deployments",
        Vec::new(),
    )?;
    check(
        session,
        "compression, drops, large events and unusual documents",
        "test_cases",
        Vec::new(),
    )?;

    let Some(environment) = environment(session.tools, session.suite)? else {
        return Ok(());
    };
    let program = built::program("worker")?;
    built::check_tests(
        session,
        &program,
        process::command(&program)
            .arg("mongodb::")
            .envs(environment),
        TIMEOUT,
    )
}

pub(super) fn run_beside_originals(session: &mut Session<'_>) -> Result<()> {
    let originals = install_originals(session.tools)?;
    check(
        session,
        "records, documents and offsets are those of the originals",
        "test_originals",
        originals,
    )
}

pub(crate) fn bench_script(tools: &Tools) -> Result<Command> {
    install(tools)?;
    let mut python = python(environment(tools, "mongodb")?.context(NO_SERVER)?);
    python.envs(install_originals(tools)?).arg("bench.py");
    Ok(python)
}

fn check(session: &mut Session<'_>, name: &str, tests: &str, more: Environment) -> Result<()> {
    let Some(mut python) = environment(session.tools, session.suite)?.map(python) else {
        session.skip(name, NO_SERVER);
        return Ok(());
    };
    python.envs(more).args(["-m", "unittest", tests]);
    session.check(name, || {
        process::capture(&mut python, b"", TIMEOUT)?.ok().map(drop)
    });
    Ok(())
}

fn python(environment: Environment) -> Command {
    let mut python = process::command("python3");
    python
        .current_dir(workspace::root().join("interop/mongodb"))
        .envs(environment);
    python
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    provision::conda(tools, "mongodb", &[SERVER])?;
    provision::python_packages(&tools.root.join("pymongo"), &[PYMONGO])
}

/// Returns `None` where nothing could install the server.
fn environment(tools: &Tools, suite: &str) -> Result<Option<Environment>> {
    let server = tools.root.join("mongodb/bin/mongod");
    let packages = tools.root.join("pymongo");
    if !server.exists() {
        return Ok(None);
    }

    Ok(Some(vec![
        ("MONGOD", server.into()),
        ("MAINSTEM", broker::binary().into()),
        ("LOGS", tools.logs(suite)?.into()),
        (
            "PYTHONPATH",
            process::python_path([packages, tools.python_packages()]),
        ),
    ]))
}

/// Each has a folder of its own, because they need different versions of the driver.
pub(super) fn install_originals(tools: &Tools) -> Result<Environment> {
    let mut folders = Vec::new();
    for artifact in ORIGINALS {
        let folder = tools.root.join(artifact.1);
        let pom = provision::pom_of(&[artifact]);
        provision::piece(&folder, &pom, || provision::fetch_libraries(&folder, &pom))?;
        folders.push(folder.display().to_string());
    }
    let options = serde_json::to_string(&broker::class_path(&tools.connect_libraries()))?;
    Ok(vec![
        ("PLUGINS", folders.join(",").into()),
        ("JAVA_OPTIONS", options.into()),
    ])
}
