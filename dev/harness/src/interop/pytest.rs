//! Runs Python tests under pytest, with the fixtures of `suitekit`. Each test is a check.

use super::{
    broker, files, process,
    provision::{self, Tools},
    session::Session,
};
use anyhow::{Result, ensure};
use std::{fs, path::PathBuf, process::Command};

const PYTEST: &str = "pytest==9.2.0";
/// The exit code of pytest if it has selected no test.
const NO_TESTS: i32 = 5;

pub(super) fn packages(tools: &Tools) -> PathBuf {
    tools.root.join("pytest")
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    provision::python_packages(&packages(tools), &[PYTEST])
}

/// Runs `tests`, such as `test_scans.py`, with a Python that has [`packages`] on its path.
pub(super) fn check(session: &mut Session<'_>, python: &mut Command, tests: &str) {
    if let Err(error) = run(session, python, tests) {
        session.fail(tests, &error);
    }
}

fn run(session: &mut Session<'_>, python: &mut Command, tests: &str) -> Result<()> {
    let report = session.logs()?.join("checks.jsonl");
    fs::write(&report, "")?;
    python
        .args(["-m", "pytest", "--tb=short", tests])
        .args([
            "-p",
            "no:cacheprovider",
            "-p",
            "suitekit.fixtures",
            "-p",
            "suitekit.reporter",
        ])
        .env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        .env("CHECKS_FILE", &report)
        .env("CHECKS_ONLY", session.only.unwrap_or_default())
        .env("CHECKS_ANY_OF", session.short_form.join("\n"))
        .env("MAINSTEM_BINARY", broker::binary());

    let earlier_failures = session.failed.len();
    let outcome = process::capture(python, b"", session.script_timeout);
    files::report_checks(session, &fs::read_to_string(report)?)?;

    // A module that cannot be imported fails without a failed test.
    let outcome = outcome?;
    let is_reported = session.failed.len() > earlier_failures;
    let is_selection = session.only.is_some() || session.is_short();
    let is_left_out = is_selection && outcome.status.code() == Some(NO_TESTS);
    ensure!(
        outcome.status.success() || is_reported || is_left_out,
        "{outcome}"
    );
    Ok(())
}
