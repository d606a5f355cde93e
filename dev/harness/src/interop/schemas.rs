//! Records with schemas between confluent-kafka's serializers, Connect and SQL; and Avro's own
//! library as a judge.

use super::{
    built, process,
    provision::{self, Tools},
    registry,
    session::{CLIENT_TIMEOUT, Session},
};
use crate::workspace;
use anyhow::Result;
use std::{fs, path::PathBuf};

const AVRO: (&str, &str, &str) = ("org.apache.avro", "avro", "1.12.2");

/// The name of each check, and its name in `travel.py`.
const CHECKS: [(&str, &str); 6] = [
    ("Avro travels between Python, Connect and SQL", "AVRO"),
    (
        "JSON Schema travels between Python, Connect and SQL",
        "JSON_SR",
    ),
    (
        "Protobuf travels between Python, Connect and SQL",
        "PROTOBUF",
    ),
    (
        "bare bytes, types inside themselves, values of any type, and a key's schema in a header",
        "unusual",
    ),
    (
        "a sink that tolerates errors skips nothing while the registry refuses it or is away",
        "outage",
    ),
    (
        "the manual's changes of schemas have the verdicts that it shows",
        "manual",
    ),
];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let folder = session.folder("files");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }

    fs::create_dir_all(&folder)?;
    let (_dev, addresses) = registry::start_dev(&session.logs()?.join("dev.log"))?;
    for (name, check) in CHECKS {
        let mut python = process::command("python3");
        python.arg(workspace::root().join("interop/schemas/travel.py"));
        python.arg(check).arg(addresses.to_string()).arg(&folder);
        python.env(
            "PYTHONPATH",
            process::python_path([session.tools.registry_clients().join("python")]),
        );
        session.check(name, || {
            process::capture(&mut python, b"", 3 * CLIENT_TIMEOUT)?
                .ok()
                .map(drop)
        });
    }
    Ok(())
}

fn avro_folder(tools: &Tools) -> PathBuf {
    tools.registry_clients().join("avro")
}

pub(super) fn install_avro(tools: &Tools) -> Result<()> {
    let folder = avro_folder(tools);
    let pom = provision::pom_of(&[AVRO]);
    provision::piece(&folder, &pom, || provision::fetch_libraries(&folder, &pom))
}

/// Asks Java about the generated pairs of schemas, and records its answers for `cargo test`.
pub(super) fn run_avro(session: &mut Session<'_>) -> Result<()> {
    let program = built::program("mainstem_schema")?;
    let mut command = process::command(&program);
    command
        .arg("java_is_asked_again")
        .env("MAINSTEM_AVRO", avro_folder(session.tools));
    built::check_tests(session, &program, &mut command, 10 * CLIENT_TIMEOUT)
}
