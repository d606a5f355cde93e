//! Materialized views, tables and sinks, beside Flink SQL and PostgreSQL. The measurements are the
//! scripts `interop/postgres-clients/bench_*.py`.

use super::{
    results::{Part, Results},
    script,
};
use crate::interop::{
    broker, postgres_clients, process,
    provision::{self, Need},
    sql_peers::{self, FLINK},
    views::install_tpch,
};
use anyhow::Result;

pub(super) const POSTGRES: &str = "PostgreSQL 15";

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let tools = provision::provision(&[Need::PostgresClients, Need::SqlPeers])?;
    install_tpch(&tools)?;
    broker::build()?;

    let mut python = postgres_clients::python(&tools);
    python
        .env("FLINK_CLASSES", sql_peers::flink_classes(&tools))
        .arg("bench_views.py")
        .args(arguments);

    let mut results = Results::new(Part {
        name: "views",
        peer: &format!("Flink {FLINK}"),
        limit: "",
    });
    script::run(&mut python, &mut results)?;
    results.finish()
}

pub(crate) fn run_large(arguments: &[String]) -> Result<()> {
    run_script("large-views", "bench_large_views.py", POSTGRES, arguments)
}

pub(crate) fn run_many(arguments: &[String]) -> Result<()> {
    run_script("many-views", "bench_many_views.py", "", arguments)
}

pub(crate) fn run_large_tables(arguments: &[String]) -> Result<()> {
    run_script("large-tables", "bench_large_tables.py", POSTGRES, arguments)
}

pub(crate) fn run_subscribers(arguments: &[String]) -> Result<()> {
    run_script("subscribers", "bench_subscribers.py", "", arguments)
}

pub(crate) fn run_event_delay(arguments: &[String]) -> Result<()> {
    run_script("event-delay", "bench_event_delay.py", "", arguments)
}

fn run_script(name: &str, file: &str, peer: &str, arguments: &[String]) -> Result<()> {
    let tools = provision::provision(&[Need::PostgresClients, Need::PythonClient])?;
    broker::build()?;

    let libraries = process::python_path([
        postgres_clients::packages(&tools).join("python"),
        tools.python_packages(),
    ]);
    let mut python = postgres_clients::python(&tools);
    python
        .env("PYTHONPATH", libraries)
        .arg(file)
        .args(arguments);

    let mut results = Results::new(Part {
        name,
        peer,
        limit: "",
    });
    script::run(&mut python, &mut results)?;
    results.finish()
}
