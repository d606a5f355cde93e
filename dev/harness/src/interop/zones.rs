//! Replication between zones through a bucket. The checks are in `interop/zones`.

use super::{backup::SEAWEEDFS, files, postgres_clients, process, pytest, session::Session};
use crate::workspace;
use anyhow::Result;
use std::fs;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    check(session, "test_folder.py")
}

pub(super) fn run_region(session: &mut Session<'_>) -> Result<()> {
    let figures = session.logs()?.join("figures.txt");
    fs::write(&figures, "")?;
    check(session, "test_region.py")?;
    print!("{}", fs::read_to_string(figures)?);
    Ok(())
}

fn check(session: &mut Session<'_>, tests: &str) -> Result<()> {
    let tools = session.tools;
    let interop = workspace::root().join("interop");
    let packages = [
        postgres_clients::packages(tools).join("python"),
        pytest::packages(tools),
        tools.python_packages(),
        files::libraries(tools),
        interop.join("moving"),
        interop.join("machines"),
        interop.join("undo"),
        interop.join("connect/files"),
        interop.join("backup"),
    ];

    let mut python = postgres_clients::python(tools);
    python
        .current_dir(interop.join("zones"))
        .env("PYTHONPATH", process::python_path(packages))
        .env("SEAWEEDFS", tools.root.join(SEAWEEDFS))
        .env("KAFKA_CLASSES", tools.kafka_home().join("libs/*"))
        .env("SUITE_LOGS", session.logs()?)
        .env("NO_PROXY", "*")
        .env("AWS_EC2_METADATA_DISABLED", "true");
    pytest::check(session, &mut python, tests);
    Ok(())
}
