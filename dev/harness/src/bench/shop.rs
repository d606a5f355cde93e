//! The work of a shop: nested orders beside Flink and ClickHouse, and a table of sales beside
//! PostgreSQL. The measurements are `orders.py` and `sales.py` in `interop/bench`.

use super::{
    results::{Part, Results},
    script,
    views::POSTGRES,
};
use crate::{
    interop::{
        broker, iceberg, process,
        provision::{self, Need, Tools},
        sql_peers,
    },
    workspace,
};
use anyhow::Result;
use std::process::Command;

pub(crate) fn orders(arguments: &[String]) -> Result<()> {
    let mut needs = vec![Need::LakeReaders];
    if !arguments.windows(2).any(|pair| pair == ["--peers", "no"]) {
        needs.extend([Need::SqlPeers, Need::ClickHouse]);
    }
    let tools = provision::provision(&needs)?;
    broker::build()?;

    let mut python = python(&tools);
    python
        .env("FLINK_CLASSES", sql_peers::flink_classes(&tools))
        .env("FLINK_VERSION", sql_peers::FLINK)
        .env("CLICKHOUSE_PACKAGES", sql_peers::clickhouse(&tools))
        .arg("orders.py")
        .args(arguments);

    let mut results = Results::new(Part {
        name: "orders",
        peer: "the best of Flink and ClickHouse",
        limit: "",
    });
    script::run(&mut python, &mut results)?;
    results.finish()
}

pub(crate) fn sales(arguments: &[String]) -> Result<()> {
    let tools = provision::provision(&[Need::LakeReaders, Need::Databases])?;
    broker::build()?;

    let mut results = Results::new(Part {
        name: "sales",
        peer: POSTGRES,
        limit: "",
    });
    script::run(python(&tools).arg("sales.py").args(arguments), &mut results)?;
    results.finish()
}

/// Returns a command for Python that has a client of PostgreSQL, and DuckDB as the judge.
fn python(tools: &Tools) -> Command {
    let mut python = process::command("python3");
    python
        .current_dir(workspace::root().join("interop/bench"))
        .env("MAINSTEM_BINARY", broker::binary())
        .env(
            "PYTHONPATH",
            process::python_path([iceberg::libraries(tools)]),
        );
    python
}
