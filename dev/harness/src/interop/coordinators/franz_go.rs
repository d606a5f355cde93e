//! The tests of the Go client franz-go that use transactions, consumer groups of both protocols,
//! and share groups.

use super::{PROGRAM_TIMEOUT, SETTINGS};
use crate::interop::{process, session::Session};
use anyhow::{Result, ensure};
use std::fs;

/// Those that end in `ETL` or `Etl` copy records through chains of groups whose members come and
/// go.
const TESTS: &[&str] = &[
    "TestTxnEtl",
    "TestGroupETL",
    "Test848RegexBrokerResolves",
    "TestUnknownGroupOffsetFetchPinned",
    "TestShareGroup",
    "TestShareGroupETL",
    "TestShareGroupAckOnClose",
    "TestShareGroupOffsetsAdmin",
    "TestConsumeRegexShareSkipsInternal",
];
/// In place of half a million.
const RECORDS: &str = "20000";

pub(in crate::interop) fn run(session: &mut Session<'_>) -> Result<()> {
    let program = session.tools.franz_go_tests();

    let broker = session.broker(SETTINGS)?;
    let logs = session.logs()?;
    for test in TESTS {
        session.check(test, || {
            let mut command = process::command(&program);
            command
                .args(["-test.v", "-test.run", &format!("^{test}$")])
                .env("KGO_SEEDS", &broker.address);
            command
                .env("KGO_TEST_RF", "1")
                .env("KGO_TEST_RECORDS", RECORDS);

            let outcome = process::capture(&mut command, b"", PROGRAM_TIMEOUT)?;
            let log = logs.join(format!("{test}.log"));
            fs::write(&log, outcome.all())?;

            // A test skips itself if the broker lacks an API.
            let passed = outcome.stdout.contains(&format!("--- PASS: {test} "))
                && !outcome.stdout.contains("--- SKIP");
            ensure!(
                outcome.status.success() && passed,
                "{}\n{}",
                log.display(),
                crate::steps::tail(&outcome.stdout, 25)
            );
            Ok(())
        });
    }
    Ok(())
}
