//! The connectors for databases on real servers: the tests in `crates/connectors/tests/databases`,
//! each a check.
//!
//! All run in one process, which starts the servers that they share. Tests that kill a server start
//! one of their own.

use super::{built, process, session::Session};
use anyhow::Result;
use std::{ffi::OsStr, time::Duration};

/// How long all of them may take together.
const TIMEOUT: Duration = Duration::from_secs(1200);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    run_with(session, None, &[])
}

/// Runs the tests again with each setup of `crates/connectors/tests/databases/setup.rs`, without
/// those that it does not change.
pub(super) fn run_setups(session: &mut Session<'_>) -> Result<()> {
    for setup in ["pgbouncer-session", "pgbouncer-transaction"] {
        run_with(
            session,
            Some(("MAINSTEM_TEST_DATABASES", setup.as_ref())),
            &["mariadb", "sqlite", "sessions::", "capture::"],
        )?;
    }

    run_with(
        session,
        Some(("MAINSTEM_TEST_DATABASES", "unusual".as_ref())),
        &["sqlite", "capture::"],
    )?;

    let Some(mysqld) = session.tools.mysqld() else {
        session.skip("MySQL", "micromamba is not installed");
        return Ok(());
    };

    run_with(
        session,
        Some(("MAINSTEM_TEST_MYSQLD", mysqld.as_os_str())),
        &["postgres", "sqlite"],
    )
}

fn run_with(
    session: &mut Session<'_>,
    variable: Option<(&str, &OsStr)>,
    skipped: &[&str],
) -> Result<()> {
    let program = built::program("databases")?;
    let mut command = process::command(&program);
    command
        .args([
            "--test-threads",
            "4",
            "--skip",
            "capture::long::",
            "--skip",
            "a_silent_connection",
        ])
        .args(skipped.iter().flat_map(|name| ["--skip", name]))
        .args(session.short_form)
        .envs(variable);

    if let Some((name, value)) = variable {
        println!("    with {name}={}", value.display());
    }
    built::check_tests(session, &program, &mut command, TIMEOUT)
}
