//! Lines of a file to a topic, and records of a topic to a file.
//!
//! Names, settings and positions are those of Kafka's `FileStreamSource` and `FileStreamSink`.
mod cursor;
mod lines;
mod sink;
mod source;

use base::text::Charset;
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef,
        Importance::{High, Low},
        Policy, Settings, keys,
    },
    connector::{Connector, Finding, Step},
    plugin::ConnectorPlugin,
    resources,
};
use std::path::Path;

/// Returns `FileStreamSourceConnector`, which sends the lines of a file and follows it as it grows.
pub fn source() -> ConnectorPlugin {
    let definition = ConfigDef::of(vec![
        keys::optional(
            "file",
            "File to read. Without it, the standard input is read.",
        )
        .importance(High),
        keys::required("topic", "Topic for the lines."),
        keys::text("file.encoding", "UTF-8", Charset::DOC).importance(Low),
        keys::int("batch.size", 2000, "Maximum number of lines in one batch.")
            .at_least(1)
            .importance(Low),
        keys::long(
            "last.line.delay.ms",
            -1,
            "Editors often leave the last line without an end. It is sent when the file has not \
             changed for this time. -1 waits for its end, as Kafka does, because the writer of a \
             log can pause within a line.",
        )
        .importance(Low),
    ])
    .with_policy(Policy::new());
    ConnectorPlugin::source(
        "org.apache.kafka.connect.file.FileStreamSourceConnector",
        definition,
        |config| require_file(config).and_then(|()| source::Task::new(config)),
    )
    .with_connector(|config| {
        require_file(config)?;
        source::charset(config)?;
        Ok(source::Connector(config.settings().clone()))
    })
}

/// Returns `FileStreamSinkConnector`, which appends records to a file, one a line.
pub fn sink() -> ConnectorPlugin {
    let definition = ConfigDef::new()
        .define(
            keys::optional(
                "file",
                "File to append to. Without it, records go to the standard output.",
            )
            .importance(High),
        )
        .with_policy(Policy::new());
    ConnectorPlugin::sink(
        "org.apache.kafka.connect.file.FileStreamSinkConnector",
        definition,
        |config| require_file(config).map(|()| sink::Task::new(config)),
    )
    .with_connector(|config| {
        require_file(config).map(|()| SinkConnector(config.settings().clone()))
    })
}

struct SinkConnector(Settings);

impl Connector for SinkConnector {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move { Ok(vec![self.0.clone(); max_tasks]) })
    }

    /// A task creates its file, but no folder.
    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        let problem = self.0.get("file").and_then(|name| {
            let path = Path::new(name);
            if path.is_dir() {
                return Some(format!("{name} is a folder; name a file in it"));
            }
            let folder = path
                .parent()
                .filter(|it| !it.as_os_str().is_empty() && !it.is_dir())?;
            Some(format!(
                "the worker has no folder {}; create it first",
                folder.display()
            ))
        });
        let finding = problem.map(|problem| Finding::new("file", problem));
        Box::pin(async move { finding.into_iter().collect() })
    }
}

fn require_file(config: &Config) -> Result<()> {
    let file = config
        .optional_string("file")
        .filter(|file| !file.is_empty());
    file.map_or_else(
        || resources::require_feature("stdio"),
        resources::require_path,
    )
}
