//! What others wrote for Apache Kafka: the steps of its tutorials, and its own integration tests.
//! The scripts are in `interop/tutorials` and `interop/kafka-tests`.

use super::{
    broker,
    deployment::empty_folder,
    files, process,
    provision::{self, Tools},
    session::Session,
};
use crate::{chaos, steps};
use anyhow::Result;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    script(session, "tutorials", &["clusters"])
}

/// Types the examples of our own manual, with the script in `interop/guides`.
pub(super) fn run_guides(session: &mut Session<'_>) -> Result<()> {
    let only = Vec::from_iter(session.only);
    script(session, "guides", &only)
}

pub(super) fn run_health(session: &mut Session<'_>) -> Result<()> {
    script(session, "tutorials", &["health"])
}

pub(super) fn run_quick_kafka_tests(session: &mut Session<'_>) -> Result<()> {
    kafka_tests(session, ["broker", "quick.txt", "--jobs=1"])
}

pub(super) fn run_kafka_tests(session: &mut Session<'_>) -> Result<()> {
    kafka_tests(session, ["broker", "all.txt", "--jobs=3"])
}

pub(super) fn run_streams_tests(session: &mut Session<'_>) -> Result<()> {
    kafka_tests(session, ["streams", "all.txt", "--jobs=2"])
}

/// Downloads the tests of `part`, and compiles our adapter against them.
pub(super) fn compile_adapter(tools: &Tools, part: &str) -> Result<()> {
    let _turn = provision::lock_maven();
    let mut python = process::python("kafka-tests/adapter.py");
    steps::quiet(python.arg(part).arg(tools.root.join("kafka-tests"))).map(drop)
}

fn kafka_tests(session: &mut Session<'_>, [part, list, jobs]: [&str; 3]) -> Result<()> {
    let cache = session.tools.root.join("kafka-tests");
    script(
        session,
        "kafka-tests",
        &[&cache.to_string_lossy(), part, list, jobs],
    )
}

/// Runs the `run.py` of a folder, which needs namespaces for the usual ports and paths.
pub(super) fn script(session: &mut Session<'_>, folder: &str, arguments: &[&str]) -> Result<()> {
    if let Some(reason) = chaos::obstacle() {
        session.skip(folder, &reason);
        return Ok(());
    }

    let mut python = process::python(&format!("{folder}/run.py"));
    python
        .arg(empty_folder(session.folder("checks"))?)
        .args(arguments)
        .env(
            "PYTHONPATH",
            process::python_path([session.tools.python_packages()]),
        )
        .env("MAINSTEM_BINARY", broker::binary());
    files::run_checks(session, &mut python)
}
