//! Writes what the linker needs of Apple's frameworks, whose own files exist only on a Mac.
//!
//! A stub has the path of a framework and the names of its symbols. The names come from the crates
//! that declare them.

use crate::{steps, workspace};
use anyhow::{Context, Result};
use serde_json::Value;
use std::{collections::BTreeSet, fs, path::Path, process::Command};

/// The crates with the declarations.
const BINDINGS: [&str; 4] = [
    "core-foundation-sys",
    "objc2-core-foundation",
    "objc2-system-configuration",
    "security-framework-sys",
];

/// Each framework, and how its symbols begin.
const FRAMEWORKS: [(&str, &str); 3] = [
    ("CoreFoundation", "CF"),
    ("Security", "Sec|SSL|CMS|Authorization"),
    ("SystemConfiguration", "SC"),
];

pub(super) fn write_stubs(folder: &Path) -> Result<()> {
    let arguments = [
        "metadata",
        "--locked",
        "--format-version=1",
        "--filter-platform",
        super::Target::MacOs.triple(),
    ];

    let metadata = steps::quiet(
        workspace::cargo()
            .args(arguments)
            .current_dir(workspace::root()),
    )?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let packages = metadata["packages"].as_array().context("no packages")?;
    let bindings = packages
        .iter()
        .filter(|package| BINDINGS.iter().any(|name| package["name"] == *name));
    let manifests = bindings.filter_map(|package| package["manifest_path"].as_str());
    let sources: Vec<_> = manifests
        .map(|manifest| Path::new(manifest).with_file_name("src"))
        .collect();

    for (name, prefixes) in FRAMEWORKS {
        // It finds nothing if no dependency uses the framework any more.
        let found = Command::new("grep")
            .args(["-rhowE", &format!(r"k?({prefixes})\w+")])
            .args(&sources)
            .output()?;
        let symbols: BTreeSet<_> = str::from_utf8(&found.stdout)?
            .lines()
            .map(|name| format!("_{name}"))
            .collect();
        let stub = [
            "--- !tapi-tbd",
            "tbd-version: 4",
            "targets: [ arm64-macos ]",
            &format!(
                "install-name: '/System/Library/Frameworks/{name}.framework/Versions/A/{name}'"
            ),
            "exports:",
            "  - targets: [ arm64-macos ]",
            &format!("    symbols: [ {} ]", Vec::from_iter(symbols).join(", ")),
            "...\n",
        ];

        let framework = folder.join(format!("{name}.framework"));
        fs::create_dir_all(&framework)?;
        fs::write(framework.join(format!("{name}.tbd")), stub.join("\n"))?;
    }
    Ok(())
}
