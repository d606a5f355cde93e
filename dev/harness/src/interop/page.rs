//! The page for SQL and the console in a real Chromium: the tests in `interop/page` and
//! `interop/console`, each a check.

use super::{
    broker::{self, Kind},
    process::{self, Outcome},
    session::Session,
};
use crate::workspace;
use anyhow::{Result, anyhow, ensure};
use std::{process::Command, thread, time::Duration};

const EXTENSION: &str = ".test.mjs";
const TIMEOUT: Duration = Duration::from_secs(600);
const LONG_TIMEOUT: Duration = Duration::from_secs(1200);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let broker = session.broker(&[])?;
    run_files(
        session,
        &["page/modules", "page/page"],
        &[("BOOTSTRAP", &broker.address)],
        TIMEOUT,
    )
}

pub(super) fn run_console(session: &mut Session<'_>) -> Result<()> {
    let broker = session.broker(&[])?;
    let files = [
        "console/modules",
        "console/cluster",
        "console/rights",
        "console/sign-on",
        "console/pages",
        "console/daily",
        "console/load",
        "console/pipelines",
        "console/relations",
        "console/first-screens",
        "console/kafka",
        "console/kinds",
        "console/brokers",
    ];
    run_files(
        session,
        &files,
        &[("BOOTSTRAP", &broker.address)],
        LONG_TIMEOUT,
    )
}

/// Adds Apache Kafka, all screens, an outage, and thousands of topics.
pub(super) fn run_console_long(session: &mut Session<'_>) -> Result<()> {
    if is_selected(session, "console/cluster") {
        let kafka = session.broker_of(Kind::Kafka, "kafka", &[])?;
        run_files(
            session,
            &["console/cluster"],
            &[("BOOTSTRAP", &kafka.address), ("IS_APACHE_KAFKA", "1")],
            TIMEOUT,
        )?;
    }

    run_files(
        session,
        &[
            "console/rights",
            "console/sign-on",
            "console/pages",
            "console/daily",
            "console/load",
            "console/relations",
            "console/large",
        ],
        &[("LONG", "1")],
        LONG_TIMEOUT,
    )
}

pub(super) fn run_health(session: &mut Session<'_>) -> Result<()> {
    // The data is in memory if there is room, because a disk that is nearly full would be a
    // finding. The files mostly wait.
    let files = [
        "console/health",
        "console/health-servers",
        "console/health-clusters",
    ];
    let mut runs = Vec::new();
    for file in files.iter().filter(|file| is_selected(session, file)) {
        let mut node = node(session, file, &[("PREFERRED_SCRATCH", "/dev/shm")]);
        let run = thread::spawn(move || process::capture(&mut node, b"", LONG_TIMEOUT));
        runs.push((file, run));
    }

    for (file, run) in runs {
        let outcome = run.join().expect("waiting for a process does not panic")?;
        report(session, file, &outcome)?;
    }
    Ok(())
}

fn run_files(
    session: &mut Session<'_>,
    files: &[&str],
    variables: &[(&str, &str)],
    timeout: Duration,
) -> Result<()> {
    for file in files {
        if !is_selected(session, file) {
            continue;
        }
        let mut node = node(session, file, variables);
        report(session, file, &process::capture(&mut node, b"", timeout)?)?;
    }
    Ok(())
}

fn is_selected(session: &Session<'_>, file: &str) -> bool {
    let is_in_form = !session.is_short() || !short_form_titles(session, file).is_empty();
    is_in_form && must_run(file, session.only)
}

/// Returns how the titles begin that the short form takes from this file. Those tests must not build
/// on any that it leaves out.
fn short_form_titles(session: &Session<'_>, file: &str) -> Vec<&'static str> {
    let prefix = format!("{file}{EXTENSION}::");
    session
        .short_form
        .iter()
        .filter_map(|text| text.strip_prefix(&prefix))
        .collect()
}

/// Whether a file must run, which it need not if `--only` names another file. A file runs whole,
/// because its tests build on each other.
fn must_run(file: &str, only: Option<&str>) -> bool {
    only.and_then(|text| text.split_once(EXTENSION))
        .is_none_or(|(stem, _)| file.ends_with(stem))
}

fn node(session: &Session<'_>, file: &str, variables: &[(&str, &str)]) -> Command {
    let mut node = process::command("node");
    for title in short_form_titles(session, file) {
        node.arg(format!("--test-name-pattern=^{title}"));
    }
    node.args(["--test-reporter", "tap"])
        .arg(workspace::root().join(format!("interop/{file}{EXTENSION}")));
    node.env("MAINSTEM", broker::binary())
        .env("PACKAGES", session.tools.browser_tools());
    node.envs(variables.iter().copied());
    node
}

/// Makes a check of each test in Node's answer: `ok 1 - NAME`, or `not ok 1 - NAME` and the reason
/// in the lines below.
fn report(session: &mut Session<'_>, file: &str, said: &Outcome) -> Result<()> {
    let parts: Vec<&str> = said.stdout.split("\n# Subtest: ").skip(1).collect();
    ensure!(!parts.is_empty(), "no test ran: {said}");
    for part in parts {
        let (title, result) = part.split_once('\n').unwrap_or((part, ""));
        let name = format!("{file}{EXTENSION}::{title}");
        if result
            .lines()
            .next()
            .is_some_and(|line| line.contains(" # SKIP"))
        {
            // Node takes a title as a regular expression, and skips what that does not match.
            ensure!(
                !(session.is_short() && session.selected(&name)),
                "the short form selects `{name}`, but Node has skipped it"
            );
            session.skip(&name, "Node's test runner skipped it");
            continue;
        }

        session.check(&name, || {
            if result.starts_with("ok ") {
                Ok(())
            } else {
                Err(anyhow!("{result}"))
            }
        });
    }

    ensure!(
        said.status.success() || !session.failed.is_empty(),
        "the tests did not end well: {said}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_left_out_if_another_is_named() {
        assert!(must_run("console/pages", None));
        assert!(must_run("console/pages", Some("load")));
        for only in ["load.test.mjs", "console/load.test.mjs::a link"] {
            assert!(must_run("console/load", Some(only)));
            assert!(!must_run("console/pages", Some(only)));
        }
    }
}
