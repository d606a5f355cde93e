//! Measures the processor time of single threads.

use super::{processor_seconds, processor_seconds_in};
use anyhow::Result;
use std::{collections::HashMap, fs, path::PathBuf};

/// The processor seconds of some threads, by their folders in `/proc`.
type Seconds = HashMap<PathBuf, f64>;

/// Returns the seconds of each thread of these processes whose file `stat` has this text.
pub(super) fn seconds_of(pids: &[u32], text: &str) -> Result<Seconds> {
    let mut seconds = HashMap::new();
    for pid in pids {
        for thread in fs::read_dir(format!("/proc/{pid}/task"))?.flatten() {
            // Threads come and go.
            if let Ok(stat) = fs::read_to_string(thread.path().join("stat"))
                && stat.contains(text)
            {
                seconds.insert(thread.path(), processor_seconds_in(&stat)?);
            }
        }
    }
    Ok(seconds)
}

/// Returns what each thread has used between two readings.
pub(super) fn used_between(before: &Seconds, after: Seconds) -> impl Iterator<Item = f64> {
    let since = |(thread, seconds): (PathBuf, f64)| seconds - before.get(&thread).unwrap_or(&0.0);
    after.into_iter().map(since)
}

/// Runs `work`, and also returns the largest share that a thread has of what its process has used
/// meanwhile.
pub(super) fn busiest_share_during<T>(
    pids: &[u32],
    work: impl FnOnce() -> Result<T>,
) -> Result<(T, f64)> {
    let read = |pid: &u32| Ok((processor_seconds(*pid)?, seconds_of(&[*pid], "")?));
    let before = pids.iter().map(read).collect::<Result<Vec<_>>>()?;
    let outcome = work()?;

    let mut largest: f64 = 0.0;
    for (pid, (total_before, threads_before)) in pids.iter().zip(before) {
        let (total, threads) = read(pid)?;
        let busiest = used_between(&threads_before, threads).fold(0.0, f64::max);
        largest = largest.max(busiest / (total - total_before).max(0.01));
    }
    Ok((outcome, largest))
}
