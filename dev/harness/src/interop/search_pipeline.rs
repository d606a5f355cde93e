//! The manual's pipeline from two PostgreSQL tables through a join into a search index.
//! PostgreSQL's own join is the judge.

use super::{
    broker,
    process::{self, Process},
    search::OpenSearch,
};
use crate::{bench::postgres::Postgres, workspace};
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::{fmt::Write, fs, path::Path, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(120);
const JOIN: &str = "SELECT json_object_agg(o.id, json_build_object('item', item, 'price', price, 'customer', \
     name, 'city', city)) FROM orders o JOIN customers c ON c.id = customer_id";

pub(super) fn run(search: &OpenSearch, logs: &Path) -> Result<()> {
    let page = fs::read_to_string(workspace::root().join("docs/connect/search-pipeline.md"))?;
    let blocks = |language| {
        page.split("```")
            .filter_map(|block| block.strip_prefix(language))
            .collect::<Vec<_>>()
    };
    let (&[tables, pipeline, changes], &[document]) = (&blocks("sql\n")[..], &blocks("json\n")[..])
    else {
        bail!("the page has other examples than this test expects");
    };
    let database = Postgres::start(logs)?;
    let data = logs.join("pipeline-data");
    let _ = fs::remove_dir_all(&data);
    database.run("CREATE DATABASE shop")?;
    let in_shop = |sql: &str| database.query(&format!("\\connect shop\n{sql}"));
    let is_equal = || search.expect("order-search", &serde_json::from_str(&in_shop(JOIN)?)?);
    in_shop(tables)?;

    let ports: [u16; 6] = broker::free_ports()?;
    let mut dev = start_dev(&data, ports, &logs.join("pipeline-0.log"))?;
    let file = logs.join("pipeline.sql");
    fs::write(
        &file,
        pipeline
            .replace("5432", &database.port.to_string())
            .replace("http://localhost:9200", &search.url),
    )?;
    let mut sql = process::command(broker::binary());
    sql.args([
        "sql",
        "--url",
        &format!("http://127.0.0.1:{}", ports[0]),
        "-f",
    ])
    .arg(file);
    process::capture(&mut sql, b"", TIMEOUT)?.ok()?;
    is_equal()?;
    let shown = search.documents("order-search").remove("12");
    ensure!(
        shown == Some(serde_json::from_str::<Value>(document)?),
        "the page does not show {shown:?}"
    );
    for change in changes.lines() {
        in_shop(change)?;
        is_equal().with_context(|| format!("after {change}"))?;
    }

    for round in 1..=2 {
        in_shop(&many_changes(round))?;
        dev.kill()?;
        in_shop(&many_changes(round + 10))?;
        dev = start_dev(&data, ports, &logs.join(format!("pipeline-{round}.log")))?;
        is_equal().with_context(|| format!("after kill {round}"))?;
    }
    dev.stop(TIMEOUT)?;
    Ok(fs::remove_dir_all(data)?)
}

/// The first port is that for SQL.
fn start_dev(data: &Path, ports: [u16; 6], log: &Path) -> Result<Process> {
    let mut command = process::command(broker::binary());
    command
        .args(["dev", "--json", "--logs", "--data-dir"])
        .arg(data);
    for (name, port) in ["sql", "kafka", "admin", "registry", "connect", "console"]
        .into_iter()
        .zip(ports)
    {
        command.args([format!("--{name}-port"), port.to_string()]);
    }
    let mut dev = Process::start("mainstem dev", &mut command, log)?;
    dev.until("addresses", TIMEOUT, |said| {
        said.lines().any(|line| line.starts_with('{'))
    })?;
    Ok(dev)
}

/// Moves orders between few customers, and deletes and brings back both.
fn many_changes(round: usize) -> String {
    let mut sql = String::new();
    for step in round * 1000..round * 1000 + 300 {
        let order = step * 7919 % 61;
        let customer = step * 31 % 13;
        let _ = match step % 7 {
            0 => writeln!(sql, "DELETE FROM orders WHERE id = {order};"),
            1 => writeln!(sql, "DELETE FROM customers WHERE id = {customer};"),
            2 | 3 => writeln!(
                sql,
                "INSERT INTO customers VALUES ({customer}, 'n{step}') ON CONFLICT (id) DO UPDATE \
                 SET city = 'c{step}';"
            ),
            _ => writeln!(
                sql,
                "INSERT INTO orders VALUES ({order}, {customer}, 'i', {step}.25) ON CONFLICT \
                 (id) DO UPDATE SET customer_id = {customer};"
            ),
        };
    }
    sql
}
