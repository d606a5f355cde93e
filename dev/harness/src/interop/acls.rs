//! Records how Apache Kafka with `StandardAuthorizer` answers restricted users, and compares
//! Mainstem with that.
//!
//! The walk through all APIs and the recorded answers are in `dev/e2e/tests/acls`. So the ordinary
//! tests need no Kafka.

use super::{
    broker::{self, Kind},
    built, process,
    session::Session,
};
use crate::workspace;
use anyhow::{Result, ensure};
use std::{fs, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(300);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let program = built::program("behaviours")?;
    let [users, tools] = broker::free_ports()?.map(|port| format!("127.0.0.1:{port}"));
    let test = |name: &str| {
        let mut command = process::command(&program);
        command
            .args([
                "--include-ignored",
                "--exact",
                &format!("acls::walk::{name}"),
            ])
            .env("RUST_BACKTRACE", "0");
        command
            .env("MAINSTEM_TEST_USERS", &users)
            .env("MAINSTEM_TEST_TOOLS", &tools);
        let said = process::capture(&mut command, b"", TIMEOUT)?.ok()?;
        ensure!(said.contains("1 passed"), "no test ran\n{said}");
        Ok(())
    };

    let file = fs::read_to_string(workspace::root().join("dev/e2e/tests/acls/server.properties"))?;
    let listeners = format!("USERS://{users},TOOLS://{tools}");
    let settings = file.lines().filter_map(|line| line.split_once('='));
    let kafka = session.broker_of(
        Kind::Kafka,
        "reference",
        &settings
            .chain([("listeners", &*listeners)])
            .collect::<Vec<_>>(),
    )?;
    session.check("records the answers of Apache Kafka", || {
        test("record_the_answers_of_kafka")
    });
    drop(kafka);
    session.check("answers as Apache Kafka does", || {
        test("every_api_answers_restricted_users_as_kafka_does")
    });
    Ok(())
}
