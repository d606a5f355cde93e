//! The source and the sink of databases, on real ones.
//!
//! `cargo xtask interop databases` installs PostgreSQL and MariaDB and runs all of these. The tests of SQLite need no
//! server and run with the others of this crate.
#![cfg(all(unix, feature = "databases"))]
#![allow(clippy::unwrap_used, reason = "a panic says where a test failed")]

mod arrays;
mod capture;
mod columns;
mod conformance;
mod database;
mod flow;
mod outages;
mod parameters;
mod progress;
mod published;
mod runner;
mod security;
mod server;
mod sessions;
mod setup;
mod sink;
mod source;
