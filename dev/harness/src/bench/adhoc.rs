//! Ad-hoc queries on the PostgreSQL port, beside PostgreSQL and DuckDB. The measurements are in
//! `interop/postgres-clients/bench.py`.

use super::{
    results::{Part, Results},
    script,
};
use crate::interop::{
    broker, postgres_clients, process,
    provision::{self, Need},
    sql_peers::{self, DUCKDB},
    views::install_tpch,
};
use anyhow::Result;

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let tools = provision::provision(&[Need::PostgresClients, Need::DuckDb])?;
    let clients = postgres_clients::packages(&tools).join("python");
    let duckdb = sql_peers::duckdb(&tools);
    install_tpch(&tools)?;
    broker::build()?;

    let mut python = postgres_clients::python(&tools);
    python
        .env("PYTHONPATH", process::python_path([clients, duckdb]))
        .arg("bench.py")
        .args(arguments);

    let mut results = Results::new(Part {
        name: "adhoc",
        peer: "PostgreSQL 15",
        limit: &format!("DuckDB {DUCKDB}"),
    });
    script::run(&mut python, &mut results)?;
    results.finish()
}
