//! Lines of a file to a topic, and records of a topic to a file.
//!
//! Names, settings and positions are those of Kafka's `FileStreamSource` and `FileStreamSink`.
mod cursor;
mod lines;
mod sink;
mod source;

use connect_api::{
    config_def::{
        ConfigDef,
        Importance::{High, Low},
        Key, Policy, Type,
    },
    plugin::ConnectorPlugin,
};

/// Returns `FileStreamSourceConnector`, which sends the lines of a file and follows it as it grows.
pub fn source() -> ConnectorPlugin {
    let definition = ConfigDef::new()
        .define(
            Key::new("file", Type::String)
                .optional()
                .importance(High)
                .doc("File to read. Without it, the standard input is read."),
        )
        .define(Key::new("topic", Type::String).importance(High).non_empty().doc("Topic for the lines."))
        .define(
            Key::new("batch.size", Type::Int)
                .default("2000")
                .at_least(1)
                .importance(Low)
                .doc("Maximum number of lines in one batch."),
        )
        .define(Key::new("last.line.delay.ms", Type::Long).default("-1").importance(Low).doc(
            "Editors often leave the last line without an end. It is sent when the file has not changed for this time. -1 waits for its end, as Kafka does, because the writer of a log can pause within a line.",
        )).with_policy(Policy::new());
    ConnectorPlugin::source("org.apache.kafka.connect.file.FileStreamSourceConnector", definition, |config| {
        Ok(source::Task::new(config))
    })
    .with_connector(|config| Ok(source::Connector(config.settings().clone())))
}

/// Returns `FileStreamSinkConnector`, which appends records to a file, one a line.
pub fn sink() -> ConnectorPlugin {
    let definition = ConfigDef::new()
        .define(
            Key::new("file", Type::String)
                .optional()
                .importance(High)
                .doc("File to append to. Without it, records go to the standard output."),
        )
        .with_policy(Policy::new());
    ConnectorPlugin::sink("org.apache.kafka.connect.file.FileStreamSinkConnector", definition, |config| {
        Ok(sink::Task::new(config))
    })
}
