//! The folders of the checkout, and the cargo that builds it.

use crate::steps;
use anyhow::{Context, Result};
use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// Returns the folder that holds the workspace's `Cargo.toml`.
pub fn root() -> &'static Path {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest
        .ancestors()
        .nth(2)
        .expect("a crate lives two folders below the root")
}

/// Returns cargo as whoever runs us would start it. `cargo xtask` names the one that it is;
/// otherwise it is on the path, where it may be a proxy that chooses the toolchain.
pub fn cargo() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));

    // `cargo run` describes our own package in these. The build script of ring watches them, so
    // nearly every crate would be compiled again, and once more by the next plain `cargo build`.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    cargo
}

/// Returns cargo's target directory. Its path is absolute, because suites run in other folders.
pub fn target() -> PathBuf {
    root().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// Returns the folder with test data that is not part of the project: `$MAINSTEM_SHARED`, or
/// `shared` beside the checkout.
pub(crate) fn shared() -> PathBuf {
    std::env::var_os("MAINSTEM_SHARED")
        .map_or_else(|| root().join("../shared"), |named| root().join(named))
}

/// Returns the paths of all files that are, or are about to be, in the repository of `checkout`.
pub fn files(checkout: &Path) -> Result<Vec<String>> {
    let list = [
        "ls-files",
        "-z",
        "--cached",
        "--others",
        "--exclude-standard",
    ];
    git_paths(checkout, &list).context("this needs a clone by git")
}

/// Returns the files that have changed since this branch left `revision`, committed or not.
pub(crate) fn changed_files(revision: &str) -> Result<Vec<String>> {
    // A moved file counts for both of its folders.
    let diff = [
        "diff",
        "-z",
        "--name-only",
        "--no-renames",
        "--merge-base",
        "--end-of-options",
        revision,
        "--",
    ];
    let changed = git_paths(root(), &diff)
        .with_context(|| format!("cannot compare with `{revision}`; name a branch or a commit"))?;

    let added = git_paths(
        root(),
        &["ls-files", "-z", "--others", "--exclude-standard"],
    )?;
    Ok([changed, added].concat())
}

fn git_paths(checkout: &Path, arguments: &[&str]) -> Result<Vec<String>> {
    let list = steps::quiet(Command::new("git").args(arguments).current_dir(checkout))?;
    Ok(list.split_terminator('\0').map(str::to_owned).collect())
}

/// Compiles `mainstem` with a profile of `Cargo.toml`, and returns its path.
pub(crate) fn build_binary(profile: &str) -> Result<PathBuf> {
    let build = [
        "build",
        "--quiet",
        "--locked",
        "--package",
        "mainstem",
        "--profile",
        profile,
    ];
    steps::run(cargo().args(build).current_dir(root()))?;

    let folder = if profile == "dev" { "debug" } else { profile };
    Ok(target().join(folder).join("mainstem"))
}
