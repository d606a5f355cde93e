//! The licences of what a binary contains.

use super::platform::Platform;
use crate::{steps, workspace};
use anyhow::{Context, Result};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

pub(super) const MUSL: &str = "/usr/share/doc/musl/copyright";

/// Returns the licences of the crates in the binary. Most of them ask that their text goes with it.
pub(super) fn notices(platform: Platform) -> Result<String> {
    let cargo = |line: &str| {
        steps::quiet(
            workspace::cargo()
                .args(line.split(' '))
                .current_dir(workspace::root()),
        )
    };

    let triple = platform.triple;
    let tree = cargo(&format!(
        "tree --locked --package mainstem --edges normal,no-proc-macro --prefix none --target \
         {triple}"
    ))?;
    let linked: BTreeSet<&str> = tree
        .lines()
        .map(|line| line.trim_end_matches(" (*)"))
        .collect();
    let metadata: Value = serde_json::from_str(&cargo(&format!(
        "metadata --format-version=1 --locked --filter-platform={triple}"
    ))?)?;
    let mut notices =
        "The binary contains these crates. Their sources are at https://crates.io.\n\n".to_owned();
    let mut users_of_text: BTreeMap<String, Vec<String>> = BTreeMap::new();

    for package in metadata["packages"]
        .as_array()
        .context("cargo metadata has no packages")?
    {
        let field = |name: &str| package[name].as_str().unwrap_or_default();
        // The tree has a path behind the version of a crate of ours.
        let name = format!("{} v{}", field("name"), field("version"));
        if !linked.contains(name.as_str()) {
            continue;
        }
        notices += &format!("{name}: {}\n", field("license"));
        for text in texts(&Path::new(field("manifest_path")).with_file_name(""))? {
            users_of_text.entry(text).or_default().push(name.clone());
        }
    }

    notices += "\nIt also contains Rust's standard library: MIT OR Apache-2.0\n";
    if platform.is_static() {
        let text = fs::read_to_string(MUSL)
            .with_context(|| format!("{MUSL} comes with Debian's package `musl`"))?;
        users_of_text
            .entry(text)
            .or_default()
            .push("the C library musl".to_owned());
    }

    for (text, users) in users_of_text {
        notices += &format!("\n==== {}\n\n{text}\n", users.join(", "));
    }
    Ok(notices)
}

/// Returns the licences in a folder and below it, where a crate keeps those of the C library that
/// it bundles.
fn texts(folder: &Path) -> Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let file = entry.file_name().to_string_lossy().to_uppercase();
        if entry.file_type()?.is_dir() {
            found.extend(texts(&entry.path())?);
        } else if ["LICEN", "COPYING", "NOTICE"]
            .iter()
            .any(|start| file.starts_with(start))
        {
            found.insert(
                String::from_utf8_lossy(&fs::read(entry.path())?)
                    .trim()
                    .to_owned(),
            );
        }
    }
    Ok(found)
}
