//! Views and materialized views, with a real PostgreSQL as the judge. The checks are in
//! `interop/postgres-clients`.

use super::{
    broker::Kind,
    postgres_clients::{packages, python},
    process,
    provision::{self, Tools},
    session::Session,
};
use anyhow::Result;
use std::time::Duration;

/// Later releases of dbt download from GitHub while they are installed.
const DBT: [&str; 2] = ["dbt-core==1.10.23", "dbt-postgres==1.11.0"];
const TPCH_DATA: &str = "tpchgen-cli==4.0.0";
const TPCH_QUERIES: (&str, &str, &str) = ("io.trino.tpch", "tpch", "1.2");
const TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    check(
        session,
        "plain views, schemas and rights",
        "test_views",
        &[],
    );
    check(
        session,
        "sources, topics, swaps and losses",
        "test_materialized",
        &[],
    );
    run_random(session, 200)
}

pub(super) fn run_random(session: &mut Session<'_>, count: u32) -> Result<()> {
    let name = "random views equal their queries after changes";
    check(
        session,
        name,
        "test_random_views",
        &[("VIEWS", &count.to_string())],
    );
    Ok(())
}

pub(super) fn run_faults(session: &mut Session<'_>) -> Result<()> {
    install_tpch(session.tools)?;
    for (name, tests) in [
        (
            "TPC-H through kills, a lost state folder and a swap",
            "test_view_faults.Tpch",
        ),
        ("scans, losses and outages", "test_view_faults.Faults"),
        (
            "captured tables through a view into a JDBC sink",
            "test_view_faults.Pipeline",
        ),
    ] {
        check(session, name, tests, &[]);
    }

    let tools = session.tools;
    let path = process::python_path([tools.python_packages(), packages(tools).join("python")]);
    check(
        session,
        "deleted keys and topics go away",
        "test_cleanup",
        &[("PYTHONPATH", &*path.to_string_lossy())],
    );
    Ok(())
}

pub(super) fn run_on_kafka(session: &mut Session<'_>) -> Result<()> {
    install_tpch(session.tools)?;
    let kafka = session.broker_of(Kind::Kafka, "kafka", &[])?;
    let variables = [
        ("KAFKA", kafka.address.as_str()),
        ("TPCH_QUERIES", "1,3,13,15"),
    ];
    check(
        session,
        "sources, topics, swaps and losses",
        "test_materialized",
        &variables,
    );
    check(
        session,
        "TPC-H through kills, a lost state folder and a swap",
        "test_view_faults.Tpch",
        &variables,
    );
    Ok(())
}

pub(super) fn run_dbt(session: &mut Session<'_>) -> Result<()> {
    provision::python_packages(&session.tools.root.join("dbt"), &DBT)?;
    check(
        session,
        "a project runs, passes its tests, and runs again",
        "test_dbt",
        &[],
    );
    Ok(())
}

pub(crate) fn install_tpch(tools: &Tools) -> Result<()> {
    let folder = tools.root.join("tpch");
    let pom = provision::pom_of(&[TPCH_QUERIES]);
    provision::piece(&folder, &pom, || provision::fetch_libraries(&folder, &pom))?;
    provision::python_packages(&folder.join("python"), &[TPCH_DATA])
}

fn check(session: &mut Session<'_>, name: &str, tests: &str, variables: &[(&str, &str)]) {
    let mut python = python(session.tools);
    python
        .envs(variables.iter().copied())
        .args(["-m", "unittest", tests]);
    session.check(name, || {
        process::capture(&mut python, b"", TIMEOUT)?.ok().map(drop)
    });
}
