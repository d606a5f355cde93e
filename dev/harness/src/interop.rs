//! Real clients, unmodified, against a running broker: ours, or Apache Kafka as the reference.
//!
//! A suite is a function that makes named checks. It never assumes a port, a clock's speed or an
//! empty machine; it starts the broker it needs and leaves nothing running. Every check must hold
//! on Apache Kafka first (`--broker kafka`): one that fails there says nothing about us.
//!
//! Two suites run at a time: one that mostly waits beside one that keeps the processor busy.

mod acls;
pub(crate) mod backup;
mod batches;
pub(crate) mod broker;
pub(crate) mod built;
pub(crate) mod capture;
mod chaos;
mod client;
mod cloud;
mod cluster;
mod compaction;
mod configs;
pub(crate) mod connect;
mod converters;
mod coordinators;
mod databases;
mod deployment;
mod disks;
mod dist;
mod files;
mod folder;
mod functions;
pub(crate) mod iceberg;
mod java;
mod java_worker;
mod kcat;
mod libraries;
pub mod librdkafka;
mod million;
mod mirror;
mod mixed;
pub(crate) mod mongodb;
pub(crate) mod nodes;
mod page;
mod pipeline;
mod ports;
pub(crate) mod postgres_clients;
pub(crate) mod process;
mod programs;
pub(crate) mod provision;
pub(crate) mod registry;
mod released;
mod schemas;
mod search;
mod search_pipeline;
pub(crate) mod security;
mod session;
mod shells;
mod sql;
pub(crate) mod sql_peers;
mod streams;
mod suites;
mod systems;
mod tools;
mod tutorials;
pub(crate) mod views;
mod watchdog;

use crate::workspace;
use anyhow::{Result, bail, ensure};
use broker::Kind;
use provision::{Need, Tools};
use session::Session;
use std::{
    collections::VecDeque,
    path::PathBuf,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};
use suites::{LONG_SUITES, SUITES, Suite};

#[derive(Debug)]
struct Options {
    names: Vec<String>,
    kind: Kind,
    only: Option<String>,
    all: bool,
    left_out: &'static [&'static str],
    against_kafka: bool,
    list: bool,
    provision: bool,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            names: Vec::new(),
            kind: Kind::Mainstem,
            only: None,
            all: false,
            left_out: &[],
            against_kafka: false,
            list: false,
            provision: false,
        };

        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            match (word.as_str(), word.starts_with('-')) {
                ("--all", _) => options.all = true,
                ("--quick", _) => options.left_out = LONG_SUITES,
                ("--against-kafka", _) => options.against_kafka = true,
                ("--list", _) => options.list = true,
                ("--provision", _) => options.provision = true,
                ("--broker" | "--only", _) => {
                    let Some(value) = words.next() else {
                        bail!("`{word}` needs a value")
                    };
                    if word == "--broker" {
                        options.kind = Kind::parse(value)?;
                    } else {
                        options.only = Some(value.clone());
                    }
                }
                (_, true) => bail!("no option `{word}`"),
                (name, false) => {
                    ensure!(
                        SUITES.iter().any(|suite| suite.name == name),
                        "no suite `{name}`; see --list"
                    );
                    options.names.push(name.to_owned());
                }
            }
        }
        Ok(options)
    }

    /// The suites that were named, or else all with `--all`, or else the fixed set.
    fn suites(&self) -> Vec<&'static Suite> {
        if !self.names.is_empty() {
            return SUITES
                .iter()
                .filter(|suite| self.names.iter().any(|name| name == suite.name))
                .collect();
        }
        SUITES
            .iter()
            .filter(|suite| suite.always || self.all || self.against_kafka)
            .filter(|suite| !self.left_out.contains(&suite.name))
            .collect()
    }
}

/// Runs `cargo xtask interop` with these arguments.
pub fn run(arguments: &[String]) -> Result<()> {
    let options = Options::parse(arguments)?;
    if options.list {
        for suite in SUITES {
            println!(
                "{:<12} {:<7} {}",
                suite.name,
                if suite.always { "always" } else { "--all" },
                suite.about
            );
        }
        return Ok(());
    }
    let suites = options.suites();
    let mut needs: Vec<Need> = suites
        .iter()
        .flat_map(|suite| suite.needs)
        .copied()
        .collect();
    if options.kind == Kind::Kafka || options.against_kafka {
        needs.push(Need::Kafka);
    }
    let tools = provision::provision(&needs)?;
    if options.provision {
        return Ok(());
    }
    broker::build()?;
    if needs.contains(&Need::Kafka) {
        broker::archive_classes(&tools)?;
    }
    if options.names.is_empty() && suites.len() < SUITES.len() {
        let others: Vec<&str> = SUITES
            .iter()
            .filter(|suite| !suite.always)
            .map(|suite| suite.name)
            .collect();
        println!("--- only `--all` runs these suites: {}", others.join(", "));
        if !options.left_out.is_empty() {
            println!("--- `--quick` leaves out: {}", options.left_out.join(", "));
        }
    }

    let (waiting, busy): (Vec<_>, Vec<_>) = suites.into_iter().partition(|suite| suite.waits);
    let queue: Mutex<VecDeque<&Suite>> = Mutex::new(waiting.into_iter().chain(busy).collect());
    let run_suite = |suite: &Suite| {
        println!(
            "=== {}: {} ({})",
            suite.name,
            suite.about,
            options.kind.name()
        );

        let started = Instant::now();
        let mut session = Session::new(&tools, suite.name, options.kind, options.only.as_deref());
        session.against_kafka = options.against_kafka;
        // Before the watchdog, so that the output is shown and the other suites go on.
        session.script_timeout = suite.time_limit() * 3 / 4;
        let outcome = watchdog::watch(suite.name, suite.time_limit(), || (suite.run)(&mut session));
        if let Err(error) = outcome {
            session.fail("suite", &error);
        }

        SuiteResult {
            session,
            elapsed: started.elapsed(),
            allowed_minutes: suite.minutes,
        }
    };
    let ran: Vec<SuiteResult<'_>> = thread::scope(|scope| {
        let worker = |next: fn(&mut VecDeque<&'static Suite>) -> Option<&'static Suite>| {
            let queue = &queue;
            let run_suite = &run_suite;
            let take = move || next(&mut queue.lock().expect("nobody panics with it"));
            scope.spawn(move || std::iter::from_fn(|| take().map(run_suite)).collect::<Vec<_>>())
        };
        let workers = [worker(VecDeque::pop_front), worker(VecDeque::pop_back)];
        workers
            .into_iter()
            .flat_map(|worker| worker.join().expect("a suite does not panic"))
            .collect()
    });
    report(&ran, &tools)
}

/// Runs `cargo xtask shared-tests`: the tests that read the folder `shared`. Without that folder
/// they are skipped.
pub fn shared_tests() -> Result<()> {
    const MINUTES: u32 = 3;
    let tools = Tools::new();
    let shared = workspace::shared();
    let started = Instant::now();
    let mut session = Session::new(&tools, "shared", Kind::Mainstem, None);
    let obstacle = (!shared.is_dir()).then(|| format!("there is no folder {}", shared.display()));
    let timeout = 5 * Duration::from_secs(60) * MINUTES;
    built::check_tests_of(
        &mut session,
        "cargo xtask shared-tests",
        obstacle.as_deref(),
        timeout,
    )?;
    report(
        &[SuiteResult {
            session,
            elapsed: started.elapsed(),
            allowed_minutes: MINUTES,
        }],
        &tools,
    )
}

/// Installs `package` from conda-forge, and returns the path of its program `name`. Returns `None`
/// if this machine has no micromamba.
pub fn conda_program(name: &str, package: &str) -> Result<Option<PathBuf>> {
    let tools = Tools::new();
    provision::conda(&tools, name, &[package])?;

    let program = tools.root.join(name).join("bin").join(name);
    Ok(program.exists().then_some(program))
}

struct SuiteResult<'a> {
    session: Session<'a>,
    elapsed: Duration,
    allowed_minutes: u32,
}

/// Prints a table and the totals. `.ci/run` reads the last two lines.
fn report(results: &[SuiteResult<'_>], tools: &Tools) -> Result<()> {
    println!("\nsuite        passed failed skipped second tries  minutes  allowed");
    for SuiteResult {
        session,
        elapsed,
        allowed_minutes,
    } in results
    {
        let Session {
            suite,
            passed,
            skipped,
            second_tries,
            ..
        } = session;

        let failed = session.failed.len();
        let minutes = elapsed.as_secs_f64() / 60.0;
        let note = if minutes > f64::from(*allowed_minutes) {
            "  too long"
        } else {
            ""
        };
        println!(
            "{suite:<12} {passed:>6} {failed:>6} {skipped:>7} {second_tries:>12} {minutes:>8.1} \
             {allowed_minutes:>8}{note}"
        );
    }

    let mut passed = 0;
    let mut failed = 0;
    let mut skipped = 0;
    let mut ignored = 0;
    for SuiteResult { session, .. } in results {
        session
            .failed
            .iter()
            .for_each(|failure| println!("FAILED {}: {failure}", session.suite));
        passed += session.passed;
        failed += session.failed.len();
        skipped += session.skipped;
        ignored += session.ignored_by_cargo;
    }

    println!("{ignored} of these checks are tests that cargo ignores");
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    ensure!(
        failed == 0,
        "checks failed; logs are in {}",
        tools.logs("")?.display()
    );
    Ok(())
}
