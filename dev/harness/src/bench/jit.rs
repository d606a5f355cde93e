//! Measures how much of a JVM's processor time goes to its compilers, which tells whether it is
//! warm.

use super::{processor_seconds, threads};
use anyhow::Result;

/// The share of its processor time that the compilers of a warm JVM may take.
pub(super) const WARM_SHARE: f64 = 0.05;

/// The kernel keeps 15 characters of `C1 CompilerThread0` and `C2 CompilerThread0`.
const COMPILER: &str = " CompilerThre)";

/// Runs `work`, and also returns the compilers' share of what these processes have used meanwhile.
/// It is 0 without a JVM.
pub(super) fn share_during<T>(pids: &[u32], work: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
    let used = || {
        pids.iter()
            .map(|pid| processor_seconds(*pid))
            .sum::<Result<f64>>()
    };
    let used_before = used()?;
    let before = threads::seconds_of(pids, COMPILER)?;
    let outcome = work()?;
    let compiling: f64 = threads::used_between(&before, threads::seconds_of(pids, COMPILER)?).sum();
    Ok((outcome, compiling / (used()? - used_before).max(0.01)))
}
