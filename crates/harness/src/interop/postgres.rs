//! A PostgreSQL server whose changes can be captured.

use super::{
    broker,
    process::{self, Process},
};
use anyhow::Result;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const POSTGRES: &str = "/usr/lib/postgresql/15/bin";
const TIMEOUT: Duration = Duration::from_secs(600);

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
        let ([port], data) = (
            broker::free_ports()?,
            std::env::temp_dir().join(format!("mainstem-postgres-{}", std::process::id())),
        );
        process::capture(
            command("initdb").args(["--no-sync", "--auth=trust", "-D"]).arg(&data),
            b"",
            TIMEOUT,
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
        process::until("PostgreSQL", TIMEOUT, || Ok(postgres.run("SELECT 1").ok()))?;
        Ok(postgres)
    }

    /// Returns the rows that the statements print. Each is a transaction.
    pub(crate) fn run(&self, sql: &str) -> Result<String> {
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
        process::capture(&mut psql, sql.as_bytes(), TIMEOUT)?.ok()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _ = self.process.signal("QUIT").and_then(|()| self.process.wait(TIMEOUT));
        let _ = fs::remove_dir_all(&self.data);
    }
}
