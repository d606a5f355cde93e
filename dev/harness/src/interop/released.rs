//! The binary opens what released versions have stored, and finds all of it.
//!
//! The data and the programs that check it are in `released` of the folder `shared`, which is not part of the project.

use super::{broker, process, session::Session};
use crate::{steps, workspace};
use anyhow::Result;
use std::{fs, path::Path, process::Command, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(600);

/// What commit a18ffc9 has stored: one node after an orderly stop and after `kill -9`, three nodes, and `mainstem dev`.
const PARTS: [&str; 4] = ["single", "single-killed", "cluster", "dev"];
const OLDEST: &str = "b56b69f: one node";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let released = workspace::shared().join("released");
    let names = PARTS.map(|part| format!("a18ffc9: {part}"));
    if !released.is_dir() {
        for name in names.iter().map(String::as_str).chain([OLDEST]) {
            session.skip(name, &format!("there is no folder {}", released.display()));
        }
        return Ok(());
    }

    let packages = session.tools.python_packages();
    for (name, part) in names.iter().zip(PARTS) {
        let mut check = python(&packages, &released.join("check.py"));
        check.arg(broker::binary()).arg(part);
        session.check(name, || {
            process::capture(&mut check, b"", TIMEOUT)?.ok().map(drop)
        });
    }

    let folder = session.folder("b56b69f");
    session.check(OLDEST, || {
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        fs::create_dir_all(&folder)?;
        steps::quiet(
            Command::new("tar")
                .arg("-xzf")
                .arg(released.join("b56b69f/data.tar.gz"))
                .current_dir(&folder),
        )?;

        let mut check = python(&packages, &released.join("b56b69f/sample.py"));
        check
            .arg("check")
            .arg(&folder)
            .env("MAINSTEM", broker::binary())
            .env("MAINSTEM_LAB", &folder);
        process::capture(&mut check, b"", TIMEOUT)?.ok().map(drop)
    });
    Ok(())
}

fn python(packages: &Path, script: &Path) -> Command {
    let mut python = process::command("python3");
    // -B: nothing is written into the shared folder.
    python.arg("-B").arg(script).env("PYTHONPATH", packages);
    python
}
