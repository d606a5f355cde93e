//! The Rust libraries as their users get them. The scripts are in `interop/libraries`.

use super::{
    broker::{self, Kind},
    files, process, provision,
    session::Session,
};
use crate::workspace;
use anyhow::Result;
use std::{path::Path, process::Command};

const PYTHON_PACKAGES: &[&str] = &["aws-msk-iam-sasl-signer-python==1.0.2", "boto3==1.45.15"];
const PARALLEL_CONSUMER: (&str, &str, &str) = (
    "io.confluent.parallelconsumer",
    "parallel-consumer-core",
    "0.5.3.3",
);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let cache = session.tools.root.join("libraries");
    provision::python_packages(&cache.join("python"), PYTHON_PACKAGES)?;
    let java = cache.join("java");
    let pom = provision::pom_of(&[PARALLEL_CONSUMER]);
    provision::piece(&java, &pom, || provision::fetch_libraries(&java, &pom))?;

    let ours = session.broker_of(Kind::Mainstem, "mainstem", &[])?;
    let kafka = session.broker_of(Kind::Kafka, "kafka", &[])?;
    let mut python = script(session, "run.py", &cache);
    files::run_checks(session, python.args([&ours.address, &kafka.address]))
}

pub(super) fn run_public_api(session: &mut Session<'_>) -> Result<()> {
    let mut python = script(
        session,
        "public_api.py",
        &session.tools.root.join("public-api"),
    );
    files::run_checks(session, &mut python)
}

fn script(session: &Session<'_>, name: &str, cache: &Path) -> Command {
    let packages = [session.tools.python_packages(), cache.join("python")];
    let mut python = process::command("python3");
    python
        .arg(workspace::root().join("interop/libraries").join(name))
        .arg(cache)
        .env("PYTHONPATH", process::python_path(packages))
        .env("MAINSTEM_BINARY", broker::binary());
    python
}
