//! Installs librdkafka with its tests and its benchmark.

use super::{Tools, piece};
use crate::{interop::process, steps, workspace};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{fs, path::PathBuf, process::Command, time::Duration};

const RDKAFKA_SYS: &str = "4.10.0+2.12.1";

const MANIFEST: &str = r#"[package]
name = "sources"
version = "0.0.0"
edition = "2024"

[workspace]

[dependencies]
rdkafka-sys = { version = "=VERSION", default-features = false }
"#;

pub(super) fn install(tools: &Tools) -> Result<()> {
    fetch_sources(tools)?;
    build(tools)
}

/// librdkafka's source, tests and examples come inside a crate; cargo is the client that fetches
/// it.
fn fetch_sources(tools: &Tools) -> Result<()> {
    let folder = tools.root.join("librdkafka-sources");
    piece(&folder, RDKAFKA_SYS, || {
        let manifest = folder.join("Cargo.toml");
        let version = RDKAFKA_SYS.split('+').next().unwrap_or(RDKAFKA_SYS);
        fs::write(&manifest, MANIFEST.replace("VERSION", version))?;
        fs::create_dir_all(folder.join("src"))?;
        fs::write(folder.join("src/lib.rs"), "")?;

        let arguments = [
            "metadata",
            "--format-version=1",
            "--filter-platform=x86_64-unknown-linux-gnu",
        ];
        let metadata = steps::quiet(workspace::cargo().args(arguments).current_dir(&folder))?;
        let metadata: Value = serde_json::from_str(&metadata)?;
        let packages = metadata["packages"].as_array().context("no packages")?;
        let package = packages
            .iter()
            .find(|package| package["name"] == "rdkafka-sys")
            .context("no rdkafka-sys")?;
        ensure!(
            package["version"] == RDKAFKA_SYS,
            "the crate is {}",
            package["version"]
        );

        let manifest = PathBuf::from(package["manifest_path"].as_str().context("no path")?);
        let source = manifest.with_file_name("librdkafka");
        let copy = tools.librdkafka();
        if copy.exists() {
            fs::remove_dir_all(&copy)?;
        }

        steps::quiet(Command::new("cp").arg("-r").arg(source).arg(&copy))?;
        // What the crate's archive does not keep.
        steps::quiet(
            Command::new("chmod")
                .args(["+x", "configure", "lds-gen.py"])
                .current_dir(&copy),
        )?;
        Ok(())
    })
}

fn build(tools: &Tools) -> Result<()> {
    let folder = tools.librdkafka();
    piece(&folder, RDKAFKA_SYS, || {
        let log = tools.logs("provision")?.join("librdkafka.log");
        // A build that was killed can leave an empty object file, which make takes for finished.
        let script = "find . -name '*.o' -delete && ./configure && make -j2 libs && \
             make -j2 -C tests test-runner && make -C examples rdkafka_performance";
        let mut build = process::command("nice");
        build
            .args(["-n", "5", "sh", "-c", script])
            .current_dir(&folder);

        // It gets little CPU beside the release build and the other installations.
        process::between(&mut build, None, &log, Duration::from_hours(1))
    })
}
