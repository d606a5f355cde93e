//! The seed of everything that a suite chooses at random.

use anyhow::{Context, Result};

const DEFAULT: u64 = 1;

/// Returns `MAINSTEM_TEST_SEED`, or a fixed seed, so that a run can be repeated.
pub(crate) fn get() -> Result<u64> {
    match std::env::var("MAINSTEM_TEST_SEED") {
        Ok(text) => text.parse().context("MAINSTEM_TEST_SEED must be a number"),
        Err(_) => Ok(DEFAULT),
    }
}
