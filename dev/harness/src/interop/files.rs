//! The connectors for files on a folder, SeaweedFS as S3, and Hadoop's MiniDFSCluster. The checks
//! are in `interop/connect/files`.

use super::{
    broker, cloud, process,
    provision::{self, Tools},
    session::Session,
};
use crate::workspace;
use anyhow::{Context, Result, anyhow};
use serde_json::Value;
use std::{fs, path::PathBuf, time::Duration};

/// Other people's readers and writers. fastavro needs the last for its codecs.
const LIBRARIES: [&str; 5] = [
    "pyarrow==27.0.0",
    "duckdb==2.0.1",
    "boto3==1.45.15",
    "fastavro==1.16.0",
    "cramjam==2.16.0",
];
const EMULATORS: [&str; 4] = [
    "moto[s3]==5.2.7",
    "flask==3.1.3",
    "flask-cors==6.1.0",
    "azure-storage-blob==12.31.1",
];
const AZURITE: &str = "azurite@3.38.0";
const SEAWEEDFS: &str = "seaweedfs=4.18";
pub(super) const HADOOP: &str = "3.5.0";
pub(super) const SPARK: &str = "4.3.0";

pub(super) fn libraries(tools: &Tools) -> PathBuf {
    tools.root.join("file-libraries")
}

pub(super) fn fetch_judges(tools: &Tools) -> Result<()> {
    provision::python_packages(&libraries(tools), &LIBRARIES)?;
    provision::conda(tools, "seaweedfs", &[SEAWEEDFS])
}

pub(super) fn fetch_hadoop(tools: &Tools) -> Result<()> {
    let hadoop = provision::pom_of(&[
        ("org.apache.hadoop", "hadoop-client-minicluster", HADOOP),
        ("org.apache.hadoop", "hadoop-client-api", HADOOP),
        ("org.apache.hadoop", "hadoop-client-runtime", HADOOP),
        ("org.junit.jupiter", "junit-jupiter-api", "6.1.3"),
        ("org.mockito", "mockito-core", "5.25.0"),
    ]);
    let spark = provision::pom_of(&[("org.apache.spark", "spark-sql_2.13", SPARK)]);
    for (name, pom) in [("hadoop", hadoop), ("spark", spark)] {
        let folder = tools.root.join(name);
        provision::piece(&folder, &pom, || provision::fetch_libraries(&folder, &pom))?;
    }
    Ok(())
}

pub(super) fn fetch_emulators(tools: &Tools) -> Result<()> {
    provision::python_packages(&tools.root.join("cloud-emulators"), &EMULATORS)?;
    let folder = tools.root.join("azurite");
    provision::piece(&folder, AZURITE, || {
        provision::npm_install(&folder, &[AZURITE])
    })
}

pub(super) fn run_buckets(session: &mut Session<'_>) -> Result<()> {
    check(session, "buckets")
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    check(session, "quick")
}

pub(super) fn run_long(session: &mut Session<'_>) -> Result<()> {
    check(session, "long")
}

fn check(session: &mut Session<'_>, set: &str) -> Result<()> {
    let broker = session.broker(&[
        ("group.min.session.timeout.ms", "1000"),
        ("group.initial.rebalance.delay.ms", "0"),
    ])?;
    let tools = session.tools;
    let folder = session.folder("checks");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }

    let mut python = process::command("python3");
    python
        .arg(
            workspace::root()
                .join("interop/connect/files")
                .join(if set == "buckets" {
                    "clouds.py"
                } else {
                    "run.py"
                }),
        )
        .arg(set)
        .arg(&folder)
        .args(session.only);
    python
        .env(
            "PYTHONPATH",
            process::python_path([
                libraries(tools),
                tools.python_packages(),
                tools.firebase_packages(),
                tools.root.join("cloud-emulators"),
            ]),
        )
        .env("MAINSTEM_BINARY", broker::binary())
        .env("BOOTSTRAP", &broker.address)
        .env("HADOOP_CLASSES", tools.root.join("hadoop/libs/*"))
        .env("SPARK_CLASSES", tools.root.join("spark/libs/*"))
        .env(
            "AZURITE",
            tools.root.join("azurite/node_modules/.bin/azurite-blob"),
        )
        .env("NO_PROXY", "127.0.0.1")
        .env("AWS_EC2_METADATA_DISABLED", "true");

    let servers = [
        (
            "SEAWEEDFS",
            tools.root.join("seaweedfs/bin/weed"),
            "S3",
            "no micromamba to install SeaweedFS",
        ),
        (
            "FIRESTORE_EMULATOR_JAR",
            cloud::emulator(),
            "Hadoop to Firestore",
            "no emulator of Firestore",
        ),
    ];

    for (variable, path, checks, reason) in
        servers.into_iter().take(if set == "long" { 2 } else { 1 })
    {
        if path.exists() {
            python.env(variable, path);
        } else {
            python.env_remove(variable);
            session.skip(checks, reason);
        }
    }
    run_checks(session, &mut python)
}

/// Runs a program that prints a line of JSON for each of its checks.
pub(super) fn run_checks(
    session: &mut Session<'_>,
    python: &mut std::process::Command,
) -> Result<()> {
    let outcome = process::capture(python, b"", session.script_timeout)?;
    report_checks(session, &outcome.stdout)?;

    outcome
        .stderr
        .lines()
        .filter_map(|line| line.strip_prefix("figure: "))
        .for_each(|line| println!("    {line}"));
    outcome.ok().map(drop)
}

/// Counts a check for each line of JSON.
pub(super) fn report_checks(session: &mut Session<'_>, lines: &str) -> Result<()> {
    for line in lines.lines() {
        let result: Value = serde_json::from_str(line).with_context(|| line.to_owned())?;
        let name = result["name"].as_str().context("a check has no name")?;
        let elapsed = Duration::from_secs_f64(result["seconds"].as_f64().unwrap_or(0.0));

        match (result["error"].as_str(), result["skipped"].as_str()) {
            (Some(error), _) => session.fail(name, &anyhow!("{error}")),
            (None, Some(reason)) => session.skip(name, reason),
            (None, None) => session.pass(name, elapsed),
        }
    }
    Ok(())
}
