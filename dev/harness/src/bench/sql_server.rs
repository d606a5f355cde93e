//! Starts a SQL server for a benchmark, and sends it statements.

use super::RUN_TIMEOUT;
use crate::interop::{
    broker::{self, Broker},
    process::{self, Process},
};
use anyhow::{Context, Result};
use std::{fs, path::Path};

pub(super) fn start_server(
    broker: &Broker,
    port: u16,
    folder: &Path,
    settings: &[&str],
) -> Result<Process> {
    let mut command = process::command(broker::binary());
    command.args(["sql", "server"]);
    for setting in [
        format!("bootstrap.servers={}", broker.address),
        format!("listeners=http://127.0.0.1:{port}"),
        format!("ksql.streams.state.dir={}", folder.join("state").display()),
    ] {
        command.args(["--override", &setting]);
    }
    command.args(settings.iter().flat_map(|setting| ["--override", setting]));
    let mut server = Process::start("mainstem sql server", &mut command, &folder.join("sql.log"))?;
    server.until("address", RUN_TIMEOUT, |said| {
        said.contains("SQL is ready at")
    })?;
    Ok(server)
}

pub(super) fn execute(port: u16, statement: &str) -> Result<()> {
    let mut command = process::command(broker::binary());
    command.args([
        "sql",
        "--url",
        &format!("http://127.0.0.1:{port}"),
        "-e",
        statement,
    ]);
    process::capture(&mut command, b"", RUN_TIMEOUT)?
        .ok()
        .map(drop)
}

/// In MiB.
pub(super) fn peak_memory(server: &Process) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{}/status", server.pid()))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .context("no VmHWM")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
}
