//! A few episodes of each row of `cargo xtask chaos`, and the other suites that use its hosts and
//! disks.

use super::{broker, provision::Tools, session::Session};
use crate::chaos;
use anyhow::Result;

/// Rows that find the most have more episodes. Each row also takes 15 seconds to start a cluster
/// and to judge it.
const EPISODES: &[(&str, u64)] = &[
    ("R1", 2),
    ("R2", 1),
    ("R3", 2),
    ("R4", 2),
    ("R5", 1),
    ("R6", 1),
    ("R7", 1),
    ("R8", 1),
    ("R9", 1),
    ("R10", 1),
    ("R11", 1),
    ("R13", 1),
    ("R16", 2),
    ("R17", 1),
    ("R18", 1),
    ("R19", 1),
];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    if let Some(obstacle) = chaos::obstacle() {
        for (name, _) in EPISODES {
            session.skip(
                chaos::about(name),
                &format!("this machine cannot make hosts and disks: {obstacle}"),
            );
        }
        return Ok(());
    }

    let programs = chaos::prepare(session.tools, broker::binary())?;
    for (name, episodes) in EPISODES {
        session.check(chaos::about(name), || {
            chaos::check(&programs, name, *episodes)
        });
    }
    Ok(())
}

pub(super) fn silence(session: &mut Session<'_>) -> Result<()> {
    check_on_hosts(
        session,
        "clients leave a silent leader, and lose no record",
        chaos::check_silence,
    );
    Ok(())
}

pub(super) fn stalls(session: &mut Session<'_>) -> Result<()> {
    check_on_hosts(
        session,
        "stalled disks and short pauses cause no failover",
        chaos::check_stalls,
    );
    Ok(())
}

fn check_on_hosts(session: &mut Session<'_>, name: &str, check: fn(&Tools) -> Result<()>) {
    let tools = session.tools;
    match chaos::obstacle() {
        Some(obstacle) => {
            session.skip(
                name,
                &format!("this machine cannot make hosts and disks: {obstacle}"),
            );
        }
        None => session.check(name, || check(tools)),
    }
}
