//! The connectors that come with the program. They depend on `connect_api`, not on the worker.
//!
//! `database` has the URLs, TLS and drivers for [`jdbc`] and [`cdc`]; each driver is a cargo feature. `service` has what the sinks for HTTP
//! services share; no cloud SDK is used.
//!
//! Invariants:
//! - The position of a JDBC source never passes a row that can still appear, and a JDBC sink's rows are committed before it says so.
//! - A database releases its log only up to a committed offset, and a gap in the log fails the task.
//! - A group that moves to a translated offset in a [`mirror`] misses no record.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg_attr(
    not(feature = "databases"),
    allow(dead_code, unused_imports, reason = "only the drivers use some of it")
)]
pub mod cdc;
#[cfg_attr(
    not(feature = "databases"),
    allow(dead_code, unused_imports, reason = "only the drivers use some of it")
)]
mod database;
pub mod datagen;
pub mod elasticsearch;
pub mod file;
pub mod firebase;
mod hex;
pub mod http;
#[cfg_attr(
    not(feature = "databases"),
    allow(dead_code, unused_imports, reason = "only the drivers use some of it")
)]
pub mod jdbc;
mod kafka;
pub mod mirror;
pub mod mongodb;
mod service;
pub mod snowflake;
#[cfg(test)]
mod tests;

use connect_api::plugin::ConnectorPlugin;

/// Returns all connectors, for a worker's catalogue.
pub fn all() -> Vec<ConnectorPlugin> {
    let mut all = vec![file::source(), file::sink(), datagen::source()];
    all.extend(jdbc::plugins());
    all.extend(jdbc::other_sinks());
    all.push(cdc::postgres());
    all.extend(cdc::mysql());
    all.extend([
        mongodb::source(),
        mongodb::debezium_source(),
        mongodb::sink(),
    ]);
    all.extend([
        firebase::firestore_sink(),
        firebase::realtime_sink(),
        snowflake::sink(),
        snowflake::classic_sink(),
        elasticsearch::sink(),
        elasticsearch::opensearch_sink(),
        http::sink(),
        http::aiven_sink(),
        http::source(),
    ]);

    // A mirror changes the topics, groups and ACLs of a whole cluster, so no list of resources limits it.
    all.into_iter()
        .map(ConnectorPlugin::declaring_resources)
        .chain(mirror::plugins())
        .collect()
}
