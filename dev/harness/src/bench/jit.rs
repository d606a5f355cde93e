//! Measures how much of a JVM's processor time goes to its compilers, which tells whether it is
//! warm.

use super::{processor_seconds, processor_seconds_in};
use anyhow::Result;
use std::{collections::HashMap, fs, path::PathBuf};

/// The share of its processor time that the compilers of a warm JVM may take.
pub(super) const WARM_SHARE: f64 = 0.05;

/// Runs `work`, and also returns the compilers' share of what these processes have used meanwhile.
/// It is 0 without a JVM.
pub(super) fn share_during<T>(pids: &[u32], work: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
    let used = || {
        pids.iter()
            .map(|pid| processor_seconds(*pid))
            .sum::<Result<f64>>()
    };
    let used_before = used()?;
    let before = compilers(pids)?;
    let outcome = work()?;
    let since = |(thread, seconds): (PathBuf, f64)| seconds - before.get(&thread).unwrap_or(&0.0);
    let compiling: f64 = compilers(pids)?.into_iter().map(since).sum();
    Ok((outcome, compiling / (used()? - used_before).max(0.01)))
}

/// The processor seconds of each compiler thread. These threads come and go.
fn compilers(pids: &[u32]) -> Result<HashMap<PathBuf, f64>> {
    let mut seconds = HashMap::new();
    for pid in pids {
        for thread in fs::read_dir(format!("/proc/{pid}/task"))?.flatten() {
            let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            // The kernel keeps 15 characters of `C1 CompilerThread0` and `C2 CompilerThread0`.
            if stat.contains(" CompilerThre)") {
                seconds.insert(thread.path(), processor_seconds_in(&stat)?);
            }
        }
    }
    Ok(seconds)
}
