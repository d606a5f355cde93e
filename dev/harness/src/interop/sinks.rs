//! `CREATE SINK`, judged by each target's own client. The tests are in `interop/sinks`.

use super::{
    files, iceberg, postgres_clients, process, provision::Tools, pytest, search::OpenSearch,
    session::Session,
};
use crate::workspace;
use anyhow::Result;
use std::{path::PathBuf, process::Command};

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    pytest::check(session, &mut python(session.tools), "test_example.py");
    pytest::check(session, &mut python(session.tools), "test_secrets.py");

    let policies = "test_alterations.py::test_policies_and_grants_stay";
    let triggers = "test_prepared_targets.py::test_skipped_triggers_and_foreign_keys_do_not_act";
    let rename = "test_prepared_targets.py::test_a_rename_does_not_end_an_exception";
    let outage = "test_transactions.py::test_tables_go_on_together_after_an_outage";
    let commit = "test_transactions.py::test_all_tables_wait_for_a_refused_commit";
    let constraint = "test_alterations.py::test_a_constraint_that_cannot_stay_stops_the_table";
    let totals = "test_shared_tables.py::test_totals_leave_other_rows_and_columns_alone[Sqlite]";
    let events = "test_shared_tables.py::test_events_take_the_option_decimals";
    for test in [
        policies, triggers, rename, outage, commit, constraint, totals, events,
    ] {
        pytest::check(session, &mut python(session.tools), test);
    }
    Ok(())
}

pub(super) fn run_long(session: &mut Session<'_>) -> Result<()> {
    for tests in [
        "test_statements.py",
        "test_tables.py",
        "test_alterations.py",
        "test_values.py",
        "test_foreign_tables.py",
        "test_prepared_targets.py",
        "test_shared_tables.py",
        "test_key_equality.py",
        "test_dumped_schemas.py",
        "test_transactions.py",
        "test_cluster.py",
        "test_worker_release.py",
        "test_records.py",
        "test_faults.py",
        "test_owners.py",
        "test_plain.py",
        "test_samples.py",
        "test_rentals.py",
    ] {
        pytest::check(session, &mut python(session.tools), tests);
    }

    let mut python = python_with(session.tools, "interop/connect/files");
    pytest::check(session, &mut python, "test_clouds.py");
    Ok(())
}

pub(super) fn run_documents(session: &mut Session<'_>) -> Result<()> {
    let Some(home) = session.tools.opensearch() else {
        session.skip("sinks of documents", "micromamba is not installed");
        return Ok(());
    };
    let search = OpenSearch::start(&home, &session.folder("opensearch"), &session.logs()?)?;

    for tests in [
        "test_documents.py",
        "test_types.py",
        "test_default_pipelines.py",
    ] {
        let mut python = python(session.tools);
        python
            .env("OPENSEARCH_URL", &search.url)
            .env("MONGOD", session.tools.root.join("mongodb/bin/mongod"));
        pytest::check(session, &mut python, tests);
    }
    Ok(())
}

pub(super) fn python(tools: &Tools) -> Command {
    python_with(tools, "interop/postgres-clients")
}

/// Two folders of helpers have a module `servers`, so a test gets only one of them.
pub(super) fn libraries(tools: &Tools, helpers: &str) -> Vec<PathBuf> {
    vec![
        postgres_clients::packages(tools).join("python"),
        pytest::packages(tools),
        iceberg::libraries(tools),
        files::libraries(tools),
        tools.root.join("pymongo"),
        tools.root.join("cloud-emulators"),
        tools.python_packages(),
        workspace::root().join("interop/connect/iceberg"),
        workspace::root().join("interop/undo"),
        workspace::root().join(helpers),
    ]
}

fn python_with(tools: &Tools, helpers: &str) -> Command {
    let libraries = process::python_path(libraries(tools, helpers));
    let mut python = postgres_clients::python(tools);
    python
        .current_dir(workspace::root().join("interop/sinks"))
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env(
            "AZURITE",
            tools.root.join("azurite/node_modules/.bin/azurite-blob"),
        )
        .env("MAINSTEM_SHARED", workspace::shared())
        .env("SAMPLES", tools.root.join("samples"))
        .env("PYTHONPATH", libraries);
    if let Some(mysqld) = tools.mysqld() {
        python.env("MAINSTEM_TEST_MYSQLD", mysqld);
    }
    python
}
