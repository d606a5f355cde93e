//! Runs the binary `mainstem` as its users do: with real clients and servers, under faults, and
//! under load.
//!
//! - [`interop`]: suites of checks with real clients, and with Apache Kafka as the reference.
//! - [`chaos`]: three nodes whose processes, disks and networks fail.
//! - [`cross`]: the binary for other systems.
//! - [`mod@bench`]: benchmarks beside Apache Kafka.
//! - [`dist`]: archives, wheels, Debian packages and the image, which suites install.
//!
//! `cargo xtask` is the command line of all of them. Everything that they download or build lands
//! under `target/`.

pub mod bench;
pub mod chaos;
pub mod cross;
pub mod dist;
pub mod interop;
mod seed;
pub mod steps;
pub mod workspace;
