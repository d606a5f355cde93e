//! The table at the end of a run.

use super::verdicts::Verdict;
use crate::interop::provision::Tools;
use anyhow::{Result, ensure};

/// What is known of one suite.
#[derive(Debug)]
pub(in crate::interop) struct Row {
    pub(in crate::interop) name: &'static str,
    pub(in crate::interop) verdict: Option<Verdict>,
    /// Whether the verdict is from an earlier call.
    pub(in crate::interop) is_stored: bool,
}

impl Row {
    pub(super) fn has_passed(&self) -> bool {
        self.verdict.as_ref().is_some_and(Verdict::has_passed)
    }

    fn print(&self) {
        let Some(verdict) = &self.verdict else {
            println!("{:<23} not run", self.name);
            return;
        };
        println!(
            "{:<23} {:<7} {:>6} {:>6} {:>7} {:>12} {:>7.1} {:>11.1}{}",
            self.name,
            verdict.summary(),
            verdict.passed,
            verdict.failures.len(),
            verdict.skipped,
            verdict.second_tries,
            verdict.elapsed.as_secs_f64() / 60.0,
            verdict.cpu.as_secs_f64() / 60.0,
            if self.is_stored { "  stored" } else { "" }
        );
    }
}

/// Prints the table and the totals, and fails if a suite has failed or not run. `.ci/run` reads the
/// last two lines.
pub(in crate::interop) fn print(rows: &[Row]) -> Result<()> {
    println!(
        "\nsuite                   verdict passed failed skipped second tries minutes CPU minutes"
    );
    rows.iter().for_each(Row::print);

    let mut failed = 0;
    for row in rows {
        for failure in row.verdict.iter().flat_map(|verdict| &verdict.failures) {
            println!("FAILED {}: {failure}", row.name);
            failed += 1;
        }
    }

    let verdicts = || rows.iter().flat_map(|row| &row.verdict);
    let passed: u64 = verdicts().map(|verdict| verdict.passed).sum();
    let skipped: u64 = verdicts().map(|verdict| verdict.skipped).sum();
    let ignored: u64 = verdicts().map(|verdict| verdict.ignored_by_cargo).sum();
    println!("{ignored} of these checks are tests that cargo ignores");
    println!("{passed} passed, {failed} failed, {skipped} skipped");

    let missing = rows.len() - verdicts().count();
    ensure!(
        failed == 0,
        "checks failed; logs are in {}",
        Tools::new().logs("")?.display()
    );
    ensure!(
        missing == 0,
        "{missing} of these suites have not run on this checkout and binary"
    );
    ensure!(passed + skipped > 0, "no check has run; see `--only`");
    Ok(())
}
