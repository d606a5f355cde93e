//! Repeats work until the JVM has compiled what it needs for it.
//!
//! That takes as long as it takes: on two cores, about 250,000 produce requests. Until then Apache
//! Kafka is less than half as fast. So the end of a warm-up is not a time, but the moment when the
//! compiler threads come to rest.

use super::Server;
use crate::{bench::jit, interop::broker::Kind};
use anyhow::Result;
use std::time::{Duration, Instant};

/// So many calm rounds in a row end a warm-up.
const CALM_ROUNDS: u32 = 2;

/// Runs `round` with the numbers from 0 on, for about `limit` at most. Only a JVM needs it.
pub(super) fn repeat(
    server: &Server,
    limit: Duration,
    mut round: impl FnMut(u32) -> Result<()>,
) -> Result<()> {
    if server.kind != Kind::Kafka {
        return Ok(());
    }
    let begun = Instant::now();
    let mut calm = 0;
    for number in (0..).take_while(|_| begun.elapsed() < limit) {
        let ((), share) = jit::share_during(&server.pids, || round(number))?;
        println!(
            "    warm-up: compiling takes {:.0} % of the JVM's time",
            100.0 * share
        );
        calm = if share > jit::WARM_SHARE { 0 } else { calm + 1 };
        if calm == CALM_ROUNDS {
            return Ok(());
        }
    }
    Ok(())
}
