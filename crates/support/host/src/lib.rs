//! The machine that a node runs on: all that differs between Linux, macOS and Windows, and a value
//! that tests can replace.
//!
//! Other crates name no system, which `cargo xtask tidy` checks. [`console`], [`fs`], [`machine`],
//! [`process`] and [`signals`] have the functions that they need beyond the standard library.
//!
//! A [`Host`] has the files, the network and the threads of a node. The default is the machine
//! itself and adds nothing to it. In a simulation, several nodes run on one thread: their files are
//! in memory and forget what was not synced, their connections are queues that a scheduler delays
//! and cuts, and work that would have a thread of its own is a task that takes a while.
//!
//! Clocks and randomness are no part of it. A simulation replaces them below the process,
//! because libraries read them too.
#![warn(missing_docs)]

pub mod clock;
pub mod console;
pub mod files;
pub mod fs;
pub mod gssapi;
pub mod machine;
pub mod memory;
pub mod network;
pub mod process;
mod random;
pub mod signals;
mod system;
pub mod threads;

pub use random::random_seed;

use files::{FileSystem, OsFileSystem};
use network::Network;
use std::sync::Arc;
use threads::Threads;

/// What a node has of its machine. Clones are the same machine.
#[derive(Clone, Debug)]
pub struct Host {
    /// Its disks.
    pub files: Arc<dyn FileSystem>,
    /// Its network.
    pub network: Network,
    /// Its threads.
    pub threads: Threads,
}

impl Default for Host {
    fn default() -> Self {
        Self {
            files: Arc::new(OsFileSystem),
            network: Network::default(),
            threads: Threads::default(),
        }
    }
}
