//! Confluent's client for Rust against the broker. The programs are in `interop/confluent-rust`.

use super::{
    process,
    provision::Tools,
    session::{CLIENT_TIMEOUT, Session},
};
use crate::{steps, workspace};
use anyhow::Result;
use std::{path::PathBuf, process::Command};

const CHECKS: [&str; 5] = [
    "compression",
    "commits",
    "rebalance",
    "transactions",
    "fencing",
];

/// Lints and builds the checks. `verify` does not lint them, because it would need their client.
pub(super) fn install(tools: &Tools) -> Result<()> {
    steps::quiet(cargo(tools, "clippy").args(["--", "-D", "warnings"]))?;
    steps::quiet(cargo(tools, "build").arg("--bin=checks")).map(drop)
}

/// Builds the benchmarks of both clients, and returns their folder.
pub(crate) fn build_benchmarks(tools: &Tools) -> Result<PathBuf> {
    let programs = ["--bin=mainstem_perf", "--bin=confluent_perf"];
    steps::quiet(
        cargo(tools, "build")
            .args(["--release", "--features=ours"])
            .args(programs),
    )?;
    Ok(target(tools).join("release"))
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let program = target(session.tools).join("debug/checks");
    let broker = session.broker(&[])?;
    for name in CHECKS {
        session.check(name, || {
            let mut check = process::command(&program);
            check.args([&broker.address, name]);
            process::capture(&mut check, b"", CLIENT_TIMEOUT)?
                .ok()
                .map(drop)
        });
    }
    Ok(())
}

fn target(tools: &Tools) -> PathBuf {
    tools.root.join("confluent-rust")
}

fn cargo(tools: &Tools, verb: &str) -> Command {
    let mut cargo = workspace::cargo();
    cargo
        .arg(verb)
        .arg("--manifest-path")
        .arg(workspace::root().join("interop/confluent-rust/Cargo.toml"))
        .env("CARGO_TARGET_DIR", target(tools));
    cargo
}
