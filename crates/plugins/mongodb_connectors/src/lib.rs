//! MongoDB's source and sink and Debezium's source, with their class names, settings, records and
//! offsets.
//!
//! `bson` and `client` are the driver. `capture` copies collections and follows a change stream for
//! both sources; `source` and `debezium` only give it their settings and record formats.
//!
//! Invariants: a copy begins only after the position of the change stream is committed. A gap in
//! the oplog fails the task until somebody accepts it. A sink's `put` returns only after its writes
//! have met the write concern.
#![warn(missing_docs)]

mod bson;
mod capture;
mod client;
mod connector;
mod debezium;
#[doc(hidden)]
pub mod fuzz;
mod inference;
mod report;
mod settings;
mod sink;
mod source;
#[cfg(test)]
mod tests;
mod to_connect;

use connect_api::plugin::ConnectorPlugin;
use connector::MongoConnector;
pub use debezium::transforms::transformations;

/// Returns the source with the settings and records of MongoDB's own.
pub fn source() -> ConnectorPlugin {
    ConnectorPlugin::source(
        "com.mongodb.kafka.connect.MongoSourceConnector",
        source::definition(),
        source::task,
    )
    .with_connector(|config| {
        Ok(MongoConnector::source(
            config,
            "connection.uri",
            source::task(config)?,
        ))
    })
}

/// Returns the source with the settings and records of Debezium.
pub fn debezium_source() -> ConnectorPlugin {
    ConnectorPlugin::source(
        "io.debezium.connector.mongodb.MongoDbConnector",
        debezium::definition(),
        debezium::task,
    )
    .with_connector(|config| {
        Ok(MongoConnector::source(
            config,
            "mongodb.connection.string",
            debezium::task(config)?,
        ))
    })
}

/// Returns the sink.
pub fn sink() -> ConnectorPlugin {
    ConnectorPlugin::sink(
        "com.mongodb.kafka.connect.MongoSinkConnector",
        sink::definition(),
        sink::Task::new,
    )
    .with_connector(|config| {
        Ok(MongoConnector::sink(
            config,
            sink::Task::new(config)?.client,
        ))
    })
}
