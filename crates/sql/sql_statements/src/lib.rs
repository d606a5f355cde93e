//! Runs the statements of PostgreSQL's dialect.
//!
//! It knows ksqlDB's dialect only through the catalog's `Guest`, and the traits in `adhoc/guest.rs`.
//!
//! A statement runs on a thread of its own, and blocks while it waits for the crates below.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `adhoc`, `subscriptions`, `statements` | `SELECT`, `SUBSCRIBE`, and all other statements. |
//!
//! This crate is internal. Programs depend on `mainstem-sql`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold credentials and records"
)]

pub mod adhoc;
pub mod statements;
pub mod subscriptions;
