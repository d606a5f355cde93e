//! Materialized views, beside Flink SQL and PostgreSQL. The measurements are in
//! `interop/postgres-clients/bench_views.py` and `bench_large_views.py`.

use super::{
    results::{Part, Results},
    script,
};
use crate::interop::{
    broker, postgres_clients,
    provision::{self, Need},
    sql_peers::{self, FLINK},
    views::install_tpch,
};
use anyhow::Result;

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
    let tools = provision::provision(&[Need::PostgresClients])?;
    broker::build()?;

    let mut python = postgres_clients::python(&tools);
    python.arg("bench_large_views.py").args(arguments);

    let mut results = Results::new(Part {
        name: "large-views",
        peer: "PostgreSQL 15",
        limit: "",
    });
    script::run(&mut python, &mut results)?;
    results.finish()
}
