//! A sink and a source for HTTP services, with the settings of Confluent's and Aiven's connectors.
//!
//! A sink's task sends one request at a time, so the records of a partition arrive in order. They
//! can arrive twice. Each request has the headers `Kafka-Topic`, `Kafka-Partition` and
//! `Kafka-Offset`, by which a service can recognise that.

mod aiven;
mod body;
mod login;
mod reporter;
mod settings;
mod sink;
mod source;
mod target;

use connect_api::plugin::ConnectorPlugin;

/// Returns `HttpSinkConnector`, which sends records in HTTP requests.
pub fn sink() -> ConnectorPlugin {
    ConnectorPlugin::sink(
        "io.confluent.connect.http.HttpSinkConnector",
        settings::definition(),
        sink::Task::new,
    )
    .with_connector(sink::Task::new)
}

/// Returns `HttpSourceConnector`, which polls a service for pages of JSON.
pub fn source() -> ConnectorPlugin {
    ConnectorPlugin::source(
        "io.confluent.connect.http.HttpSourceConnector",
        source::definition(),
        source::Task::new,
    )
    .with_connector(source::Task::new)
}

/// Returns the sink with the class name and settings of Aiven's connector.
pub fn aiven_sink() -> ConnectorPlugin {
    ConnectorPlugin::sink(
        "io.aiven.kafka.connect.http.HttpSinkConnector",
        aiven::definition(),
        aiven::task,
    )
    .with_connector(aiven::task)
}
