//! Random numbers for ids and seeds.
use std::hash::{BuildHasher, RandomState};

/// Returns another number at each call. It is not fit for secrets.
pub fn random_seed() -> u64 {
    RandomState::new().hash_one(())
}
