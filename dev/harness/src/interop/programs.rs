//! Runs the code on the pages of `docs/programs`, as a reader would save it.

use super::{
    broker, process, pytest,
    session::{CLIENT_TIMEOUT, Session, contains, same},
};
use crate::workspace;
use anyhow::{Context, Result};
use std::{env, fs, os::unix::fs::symlink, path::Path, process::Command};

const OUTPUT: &str = "alice: 42 apples\n";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let tools = session.tools;
    let folder = session.folder("pages");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    // These stand for the commands on the pages that install the clients.
    let clients = tools.security_clients();
    for name in ["node_modules", "go.mod", "go.sum"] {
        symlink(clients.join(name), folder.join(name))?;
    }
    symlink(tools.kafka_libraries(), folder.join("libs"))?;
    symlink(broker::binary().canonicalize()?, folder.join("mainstem"))?;

    check_program(
        session,
        "java",
        "java",
        process::command("java").args(["-cp", "libs/*", "First.java"]),
    )?;
    check_program(
        session,
        "python",
        "python",
        process::command("python3")
            .arg("first.py")
            .env("PYTHONPATH", &clients),
    )?;
    check_program(
        session,
        "javascript",
        "js",
        process::command("node").arg("first.mjs"),
    )?;
    check_program(
        session,
        "go",
        "go",
        process::command("go").args(["run", "first.go"]),
    )?;

    session.check("the fixture for pytest", || {
        let pytest = pytest::packages(tools);
        save_code("testing", "python", &folder.join("test_orders.py"))?;
        let mut test = process::command("python3");
        test.args(["-m", "pytest", "test_orders.py"])
            .current_dir(&folder);
        test.env("PYTHONPATH", env::join_paths([&pytest, &clients])?);
        test.env(
            "PATH",
            format!("{}:{}", folder.display(), env::var("PATH")?),
        );
        contains(
            "pytest",
            &process::capture(&mut test, b"", CLIENT_TIMEOUT)?.ok()?,
            "1 passed",
        )
    });
    Ok(())
}

/// Runs the program of a page on a new broker. The last argument of the command is its file.
fn check_program(
    session: &mut Session<'_>,
    page: &str,
    language: &str,
    command: &mut Command,
) -> Result<()> {
    let broker = session.broker(&[])?;
    let folder = session.folder("pages");
    session.check(page, || {
        save_code(
            page,
            language,
            &folder.join(command.get_args().last().context("no file")?),
        )?;
        command
            .current_dir(&folder)
            .env("BOOTSTRAP", &broker.address);
        same(
            "the output",
            &process::capture(command, b"", 3 * CLIENT_TIMEOUT)?.ok()?,
            OUTPUT,
        )?;

        // Each page says that the offset is committed.
        let mut rest = process::command(broker::binary());
        rest.args([
            "consume",
            "purchases",
            "-g",
            "billing",
            "-e",
            "-b",
            &broker.address,
        ]);
        same(
            "unread records",
            &process::capture(&mut rest, b"", CLIENT_TIMEOUT)?.ok()?,
            "",
        )
    });
    Ok(())
}

/// Saves the first block in this language.
fn save_code(page: &str, language: &str, file: &Path) -> Result<()> {
    let text = fs::read_to_string(workspace::root().join(format!("docs/programs/{page}.md")))?;
    let block = text
        .split_once(&format!("```{language}\n"))
        .and_then(|(_, rest)| rest.split_once("```"));
    let (code, _) = block.with_context(|| format!("{page}.md has no code in {language}"))?;
    Ok(fs::write(file, code)?)
}
