//! Runs Ruff's formatter and linter on the Python in `interop/`, Prettier and ESLint on all
//! JavaScript, and TypeScript's checker on the pages.

use crate::{
    interop::{self, Toolchain},
    steps, workspace,
};
use anyhow::{Context, Result};
use std::{path::PathBuf, process::Command};

const RUFF: &str = "0.17.9";
const ESLINT: [&str; 3] = ["eslint@10.17.0", "@eslint/js@10.0.1", "globals@17.16.0"];
const PRETTIER: &str = "prettier@3.10.3";
const TYPESCRIPT: &str = "typescript@7.1.2";
const JAVASCRIPT: &str = "{crates,interop}/**/*.{js,cjs,mjs,ts}";
/// Each has a `tsconfig.json`.
const PAGES: [&str; 2] = ["crates/services/console/page", "crates/services/sql/page"];

pub(crate) fn run() -> Result<()> {
    python()?;
    javascript()
}

fn python() -> Result<()> {
    Toolchain::Python.require()?;

    let folder = workspace::target().join(format!("tools/ruff-{RUFF}"));
    let ruff = folder.join("bin/ruff");
    if !ruff.exists() {
        interop::pip_install(&folder, &[&format!("ruff=={RUFF}")])?;
    }

    steps::run(
        Command::new(&ruff)
            .args(["format", "--diff", "--quiet", "--no-cache", "interop"])
            .current_dir(workspace::root()),
    )?;
    steps::run(
        Command::new(ruff)
            .args(["check", "--quiet", "--no-cache", "interop"])
            .current_dir(workspace::root()),
    )
}

fn javascript() -> Result<()> {
    Toolchain::Node.require()?;

    let prettier = node_modules(&[PRETTIER], "prettier")?.join(".bin/prettier");
    steps::run(
        Command::new(&prettier)
            .args(["--check", "--log-level=warn", JAVASCRIPT])
            .current_dir(workspace::root()),
    )
    .with_context(|| format!("run `{} --write '{JAVASCRIPT}'`", prettier.display()))?;

    let modules = node_modules(&ESLINT, "eslint")?;
    let mut lint = Command::new(modules.join(".bin/eslint"));
    lint.args([
        "--max-warnings=0",
        "--config",
        "interop/eslint.config.cjs",
        "interop",
    ])
    .args(PAGES);
    steps::run(
        lint.env("NODE_PATH", modules)
            .current_dir(workspace::root()),
    )?;

    let tsc = node_modules(&[TYPESCRIPT], "tsc")?.join(".bin/tsc");
    PAGES.into_iter().try_for_each(|page| {
        steps::run(
            Command::new(&tsc)
                .args(["--checkJs", "--project", page])
                .current_dir(workspace::root()),
        )
    })
}

/// Installs the packages unless their program is there, and returns their folder.
fn node_modules(packages: &[&str], program: &str) -> Result<PathBuf> {
    let folder = workspace::target().join("tools").join(packages[0]);
    let modules = folder.join("node_modules");
    if !modules.join(".bin").join(program).exists() {
        interop::npm_install(&folder, packages)?;
    }
    Ok(modules)
}
