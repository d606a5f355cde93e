//! `CREATE SINK`, judged by each target's own client. The tests are in `interop/sinks`.

use super::{
    files, iceberg, postgres_clients, process, provision::Tools, pytest, search::OpenSearch,
    session::Session,
};
use crate::workspace;
use anyhow::Result;
use std::process::Command;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    pytest::check(session, &mut python(session.tools), "test_example.py");
    Ok(())
}

pub(super) fn run_long(session: &mut Session<'_>) -> Result<()> {
    for tests in [
        "test_statements.py",
        "test_tables.py",
        "test_records.py",
        "test_faults.py",
        "test_owners.py",
        "test_plain.py",
        "test_samples.py",
    ] {
        pytest::check(session, &mut python(session.tools), tests);
    }
    Ok(())
}

pub(super) fn run_documents(session: &mut Session<'_>) -> Result<()> {
    let Some(home) = session.tools.opensearch() else {
        session.skip("sinks of documents", "micromamba is not installed");
        return Ok(());
    };
    let search = OpenSearch::start(&home, &session.folder("opensearch"), &session.logs()?)?;

    let mut python = python(session.tools);
    python
        .env("OPENSEARCH_URL", &search.url)
        .env("MONGOD", session.tools.root.join("mongodb/bin/mongod"));
    pytest::check(session, &mut python, "test_documents.py");
    Ok(())
}

fn python(tools: &Tools) -> Command {
    let libraries = process::python_path([
        postgres_clients::packages(tools).join("python"),
        pytest::packages(tools),
        iceberg::libraries(tools),
        files::libraries(tools),
        tools.root.join("pymongo"),
        workspace::root().join("interop/postgres-clients"),
    ]);

    let mut python = postgres_clients::python(tools);
    python
        .current_dir(workspace::root().join("interop/sinks"))
        .env("SAMPLES", tools.root.join("samples"))
        .env("PYTHONPATH", libraries);
    python
}
