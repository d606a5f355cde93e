//! What the suites need from outside, fetched by ordinary package clients into `target/interop`.
//!
//! A suite or a benchmark names what it needs, and only that is fetched. Every piece has a stamp
//! that names what it was made from; a piece whose stamp fits is left alone. Debian's packages come
//! first, and then all pieces at the same time.

mod clients;
mod debian;
mod java;
mod librdkafka;
mod need;
mod tools;

pub(crate) use debian::{debian_packages, unpack_debian};
pub(super) use java::{fetch_libraries, lock_maven, maven, pom_of};
pub(crate) use need::Need;
pub(crate) use tools::Tools;

use crate::steps;
use anyhow::{Context, Result};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::Mutex,
    thread,
    time::Instant,
};

/// The version of Apache Kafka that is the reference.
pub(crate) const KAFKA: &str = "4.4.0";
/// The version of Kafka's Connect workers. `connect-file` 4.4.0 could not be fetched, and older
/// ones do not run in a worker of [`KAFKA`].
pub(crate) const CONNECT: &str = "4.3.1";
/// For machines without Go. Debian's is too old for franz-go.
const GO: &str = "go-nocgo=1.26";

/// Installs what is needed, unless it is there.
pub(crate) fn provision(needs: &[Need]) -> Result<Tools> {
    let tools = Tools::new();
    fs::create_dir_all(&tools.root)?;
    let started = Instant::now();
    let needs: BTreeSet<Need> = needs.iter().copied().collect();
    packages(&needs)?;
    thread::scope(|scope| {
        let tools = &tools;
        let pieces: Vec<_> = needs
            .iter()
            .map(|need| scope.spawn(move || need.fetch(tools)))
            .collect();
        pieces
            .into_iter()
            .try_for_each(|piece| piece.join().expect("no piece panics"))
    })?;
    println!(
        "--- everything is there ({})",
        steps::seconds(started.elapsed())
    );
    Ok(tools)
}

/// Makes a piece unless its stamp says that it was made from the same.
pub(crate) fn piece(
    folder: &Path,
    made_from: &str,
    make: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let stamp = folder.join(".made-from");
    if fs::read_to_string(&stamp).is_ok_and(|found| found == made_from) {
        return Ok(());
    }
    let name = folder
        .file_name()
        .map(|name| name.to_string_lossy().into_owned())
        .unwrap_or_default();
    println!("    {name}: making");
    let started = Instant::now();
    fs::create_dir_all(folder)?;
    make().with_context(|| name.clone())?;
    fs::write(stamp, made_from)?;
    println!("    {name}: made ({})", steps::seconds(started.elapsed()));
    Ok(())
}

fn packages(needs: &BTreeSet<Need>) -> Result<()> {
    if needs.contains(&Need::UpdatedPostgres) {
        debian::update_postgres()?;
    }

    let needed = needs.iter().flat_map(|need| need.packages());
    debian_packages(&needed.copied().collect::<Vec<_>>())
}

/// Installs packages of conda-forge. Not every machine has its client; without it, the checks that
/// need them are skipped.
pub(super) fn conda(tools: &Tools, name: &str, packages: &[&str]) -> Result<()> {
    if !has_micromamba() {
        return Ok(());
    }
    let folder = tools.root.join(name);
    piece(&folder, &packages.join(" "), || {
        conda_create(&folder, packages)
    })
}

fn conda_create(folder: &Path, packages: &[&str]) -> Result<()> {
    let mut create = Command::new("micromamba");
    create.args([
        "create",
        "--yes",
        "--quiet",
        "--channel",
        "conda-forge",
        "--prefix",
    ]);
    steps::quiet(create.arg(folder).args(packages))?;
    Ok(())
}

pub(crate) fn python_packages(folder: &Path, packages: &[&str]) -> Result<()> {
    piece(folder, &packages.join(" "), || {
        pip_install(folder, packages)
    })
}

/// Installs the packages into the folder, and their programs into its `bin`.
pub fn pip_install(folder: &Path, packages: &[&str]) -> Result<()> {
    let mut pip = Command::new("python3");
    pip.args([
        "-m",
        "pip",
        "install",
        "--quiet",
        "--no-compile",
        "--upgrade",
        "--target",
    ]);
    steps::quiet(pip.arg(folder).args(packages))?;
    Ok(())
}

/// Installs the packages into `node_modules` in the folder.
pub fn npm_install(folder: &Path, packages: &[&str]) -> Result<()> {
    let mut npm = Command::new("npm");
    npm.args(["install", "--silent", "--no-audit", "--no-fund", "--prefix"]);
    steps::quiet(npm.arg(folder).args(packages))?;
    Ok(())
}

/// Whether the client of conda-forge is there.
pub(super) fn has_micromamba() -> bool {
    on_path("/usr/bin/micromamba")
}

/// A JDK or Maven may be installed elsewhere than where Debian puts it.
fn on_path(file: &str) -> bool {
    let Some(name) = file.strip_prefix("/usr/bin/") else {
        return false;
    };
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(name).exists())
}

/// Returns the program `go`, or `None` where nothing can install it.
pub(super) fn go(tools: &Tools) -> Result<Option<PathBuf>> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock().expect("nobody panics with it");
    if on_path("/usr/bin/go") {
        return Ok(Some(PathBuf::from("go")));
    }
    conda(tools, "go", &[GO])?;
    Ok(has_micromamba().then(|| tools.root.join("go/bin/go")))
}
