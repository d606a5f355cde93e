//! A PostgreSQL server for benchmarks. It does not sync its files, so that the disk is not what is
//! measured.

use super::RUN_TIMEOUT;
use crate::interop::{
    broker,
    process::{self, Process},
};
use anyhow::Result;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const POSTGRES: &str = "/usr/lib/postgresql/15/bin";

pub(crate) struct Postgres {
    pub(crate) port: u16,
    /// It lies in the system's temporary folder, which the server's user can reach.
    data: PathBuf,
    process: Process,
}

impl Postgres {
    pub(crate) fn start(logs: &Path) -> Result<Self> {
        let command = |program: &str| {
            let mut command: Command = process::command("setpriv");
            command
                .args([
                    "--reuid=postgres",
                    "--regid=postgres",
                    "--clear-groups",
                    &format!("{POSTGRES}/{program}"),
                ])
                .current_dir("/");
            command
        };

        let [port] = broker::free_ports()?;
        let data = std::env::temp_dir().join(format!("mainstem-bench-{}", std::process::id()));
        process::capture(
            command("initdb")
                .args(["--no-sync", "--auth=trust", "-D"])
                .arg(&data),
            b"",
            RUN_TIMEOUT,
        )?
        .ok()?;

        let mut server = command("postgres");
        server.arg("-D").arg(&data).arg(format!("--port={port}"));
        server.args([
            "--wal_level=logical",
            "--fsync=off",
            "--listen_addresses=127.0.0.1",
            "--unix_socket_directories=",
        ]);

        let postgres = Self {
            port,
            data,
            process: Process::start("PostgreSQL", &mut server, &logs.join("postgres.log"))?,
        };
        process::until("PostgreSQL", RUN_TIMEOUT, || {
            Ok(postgres.run("SELECT 1").ok())
        })?;
        Ok(postgres)
    }

    /// Each statement is a transaction.
    pub(crate) fn run(&self, sql: &str) -> Result<()> {
        self.query(sql).map(drop)
    }

    /// Returns the rows as lines, with `|` between their values.
    pub(crate) fn query(&self, sql: &str) -> Result<String> {
        let mut psql = process::command(format!("{POSTGRES}/psql"));
        psql.args([
            "-qAt",
            "-h",
            "127.0.0.1",
            "-U",
            "postgres",
            "-v",
            "ON_ERROR_STOP=1",
            "-p",
            &self.port.to_string(),
        ]);
        process::capture(&mut psql, sql.as_bytes(), RUN_TIMEOUT)?.ok()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _ = self
            .process
            .signal("QUIT")
            .and_then(|()| self.process.wait(RUN_TIMEOUT));
        let _ = fs::remove_dir_all(&self.data);
    }
}
