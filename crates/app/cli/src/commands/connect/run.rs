//! `mainstem connect run`: runs a worker. This module also reads the files that describe
//! connectors.
use super::state_folder;
use crate::{
    commands::roles,
    failure::{Exit, Failure},
};
use base::{CollectOrdered, text::Charset};
use clap::Args;
use config::Properties;
use serde_json::{Map, Value};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Run a Kafka Connect worker.
///
/// Connectors come from files, and from the REST API. Without `group.id` and
/// `offset.storage.file.filename`, the worker keeps its offsets and the connectors of the REST API
/// below `mainstem/connect` in $XDG_DATA_HOME or ~/.local/share.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem connect run                        # for a cluster at localhost:9092
  mainstem connect run worker.properties file-source.json
  mainstem connect run --override bootstrap.servers=kafka:9092 source.json")]
pub(crate) struct Arguments {
    /// File with the worker's settings, such as Kafka's connect-standalone.properties, and files
    /// with connectors, as JSON or in the form of `.properties`.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Setting of the worker that wins over the file. Repeatable.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = crate::text::key_value)]
    overrides: Vec<(String, String)>,
    /// Fail if the settings have no `group.id`, as Kafka's connect-distributed does.
    #[arg(long, hide = true)]
    in_group: bool,
}

pub(super) fn run(arguments: Arguments) -> Result<(), Failure> {
    let mut files = arguments.files;
    let mut settings = match files.first().map(read).transpose()? {
        Some(Content::Properties(properties)) if !properties.contains_key("connector.class") => {
            files.remove(0);
            properties
        }
        _ => Properties::new(),
    };
    settings.extend(arguments.overrides);
    host::memory::Pool::declare_no_broker();
    roles::warn_of_variables("CONNECT_");

    if arguments.in_group && !settings.contains_key("group.id") {
        return Err(Failure::new(
            Exit::Usage,
            "a worker in a group needs the setting `group.id`",
        )
        .next_step("add it to the file, or start a worker by itself with connect-standalone"));
    }

    if settings.contains_key("group.id") && !files.is_empty() {
        return Err(Failure::new(
            Exit::Usage,
            "a worker with `group.id` takes no files with connectors, because its group has them",
        )
        .next_step("create them with `mainstem connect create`"));
    }

    let mut connectors = Vec::new();
    for file in &files {
        let (name, config) = read_connector(file)?;
        connectors.push((name, to_strings(config)?));
    }

    let written = node::connect::Settings::review(settings.clone())?;
    roles::warn(written.notices());
    roles::start_logging(None)?;
    let aborted = || {
        Failure::new(
            Exit::Other,
            "a second signal stopped the worker before all offsets were committed",
        )
    };
    roles::run(aborted, async move |node| {
        // Whoever has the port owns the folder that is named after it.
        let listener = written.bind()?;
        let names: Vec<&str> = connectors.iter().map(|(name, _)| name.as_str()).collect();
        Box::pin(state_folder::complete(&mut settings, &written, &names)).await?;

        let role = node::connect::start(&node::connect::Settings::review(settings)?, listener)?;
        let worker = role.worker().clone();
        let address = node.add(role);
        let scheme = worker.security().scheme();
        for (name, config) in connectors {
            let created = worker.put_or_forward(&name, config).await;
            created.map_err(|problem| {
                Failure::new(Exit::Usage, format!("connector {name}: {problem}"))
            })?;
        }
        node.ready().await?;
        Ok(format!("Kafka Connect is ready at {scheme}://{address}\n"))
    })
}

/// The content of a file with settings.
enum Content {
    Properties(Properties),
    Json(Value),
}

fn read(path: &PathBuf) -> Result<Content, Failure> {
    let failed = |error: &dyn std::fmt::Display| {
        Failure::new(
            Exit::Usage,
            format!("cannot read {}: {error}", path.display()),
        )
    };
    let bytes = fs::read(path).map_err(|error| failed(&error))?;

    // A properties file may have any bytes in its comments, so its own reader judges it.
    let (charset, mark_length) = Charset::UTF_8
        .for_input(&bytes)
        .map_err(|error| failed(&error))?;
    let text = charset.decode_part_lossy(&bytes[mark_length..]);
    if text.trim_start().starts_with(['{', '[']) {
        let json = base::text::decode(&bytes).map_err(|error| failed(&error))?;
        return serde_json::from_str(&json)
            .map(Content::Json)
            .map_err(|error| failed(&error));
    }

    if let Some(line) = before_json(&text) {
        return Err(failed(&format!("JSON has no comments; remove `{line}`")));
    }
    config::read_properties(&bytes)
        .map(Content::Properties)
        .map_err(|error| failed(&error))
}

/// Returns the first line of a text in which only comments, or a Markdown code fence, stand before
/// JSON.
fn before_json(text: &str) -> Option<String> {
    let is_comment = |line: &str| {
        ["#", "//", "/*", "*", "```"]
            .iter()
            .any(|start| line.starts_with(start))
    };
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let first = lines.clone().next().filter(|line| is_comment(line))?;
    lines
        .find(|line| !is_comment(line))
        .filter(|line| line.starts_with(['{', '[']))?;
    Some(first.chars().take(40).collect())
}

pub(super) fn read_json(path: &PathBuf) -> Result<Value, Failure> {
    match read(path)? {
        Content::Json(json) => Ok(json),
        Content::Properties(_) => Err(Failure::new(
            Exit::Usage,
            format!("{} is not JSON", path.display()),
        )),
    }
}

/// Reads a connector's name and settings. JSON has them as `{"name", "config"}`, as for the REST
/// API, or all in one.
pub(super) fn read_connector(path: &PathBuf) -> Result<(String, Map<String, Value>), Failure> {
    let mut settings = match read(path)? {
        Content::Properties(properties) if properties.is_empty() => {
            return Err(Failure::new(
                Exit::Usage,
                format!("{} has no settings", path.display()),
            ));
        }
        Content::Properties(properties) => properties
            .into_iter()
            .map(|(key, value)| (key, Value::String(value)))
            .collect(),
        Content::Json(Value::Object(mut object)) => match object.get_mut("config").map(Value::take)
        {
            Some(Value::Object(mut config)) => {
                if let Some(name) = object.remove("name") {
                    config.entry("name").or_insert(name);
                }
                config
            }
            _ => object,
        },
        Content::Json(_) => {
            return Err(Failure::new(
                Exit::Usage,
                format!("{} must have one JSON object", path.display()),
            ));
        }
    };

    let name = settings
        .get("name")
        .and_then(Value::as_str)
        .map(|name| name.trim().to_owned());
    let name = name.filter(|name| !name.is_empty()).or_else(|| stem(path));
    let name =
        name.ok_or_else(|| Failure::new(Exit::Usage, format!("{} has no `name`", path.display())))?;
    settings.insert("name".to_owned(), name.clone().into());
    Ok((name, settings))
}

/// A connector without a `name` is named after its file.
fn stem(path: &Path) -> Option<String> {
    path.file_stem()?.to_str().map(str::to_owned)
}

/// Numbers and booleans become strings, as in the REST API.
fn to_strings(config: Map<String, Value>) -> Result<Properties, Failure> {
    let text = |(key, value)| match value {
        Value::String(text) => Ok((key, text)),
        Value::Number(_) | Value::Bool(_) => Ok((key, value.to_string())),
        _ => Err(Failure::new(
            Exit::Usage,
            format!("the value of `{key}` must be a string"),
        )),
    };
    config.into_iter().map(text).try_collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connectors_are_read_in_all_forms() {
        let folder = tempfile::tempdir().unwrap();
        for (file, text) in [
            (
                "a.properties",
                "name=a\r\nconnector.class=FileStreamSource\r\ntasks.max=1",
            ),
            (
                "a.json",
                r#"{"name":"a","config":{"connector.class":"FileStreamSource","tasks.max":1}}"#,
            ),
            (
                "b.json",
                "\u{feff}{\"name\":\"a\",\"connector.class\":\"FileStreamSource\",\"tasks.max\":\"1\"}",
            ),
        ] {
            let path = folder.path().join(file);
            fs::write(&path, text).unwrap();
            let (name, config) = read_connector(&path).unwrap();
            let config = to_strings(config).unwrap();
            assert_eq!(
                (name.as_str(), config["tasks.max"].as_str(), config.len()),
                ("a", "1", 3),
                "{file}"
            );
        }
    }

    #[test]
    fn what_is_no_configuration_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.json");
        for (text, expected) in [
            ("", "has no settings"),
            ("# only a comment\n", "has no settings"),
            (
                "// my connector\n{\"name\":\"a\"}",
                "remove `// my connector`",
            ),
            ("```json\n{\"name\":\"a\"}\n```", "```json"),
        ] {
            fs::write(&path, text).unwrap();
            let error = read_connector(&path).unwrap_err().line();
            assert!(error.contains(expected), "{error}");
        }

        fs::write(&path, "# a comment\nname=a").unwrap();
        assert_eq!(read_connector(&path).unwrap().0, "a");
    }
}
