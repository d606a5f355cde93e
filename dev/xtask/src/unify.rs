//! Writes the manifest of the crate `unify`, which gives each dependency the same features in every
//! test build.
//!
//! Cargo compiles a dependency with the features that the selected packages ask for. So
//! `cargo test -p NAME` would compile `syn`, `tokio` and all that uses them again after
//! `cargo test --workspace`. `unify` asks for the features that the whole workspace has, and every
//! crate has it as a development dependency. The release build does not see it.
//!
//! Cargo's own `resolver.feature-unification` does the same, but is not stable.

use crate::{
    steps,
    workspace::{self, Workspace},
};
use anyhow::{Context, Result, ensure};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

pub(crate) const NAME: &str = "unify";
const PACKAGE: &str = "mainstem-unify";
const MANIFEST: &str = "dev/unify/Cargo.toml";
const MARK: &str = "# Written by `cargo xtask unify` from here on.\n";

/// A dependency as it is compiled.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Unit {
    /// Whether it is compiled for build scripts and procedural macros, whose features cargo keeps
    /// apart.
    for_host: bool,
    name: String,
    version: String,
    features: String,
}

/// Writes the manifest, or with `check` fails if some crate's tests would compile a dependency
/// again.
pub(crate) fn run(check: bool) -> Result<()> {
    let packages: Vec<String> = Workspace::load()?
        .members
        .into_iter()
        .map(|member| member.package)
        .collect();
    if check {
        let all = units("--workspace")?;
        for package in &packages {
            let names: Vec<String> = differing(package, &all)?
                .into_iter()
                .map(|unit| unit.name)
                .collect();
            ensure!(
                names.is_empty(),
                "the tests of {package} would compile {} again: give it the development \
                 dependency `{NAME}`, and run `cargo xtask unify`",
                names.join(", ")
            );
        }
        return check_program();
    }

    let mut wanted = BTreeSet::new();
    write(&wanted)?;
    let all = units("--workspace")?;
    for package in &packages {
        wanted.extend(differing(package, &all)?);
    }

    // What it asks for has dependencies of its own.
    loop {
        write(&wanted)?;
        let before = wanted.len();
        wanted.extend(differing(PACKAGE, &all)?);
        if wanted.len() == before {
            println!("unify: {before} dependencies in {MANIFEST}");
            return Ok(());
        }
    }
}

/// Fails if `cargo test --workspace` would compile a crate of `cargo run` again, also one of ours.
fn check_program() -> Result<()> {
    let of_program = crates_with_features(&["--package=mainstem", "--edges=no-dev"])?;
    let of_tests = crates_with_features(&["--workspace"])?;

    let compiled_twice: Vec<_> = of_program.difference(&of_tests).collect();
    ensure!(
        compiled_twice.is_empty(),
        "the tests give these crates more features than the program does: {compiled_twice:#?}; \
         ask for those features in the root Cargo.toml"
    );
    Ok(())
}

fn crates_with_features(selection: &[&str]) -> Result<BTreeSet<String>> {
    let mut cargo = workspace::cargo();
    cargo.args(["tree", "--prefix=none", "--format={p} {f}"]);
    let tree = steps::quiet(cargo.args(selection))?;

    // A crate that was listed before is marked with an asterisk.
    let crates = tree.lines().map(|line| line.trim_end_matches("(*)").trim());
    Ok(crates.map(str::to_owned).collect())
}

/// Returns those of `all` that the tests of a package compile with other features.
fn differing(package: &str, all: &BTreeSet<Unit>) -> Result<Vec<Unit>> {
    let own = units(&format!("--package={package}"))?;
    let counterpart = |unit: &Unit| {
        let same = |other: &&Unit| {
            (other.for_host, &other.name, &other.version)
                == (unit.for_host, &unit.name, &unit.version)
        };
        all.iter().find(same).cloned()
    };
    Ok(own.difference(all).filter_map(counterpart).collect())
}

/// Returns the dependencies from a registry of a selection of packages, with those of their tests.
fn units(selection: &str) -> Result<BTreeSet<Unit>> {
    let arguments = [
        "tree",
        selection,
        "--target=x86_64-unknown-linux-gnu",
        "--charset=ascii",
        "--format={p}|{f}",
    ];
    Ok(parse(&steps::quiet(workspace::cargo().args(arguments))?))
}

/// Reads the output of `cargo tree`, which indents by four characters and prints the dependencies
/// of a unit only once.
fn parse(tree: &str) -> BTreeSet<Unit> {
    let mut units = BTreeSet::new();
    // For each depth, whether the dependencies that follow there are for the host.
    let mut hosts = vec![false];
    for line in tree.lines() {
        let text = line.trim_start_matches([' ', '|', '`', '-']);
        let depth = (line.len() - text.len()) / 4;
        if text.starts_with('[') {
            hosts.truncate(depth + 1);
            hosts.push(text == "[build-dependencies]");
            continue;
        }

        let Some((package, features)) = text.trim_end_matches(" (*)").split_once('|') else {
            continue;
        };
        hosts.truncate(depth + 1);

        let for_host = hosts[depth] || package.ends_with("(proc-macro)");
        hosts.push(for_host);
        let package = package.trim_end_matches(" (proc-macro)");

        // A crate of ours has its path behind the version.
        if let Some((name, version)) = package.split_once(" v").filter(|_| !package.ends_with(')'))
        {
            let [name, version, features] = [name, version, features].map(str::to_owned);
            units.insert(Unit {
                for_host,
                name,
                version,
                features,
            });
        }
    }
    units
}

fn write(units: &BTreeSet<Unit>) -> Result<()> {
    let manifest = fs::read_to_string(MANIFEST)?;
    let (head, _) = manifest
        .split_once(MARK)
        .with_context(|| format!("{MANIFEST} lacks the line {MARK}"))?;
    let mut tables: BTreeMap<bool, String> = BTreeMap::new();
    for Unit {
        for_host,
        name,
        version,
        features,
    } in units
    {
        let is_one_of_several = units
            .iter()
            .any(|other| other.name == *name && other.version != *version);
        let version = version.split('+').next().unwrap_or(version);
        let key = match is_one_of_several {
            true => format!(
                "{name}-{} = {{ package = \"{name}\",",
                version.replace('.', "-")
            ),
            false => format!("{name} = {{"),
        };
        let features: Vec<&str> = features.split_terminator(',').collect();
        *tables.entry(*for_host).or_default() += &format!(
            "{key} version = \"{version}\", default-features = false, features = {features:?} }}\n"
        );
    }

    let mut text = format!("{head}{MARK}");
    for (for_host, lines) in tables {
        let table = if for_host {
            "build-dependencies"
        } else {
            "dependencies"
        };
        text += &format!("\n[target.'cfg(target_os = \"linux\")'.{table}]\n{lines}");
    }
    Ok(fs::write(MANIFEST, text)?)
}

#[cfg(test)]
mod tests {
    #[test]
    fn what_macros_and_build_scripts_use_is_for_the_host() {
        let tree = "\
ours v0.1.0 (crates/ours)|
|-- derive v1.0.0 (proc-macro)|
|   `-- syn v2.0.0|full
`-- sys v1.0.0|std
    [build-dependencies]
    `-- cc v1.0.0|parallel
        `-- libc v0.2.0|
[dev-dependencies]
`-- libc v0.2.0|default,std (*)
";

        let units = super::parse(tree);
        let units: Vec<_> = units
            .iter()
            .map(|unit| (unit.for_host, &*unit.name, &*unit.features))
            .collect();
        let for_target = [(false, "libc", "default,std"), (false, "sys", "std")];
        let for_host = [
            (true, "cc", "parallel"),
            (true, "derive", ""),
            (true, "libc", ""),
            (true, "syn", "full"),
        ];
        assert_eq!(units, [&for_target[..], &for_host].concat());
    }
}
