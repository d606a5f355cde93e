//! What the suites need from outside, fetched by ordinary package clients into `target/interop`.
//!
//! A suite or a benchmark names what it needs, and only that is fetched. Every piece has a stamp
//! that names what it was made from; a piece whose stamp fits is left alone. The languages' own tools
//! are checked first. Then come Debian's packages, and then all pieces at the same time.

mod clients;
mod debian;
mod java;
mod librdkafka;
mod need;
mod toolchain;
mod tools;

pub(crate) use debian::{debian_packages, unpack_debian};
pub(super) use java::{fetch_libraries, lock_maven, maven, pom_of};
pub(crate) use need::Need;
pub use toolchain::Toolchain;
pub(crate) use tools::Tools;

use crate::steps;
use anyhow::{Context, Result};
use std::{collections::BTreeSet, fs, path::Path, process::Command, thread, time::Instant};

/// The version of Apache Kafka that is the reference.
pub(crate) const KAFKA: &str = "4.4.0";

/// Installs what is needed, unless it is there.
pub(crate) fn provision(needs: &[Need]) -> Result<Tools> {
    let tools = Tools::new();
    fs::create_dir_all(&tools.root)?;
    let started = Instant::now();
    let needs: BTreeSet<Need> = needs.iter().copied().collect();
    require_toolchains(&needs)?;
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

fn require_toolchains(needs: &BTreeSet<Need>) -> Result<()> {
    // Most suites have a script, also those that need no library for it.
    let mut toolchains = BTreeSet::from([Toolchain::Python]);
    toolchains.extend(needs.iter().flat_map(|need| need.toolchains()));

    for toolchain in toolchains {
        toolchain.require()?;
    }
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
        let mut create = Command::new("micromamba");
        create.args(["create", "--yes", "--quiet", "--channel", "conda-forge"]);
        steps::quiet(create.arg("--prefix").arg(&folder).args(packages)).map(drop)
    })
}

/// Makes a folder for `PYTHONPATH` that has these packages and no others.
pub(crate) fn python_packages(folder: &Path, packages: &[&str]) -> Result<()> {
    // Compiled modules load only into the version of Python for which they were installed.
    let python = Toolchain::Python.require()?;
    piece(folder, &format!("{python} {packages:?}"), || {
        fs::remove_dir_all(folder)?;
        pip_install(folder, packages)
    })
}

/// Installs the packages into the folder, and their programs into its `bin`.
pub fn pip_install(folder: &Path, packages: &[&str]) -> Result<()> {
    let mut pip = Command::new("python3");
    pip.args(["-m", "pip", "install", "--quiet", "--no-compile"])
        .args(["--upgrade", "--target"]);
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

/// Makes a module with one requirement, such as `example.com/library v1.2.3`, and runs `go` in it.
pub(super) fn go_module(folder: &Path, requirement: &str, arguments: &[&str]) -> Result<()> {
    let version = Toolchain::Go.minimum();
    let module = format!("module checks\n\ngo {version}.0\n\nrequire {requirement}\n");
    fs::write(folder.join("go.mod"), module)?;

    steps::quiet(Command::new("go").args(arguments).current_dir(folder))?;
    Ok(())
}

/// Whether the client of conda-forge is there.
pub(super) fn has_micromamba() -> bool {
    on_path("micromamba")
}

fn on_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(program).exists())
}
