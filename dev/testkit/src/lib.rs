//! What tests of a whole broker need: a broker in this process, and a connection that says exactly
//! what it is told.
//!
//! A test starts a [`TestBroker`] on a folder and ports of its own,
//! [connects](TestBroker::connect), and talks through a [`Wire`] in any version, in order or not,
//! in frames or in bytes that are none. Nothing here knows what is right: that is for the tests. No
//! test sleeps; [`eventually`] looks again until a deadline. A [`Proxy`] puts a bad network between
//! a broker and its clients.
//!
//! Deliberately absent: a client (crate `client`), clusters of several nodes, processes that are
//! killed (the tests of the command line do that with the binary).
#![warn(missing_docs)]
// Whatever goes wrong here is the failure of a test, and a panic says where.
#![allow(clippy::unwrap_used)]

mod batches;
mod connection;
mod node;
mod ports;
mod proxy;
mod requests;
mod settings;
mod shortcuts;
mod small_disk;
mod waiting;

pub use batches::{batch, batch_of, filled, now_ms, tampered, values_in};
pub use connection::{TIMEOUT, Wire, frame};
pub use node::TestBroker;
pub use ports::free_port;
pub use proxy::{Exchange, Fate, FaultPlan, Proxy};
pub use requests::{commit_request, fetch_request, produce_request, text};
pub use settings::check_settings_are_read;
pub use small_disk::SmallDisk;
pub use waiting::{eventually, eventually_async, until, wait_for};

/// Returns and prints the seed for a test's random choices: `MAINSTEM_TEST_SEED`, or a fixed one.
pub fn seed() -> u64 {
    const DEFAULT: u64 = 1;

    let seed = chosen_seed().unwrap_or(DEFAULT);
    println!("seed {seed}; set MAINSTEM_TEST_SEED to have it again");
    seed
}

/// Returns `MAINSTEM_TEST_SEED`, for a test that has its own fixed seeds.
pub fn chosen_seed() -> Option<u64> {
    let text = std::env::var("MAINSTEM_TEST_SEED").ok()?;
    Some(text.parse().expect("MAINSTEM_TEST_SEED is a number"))
}
