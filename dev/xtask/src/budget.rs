//! Measures what has a budget: the release build, the binary and the manual. `.ci/run` reports its own minutes.

use crate::{steps, tidy, workspace};
use anyhow::{Context, Result, bail, ensure};
use std::{fs, process::Command};

/// The budget for the build is a share of the CPU time of this commit, on the same machine.
const BASELINE: &str = "69664710";
const MAX_BUILD_PERCENT: f64 = 80.0;
const MAX_BINARY_MB: f64 = 70.0;
const MAX_MANUAL_WORDS: f64 = 115_000.0;

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let baseline_seconds = match arguments {
        [] => build_baseline()?,
        [flag, seconds] if flag == "--baseline-seconds" => seconds
            .parse()
            .with_context(|| format!("`{seconds}` is no number of seconds"))?,
        other => bail!(
            "only `--baseline-seconds N` may follow, not `{}`",
            other.join(" ")
        ),
    };
    steps::run(workspace::cargo().args(["clean", "--quiet", "--release"]))?;
    let seconds = build(&mut workspace::cargo())?;
    let binary_bytes = fs::metadata(workspace::target().join("release/mainstem"))?.len();
    println!(
        "the build took {seconds:.0} CPU seconds, and that of {BASELINE} {baseline_seconds:.0}"
    );
    println!(
        "each crate's time is in {}",
        workspace::target().join("cargo-timings").display()
    );

    let rows = [
        (
            "build, % of the baseline",
            100.0 * seconds / baseline_seconds,
            MAX_BUILD_PERCENT,
        ),
        ("binary, MB", binary_bytes as f64 / 1e6, MAX_BINARY_MB),
        ("manual, words", manual_words()? as f64, MAX_MANUAL_WORDS),
    ];
    for (name, measured, budget) in rows {
        println!("{name:<26}{measured:>8.0} of {budget}");
    }
    ensure!(
        rows.iter().all(|(_, measured, budget)| measured <= budget),
        "a budget is exceeded"
    );
    Ok(())
}

/// Builds the baseline in a clone, and returns the CPU seconds.
fn build_baseline() -> Result<f64> {
    let clone = workspace::target().join("baseline");
    if clone.exists() {
        fs::remove_dir_all(&clone)?;
    }

    steps::quiet(
        Command::new("git")
            .args(["clone", "--no-checkout", "."])
            .arg(&clone),
    )?;
    steps::quiet(
        Command::new("git")
            .args(["checkout", BASELINE])
            .current_dir(&clone),
    )?;
    build(
        workspace::cargo()
            .current_dir(&clone)
            .env_remove("CARGO_TARGET_DIR"),
    )
}

/// Returns the CPU seconds of a release build.
fn build(cargo: &mut Command) -> Result<f64> {
    let cpu_seconds = || {
        let stat =
            fs::read_to_string("/proc/self/stat").context("the budget is measured on Linux")?;
        cpu_seconds_of_children(&stat).with_context(|| format!("no CPU times in `{stat}`"))
    };
    // A compiler cache would make the time meaningless.
    cargo.env("RUSTC_WRAPPER", "");
    let before = cpu_seconds()?;
    steps::run(cargo.args(["build", "--quiet", "--locked", "--release", "--timings"]))?;
    Ok(cpu_seconds()? - before)
}

/// Adds `cutime` and `cstime` of proc_pid_stat(5), which count hundredths of a second.
fn cpu_seconds_of_children(stat: &str) -> Option<f64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_whitespace().skip(13);
    let user: f64 = fields.next()?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / 100.0)
}

fn manual_words() -> Result<usize> {
    let mut words = 0;
    for path in tidy::committed_files()? {
        if path.starts_with("docs/")
            && path.ends_with(".md")
            && !path.starts_with("docs/reference/")
        {
            words += fs::read_to_string(&path)
                .with_context(|| path.clone())?
                .split_whitespace()
                .count();
        }
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_times_of_children_count() {
        let stat = "7 (x) task) S 1 7 7 0 -1 4194304 90 80 0 0 11 12 250 50 20 0 1";
        assert_eq!(cpu_seconds_of_children(stat), Some(3.0));
    }
}
