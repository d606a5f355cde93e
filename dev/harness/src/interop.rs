//! Real clients, unmodified, against a running broker: ours, or Apache Kafka as the reference.
//!
//! A suite is a function that makes named checks. It never assumes a port, a clock's speed or an
//! empty machine; it starts the broker it needs and leaves nothing running. Every check must hold
//! on Apache Kafka first (`--broker kafka`): one that fails there says nothing about us.
//!
//! `suites` lists them, and `runner` runs them side by side.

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
pub(crate) mod confluent_rust;
pub(crate) mod connect;
mod converters;
mod coordinators;
mod databases;
mod deployment;
mod disks;
mod dist;
mod events;
mod files;
mod folder;
mod functions;
pub(crate) mod iceberg;
mod java;
mod java_worker;
mod kcat;
mod libraries;
pub mod librdkafka;
mod machines;
mod million;
mod mirror;
mod mixed;
pub(crate) mod mongodb;
pub(crate) mod moving;
pub(crate) mod nodes;
mod options;
mod page;
mod pipeline;
mod plugins;
mod ports;
pub(crate) mod postgres_clients;
pub(crate) mod process;
mod programs;
pub(crate) mod provision;
mod pytest;
mod recipes;
pub(crate) mod registry;
mod released;
mod runner;
mod schemas;
mod search;
mod search_pipeline;
pub(crate) mod security;
mod session;
mod shells;
mod sinks;
pub(crate) mod sources;
mod sql;
pub(crate) mod sql_peers;
mod streams;
mod suites;
mod systems;
mod tools;
mod tutorials;
mod undo;
pub(crate) mod views;
mod zones;

pub use provision::{Toolchain, npm_install, pip_install};
pub use runner::run_suite;

use crate::workspace;
use anyhow::Result;
use broker::Kind;
use options::{Action, Options};
use provision::Tools;
use runner::{
    report::{self, Row},
    verdicts::Verdict,
};
use session::Session;
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

/// Runs `cargo xtask interop` with these arguments.
pub fn run(arguments: &[String]) -> Result<()> {
    let options = Options::parse(arguments)?;
    match options.action {
        Action::List => {
            for suite in suites::all() {
                println!(
                    "{:<23} {:<10} {}",
                    suite.name,
                    suite.set.name(),
                    suite.about
                );
            }
            Ok(())
        }
        Action::Provision => runner::provision(&options, &options.suites()).map(drop),
        Action::Run | Action::Status | Action::RecordCosts => runner::run(&options),
    }
}

/// Runs `cargo xtask shared-tests`: the tests that read the folder `shared`. Without that folder
/// they are skipped.
pub fn shared_tests() -> Result<()> {
    let tools = Tools::new();
    let shared = workspace::shared();
    let started = Instant::now();
    let mut session = Session::new(&tools, "shared", Kind::Mainstem, None);
    let obstacle = (!shared.is_dir()).then(|| format!("there is no folder {}", shared.display()));
    let timeout = Duration::from_mins(15);
    built::check_tests_of(
        &mut session,
        "cargo xtask shared-tests",
        obstacle.as_deref(),
        timeout,
    )?;

    let mut verdict = Verdict::of(session);
    verdict.elapsed = started.elapsed();
    report::print(&[Row {
        name: "shared",
        verdict: Some(verdict),
        is_stored: false,
    }])
}

/// Installs `package` from conda-forge, and returns the path of its program `name`. Returns `None`
/// if this machine has no micromamba.
pub fn conda_program(name: &str, package: &str) -> Result<Option<PathBuf>> {
    let tools = Tools::new();
    provision::conda(&tools, name, &[package])?;

    let program = tools.root.join(name).join("bin").join(name);
    Ok(program.exists().then_some(program))
}
