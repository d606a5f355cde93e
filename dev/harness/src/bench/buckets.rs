//! Tiered storage beside Apache Kafka's and a plain download, and the speed of backups.
//! `interop/backup/bench.py` measures.

use super::{
    results::{Part, Results},
    script,
};
use crate::interop::{
    backup, broker,
    provision::{self, KAFKA, Need},
};
use anyhow::{Context, Result, bail};
use serde_json::json;
use std::fs;

const GROUPS: [&str; 7] = [
    "kafka", "s3", "requests", "objects", "latency", "replica", "backup",
];

pub(super) fn run(arguments: &[String]) -> Result<()> {
    let mut mib = 1024_u32;
    let mut runs = 3_u32;
    let mut groups = GROUPS.to_vec();
    for option in arguments.chunks(2) {
        match (option[0].as_str(), option.get(1)) {
            ("--mib", Some(value)) => mib = value.parse()?,
            ("--runs", Some(value)) => runs = value.parse()?,
            ("--only", Some(value)) if value.split(',').all(|name| GROUPS.contains(&name)) => {
                groups.retain(|group| value.split(',').any(|name| name == *group));
            }
            _ => bail!("no option `{}`", option.join(" ")),
        }
    }

    let tools = provision::provision(&[
        Need::Kafka,
        Need::TieredStorage,
        Need::PythonClient,
        Need::FileJudges,
    ])?;
    broker::build()?;

    let mut java = vec!["java".to_owned()];
    java.extend(
        broker::JAVA_RUNS_LONG
            .iter()
            .map(ToString::to_string)
            .chain(broker::class_path(&tools.kafka_libraries())),
    );

    let classes = java
        .iter_mut()
        .find(|word| word.ends_with('*'))
        .context("Java gets no class path")?;
    *classes += &format!(":{}", tools.tiered_storage().display());

    let mut results = Results::new(Part {
        name: "buckets",
        peer: &format!("Apache Kafka {KAFKA}"),
        limit: "a plain download",
    });
    let folder = tools.run_folder("bench-buckets");

    for group in groups {
        let mut python = backup::script(&tools, "bench.py", &folder)?;
        python
            .args([group, &mib.to_string(), &runs.to_string()])
            .env("PEER_JAVA", json!(java).to_string());
        script::run(&mut python, &mut results)?;
    }

    let _ = fs::remove_dir_all(folder);
    results.finish()
}
