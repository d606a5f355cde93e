//! PostgreSQL's clients on the SQL server's port, beside a real PostgreSQL. The checks are in
//! `interop/postgres-clients`.

use super::{
    broker, process,
    provision::{self, Tools},
    session::Session,
};
use crate::{steps, workspace};
use anyhow::Result;
use std::{fs, path::PathBuf, process::Command, time::Duration};

const PYTHON: [&str; 8] = [
    "psycopg[binary]==3.3.11",
    "psycopg2-binary==2.9.13",
    "asyncpg==0.32.0",
    "sqlalchemy==2.1.10",
    "pandas==3.1.2",
    "django==5.2.20",
    "duckdb==2.0.1",
    "openpyxl==3.1.5",
];
const NODE: &str = "pg@8.23.1";
const JDBC: (&str, &str, &str) = ("org.postgresql", "postgresql", "42.7.15");
const PGX: &str = "github.com/jackc/pgx/v5 v5.13.0";
/// Superset fails with a later Flask-Caching, and imports the last two without declaring them.
const SUPERSET: [&str; 5] = [
    "apache-superset==6.1.0",
    PYTHON[1],
    "flask-caching==2.3.1",
    "rich==15.0.0",
    "cachetools==8.0.5",
];
const TIMEOUT: Duration = Duration::from_secs(600);

fn scripts() -> PathBuf {
    workspace::root().join("interop/postgres-clients")
}

pub(crate) fn packages(tools: &Tools) -> PathBuf {
    tools.root.join("postgres-clients")
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    let folder = packages(tools);
    let go = provision::go(tools)?;
    let pom = provision::pom_of(&[JDBC]);
    let source = fs::read_to_string(scripts().join("pgx.go"))?;
    provision::piece(
        &folder,
        &format!("{NODE} {PGX} {go:?} {pom} {source}"),
        || {
            provision::fetch_libraries(&folder, &pom)?;
            steps::quiet(
                Command::new("npm")
                    .args([
                        "install",
                        "--silent",
                        "--no-audit",
                        "--no-fund",
                        NODE,
                        "--prefix",
                    ])
                    .arg(&folder),
            )?;

            let Some(go) = &go else { return Ok(()) };
            fs::write(folder.join("pgx.go"), &source)?;
            fs::write(
                folder.join("go.mod"),
                format!("module pgx\n\ngo 1.26.0\n\nrequire {PGX}\n"),
            )?;
            steps::quiet(
                Command::new(go)
                    .args(["build", "-mod=mod", "pgx.go"])
                    .current_dir(&folder),
            )
            .map(drop)
        },
    )?;
    provision::python_packages(&folder.join("python"), &PYTHON)
}

/// Returns a command for Python that has the clients.
pub(crate) fn python(tools: &Tools) -> Command {
    let mut python = process::command("python3");
    python
        .arg("-B")
        .current_dir(scripts())
        .env("MAINSTEM", broker::binary());
    python.env("PACKAGES", packages(tools)).env(
        "PYTHONPATH",
        process::python_path([packages(tools).join("python")]),
    );
    python
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    check(session, "messages are those of PostgreSQL", "test_protocol");
    check(
        session,
        "psql, psycopg, asyncpg, SQLAlchemy, Django, JDBC and node's pg",
        "test_clients.Clients",
    );
    if packages(session.tools).join("pgx").exists() {
        check(session, "pgx", "test_clients.Go");
    } else {
        session.skip("pgx", "there is no Go");
    }

    check(
        session,
        "topics, pushdown, subscriptions and limits",
        "test_streams",
    );
    check(
        session,
        "loaded files have the totals that DuckDB finds",
        "test_load",
    );
    check(
        session,
        "warnings, dialects and the schema of topics",
        "test_results",
    );
    check(
        session,
        "queries larger than their memory spill",
        "test_spill",
    );
    check(
        session,
        "scans on several threads give the same results",
        "test_scans",
    );
    check(session, "connectors infer the same types", "test_inference");
    check(
        session,
        "two servers have the same rows and catalog",
        "test_servers",
    );
    check(
        session,
        "TLS, logins, ACLs and the audit log",
        "test_security",
    );
    check(session, "owners, rights and limits of teams", "test_teams");
    Ok(())
}

pub(super) fn run_superset(session: &mut Session<'_>) -> Result<()> {
    provision::python_packages(&session.tools.root.join("superset"), &SUPERSET)?;
    check(
        session,
        "a chart has the same data as on PostgreSQL",
        "test_superset",
    );
    Ok(())
}

pub(super) fn run_queries(session: &mut Session<'_>, count: u32) -> Result<()> {
    let mut python = python(session.tools);
    python
        .env("QUERIES", count.to_string())
        .args(["-m", "unittest", "test_queries"]);
    session.check(
        "values, names, types and error codes are those of PostgreSQL",
        || process::capture(&mut python, b"", TIMEOUT)?.ok().map(drop),
    );

    // With the second threshold, a step has some rows in memory and the others on disk.
    python.args(["-k", "test_random_queries", "-k", "test_syntax"]);
    for threshold in ["1", "700"] {
        python.env("SPILL_THRESHOLD", threshold);
        session.check(
            &format!("they stay so with a spill threshold of {threshold}"),
            || process::capture(&mut python, b"", TIMEOUT)?.ok().map(drop),
        );
    }
    Ok(())
}

fn check(session: &mut Session<'_>, name: &str, tests: &str) {
    let mut python = python(session.tools);
    session.check(name, || {
        process::capture(python.args(["-m", "unittest", tests]), b"", TIMEOUT)?
            .ok()
            .map(drop)
    });
}
