//! Repeats work until the JVM has compiled what it needs for it.
//!
//! That takes as long as it takes: on two cores, about 250,000 produce requests. Until then Apache Kafka is less than half as fast. So the
//! end of a warm-up is not a time, but the moment when the compiler threads come to rest.

use super::Server;
use crate::{bench::processor_seconds_in, interop::broker::Kind};
use anyhow::Result;
use std::{
    collections::HashMap,
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

/// The part of a JVM's processor time that its compilers may take in a calm round.
const CALM_SHARE: f64 = 0.05;
/// So many calm rounds in a row end a warm-up.
const CALM_ROUNDS: u32 = 2;

/// Runs `round` with the numbers from 0 on, for about `limit` at most. Only a JVM needs it. Returns whether the server is warm.
pub(super) fn repeat(
    server: &Server,
    limit: Duration,
    mut round: impl FnMut(u32) -> Result<()>,
) -> Result<bool> {
    if server.kind != Kind::Kafka {
        return Ok(true);
    }
    let (begun, mut calm) = (Instant::now(), 0);
    for number in (0..).take_while(|_| begun.elapsed() < limit) {
        let before = compilers(server)?;
        let ((), cost) = server.measure(|| round(number))?;
        let since = |(thread, seconds): (PathBuf, f64)| seconds - before.get(&thread).unwrap_or(&0.0);
        let share = compilers(server)?.into_iter().map(since).sum::<f64>() / cost.processor_seconds;
        println!("    warm-up: compiling takes {:.0} % of the JVM's time", 100.0 * share);
        calm = if share > CALM_SHARE { 0 } else { calm + 1 };
        if calm == CALM_ROUNDS {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The processor seconds of each compiler thread. These threads come and go.
fn compilers(server: &Server) -> Result<HashMap<PathBuf, f64>> {
    let mut seconds = HashMap::new();
    for pid in &server.pids {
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
