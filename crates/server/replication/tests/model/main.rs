//! A model of a partition that moves between brokers, while messages are lost, late and in
//! disorder, processes die and power is cut.
//!
//! The decisions are the real ones: of leaders and followers from this crate, of the controller
//! from `metadata`. All else is memory. Each seed is another history, and the promises of this
//! crate are checked after each step of it.
//!
//! | variable | effect |
//! |---|---|
//! | `MAINSTEM_TEST_SEED` | the first seed, to repeat a failure or to try other histories |
//! | `MAINSTEM_CASES_FACTOR` | runs so many times more seeds |
#![allow(clippy::unwrap_used, reason = "tests")]

extern crate mainstem_replication as replication;

mod broker;
mod cluster;
mod controller;
mod log;
mod random;

use cluster::Cluster;
use controller::Logs;
use std::collections::BTreeSet;

const SEEDS: u64 = 200;
const STEPS: usize = 2000;

/// What a good model lets happen in some history. A promise that is never put to the test is worth
/// nothing.
const MUST_BE_SEEN: &[&str] = &[
    "cancelled reassignment",
    "change of the ISR",
    "clean shutdown",
    "eligible leader replicas",
    "end of a reassignment",
    "follower starts anew",
    "last known leader",
    "power cut",
    "refused change",
    "truncation",
    "truncation of an empty epoch",
    "withdrawn change",
];

/// Prints how to repeat a history that failed, and its last steps.
struct History {
    seed: u64,
    cluster: Cluster,
}

impl Drop for History {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let trace = &self.cluster.trace;
            for line in &trace[trace.len().saturating_sub(60)..] {
                println!("    {line}");
            }
            println!(
                "seed {}; set MAINSTEM_TEST_SEED to have it again",
                self.seed
            );
        }
    }
}

fn play(seed: u64, logs: Logs) -> BTreeSet<&'static str> {
    let mut history = History {
        seed,
        cluster: Cluster::new(seed, logs),
    };
    for _ in 0..STEPS {
        history.cluster.step();
    }
    history.cluster.heal();

    match logs {
        Logs::Unreported => {}
        Logs::Reported => history.cluster.return_with_different_tails(),
        Logs::Flushed => history.cluster.return_without_one(),
    }
    std::mem::take(&mut history.cluster.seen)
}

/// A model that finds no faults proves nothing. So each of these is turned on, and some history
/// must fail.
#[cfg(feature = "planted-bugs")]
#[test]
fn planted_faults_are_found() {
    use planted::Bug;
    // The model has one controller, which needs no votes. The tests of `quorum` have several.
    const NOT_IN_THE_MODEL: &[Bug] = &[Bug::VoteNotSynced];
    let missed: Vec<_> = Bug::ALL
        .iter()
        .filter(|bug| !NOT_IN_THE_MODEL.contains(bug))
        .filter(|bug| {
            planted::plant(Some(**bug));
            let found = (0..SEEDS)
                .find(|seed| std::panic::catch_unwind(|| play(*seed, Logs::Unreported)).is_err());
            planted::plant(None);
            println!("{bug:?}: found by seed {found:?}");
            found.is_none()
        })
        .collect();
    assert!(missed.is_empty(), "no history failed with {missed:?}");
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name)
        .ok()
        .map(|value| value.parse().expect("the variable holds a number"))
}

fn play_all(logs: Logs) -> BTreeSet<&'static str> {
    let first = variable("MAINSTEM_TEST_SEED").unwrap_or(0);
    let count = SEEDS * variable("MAINSTEM_CASES_FACTOR").unwrap_or(1);
    (first..first + count)
        .flat_map(|seed| play(seed, logs))
        .collect()
}

#[test]
fn after_a_power_cut_on_all_brokers_the_longest_log_leads() {
    play_all(Logs::Reported);
}

#[test]
fn flushed_logs_lose_nothing_in_power_cuts_and_go_on_without_one_replica() {
    play_all(Logs::Flushed);
}

#[test]
fn no_history_loses_a_committed_record() {
    let seen = play_all(Logs::Unreported);
    if variable("MAINSTEM_TEST_SEED").is_some() {
        // Only the fixed seeds are known to reach every rare event.
        return;
    }

    let missing: Vec<_> = MUST_BE_SEEN
        .iter()
        .filter(|what| !seen.contains(*what))
        .collect();
    assert!(missing.is_empty(), "no history had {missing:?}");
}
