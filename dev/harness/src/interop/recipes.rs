//! Other people's programs with Mainstem, as `docs/recipes.md` shows them. The tests are in
//! `interop/recipes`.

use super::{
    process,
    provision::{self, Tools},
    pytest,
    session::Session,
};
use crate::workspace;
use anyhow::Result;
use std::path::PathBuf;

const PYTHON: [&str; 6] = [
    "chdb==4.6.0",
    // This has ClickHouse itself.
    "chdb-core==26.12.0",
    "mcp==2.4.1",
    "psycopg[binary]==3.3.11",
    "pyyaml==6.0.5",
    "quixstreams==3.28.2",
];
const DBHUB: &str = "@bytebase/dbhub@2.1.0";

fn packages(tools: &Tools) -> PathBuf {
    tools.root.join("recipes")
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    let folder = packages(tools);
    provision::python_packages(&folder.join("python"), &PYTHON)?;

    let dbhub = folder.join("dbhub");
    provision::piece(&dbhub, DBHUB, || provision::npm_install(&dbhub, &[DBHUB]))
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    for tests in [
        "test_clickhouse.py",
        "test_quix.py",
        "test_compose.py",
        "test_mcp.py",
    ] {
        check(session, tests);
    }

    Ok(())
}

fn check(session: &mut Session<'_>, tests: &str) {
    let folder = packages(session.tools);
    let libraries = [folder.join("python"), pytest::packages(session.tools)];

    let mut python = process::command("python3");
    python
        .current_dir(workspace::root().join("interop/recipes"))
        .env("PYTHONPATH", process::python_path(libraries))
        .env("PACKAGES", folder);
    pytest::check(session, &mut python, tests);
}
