//! Standard functions beside DuckDB, and users' functions in SQL and Connect. The checks are in
//! `interop/functions`.

use super::{
    broker::{self, Kind},
    files, process,
    provision::{self, Tools},
    session::Session,
};
use crate::workspace;
use anyhow::Result;
use std::env;

const COMPILERS: [&str; 2] = ["wabt@1.0.39", "assemblyscript@0.28.21"];
const RUST: [&str; 2] = ["rust=1.96.0", "rust-std-wasm32-unknown-unknown=1.96.0"];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    run_script(session, "checks")
}

pub(super) fn run_rust(session: &mut Session<'_>) -> Result<()> {
    provision::conda(session.tools, "rust-wasm", &RUST)?;
    if !session.tools.root.join("rust-wasm").exists() {
        session.skip(
            "the template for Rust",
            "there is no micromamba to install its target",
        );
        return Ok(());
    }
    run_script(session, "rust")
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    let compilers = tools.root.join("wasm-compilers");
    provision::piece(&compilers, &COMPILERS.join(" "), || {
        provision::npm_install(&compilers, &COMPILERS)
    })
}

fn run_script(session: &mut Session<'_>, set: &str) -> Result<()> {
    let tools = session.tools;
    let compilers = session.tools.root.join("wasm-compilers");
    let mut path = vec![
        compilers.join("node_modules/.bin"),
        tools.root.join("rust-wasm/bin"),
    ];
    path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));

    // Readers wait for the transactions of a killed server.
    let settings = [(
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        "1000",
    )];
    let broker = session.broker_of(Kind::Mainstem, "broker", &settings)?;
    let mut python = process::command("python3");
    python
        .arg(workspace::root().join("interop/functions/run.py"))
        .arg(broker::binary());
    python
        .arg(&broker.address)
        .arg(session.folder("servers"))
        .arg(set)
        .args(session.only);
    python.env("PATH", env::join_paths(path)?).env(
        "PYTHONPATH",
        process::python_path([files::libraries(tools)]),
    );

    files::run_checks(session, &mut python)
}
