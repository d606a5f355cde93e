//! What each suite has found, stored under a hash of everything that it has judged.

use super::inputs::{Inputs, Product};
use crate::{
    interop::{provision::Tools, session::Session, suites::Suite},
    workspace,
};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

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

/// The verdicts on the product and the checkout as they were when it was opened.
#[derive(Debug)]
pub(super) struct Store {
    folder: PathBuf,
    checkout: PathBuf,
    product: Product,
    inputs: Inputs,
}

impl Store {
    pub(super) fn open(tools: &Tools, product: Product) -> Result<Self> {
        Self::open_in(&tools.root.join("verdicts"), workspace::root(), product)
    }

    fn open_in(folder: &Path, checkout: &Path, product: Product) -> Result<Self> {
        Ok(Self {
            folder: folder.to_path_buf(),
            checkout: checkout.to_path_buf(),
            inputs: Inputs::read(checkout, &product)?,
            product,
        })
    }

    pub(super) fn read(&self, suite: &Suite, budget: Duration) -> Option<Verdict> {
        Verdict::read(&self.file(suite, budget))
    }

    pub(super) fn write(&self, suite: &Suite, budget: Duration, verdict: &Verdict) -> Result<()> {
        let current = Inputs::read(&self.checkout, &self.product)?;
        ensure!(
            current.hash_for(suite) == self.inputs.hash_for(suite),
            "the product or the suite's files have changed during the run"
        );

        fs::create_dir_all(&self.folder)?;
        verdict.write(&self.file(suite, budget))
    }

    /// A short run of a random suite says nothing about a long one, so each has its own file.
    fn file(&self, suite: &Suite, budget: Duration) -> PathBuf {
        let hash = self.inputs.hash_for(suite);
        self.folder
            .join(format!("{}.{}s.{hash}.json", suite.name, budget.as_secs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{interop::suites, steps};
    use std::{os::unix::fs::PermissionsExt, process::Command};

    #[test]
    fn a_verdict_holds_only_for_what_it_has_judged() {
        let scratch = tempfile::tempdir().unwrap();
        let checkout = scratch.path().join("checkout");
        let binary = scratch.path().join("mainstem");
        let script = checkout.join("run.py");
        steps::quiet(Command::new("git").arg("init").arg(&checkout)).unwrap();
        fs::write(&binary, "first").unwrap();
        fs::write(&script, "first").unwrap();

        let kcat = suites::find("kcat").unwrap();
        let open_with = |product| Store::open_in(scratch.path(), &checkout, product).unwrap();
        let open = || open_with(Product::Named(binary.clone()));
        let verdict = Verdict {
            passed: 3,
            failures: vec!["a check".to_owned()],
            ..Verdict::default()
        };
        let store = open();
        store.write(kcat, Duration::ZERO, &verdict).unwrap();
        assert_eq!(open().read(kcat, Duration::from_mins(1)), None);

        for changed in [&binary, &script] {
            fs::write(changed, "second").unwrap();
            assert_eq!(open().read(kcat, Duration::ZERO), None);
            assert!(store.write(kcat, Duration::ZERO, &verdict).is_err());

            fs::write(changed, "first").unwrap();
            assert_eq!(open().read(kcat, Duration::ZERO), Some(verdict.clone()));
        }

        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
        assert_eq!(open().read(kcat, Duration::ZERO), None);

        // A commit to the changelog gives the compiled binary other bytes.
        let compiled = |profile| open_with(Product::Compiled { profile });
        compiled("dev")
            .write(kcat, Duration::ZERO, &verdict)
            .unwrap();
        fs::write(checkout.join("CHANGELOG.md"), "news").unwrap();
        fs::write(&binary, "second").unwrap();
        assert_eq!(compiled("dev").read(kcat, Duration::ZERO), Some(verdict));
        assert_eq!(compiled("release").read(kcat, Duration::ZERO), None);
    }
}
