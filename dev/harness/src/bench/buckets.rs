//! Tiered storage beside Apache Kafka's and a plain download, and the speed of backups. `interop/backup/bench.py` measures.

use super::results::{Part, Results, Row, Side};
use crate::interop::{
    backup, broker, process,
    provision::{self, KAFKA, Need},
};
use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use std::{fs, time::Duration};

const GROUPS: [&str; 7] = ["kafka", "s3", "requests", "objects", "latency", "replica", "backup"];
const TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) fn run(arguments: &[String]) -> Result<()> {
    let (mut mib, mut runs, mut groups) = (1024_u32, 3_u32, GROUPS.to_vec());
    for option in arguments.chunks(2) {
        match (option[0].as_str(), option.get(1)) {
            ("--mib", Some(value)) => mib = value.parse()?,
            ("--runs", Some(value)) => runs = value.parse()?,
            ("--only", Some(value)) if GROUPS.contains(&value.as_str()) => {
                groups.retain(|group| group == value);
            }
            _ => bail!("no option `{}`", option.join(" ")),
        }
    }
    let tools =
        provision::provision(&[Need::Kafka, Need::TieredStorage, Need::PythonClient, Need::FileJudges])?;
    broker::build()?;
    let mut java = vec!["java".to_owned()];
    java.extend(
        broker::JAVA_RUNS_LONG
            .iter()
            .map(ToString::to_string)
            .chain(broker::class_path(&tools.kafka_libraries())),
    );
    let classes = java.iter_mut().find(|word| word.ends_with('*')).context("Java gets no class path")?;
    *classes += &format!(":{}", tools.tiered_storage().display());
    let mut results = Results::new(Part {
        name: "buckets",
        peer: &format!("Apache Kafka {KAFKA}"),
        limit: "a plain download",
    });
    let folder = tools.run_folder("bench-buckets");
    for group in groups {
        let mut python = backup::script(&tools, "bench.py", &folder)?;
        python.args([group, &mib.to_string(), &runs.to_string()]).env("PEER_JAVA", json!(java).to_string());
        for line in process::capture(&mut python, b"", TIMEOUT)?.ok()?.lines() {
            let value: Value = serde_json::from_str(line)?;
            let [name, unit, side] =
                ["name", "unit", "side"].map(|key| value[key].as_str().unwrap_or_default());
            let row = if unit.ends_with("/s") { Row::rate(name, unit) } else { Row::cost(name, unit) };
            let side = match side {
                "peer" => Side::Peer,
                "limit" => Side::Limit,
                _ => Side::Mainstem,
            };
            results.add(&row, side, value["value"].as_f64().with_context(|| line.to_owned())?);
        }
    }
    let _ = fs::remove_dir_all(folder);
    results.finish()
}
