//! Confluent's converters as the judge of ours.
//!
//! Maven Central does not have them, so the user supplies a class path with them and their
//! libraries.

use super::{
    built, process, registry,
    session::{CLIENT_TIMEOUT, Session},
};
use crate::{steps, workspace};
use anyhow::{Context, Result};
use std::{env, fs, path::Path, process::Command};

const TEST: &str = "confluent::converters_agree_with_confluents";
const CASES: &str = "900";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let Ok(converters) = env::var("MAINSTEM_CONFLUENT_CLASSPATH") else {
        session.skip(
            TEST,
            "MAINSTEM_CONFLUENT_CLASSPATH does not name Confluent's converters",
        );
        session.count_ignored(&[TEST.to_owned()], [TEST].into_iter());
        return Ok(());
    };
    let logs = session.logs()?;
    let kafka = session.tools.kafka_libraries();
    let class_path = format!("{}:{}/*:{converters}", logs.display(), kafka.display());
    compile_judge(&class_path, &logs)?;
    let (_dev, addresses) = registry::start_dev(&logs.join("dev.log"))?;
    let url = addresses["registry"]
        .as_str()
        .context("dev names no registry")?;

    let mut python = process::command("python3");
    python.arg(workspace::root().join("interop/schemas/converter_cases.py"));
    python.args([crate::seed::get()?.to_string().as_str(), CASES]);
    let cases = process::capture(&mut python, b"", CLIENT_TIMEOUT)?.ok()?;
    let mut java = process::command("java");
    let answers = logs.join("answers.jsonl");
    java.args([
        "-XX:TieredStopAtLevel=1",
        "-cp",
        &class_path,
        "ConverterJudge",
        url,
    ]);
    fs::write(
        &answers,
        process::capture(&mut java, cases.as_bytes(), 10 * CLIENT_TIMEOUT)?.ok()?,
    )?;

    let program = built::program_with(TEST)?;
    let mut command = process::command(&program);
    command.arg(TEST).env("MAINSTEM_CONVERTER_ANSWERS", answers);
    built::check_tests(session, &program, &mut command, 10 * CLIENT_TIMEOUT)
}

fn compile_judge(class_path: &str, folder: &Path) -> Result<()> {
    let mut javac = Command::new("javac");
    javac
        .args([
            "-nowarn",
            "-proc:none",
            "-encoding",
            "UTF-8",
            "-cp",
            class_path,
            "-d",
        ])
        .arg(folder);
    javac
        .arg("-sourcepath")
        .arg(workspace::root().join("crates/connect/tests/vectors"));
    steps::quiet(javac.arg(workspace::root().join("interop/schemas/ConverterJudge.java")))?;
    Ok(())
}
