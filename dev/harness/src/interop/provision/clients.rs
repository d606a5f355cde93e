//! Installs clients for Go, Python and JavaScript, and the tools for tests in a browser.

use super::{Tools, conda_create, go, has_micromamba, npm_install, piece, pip_install};
use crate::{steps, workspace};
use anyhow::Result;
use std::{fs, process::Command};

const FRANZ_GO: &str = "v1.22.4";
/// What drives a browser, what checks a page's accessibility, and an identity provider for single
/// sign-on.
const BROWSER_TOOLS: [&str; 3] = [
    "playwright-core@1.66.1",
    "axe-core@4.14.1",
    "oidc-provider@8.8.1",
];
const KAFKA_PYTHON: &str = "kafka-python==3.0.13";
const KAFKAJS: &str = "kafkajs@2.2.4";
pub(super) const PYTHON_CLIENT: [&str; 2] = ["confluent-kafka==2.16.2", "crc32c==2.9.post0"];
pub(super) const FIREBASE_CLIENTS: [&str; 2] =
    ["firebase-admin==7.8.0", "google-cloud-firestore==2.34.3"];
/// ksql-python-ng does not start with a later httpx.
const SQL_PYTHON_CLIENTS: &[&str] = &[
    "jetblack-ksql-dbapi==0.1.0",
    "ksql-python-ng==0.29.0.1",
    "httpx[http2]==0.27.2",
];
const SQL_NODE_CLIENT: &str = "ksqldb-client@1.0.5";

pub(super) fn browser_tools(tools: &Tools) -> Result<()> {
    let folder = tools.browser_tools();
    piece(&folder, &BROWSER_TOOLS.join(" "), || {
        npm_install(&folder, &BROWSER_TOOLS)
    })
}

/// Their Python and Node.js come from conda-forge; without its client their checks are skipped.
pub(super) fn sql_clients(tools: &Tools) -> Result<()> {
    if !has_micromamba() {
        return Ok(());
    }
    let folder = tools.root.join("sql-clients");
    piece(
        &folder,
        &format!("{SQL_PYTHON_CLIENTS:?} {SQL_NODE_CLIENT}"),
        || {
            conda_create(&folder, &["python=3.12", "pip", "nodejs=22"])?;

            let mut pip = Command::new(folder.join("bin/python"));
            pip.args([
                "-m",
                "pip",
                "install",
                "--quiet",
                "--root-user-action",
                "ignore",
            ]);
            steps::quiet(pip.args(SQL_PYTHON_CLIENTS))?;

            let path = std::env::var_os("PATH").unwrap_or_default();
            let path = std::env::join_paths(
                [folder.join("bin")]
                    .into_iter()
                    .chain(std::env::split_paths(&path)),
            )?;
            let mut npm = Command::new("bin/npm");
            npm.args(["install", "--no-audit", "--no-fund", "--prefix", "."])
                .arg(SQL_NODE_CLIENT);
            steps::quiet(npm.env("PATH", path).current_dir(&folder))?;
            Ok(())
        },
    )
}

pub(super) fn security_clients(tools: &Tools) -> Result<()> {
    let folder = tools.security_clients();
    let go = go(tools)?;
    let source = fs::read_to_string(workspace::root().join("interop/security/login.go"))?;
    let python = [PYTHON_CLIENT[0], KAFKA_PYTHON];
    piece(
        &folder,
        &format!("{python:?} {KAFKAJS} {FRANZ_GO} {go:?}\n{source}"),
        || {
            pip_install(&folder, &python)?;
            npm_install(&folder, &[KAFKAJS])?;

            let Some(go) = &go else { return Ok(()) };
            fs::write(folder.join("login.go"), &source)?;
            let module = format!(
                "module login\n\ngo 1.26.0\n\nrequire github.com/twmb/franz-go {FRANZ_GO}\n"
            );
            fs::write(folder.join("go.mod"), module)?;
            steps::quiet(
                Command::new(go)
                    .args(["build", "-mod=mod", "login.go"])
                    .current_dir(&folder),
            )?;
            Ok(())
        },
    )
}

/// A Go module has its tests with it, and `go` is the client that fetches it.
pub(super) fn franz_go(tools: &Tools) -> Result<()> {
    let Some(go) = go(tools)? else { return Ok(()) };
    let folder = tools.root.join("franz-go");
    piece(&folder, FRANZ_GO, || {
        fs::write(
            folder.join("go.mod"),
            format!("module tests\n\ngo 1.26.0\n\nrequire github.com/twmb/franz-go {FRANZ_GO}\n"),
        )?;
        let arguments = [
            "test",
            "-mod=mod",
            "-vet=off",
            "-c",
            "-o",
            "tests",
            "github.com/twmb/franz-go/pkg/kgo",
        ];
        steps::quiet(Command::new(go).args(arguments).current_dir(&folder))?;
        Ok(())
    })
}
