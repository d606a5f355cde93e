//! PostgreSQL's clients on the SQL server's port, beside a real PostgreSQL. The checks are in
//! `interop/postgres-clients`.

use super::{
    broker, process,
    provision::{self, Tools},
    pytest,
    session::Session,
};
use crate::{steps, workspace};
use anyhow::Result;
use std::{fs, path::PathBuf, process::Command, time::Duration};

const PYTHON: [&str; 8] = [
    "psycopg[binary]==3.3.11",
    "psycopg2-binary==2.9.13",
    "asyncpg==0.32.0",
    "sqlalchemy==2.1.11",
    "pandas==3.1.2",
    "django==6.1.4",
    "duckdb==2.0.1",
    "openpyxl==3.1.5",
];
const NODE: &str = "pg@8.23.1";
const JDBC: (&str, &str, &str) = ("org.postgresql", "postgresql", "42.7.15");
const PGX: &str = "github.com/jackc/pgx/v5 v5.14.1";
/// Superset fails with a later Flask-Caching, and imports the last two without declaring them.
const SUPERSET: [&str; 5] = [
    "apache-superset==6.1.0",
    PYTHON[1],
    "flask-caching==2.3.1",
    "rich==15.0.0",
    "cachetools==8.0.5",
];
/// Superset needs pandas 2.1, which has no builds for a later Python.
const SUPERSET_PYTHON: [&str; 2] = ["python=3.12", "pip"];
const TIMEOUT: Duration = Duration::from_secs(600);

fn scripts() -> PathBuf {
    workspace::root().join("interop/postgres-clients")
}

pub(crate) fn packages(tools: &Tools) -> PathBuf {
    tools.root.join("postgres-clients")
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    let folder = packages(tools);
    let pom = provision::pom_of(&[JDBC]);
    let source = fs::read_to_string(scripts().join("pgx.go"))?;
    provision::piece(&folder, &format!("{NODE} {PGX} {pom} {source}"), || {
        provision::fetch_libraries(&folder, &pom)?;
        provision::npm_install(&folder, &[NODE])?;

        fs::write(folder.join("pgx.go"), &source)?;
        provision::go_module(&folder, PGX, &["build", "-mod=mod", "pgx.go"])
    })?;
    provision::python_packages(&folder.join("python"), &PYTHON)
}

/// Returns a command for Python that has the clients.
pub(crate) fn python(tools: &Tools) -> Command {
    let mut python = process::command("python3");
    python
        .current_dir(scripts())
        .env("MAINSTEM_BINARY", broker::binary());
    python.env("PACKAGES", packages(tools)).env(
        "PYTHONPATH",
        process::python_path([packages(tools).join("python"), pytest::packages(tools)]),
    );
    python
}

pub(super) fn install_superset(tools: &Tools) -> Result<()> {
    if !provision::has_micromamba() {
        return Ok(());
    }
    provision::conda(tools, "superset/python", &SUPERSET_PYTHON)?;

    let folder = tools.root.join("superset");
    provision::piece(
        &folder,
        &format!("{SUPERSET_PYTHON:?} {SUPERSET:?}"),
        || {
            let mut pip = Command::new(folder.join("python/bin/python"));
            pip.args(["-m", "pip", "install", "--quiet", "--no-compile"]);
            steps::quiet(pip.args(SUPERSET)).map(drop)
        },
    )
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    for tests in [
        "test_protocol.py",
        "test_clients.py::Clients",
        "test_clients.py::Go",
        "test_streams.py",
        "test_load.py",
        "test_results.py",
        "test_entrances.py",
        "test_spill.py",
        "test_scans.py",
        "test_inference.py",
        "test_servers.py",
        "test_security.py",
        "test_teams.py",
        "test_recordings.py::test_the_recorded_queries_are_current",
    ] {
        check(session, tests);
    }

    Ok(())
}

pub(super) fn run_profiles(session: &mut Session<'_>) -> Result<()> {
    check(session, "../profiles/test_profiles.py");
    Ok(())
}

pub(super) fn run_localhost(session: &mut Session<'_>) -> Result<()> {
    check(session, "../localhost/test_localhost.py");
    Ok(())
}

pub(super) fn run_memory(session: &mut Session<'_>) -> Result<()> {
    let tools = session.tools;
    let mut python = python(tools);
    let folders = [
        packages(tools).join("python"),
        pytest::packages(tools),
        tools.python_packages(),
    ];
    python.env("PYTHONPATH", process::python_path(folders));
    pytest::check(session, &mut python, "../memory/test_memory.py");
    Ok(())
}

pub(super) fn run_superset(session: &mut Session<'_>) -> Result<()> {
    if provision::has_micromamba() {
        check(session, "test_superset.py");
    } else {
        session.skip("Superset", "there is no micromamba to install its Python");
    }
    Ok(())
}

pub(super) fn run_queries(session: &mut Session<'_>) -> Result<()> {
    if session.against_postgres {
        let mut python = python(session.tools);
        python.arg("recordings.py");
        session.check("PostgreSQL's answers are recorded", || {
            process::capture(&mut python, b"", TIMEOUT)?.ok().map(drop)
        });
        return Ok(());
    }

    check(
        session,
        "test_recordings.py::test_postgres_still_gives_the_recorded_answers",
    );
    session.random_rounds(|session, seed| {
        let mut python = python(session.tools);
        python
            .env("MAINSTEM_TEST_SEED", seed.to_string())
            .args(["-m", "unittest", "test_queries"]);
        session.check(
            &format!("values, names, types and error codes are those of PostgreSQL, seed {seed}"),
            || process::capture(&mut python, b"", TIMEOUT)?.ok().map(drop),
        );

        // With the second threshold, a step has some rows in memory and the others on disk.
        python.args(["-k", "test_random_queries", "-k", "test_syntax"]);
        for threshold in ["1", "700"] {
            python.env("SPILL_THRESHOLD", threshold);
            session.check(
                &format!("they stay so with a spill threshold of {threshold}, seed {seed}"),
                || process::capture(&mut python, b"", TIMEOUT)?.ok().map(drop),
            );
        }
        Ok(())
    })
}

/// Runs a module of `interop/postgres-clients`, or a class of one, in a process of its own.
pub(super) fn check(session: &mut Session<'_>, tests: &str) {
    pytest::check(session, &mut python(session.tools), tests);
}
