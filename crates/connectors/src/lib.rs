//! The connectors that come with the program. They depend on `connect_api`, not on the worker.
//!
//! Each kind of system has a crate of its own in `crates/plugins`, and this one exports them all.
//! Each database driver is a Cargo feature.

#![warn(missing_docs)]

pub mod datagen;
pub mod file;
#[cfg(test)]
mod tests;

pub use database_connectors::{cdc, jdbc};
pub use http_connectors::{elasticsearch, firebase, http, snowflake};
pub use mirror_connectors as mirror;
pub use mongodb_connectors as mongodb;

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

    // A mirror changes the topics, groups and ACLs of a whole cluster, so no list of resources
    // limits it.
    all.into_iter()
        .map(ConnectorPlugin::declaring_resources)
        .chain(mirror::plugins())
        .collect()
}
