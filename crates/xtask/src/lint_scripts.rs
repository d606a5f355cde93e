//! Runs Ruff on the Python and ESLint on the JavaScript in `interop/`.

use crate::{steps, workspace};
use anyhow::Result;
use std::process::Command;

const RUFF: &str = "0.17.8";
const ESLINT: [&str; 3] = ["eslint@9.39.5", "@eslint/js@9.39.5", "globals@17.15.1"];

pub(crate) fn run() -> Result<()> {
    python()?;
    javascript()
}

fn python() -> Result<()> {
    let folder = workspace::target().join(format!("tools/ruff-{RUFF}"));
    let ruff = folder.join("bin/ruff");
    if !ruff.exists() {
        let mut pip = Command::new("python3");
        pip.args(["-m", "pip", "install", "--quiet", "--upgrade", &format!("ruff=={RUFF}"), "--target"]);
        steps::quiet(pip.arg(&folder))?;
    }
    steps::run(
        Command::new(ruff).args(["check", "--quiet", "--no-cache", "interop"]).current_dir(workspace::root()),
    )
}

fn javascript() -> Result<()> {
    let folder = workspace::target().join("tools").join(ESLINT[0]);
    let modules = folder.join("node_modules");
    let eslint = modules.join(".bin/eslint");
    if !eslint.exists() {
        let mut npm = Command::new("npm");
        npm.args(["install", "--silent", "--no-audit", "--no-fund", "--prefix"]);
        steps::quiet(npm.arg(&folder).args(ESLINT))?;
    }
    let mut lint = Command::new(eslint);
    lint.args(["--max-warnings=0", "."]).env("NODE_PATH", modules);
    steps::run(lint.current_dir(workspace::root().join("interop")))
}
