//! Installs clients for Go, Python and JavaScript, and the tools for tests in a browser.

use super::{Toolchain, Tools, go_module, npm_install, piece, pip_install, python_packages};
use crate::workspace;
use anyhow::Result;
use std::fs;

const FRANZ_GO: &str = "github.com/twmb/franz-go v1.22.6";
/// What drives a browser, what checks a page's accessibility, and an identity provider for single
/// sign-on.
const BROWSER_TOOLS: [&str; 3] = [
    "playwright-core@1.66.1",
    "axe-core@4.14.2",
    "oidc-provider@9.17.0",
];
const KAFKA_PYTHON: &str = "kafka-python==3.0.13";
const KAFKAJS: &str = "kafkajs@2.2.4";
pub(super) const PYTHON_CLIENT: [&str; 2] = ["confluent-kafka==2.17.0", "crc32c==2.9.post0"];
pub(super) const FIREBASE_CLIENTS: [&str; 2] =
    ["firebase-admin==7.8.0", "google-cloud-firestore==2.34.3"];
const SQL_PYTHON_CLIENTS: &[&str] = &[
    "jetblack-ksql-dbapi==0.2.1",
    "ksql-python-ng==0.29.0.1",
    // ksql-python-ng does not start with a later httpx, nor without the `telnetlib` of Python 3.12.
    "httpx[http2]==0.27.2",
    "standard-telnetlib==3.13.0",
];
const SQL_NODE_CLIENT: &str = "ksqldb-client@1.0.5";

pub(super) fn browser_tools(tools: &Tools) -> Result<()> {
    let folder = tools.browser_tools();
    piece(&folder, &BROWSER_TOOLS.join(" "), || {
        npm_install(&folder, &BROWSER_TOOLS)
    })
}

pub(super) fn sql_clients(tools: &Tools) -> Result<()> {
    let folder = tools.sql_clients();
    python_packages(&folder.join("python"), SQL_PYTHON_CLIENTS)?;
    piece(&folder, SQL_NODE_CLIENT, || {
        npm_install(&folder, &[SQL_NODE_CLIENT])
    })
}

pub(super) fn security_clients(tools: &Tools) -> Result<()> {
    let folder = tools.security_clients();
    let source = fs::read_to_string(workspace::root().join("interop/security/login.go"))?;
    let python = Toolchain::Python.require()?;
    let packages = [PYTHON_CLIENT[0], KAFKA_PYTHON];

    let made_from = format!("{python} {packages:?} {KAFKAJS} {FRANZ_GO}\n{source}");
    piece(&folder, &made_from, || {
        pip_install(&folder, &packages)?;
        npm_install(&folder, &[KAFKAJS])?;

        fs::write(folder.join("login.go"), &source)?;
        go_module(&folder, FRANZ_GO, &["build", "-mod=mod", "login.go"])
    })
}

/// A Go module has its tests with it, and `go` is the client that fetches it.
pub(super) fn franz_go(tools: &Tools) -> Result<()> {
    let folder = tools.root.join("franz-go");
    let arguments = [
        "test",
        "-mod=mod",
        "-vet=off",
        "-c",
        "-o",
        "tests",
        "github.com/twmb/franz-go/pkg/kgo",
    ];
    piece(&folder, FRANZ_GO, || {
        go_module(&folder, FRANZ_GO, &arguments)
    })
}
