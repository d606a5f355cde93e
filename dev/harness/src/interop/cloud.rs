//! The sinks for Firebase and Snowflake: the tests in `crates/connectors/tests/worker/cloud`, each
//! a check.
//!
//! Firestore's emulator is part of Google's SDK and in no package registry. Without it, its checks
//! are skipped.

use super::{
    broker, built,
    process::{self, Process},
    session::Session,
};
use anyhow::Result;
use std::{fs, net::TcpStream, path::PathBuf, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(900);
const EMULATOR: &str =
    "/usr/lib/google-cloud-sdk/platform/cloud-firestore-emulator/cloud-firestore-emulator.jar";
/// Parts of the names of the tests that take long or need Google's libraries.
const LONG: [&str; 2] = ["::crashes::", "::googles_library_"];
const NEED_EMULATOR: [&str; 2] = ["::crashes::", "::firestore::"];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    check(session, false)
}

pub(super) fn run_long(session: &mut Session<'_>) -> Result<()> {
    check(session, true)
}

/// Returns where the jar of Firestore's emulator is, if it is installed.
pub(super) fn emulator() -> PathBuf {
    std::env::var_os("FIRESTORE_EMULATOR_JAR").map_or_else(|| EMULATOR.into(), PathBuf::from)
}

fn check(session: &mut Session<'_>, is_long: bool) -> Result<()> {
    let program = built::program("worker")?;
    let has = |test: &str, parts: &[&str]| parts.iter().any(|part| test.contains(part));
    let mut tests = built::list(&program, &["--ignored", "cloud::"])?;
    tests.retain(|test| has(test, &LONG) == is_long && session.selected(test));

    let mut command = process::command(&program);
    let jar = emulator();
    let mut emulator = None;
    if jar.exists() {
        let [port] = broker::free_ports()?;
        let mut java = process::command("java");
        java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp"])
            .arg(jar);
        java.args([
            "com.google.cloud.datastore.emulator.firestore.CloudFirestore",
            "--host=127.0.0.1",
        ]);
        fs::create_dir_all(session.folder(""))?;
        java.arg(format!("--port={port}"))
            .current_dir(session.folder(""));

        let process = emulator.insert(Process::start(
            "the emulator",
            &mut java,
            &session.logs()?.join("firestore.log"),
        )?);
        process.until("Firestore's emulator", TIMEOUT, |_| {
            TcpStream::connect(("127.0.0.1", port)).is_ok()
        })?;
        command.env("FIRESTORE_EMULATOR_HOST", format!("127.0.0.1:{port}"));
    } else {
        let skipped: Vec<String> = tests
            .extract_if(.., |test| has(test, &NEED_EMULATOR))
            .collect();
        skipped.iter().for_each(|test| {
            session.skip(
                test,
                "no emulator of Firestore; name its jar in FIRESTORE_EMULATOR_JAR",
            );
        });
        session.count_ignored(&skipped, skipped.iter().map(String::as_str));
    }
    if tests.is_empty() {
        return Ok(());
    }
    command
        .env("MAINSTEM_BINARY", broker::binary())
        .env("PYTHONPATH", session.tools.firebase_packages());
    built::check_tests(
        session,
        &program,
        command.arg("--exact").args(tests),
        TIMEOUT,
    )
}
