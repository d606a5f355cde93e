//! The exactly-once sink of Apache Flink, in a job that fails twice.

use super::{PROGRAM_TIMEOUT, SETTINGS, each_once, mainstem, program, source};
use crate::interop::{
    kcat::Kcat,
    process,
    session::{CLIENT_TIMEOUT, Session, contains},
};
use anyhow::{Result, ensure};
use std::{thread, time::Duration};

const NUMBERS: u64 = 10_000;

pub(in crate::interop) fn run(session: &mut Session<'_>) -> Result<()> {
    let broker = session.broker(SETTINGS)?;
    // Flink cannot load the classes of a program that runs from its source.
    let libraries = session.tools.flink_classes();
    let compiled = session.folder("classes");
    let mut javac = process::command("javac");
    javac
        .args(["-proc:none", "-cp", &libraries, &source("FlinkSink"), "-d"])
        .arg(&compiled);
    process::capture(&mut javac, b"", PROGRAM_TIMEOUT)?.ok()?;

    let classes = format!("{libraries}:{}", compiled.display());
    // After a failure, the first finds open transactions by trying ids, and the second lists them.
    for naming in ["INCREMENTING", "POOLING"] {
        session.check(
            &format!("a job that fails writes each number once ({naming})"),
            || {
                let topic = naming.to_lowercase();
                mainstem(
                    &broker.address,
                    &["topic", "create", &topic, "--partitions", "3"],
                )?;

                let mut job = program("FlinkSink", &classes);
                job.args([&broker.address, &topic, &NUMBERS.to_string(), naming]);
                contains(
                    "the job",
                    &process::capture(&mut job, b"", PROGRAM_TIMEOUT)?.ok()?,
                    "2 failures",
                )?;

                let read = |isolation: &str| {
                    let arguments = ["-t", &topic, "-X", &format!("isolation.level={isolation}")];
                    Kcat {
                        address: &broker.address,
                    }
                    .consume(&arguments, "%s\n")
                };

                // Markers follow a moment after the commit.
                let committed = process::until("last number", CLIENT_TIMEOUT, || {
                    thread::sleep(Duration::from_millis(200));
                    Ok(Some(read("read_committed")?)
                        .filter(|found| found.lines().count() as u64 >= NUMBERS))
                })?;
                each_once(&committed, NUMBERS)?;
                ensure!(
                    read("read_uncommitted")?.len() > committed.len(),
                    "nothing was aborted, so this proves little"
                );
                Ok(())
            },
        );
    }
    Ok(())
}
