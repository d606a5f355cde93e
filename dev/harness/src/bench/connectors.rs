//! The connectors for Iceberg and MongoDB, and the mirror, beside the original jars.
//! Scripts in `interop` measure.

use super::{
    results::{Part, Results},
    script,
};
use crate::interop::{
    broker,
    iceberg::{self, ICEBERG},
    mongodb, moving,
    provision::{self, Need},
};
use anyhow::Result;
use std::fs;

pub(super) fn iceberg(arguments: &[String]) -> Result<()> {
    let tools = provision::provision(&[
        Need::KafkaConnect,
        Need::PythonClient,
        Need::FileJudges,
        Need::Iceberg,
    ])?;
    broker::build()?;

    let folder = tools.run_folder("bench-iceberg");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }

    let mut results = Results::new(Part {
        name: "iceberg",
        peer: &format!("Apache's sink {ICEBERG}"),
        limit: "",
    });
    script::run(
        iceberg::script(&tools, "speed.py")?
            .arg(&folder)
            .args(arguments),
        &mut results,
    )?;
    fs::remove_dir_all(folder)?;
    results.finish()
}

pub(super) fn mongodb(arguments: &[String]) -> Result<()> {
    let tools = provision::provision(&[Need::KafkaConnect, Need::PythonClient])?;
    broker::build()?;
    let [official, debezium] = mongodb::ORIGINALS.map(|(_, _, version)| version);
    let peer = format!("mongo-kafka {official} and Debezium {debezium}");
    let mut results = Results::new(Part {
        name: "mongodb",
        peer: &peer,
        limit: "",
    });
    script::run(mongodb::bench_script(&tools)?.args(arguments), &mut results)?;
    results.finish()
}

pub(super) fn mirror(arguments: &[String]) -> Result<()> {
    let tools =
        provision::provision(&[Need::MirrorMaker, Need::PostgresClients, Need::PythonClient])?;
    broker::build()?;

    let peer = format!("MirrorMaker {}", provision::KAFKA);
    let mut results = Results::new(Part {
        name: "mirror",
        peer: &peer,
        limit: "",
    });
    let mut python = moving::python(&tools);
    python
        .arg("speed.py")
        .args(arguments)
        .env("MAINSTEM_BINARY", broker::binary());
    script::run(&mut python, &mut results)?;
    results.finish()
}
