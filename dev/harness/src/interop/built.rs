//! Our own programs for tests, as `cargo test --workspace` builds them.
//!
//! Cargo compiles dependencies anew for each selection of packages that wants other features of
//! them. So this asks for the same selection as the tests did, and finds everything compiled.

use super::{
    process,
    session::{CLIENT_TIMEOUT, Session},
};
use crate::workspace;
use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

/// Names a file with the result of [`build`], so that a suite starts no compiler.
pub(super) const LIST_VARIABLE: &str = "INTEROP_TEST_PROGRAMS";
const BUILD_TIMEOUT: Duration = Duration::from_secs(1800);

/// A test program or an example.
struct Artifact {
    name: String,
    executable: PathBuf,
    /// The folder of its package, in which cargo runs it.
    folder: PathBuf,
    is_test: bool,
}

/// Builds all test programs, and returns cargo's list of them.
pub(super) fn build() -> Result<String> {
    let mut cargo = workspace::cargo();
    cargo.current_dir(workspace::root());
    cargo.args([
        "test",
        "--workspace",
        "--locked",
        "--no-run",
        "--message-format=json",
    ]);

    process::capture(&mut cargo, b"", BUILD_TIMEOUT)?.ok()
}

/// Returns the program that `MAINSTEM_TEST_PROGRAM` names in place of a built one.
pub(super) fn named_program() -> Option<PathBuf> {
    std::env::var_os("MAINSTEM_TEST_PROGRAM").map(PathBuf::from)
}

fn artifacts() -> Result<Vec<Artifact>> {
    let messages = match std::env::var_os(LIST_VARIABLE) {
        Some(file) => std::fs::read_to_string(file)?,
        None => build()?,
    };
    ensure!(
        !messages.is_empty(),
        "no test program was built; give the suite `Need::TestPrograms`, and unset MAINSTEM_TEST_PROGRAM"
    );

    let artifact = |line: &str| {
        let message: Value = serde_json::from_str(line).ok()?;
        Some(Artifact {
            name: message["target"]["name"].as_str()?.to_owned(),
            executable: message["executable"].as_str()?.into(),
            folder: Path::new(message["manifest_path"].as_str()?)
                .parent()?
                .to_path_buf(),
            is_test: message["profile"]["test"] == true,
        })
    };
    Ok(messages.lines().filter_map(artifact).collect())
}

/// Returns the test program or example of this name, unless `MAINSTEM_TEST_PROGRAM` names one that
/// is there already.
pub(crate) fn program(name: &str) -> Result<PathBuf> {
    if let Some(named) = named_program() {
        return Ok(named);
    }
    let mut named = artifacts()?
        .into_iter()
        .filter(|artifact| artifact.name == name);
    let program = named
        .next()
        .with_context(|| format!("cargo named no program `{name}`"))?;
    ensure!(
        named.next().is_none(),
        "several programs are called `{name}`"
    );
    Ok(program.executable)
}

/// Like [`program`], for the program that has an ignored test.
pub(super) fn program_with(test: &str) -> Result<PathBuf> {
    if let Some(named) = named_program() {
        return Ok(named);
    }
    for artifact in artifacts()?.into_iter().filter(|artifact| artifact.is_test) {
        if ignored(&artifact.executable)?
            .iter()
            .any(|name| name == test)
        {
            return Ok(artifact.executable);
        }
    }
    Err(anyhow!("no program has the test `{test}`"))
}

/// Returns the names of the tests that a program would run with these arguments.
pub(super) fn list(program: &Path, arguments: &[&str]) -> Result<Vec<String>> {
    let mut command = process::command(program);
    command
        .args(["--list", "--format", "terse"])
        .args(arguments);
    let listed = process::capture(&mut command, b"", CLIENT_TIMEOUT)?.ok()?;
    Ok(listed
        .lines()
        .filter_map(|line| line.strip_suffix(": test"))
        .map(str::to_owned)
        .collect())
}

/// Returns the names of a program's tests that have `#[ignore]`.
pub(super) fn ignored(program: &Path) -> Result<Vec<String>> {
    list(program, &["--ignored"])
}

/// Runs the tests of all programs whose `#[ignore]` names `runner` in its reason, or skips them
/// because of an `obstacle`.
pub(super) fn check_tests_of(
    session: &mut Session<'_>,
    runner: &str,
    obstacle: Option<&str>,
    timeout: Duration,
) -> Result<()> {
    let mut found = 0;
    for Artifact {
        executable, folder, ..
    } in artifacts()?.into_iter().filter(|artifact| artifact.is_test)
    {
        let ignored = ignored(&executable)?;
        if ignored.is_empty() {
            continue;
        }

        // A program prints the reasons when it is told to run tests that it ignores.
        let reasons = process::capture(
            process::command(&executable).arg("--exact").args(&ignored),
            b"",
            CLIENT_TIMEOUT,
        )?;
        let tests = results(&reasons.stdout).filter(|(_, reason)| reason.contains(runner));
        let mut tests: Vec<&str> = tests.map(|(name, _)| name).collect();
        found += tests.len();
        tests.retain(|name| session.selected(name));

        if let Some(obstacle) = obstacle {
            tests.iter().for_each(|name| session.skip(name, obstacle));
            session.count_ignored(&ignored, tests.into_iter());
        } else if !tests.is_empty() {
            let mut command = process::command(&executable);
            command
                .arg("--exact")
                .args(tests)
                .current_dir(folder)
                .env("MAINSTEM_SHARED", workspace::shared());
            check_tests(session, &executable, &mut command, timeout)?;
        }
    }

    ensure!(found > 0, "no test says that `{runner}` runs it");
    Ok(())
}

/// Runs a test program with its ignored tests. Each test is a check, and what it has printed is
/// shown with it.
///
/// A test that says that it skips itself has failed.
pub(super) fn check_tests(
    session: &mut Session<'_>,
    program: &Path,
    command: &mut Command,
    timeout: Duration,
) -> Result<()> {
    command
        .args(["--include-ignored", "--show-output"])
        .env("RUST_BACKTRACE", "0");
    let outcome = process::capture(command, b"", timeout)?;
    let results: Vec<(&str, &str)> = results(&outcome.stdout).collect();
    ensure!(
        !results.is_empty() && outcome.stdout.contains("test result: "),
        "the tests did not end: {outcome}"
    );
    session.count_ignored(&ignored(program)?, results.iter().map(|(name, _)| *name));

    for (name, result) in results {
        let output = output_of(name, &outcome.stdout);
        let passed = result == "ok" && !output.starts_with("skipped: ");
        session.check(name, || {
            if passed {
                Ok(())
            } else {
                Err(anyhow!("{result}\n{output}"))
            }
        });
        if passed && !output.is_empty() && session.selected(name) {
            println!(
                "            {}",
                output.split("\n\n").next().unwrap_or_default()
            );
        }
    }
    Ok(())
}

/// Returns the name and the result of each test in the output of a test program.
fn results(output: &str) -> impl Iterator<Item = (&str, &str)> {
    output
        .lines()
        .filter_map(|line| line.strip_prefix("test ")?.split_once(" ... "))
}

/// Returns what one test has printed, with its panic.
fn output_of<'a>(name: &str, output: &'a str) -> &'a str {
    let rest = output
        .split_once(&format!("---- {name} stdout ----\n"))
        .unwrap_or_default()
        .1;
    let ends = ["\n---- ", "\nsuccesses:\n", "\nfailures:\n"]
        .into_iter()
        .filter_map(|end| rest.find(end));
    rest[..ends.min().unwrap_or(rest.len())].trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_a_test_has_the_panic_behind_an_empty_line() {
        let output = "---- a stdout ----\nstep\n\npanicked\n\n---- b stdout ----\n\nwhy\n\n\nfailures:\n    a\n";
        assert_eq!(
            ["a", "b", "c"].map(|name| output_of(name, output)),
            ["step\n\npanicked", "why", ""]
        );
    }

    #[test]
    fn results_have_the_reasons_of_ignored_tests() {
        let output = "running 2 tests\ntest a::b ... ok\ntest c ... ignored, needs a disk\n\ntest result: ok.";
        assert_eq!(
            results(output).collect::<Vec<_>>(),
            [("a::b", "ok"), ("c", "ignored, needs a disk")]
        );
    }
}
