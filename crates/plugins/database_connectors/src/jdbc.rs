//! Databases: `JdbcSourceConnector` copies rows into topics, `JdbcSinkConnector` copies records
//! into tables.
//!
//! Names of classes, settings, source offsets and types in records are those of Confluent's JDBC
//! connector, so that its configurations and offset topics go on here. The databases are
//! PostgreSQL, MySQL, MariaDB and SQLite.
//!
//! Two things are different on purpose. The source misses no row that commits late; see the module
//! `gate`. The sink takes JSON without a schema where the table exists.
//!
//! What must be right is decided without a database: which statement runs (`select`, `write`),
//! which rows are safe to read (`gate`), what a record does to which row (`plan`), and where a
//! source resumes (`position`). Connections and values are in the module `database`.

mod absent;
mod change_event;
mod evolution;
mod gate;
mod group;
mod plan;
mod position;
mod select;
mod settings;
mod sink;
mod source;
mod statements;
mod stored_row;
mod target;
mod transactions;
mod witness;
mod write;

use connect_api::plugin::ConnectorPlugin;
use settings::Vendor;

/// Returns the source and the sink.
pub fn plugins() -> [ConnectorPlugin; 2] {
    let source = ConnectorPlugin::source(
        "io.confluent.connect.jdbc.JdbcSourceConnector",
        settings::source_definition(),
        source::Task::new,
    );
    [
        source.with_connector(source::SourceConnector::new),
        sink("io.confluent.connect", Vendor::Confluent),
    ]
}

/// Returns the sink under the class names of Debezium and Aiven, with their settings.
pub fn other_sinks() -> [ConnectorPlugin; 2] {
    [
        sink("io.debezium.connector", Vendor::Debezium),
        sink("io.aiven.connect", Vendor::Aiven),
    ]
}

fn sink(package: &str, vendor: Vendor) -> ConnectorPlugin {
    let class = format!("{package}.jdbc.JdbcSinkConnector");
    ConnectorPlugin::sink(class, vendor.definition(), move |config| {
        sink::Task::new(config, vendor)
    })
    .with_connector(move |config| sink::SinkConnector::new(config, vendor))
}
