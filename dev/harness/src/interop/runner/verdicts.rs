//! What each suite has found, stored under a hash of everything that it has judged.

use super::costs;
use crate::{
    interop::{
        provision::{self, Tools},
        session::Session,
    },
    steps, workspace,
};
use anyhow::{Context, Result, ensure};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::digest::{self, SHA256};
use rustix::process::geteuid;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    env, fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const EXECUTABLE: u32 = 0o111;
/// How the variables begin that choose checks, their seeds or their sizes.
const STEERING_PREFIXES: [&str; 11] = [
    "INDEX_QUERIES",
    "KAFKA",
    "MAINSTEM_",
    "PROPTEST_",
    "PYTEST_",
    "PYTHONOPTIMIZE",
    "QUERIES",
    "ROWS",
    "TPCH_",
    "TRANSACTIONS",
    "VIEWS",
];

/// The outcome of one suite. [`Session`] explains the counts.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::interop) struct Verdict {
    pub(super) passed: u64,
    pub(super) failures: Vec<String>,
    pub(super) skipped: u64,
    pub(super) second_tries: u64,
    pub(super) ignored_by_cargo: u64,
    pub(in crate::interop) elapsed: Duration,
    pub(super) cpu: Duration,
}

impl Verdict {
    pub(in crate::interop) fn of(session: Session<'_>) -> Self {
        let mut failures = session.failed;
        if session.passed + session.skipped == 0 && failures.is_empty() && session.only.is_none() {
            failures.push("the suite has made no check".to_owned());
        }

        Self {
            passed: session.passed.into(),
            failures,
            skipped: session.skipped.into(),
            second_tries: session.second_tries.into(),
            ignored_by_cargo: session.ignored_by_cargo as u64,
            ..Self::default()
        }
    }

    /// Returns the verdict of a suite that could not start, or did not end by itself.
    pub(super) fn failure(error: &anyhow::Error) -> Self {
        Self {
            failures: vec![format!("{error:#}")],
            ..Self::default()
        }
    }

    /// Returns false for a suite that was wholly skipped, because it has shown nothing.
    pub(super) fn has_passed(&self) -> bool {
        self.failures.is_empty() && self.passed > 0
    }

    pub(super) fn summary(&self) -> &'static str {
        if self.has_passed() {
            "passed"
        } else if self.failures.is_empty() {
            "skipped"
        } else {
            "FAILED"
        }
    }

    /// Returns `None` if the file is missing or incomplete.
    pub(super) fn read(file: &Path) -> Option<Self> {
        let mut stored: Value = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
        Some(Self {
            passed: stored["passed"].as_u64()?,
            failures: serde_json::from_value(stored["failures"].take()).ok()?,
            skipped: stored["skipped"].as_u64()?,
            second_tries: stored["second_tries"].as_u64()?,
            ignored_by_cargo: stored["ignored_by_cargo"].as_u64()?,
            elapsed: Duration::from_millis(stored["elapsed_ms"].as_u64()?),
            cpu: Duration::from_millis(stored["cpu_ms"].as_u64()?),
        })
    }

    pub(super) fn write(&self, file: &Path) -> Result<()> {
        let stored = json!({
            "passed": self.passed,
            "failures": self.failures,
            "skipped": self.skipped,
            "second_tries": self.second_tries,
            "ignored_by_cargo": self.ignored_by_cargo,
            "elapsed_ms": self.elapsed.as_millis(),
            "cpu_ms": self.cpu.as_millis(),
        });
        Ok(fs::write(file, stored.to_string())?)
    }
}

/// The verdicts on one binary, with one state of the checkout.
#[derive(Debug)]
pub(super) struct Store {
    folder: PathBuf,
    checkout: PathBuf,
    binary: PathBuf,
    hash: String,
}

impl Store {
    pub(super) fn open(tools: &Tools, binary: &Path) -> Result<Self> {
        Self::open_in(&tools.root.join("verdicts"), workspace::root(), binary)
    }

    fn open_in(parent: &Path, checkout: &Path, binary: &Path) -> Result<Self> {
        let hash = hash_inputs(checkout, binary)?;
        Ok(Self {
            folder: parent.join(&hash),
            checkout: checkout.to_path_buf(),
            binary: binary.to_path_buf(),
            hash,
        })
    }

    pub(super) fn read(&self, suite: &str, budget: Duration) -> Option<Verdict> {
        Verdict::read(&self.file(suite, budget))
    }

    pub(super) fn write(&self, suite: &str, budget: Duration, verdict: &Verdict) -> Result<()> {
        ensure!(
            hash_inputs(&self.checkout, &self.binary)? == self.hash,
            "the checkout or the binary has changed during the run"
        );
        fs::create_dir_all(&self.folder)?;
        verdict.write(&self.file(suite, budget))
    }

    /// A short run of a random suite says nothing about a long one, so each has its own file.
    fn file(&self, suite: &str, budget: Duration) -> PathBuf {
        self.folder
            .join(format!("{suite}.{}s.json", budget.as_secs()))
    }
}

/// Hashes the binary, the variables that steer the suites, and every file of the checkout. That
/// has the scripts, the sources of the test programs, and the pages whose examples are run.
fn hash_inputs(checkout: &Path, binary: &Path) -> Result<String> {
    let mut hash = digest::Context::new(&SHA256);
    let mut add = |bytes: &[u8]| {
        hash.update(&bytes.len().to_le_bytes());
        hash.update(bytes);
    };

    add(&fs::read(binary).with_context(|| format!("cannot read {}", binary.display()))?);

    // Checks are skipped without these.
    add(&[
        workspace::shared().is_dir(),
        provision::has_micromamba(),
        geteuid().is_root(),
    ]
    .map(u8::from));

    for (name, value) in BTreeSet::from_iter(env::vars_os()) {
        if steers_suites(&name.to_string_lossy()) {
            add(name.as_encoded_bytes());
            add(value.as_encoded_bytes());
        }
    }

    let mut git = Command::new("git");
    git.args([
        "ls-files",
        "-z",
        "--cached",
        "--others",
        "--exclude-standard",
    ]);
    let names =
        steps::quiet(git.current_dir(checkout)).context("the suites need a clone by git")?;
    for name in BTreeSet::from_iter(names.split_terminator('\0')) {
        // Git also lists a file whose deletion is not committed.
        if name != costs::FILE
            && let Ok(content) = fs::read(checkout.join(name))
        {
            add(name.as_bytes());
            add(&content);
            let mode = fs::metadata(checkout.join(name))?.permissions().mode();
            add(&(mode & EXECUTABLE).to_le_bytes());
        }
    }
    Ok(URL_SAFE_NO_PAD.encode(hash.finish()))
}

/// The binary counts by its content, and not by its path.
fn steers_suites(variable: &str) -> bool {
    variable != "MAINSTEM_BINARY"
        && STEERING_PREFIXES
            .iter()
            .any(|prefix| variable.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_holds_only_for_what_it_has_judged() {
        let scratch = tempfile::tempdir().unwrap();
        let checkout = scratch.path().join("checkout");
        let binary = scratch.path().join("mainstem");
        let script = checkout.join("run.py");
        steps::quiet(Command::new("git").arg("init").arg(&checkout)).unwrap();
        fs::write(&binary, "first").unwrap();
        fs::write(&script, "first").unwrap();

        let open = || Store::open_in(scratch.path(), &checkout, &binary).unwrap();
        let verdict = Verdict {
            passed: 3,
            failures: vec!["a check".to_owned()],
            ..Verdict::default()
        };
        let store = open();
        store.write("kcat", Duration::ZERO, &verdict).unwrap();
        assert_eq!(open().read("kcat", Duration::from_mins(1)), None);

        for changed in [&binary, &script] {
            fs::write(changed, "second").unwrap();
            assert_eq!(open().read("kcat", Duration::ZERO), None);
            assert!(store.write("java", Duration::ZERO, &verdict).is_err());

            fs::write(changed, "first").unwrap();
            assert_eq!(open().read("kcat", Duration::ZERO), Some(verdict.clone()));
        }

        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
        assert_eq!(open().read("kcat", Duration::ZERO), None);
    }
}
