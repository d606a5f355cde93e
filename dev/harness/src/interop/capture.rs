//! The long checks of change data capture: tests in `crates/connectors/tests/databases/capture`.
//! The suite `databases` runs the others.

use super::{broker, built, process, provision::Tools, session::Session};
use anyhow::Result;
use std::{ffi::OsString, path::PathBuf, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(1200);
/// The release whose settings and events our connectors follow.
pub(super) const DEBEZIUM: &str = "3.7.1.Final";

/// Maven's group, artifact and version of each of Debezium's connectors.
pub(super) const ARTIFACTS: [(&str, &str, &str); 3] = [
    ("io.debezium", "debezium-connector-postgres", DEBEZIUM),
    ("io.debezium", "debezium-connector-mysql", DEBEZIUM),
    ("io.debezium", "debezium-connector-mariadb", DEBEZIUM),
];

pub(crate) fn libraries(tools: &Tools) -> PathBuf {
    tools.debezium().join("libs")
}

/// Debezium reads the same databases as we do. Its events are recorded again.
pub(super) fn run_beside_debezium(session: &mut Session<'_>) -> Result<()> {
    let classes = libraries(session.tools).join("*");
    run(
        session,
        "capture::judge::",
        &("MAINSTEM_DEBEZIUM", classes.into()),
    )
}

pub(super) fn run_crashes(session: &mut Session<'_>) -> Result<()> {
    run(
        session,
        "capture::long::",
        &("MAINSTEM_BINARY", broker::binary().into()),
    )?;
    let longer = ("MAINSTEM_CASES_FACTOR", "10".into());
    run(session, "capture::random::", &longer)?;
    run(session, "capture::disruptions::", &longer)
}

/// Runs the tests of a module, and those for MariaDB again on MySQL.
fn run(session: &mut Session<'_>, module: &str, variable: &(&str, OsString)) -> Result<()> {
    let program = built::program("databases")?;
    let command = || {
        let mut command = process::command(&program);
        command
            .args([module, "--test-threads", "1"])
            .env(variable.0, &variable.1);
        command
    };
    built::check_tests(session, &program, &mut command(), TIMEOUT)?;

    let Some(mysqld) = session.tools.mysqld() else {
        session.skip("MySQL", "micromamba is not installed");
        return Ok(());
    };

    println!("    on MySQL");
    built::check_tests(
        session,
        &program,
        command()
            .args(["--skip", "postgres"])
            .env("MAINSTEM_TEST_MYSQLD", mysqld),
        TIMEOUT,
    )
}
