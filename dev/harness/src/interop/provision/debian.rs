//! Installs and unpacks Debian's packages.

use super::{Tools, on_path, piece};
use crate::steps;
use anyhow::{Context, Result, ensure};
use std::{collections::BTreeSet, fs, path::Path, process::Command};

const POSTGRES_PROGRAM: &str = "/usr/lib/postgresql/15/bin/postgres";
const POSTGRES_PACKAGE: &str = "postgresql-15";
pub(super) const POSTGRES: (&str, &str) = (POSTGRES_PROGRAM, POSTGRES_PACKAGE);

/// Installs each package whose file is missing.
pub(crate) fn debian_packages(needed: &[(&str, &str)]) -> Result<()> {
    let missing = needed.iter().filter(|(file, _)| !is_installed(file));
    let missing = Vec::from_iter(
        missing
            .map(|(_, package)| *package)
            .collect::<BTreeSet<_>>(),
    );
    if missing.is_empty() {
        return Ok(());
    }
    install_or_upgrade(&missing)
}

/// A program may be installed elsewhere than where Debian puts it.
fn is_installed(file: &str) -> bool {
    Path::new(file).exists() || file.strip_prefix("/usr/bin/").is_some_and(on_path)
}

fn install_or_upgrade(packages: &[&str]) -> Result<()> {
    println!("    installing {}", packages.join(", "));
    let apt = || {
        let mut apt = Command::new("apt-get");
        apt.env("DEBIAN_FRONTEND", "noninteractive");
        apt
    };
    steps::quiet(apt().args(["update", "--quiet"]))?;
    steps::quiet(
        apt()
            .args(["install", "--yes", "--quiet", "--no-install-recommends"])
            .args(packages),
    )?;
    Ok(())
}

/// Unpacks packages of Debian without installing them.
pub(crate) fn unpack_debian(tools: &Tools, name: &str, packages: &[&str]) -> Result<()> {
    let folder = tools.root.join(name);
    piece(&folder, &packages.join(" "), || {
        steps::quiet(
            Command::new("apt-get")
                .arg("download")
                .args(packages)
                .current_dir(&folder),
        )?;

        for entry in fs::read_dir(&folder)? {
            let path = entry?.path();
            if path.extension().is_some_and(|it| it == "deb") {
                steps::quiet(
                    Command::new("dpkg-deb")
                        .arg("--extract")
                        .args([&path, &folder]),
                )?;
                fs::remove_file(path)?;
            }
        }
        Ok(())
    })
}

pub(super) fn update_postgres() -> Result<()> {
    const MIN_MINOR_VERSION: u32 = 19;

    if !postgres_minor_version().is_ok_and(|minor| minor >= MIN_MINOR_VERSION) {
        install_or_upgrade(&[POSTGRES_PACKAGE])?;
    }
    ensure!(
        postgres_minor_version()? >= MIN_MINOR_VERSION,
        "apt has no PostgreSQL 15.{MIN_MINOR_VERSION} or later; add Debian's security updates to \
         its sources"
    );
    Ok(())
}

/// Reads it from a line such as `postgres (PostgreSQL) 15.20 (Debian 15.20-0+deb12u1)`.
fn postgres_minor_version() -> Result<u32> {
    let mut postgres = Command::new(POSTGRES_PROGRAM);
    let line = steps::quiet(postgres.arg("--version"))?;
    line.split_whitespace()
        .find_map(|word| word.strip_prefix("15.")?.parse().ok())
        .with_context(|| format!("`{}` names no version of PostgreSQL 15", line.trim()))
}
