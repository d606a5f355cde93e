//! Prepares a release: writes its version into every file that names one.
//!
//! Not here: the commit, the tag and the uploads. `CONTRIBUTING.md` lists those steps.

use crate::{steps, workspace};
use anyhow::{Context, Result, bail, ensure};
use std::fs;

const CURRENT: &str = env!("CARGO_PKG_VERSION");
const CHANGELOG: &str = "CHANGELOG.md";
const CHART: &str = "packaging/helm/mainstem/Chart.yaml";
const UNRELEASED: &str = "\n## Unreleased\n";

/// Runs `cargo xtask release VERSION`.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let [version] = arguments else {
        bail!("name the version after {CURRENT}: `cargo xtask release MAJOR.MINOR.PATCH`");
    };
    ensure!(
        numbers(version)? > numbers(CURRENT)?,
        "`{version}` is not newer than the current version, {CURRENT}"
    );

    let changelog = fs::read_to_string(CHANGELOG).context(CHANGELOG)?;
    ensure!(
        changelog.contains(UNRELEASED),
        "{CHANGELOG} has no section `## Unreleased`; write what is new there first"
    );
    let heading = format!("\n## {version}\n");
    fs::write(CHANGELOG, changelog.replacen(UNRELEASED, &heading, 1))?;

    for path in workspace::files(workspace::root())? {
        if path == CHART || path.ends_with("Cargo.toml") || path.ends_with(".md") {
            rewrite(&path, version).with_context(|| format!("cannot update {path}"))?;
        }
    }
    for manifest in ["Cargo.toml", "fuzz/Cargo.toml"] {
        let update = ["update", "--workspace", "--manifest-path", manifest];
        steps::quiet(workspace::cargo().args(update))
            .context("cannot update a lock file; undo the changes with git before you try again")?;
    }

    println!("release: all files say {version}; go on with \"Releases\" in CONTRIBUTING.md");
    Ok(())
}

fn numbers(version: &str) -> Result<[u32; 3]> {
    let parts: Vec<u32> = version.split('.').flat_map(str::parse).collect();
    match parts[..] {
        [major, minor, patch] if version == format!("{major}.{minor}.{patch}") => {
            Ok([major, minor, patch])
        }
        _ => bail!("`{version}` is no version; write three numbers, as in {CURRENT}"),
    }
}

fn rewrite(path: &str, version: &str) -> Result<()> {
    let before = fs::read_to_string(path)?;
    let after: String = before
        .split_inclusive('\n')
        .map(|line| with_version(path, line, version))
        .collect();
    if after != before {
        fs::write(path, after)?;
        println!("release: {path}");
    }
    Ok(())
}

/// Replaces our version in a line. Those of dependencies, and of the past, stay as they are.
fn with_version(path: &str, line: &str, version: &str) -> String {
    let prefixes: &[&str] = match path {
        CHANGELOG => &[],
        CHART => &["version: ", "appVersion: "],
        "Cargo.toml" if line.starts_with("version = ") => &["\""],
        // The names of downloads and of the image.
        _ if path.ends_with(".md") => &["mainstem-", "mainstem_", "mainstem:"],
        _ if line.contains("package = \"mainstem-") => &["\"="],
        _ => &[],
    };
    prefixes.iter().fold(line.to_owned(), |line, prefix| {
        line.replace(&format!("{prefix}{CURRENT}"), &format!("{prefix}{version}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_version_changes() {
        for (path, line, expected) in [
            ("Cargo.toml", r#"version = "@""#, "9.9.9"),
            ("Cargo.toml", r#"aes = { version = "@" }"#, CURRENT),
            ("fuzz/Cargo.toml", r#"version = "@""#, CURRENT),
            (
                "a/Cargo.toml",
                r#"package = "mainstem-b", version = "=@""#,
                "9.9.9",
            ),
            (CHART, "appVersion: @", "9.9.9"),
            ("docs/a.md", "mainstem_@_amd64.deb", "9.9.9"),
            ("docs/a.md", "All nodes need Mainstem @.", CURRENT),
            (CHANGELOG, "mainstem:@", CURRENT),
        ] {
            let changed = with_version(path, &line.replace('@', CURRENT), "9.9.9");
            assert_eq!(changed, line.replace('@', expected), "{path}");
        }
    }

    #[test]
    fn a_version_is_three_numbers() {
        assert_eq!(numbers("1.10.0").unwrap(), [1, 10, 0]);
        for version in ["", "1.2", "v1.2.3", "1.2.3.4", "01.2.3", "1.x.2.3"] {
            assert!(numbers(version).is_err(), "{version}");
        }
    }

    #[test]
    fn the_chart_and_the_changelog_have_the_current_version() {
        for (path, prefix) in [
            (CHART, "version:"),
            (CHART, "appVersion:"),
            (CHANGELOG, "##"),
        ] {
            let text = fs::read_to_string(workspace::root().join(path)).unwrap();
            assert!(text.contains(&format!("\n{prefix} {CURRENT}\n")), "{path}");
        }
    }
}
