//! Plans and runs ksqlDB's dialect, which gets no new features.
//!
//! Its syntax is in `sql_plan` and its stored state in `sql_catalog`, because both dialects have
//! one namespace and one command topic. Only `mainstem-sql` depends on this crate. It hands
//! `planner::Planning` and `bridge::Bridge` to the others, which know them as traits.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `planner` (each one module) | Validates a statement, and decides what it does. |
//! | `entities`, `watermarks`, `runner` | The JSON of responses, the watermarks of a plan, and the runner of a topology in memory. |
//! | `persistent`, `tables`, `reading` | Runs persistent queries, reads their tables, and runs push queries and pull queries. |
//! | `rebuilds`, `statements` | Carries out the statements of a client. |
//! | `headless`, `tester` (each one module) | Runs the statements of a file, and tests without a cluster. |
//! | `bridge` | Gives PostgreSQL's dialect the relations and statements of this one. |
//!
//! This crate is internal. Programs depend on `mainstem-sql`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold credentials and records"
)]

pub mod bridge;
pub mod entities;
pub mod headless;
pub mod persistent;
pub mod planner;
pub mod reading;
pub mod rebuilds;
pub mod runner;
pub mod statements;
pub mod tables;
pub mod tester;
mod watermarks;
