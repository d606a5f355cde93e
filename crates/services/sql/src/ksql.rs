//! Runs ksqlDB's dialect, which gets no new features. The [engine](crate::engine) plans it.

pub(crate) mod bridge;
pub(crate) mod entities;
pub(crate) mod headless;
pub(crate) mod persistent;
pub(crate) mod planner;
pub(crate) mod reading;
pub(crate) mod rebuilds;
pub(crate) mod runner;
pub(crate) mod statements;
pub(crate) mod tables;
pub mod tester;
mod watermarks;
