//! Materialized views, beside Flink SQL. The measurements are in
//! `interop/postgres-clients/bench_views.py`.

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
