//! Finds the commit that `mainstem --version` prints.
//!
//! This script belongs to the last crate, so a new commit compiles no other one again. A build
//! without git has no commit, unless `MAINSTEM_COMMIT` names it.

use std::{env, path::Path, process::Command};

const COMMIT_DIGITS: usize = 8;

fn main() {
    println!("cargo::rerun-if-env-changed=MAINSTEM_COMMIT");
    let commit = env::var("MAINSTEM_COMMIT")
        .ok()
        .filter(|commit| !commit.is_empty())
        .or_else(checked_out_commit)
        .unwrap_or_default();
    println!("cargo::rustc-env=MAINSTEM_SHORT_COMMIT={commit:.COMMIT_DIGITS$}");
}

fn checked_out_commit() -> Option<String> {
    // Sources that were unpacked inside another repository must not get its commit.
    if !Path::new(".git").exists() {
        return None;
    }

    // A packed branch has no file, but the log of HEAD still grows with each commit.
    watch("HEAD");
    watch("logs/HEAD");
    watch("reftable");
    if let Some(branch) = git(&["symbolic-ref", "--quiet", "HEAD"]) {
        watch(&branch);
    }
    git(&["rev-parse", "HEAD"])
}

/// Runs this script again when a file of git changes. A missing one would run it in every build.
fn watch(name: &str) {
    if let Some(path) = git(&["rev-parse", "--git-path", name])
        && Path::new(&path).exists()
    {
        println!("cargo::rerun-if-changed={path}");
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
