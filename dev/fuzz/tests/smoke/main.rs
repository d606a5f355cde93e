//! Runs every fuzz target on a stable compiler, on seeds and mutations of them.
//!
//! A target fails that panics, is ended by the [`watchdog`], or has more than [`MAX_MEMORY`] in
//! use. Its input is then in `fuzz/artifacts/NAME/`. Environment variables change what is run:
//!
//! | variable | meaning |
//! |---|---|
//! | `MAINSTEM_TEST_SEED` | where mutations begin, to have a failed run again |
//! | `MAINSTEM_FUZZ_SECONDS` | how long all targets together run; 10 without it |
//! | `MAINSTEM_FUZZ_TARGET` | only this target |
//! | `MAINSTEM_FUZZ_INPUT` | only this file |
//!
//! What `cargo fuzz` has collected in `fuzz/corpus/NAME/` is used as seeds too.
#![allow(clippy::unwrap_used)]

mod memory;
mod mutate;
mod watchdog;

use mainstem_fuzz::{TARGETS, Target};
use mutate::Mutator;
use std::{
    env, fs,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Beside the input and what is cached: limits are 64 KiB here, and a zstd window is not counted.
const MAX_MEMORY: usize = 64 << 20;
const MAX_INPUT: usize = 64 << 10;

#[global_allocator]
static MEMORY: memory::Counting = memory::Counting;

/// The only test of this program: another one would use memory meanwhile.
#[test]
fn decoders_keep_their_promises_on_any_bytes() {
    let missing = mainstem_fuzz::missing_requests();
    assert!(
        missing.is_empty(),
        "requests without a line in dev/fuzz/src/messages.rs: {missing:?}"
    );

    let seed = testkit::seed();
    watchdog::start(seed);
    let only = env::var("MAINSTEM_FUZZ_TARGET").ok();
    let targets: Vec<_> = TARGETS
        .iter()
        .filter(|target| only.as_deref().is_none_or(|name| name == target.name))
        .collect();
    assert!(
        !targets.is_empty(),
        "no target `{}`",
        only.unwrap_or_default()
    );

    let seconds = env::var("MAINSTEM_FUZZ_SECONDS").map_or(10, |text| text.parse().unwrap());
    let time = Duration::from_secs(seconds) / targets.len() as u32;
    let failed: Vec<_> = targets
        .iter()
        .filter(|target| !passes(target, seed, time))
        .map(|target| target.name)
        .collect();
    assert!(failed.is_empty(), "seed {seed}: {failed:?} failed");
}

/// The folder of `cargo fuzz`.
fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz")
}

/// Runs a target on its inputs, or on the given one alone; says how many there were.
fn passes(target: &Target, seed: u64, time: Duration) -> bool {
    if let Some(path) = env::var_os("MAINSTEM_FUZZ_INPUT") {
        return survives(target, &fs::read(path).unwrap());
    }
    let mut seeds = watchdog::watch(target.name, &[], target.seeds);
    seeds.extend(files_in(&folder().join("corpus").join(target.name)));
    if !seeds.iter().all(|seed| survives(target, seed)) {
        return false;
    }

    let mut mutator = Mutator::new(seed, &seeds, MAX_INPUT);
    let start = Instant::now();
    let mut runs = 0_u64;
    while start.elapsed() < time {
        if !survives(target, &mutator.next_input()) {
            return false;
        }
        runs += 1;
    }

    println!(
        "{:<16} {runs:>9} runs, {} seeds, {} KiB at most",
        target.name,
        seeds.len(),
        memory::peak() >> 10
    );
    true
}

fn files_in(folder: &Path) -> Vec<Vec<u8>> {
    let Ok(entries) = fs::read_dir(folder) else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter_map(|entry| fs::read(entry.path()).ok())
        .collect()
}

fn survives(target: &Target, input: &[u8]) -> bool {
    memory::start();
    // The input is all that a target keeps.
    let outcome = watchdog::watch(target.name, input, || {
        catch_unwind(AssertUnwindSafe(|| (target.run)(input)))
    });
    let used = memory::used();
    let problem = match outcome {
        Err(_) => "panicked".to_owned(),
        Ok(()) if used > MAX_MEMORY + 100 * input.len() => format!("used {used} bytes of memory"),
        Ok(()) => return true,
    };
    eprintln!("{}", keep(target.name, &problem, input));
    false
}

/// Writes an input to a file, and returns the line that reports it.
fn keep(target: &str, problem: &str, input: &[u8]) -> String {
    let path = folder()
        .join("artifacts")
        .join(target)
        .join(format!("smoke-{:016x}", mutate::hash(input)));
    let kept =
        fs::create_dir_all(path.parent().expect("a folder")).and_then(|()| fs::write(&path, input));
    format!(
        "{target}: {problem} on {} bytes, kept as {} ({kept:?})",
        input.len(),
        path.display()
    )
}
