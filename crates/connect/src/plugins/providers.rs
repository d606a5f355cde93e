//! Configuration providers: values such as `${file:/run/secrets/db.properties:password}` that are
//! looked up when a connector starts, so that its configuration has no secrets (KIP-297, KIP-421).
//!
//! There are those of Kafka: `FileConfigProvider` reads a key of a `.properties` file,
//! `DirectoryConfigProvider` a whole file of a folder, and `EnvVarConfigProvider` an environment
//! variable.
#[cfg(test)]
mod tests;

use crate::{
    Error, Result,
    config_def::{Settings, nearest, with_prefix},
    plugins::lookup::list,
};
use base::CollectOrdered;
use client::{Properties, TopicPattern};
use connect_api::{
    managed,
    resources::{self, Resource},
    table_sink,
};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};
use table::manifest::is_of_service;

const CAPTURE_CLASSES: [&str; 2] = [
    "io.debezium.connector.postgresql.PostgresConnector",
    "io.debezium.connector.mysql.MySqlConnector",
];

/// The providers of a worker.
#[derive(Clone, Debug, Default)]
pub(crate) struct Providers {
    by_name: BTreeMap<String, Provider>,
    /// Stands in for a missing `env` in SQL's sources and sinks.
    sql_variables: Option<Provider>,
}

#[derive(Clone, Debug)]
enum Provider {
    /// Each with the folders and files that it may read. An empty list allows all.
    File(Vec<PathBuf>),
    Directory(Vec<PathBuf>),
    /// With the pattern of the names that it may read.
    Environment(Option<TopicPattern>),
    SqlVariables(TopicPattern),
}

const CLASSES: [&str; 3] = [
    "FileConfigProvider",
    "DirectoryConfigProvider",
    "EnvVarConfigProvider",
];

/// Returns `settings` with their references to the config providers of a worker resolved. It can
/// read files.
pub fn resolve_references(worker: &Settings, settings: &Settings) -> Result<Settings> {
    Providers::new(worker)?.resolve(settings)
}

impl Providers {
    /// Reads `config.providers` and what belongs to it from the worker's settings.
    pub(crate) fn new(worker: &Settings) -> Result<Self> {
        let mut providers = BTreeMap::new();
        for name in &list(worker, "config.providers") {
            let own = with_prefix(worker, &format!("config.providers.{name}."));
            let class = own.get("class").ok_or_else(|| {
                Error::new(format!(
                    "the configuration provider {name} needs config.providers.{name}.class"
                ))
            })?;
            let paths = || {
                let list = own.get("param.allowed.paths").map_or("", String::as_str);
                list.split(',')
                    .map(str::trim)
                    .filter(|path| !path.is_empty())
                    .map(PathBuf::from)
                    .collect()
            };

            let provider = match class.rsplit('.').next().unwrap_or(class) {
                "FileConfigProvider" => Provider::File(paths()),
                "DirectoryConfigProvider" => Provider::Directory(paths()),
                "EnvVarConfigProvider" => {
                    let pattern = own
                        .get("param.allowlist.pattern")
                        .map(|pattern| TopicPattern::new(pattern));
                    Provider::Environment(pattern.transpose()?)
                }
                other => {
                    let advice = match nearest(other, CLASSES) {
                        Some(meant) => format!("did you mean {meant}?"),
                        None => format!("available are: {}", CLASSES.join(", ")),
                    };
                    return Err(Error::new(format!(
                        "there is no configuration provider {class}, {advice}"
                    )));
                }
            };
            providers.insert(name.clone(), provider);
        }

        let pattern = worker
            .get("mainstem.sql.secret.variables")
            .filter(|it| !it.is_empty());
        let pattern = pattern.map(|it| TopicPattern::new(it)).transpose()?;
        Ok(Self {
            by_name: providers,
            sql_variables: pattern.map(Provider::SqlVariables),
        })
    }

    /// Looks up all references in the values. Text in braces that names no provider stays as it is.
    /// It reads files, so call it where it may block.
    pub(crate) fn resolve(&self, settings: &Settings) -> Result<Settings> {
        let is_managed = is_like_a_statement(settings);
        let resolved = settings.iter().map(|(key, value)| {
            let value = self.resolve_value(value, is_managed);
            let value = value.map_err(|error| {
                Error::new(format!("cannot look up the value of {key}: {error}"))
            })?;
            Ok((key.clone(), value))
        });
        resolved.try_collect_map()
    }

    fn find(&self, name: &str, is_managed: bool) -> Option<&Provider> {
        let fallback = self
            .sql_variables
            .as_ref()
            .filter(|_| is_managed && name == "env");
        self.by_name.get(name).or(fallback)
    }

    fn resolve_value(&self, value: &str, is_managed: bool) -> Result<String> {
        let mut done = String::new();
        let mut rest = value;
        while let Some((before, after)) = rest.split_once("${") {
            done.push_str(before);
            let found = after.split_once('}').and_then(|(reference, behind)| {
                let (name, key) = reference.split_once(':')?;
                Some((self.find(name, is_managed)?, reference, key, behind))
            });
            match found {
                Some((provider, reference, key, behind)) => {
                    resources::require(Resource::Secret(reference.to_owned()))?;
                    done.push_str(&provider.look_up(key)?);
                    rest = behind;
                }
                None => {
                    done.push_str("${");
                    rest = after;
                }
            }
        }
        Ok(done + rest)
    }
}

impl Provider {
    /// Returns the value of `path:key`, or of `key` alone.
    fn look_up(&self, reference: &str) -> Result<String> {
        let (path, key) = reference.rsplit_once(':').unwrap_or(("", reference));
        match self {
            Self::Environment(allowed) => {
                if let Some(allowed) = allowed
                    && !allowed.is_match(key)?
                {
                    return Err(Error::new(format!(
                        "`allowlist.pattern` does not allow the variable {key}"
                    )));
                }
                std::env::var(key).map_err(|_| Error::new(format!("the variable {key} is not set in the server's environment; set it where the \
                         Connect worker starts, and restart that")))
            }
            Self::SqlVariables(allowed) if allowed.is_match(key)? => {
                Self::Environment(None).look_up(key)
            }
            Self::SqlVariables(_) => Err(Error::new(format!(
                "the worker's `mainstem.sql.secret.variables` does not allow the variable {key}; \
                 `mainstem dev` allows names that end in _URL"
            ))),
            Self::File(allowed) => {
                let path = allowed_path(Path::new(path), allowed)?;
                let properties = Properties::read(&read(&path)?);
                let properties = properties
                    .map_err(|error| Error::new(format!("{}: {error}", path.display())))?;
                let value = properties.get(key).map(str::to_owned);
                value.ok_or_else(|| Error::new(format!("{} has no key {key}", path.display())))
            }
            Self::Directory(allowed) => {
                let is_name = Path::new(key).components().count() == 1 && !key.starts_with('.');
                if !is_name {
                    return Err(Error::new(format!("{key} is not the name of a file")));
                }
                let path = allowed_path(Path::new(path), allowed)?.join(key);
                let text = String::from_utf8(read(&path)?);
                text.map_err(|_| Error::new(format!("{} is not a text", path.display())))
            }
        }
    }
}

/// Whether these are settings that `CREATE SOURCE` or `CREATE SINK` can have made. SQL sends them
/// with its caller's login, so the mark alone proves nothing. Such a connector moves only rows,
/// and has nothing that could put a variable into a record.
fn is_like_a_statement(settings: &Settings) -> bool {
    let setting = |key: &str| settings.get(key).map_or("", String::as_str);
    let class = setting("connector.class");
    let is_source = CAPTURE_CLASSES.contains(&class) && !setting("mainstem.source.name").is_empty();
    let is_sink = class.ends_with("SinkConnector")
        && (is_of_service(setting(table_sink::MANIFEST))
            || settings.contains_key(table_sink::EVENT_TARGET));
    let changes_records = [
        "transforms",
        "predicates",
        "errors.deadletterqueue.topic.name",
    ]
    .iter()
    .any(|key| !setting(key).is_empty());

    settings.contains_key(managed::ID) && (is_source || is_sink) && !changes_records
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|error| Error::new(format!("cannot read {}: {error}", path.display())))
}

/// Returns the real path, if it is one of the allowed ones or below one.
fn allowed_path(path: &Path, allowed: &[PathBuf]) -> Result<PathBuf> {
    let real = fs::canonicalize(path)
        .map_err(|error| Error::new(format!("cannot read {}: {error}", path.display())))?;
    let is_allowed =
        |folder: &PathBuf| fs::canonicalize(folder).is_ok_and(|folder| real.starts_with(folder));
    if allowed.is_empty() || allowed.iter().any(is_allowed) {
        Ok(real)
    } else {
        Err(Error::new(format!(
            "`allowed.paths` does not have {}",
            path.display()
        )))
    }
}
