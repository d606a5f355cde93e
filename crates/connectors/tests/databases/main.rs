//! The source and the sink of databases, on real ones.
//!
//! `cargo xtask interop databases` installs PostgreSQL and MariaDB and runs all of these. The tests
//! of SQLite need no server and run with the others of this crate.
#![cfg(all(unix, feature = "databases"))]
#![allow(clippy::unwrap_used, reason = "a panic says where a test failed")]

/// Declares a test on each of these databases, which calls an `async fn(Which)`. The options are
/// those of `tokio::test`.
macro_rules! test_on {
    ($($which:ident),+: $case:ident) => {
        test_on!($($which),+: $case, flavor = "current_thread");
    };
    ($($which:ident),+: $case:ident, flavor = $flavor:tt) => {
        mod $case {
            $(test_on!(@$which $case $flavor);)+
        }
    };
    (@Postgres $case:ident $flavor:tt) => {
        #[tokio::test(flavor = $flavor)]
        #[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
        async fn on_postgres() {
            super::$case(super::Which::Postgres).await;
        }
    };
    (@Mariadb $case:ident $flavor:tt) => {
        #[tokio::test(flavor = $flavor)]
        #[ignore = "needs MariaDB; run by cargo xtask interop databases"]
        async fn on_mariadb() {
            super::$case(super::Which::Mariadb).await;
        }
    };
    (@Sqlite $case:ident $flavor:tt) => {
        #[tokio::test(flavor = $flavor)]
        async fn on_sqlite() {
            super::$case(super::Which::Sqlite).await;
        }
    };
}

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
