//! Keeps a sink of SQL at its file or folder when the worker starts in another directory.
//!
//! The worker records what a relative path has meant. It goes on there if the target exists only
//! there. Otherwise the path counts as it is written, so that a project can be moved or copied.

use super::{
    context::WorkerContext,
    losses::{Losses, RecordedPath},
};
use crate::{Error, Result, config_def::Settings};
use connect_api::managed;
use std::path::{Path, absolute};

/// The settings that can name a local target, each with what comes before the path.
const PATH_SETTINGS: [(&str, &str); 6] = [
    ("connection.url", "sqlite:"),
    ("connection.url", "jdbc:sqlite:"),
    ("iceberg.catalog.uri", "sqlite:"),
    ("iceberg.catalog.uri", "jdbc:sqlite:"),
    ("iceberg.catalog.warehouse", ""),
    ("store.url", ""),
];

#[derive(Default)]
pub(crate) struct TargetPaths {
    /// The settings that must name a recorded path.
    pub overrides: Settings,
    pub warnings: Vec<String>,
    /// What is not recorded yet, by the key of its setting.
    new: Vec<(&'static str, RecordedPath)>,
}

impl TargetPaths {
    pub(crate) async fn find(shared: &WorkerContext, settings: &Settings) -> Result<Self> {
        let mut found = Self::default();
        let (Some(name), Some(id)) = (settings.get("name"), settings.get(managed::ID)) else {
            return Ok(found);
        };

        for (key, scheme) in PATH_SETTINGS {
            let Some((start, path, end)) = settings.get(key).and_then(|it| split(it, scheme))
            else {
                continue;
            };
            let present = absolute(path)
                .map_err(|error| Error::new(format!("cannot resolve {path}")).because(error))?;
            let present = RecordedPath {
                origin: format!("{id} {path}"),
                absolute: present.to_string_lossy().into_owned(),
            };

            let recorded = Losses::new(&*shared.offsets, name).path(key).await?;
            match recorded.filter(|it| it.origin == present.origin) {
                Some(earlier) if earlier.absolute == present.absolute => {}
                Some(earlier) if Path::new(&earlier.absolute).exists() => {
                    if Path::new(path).exists() {
                        found.warnings.push(format!(
                            "it writes {}, and no longer {}; start the worker in its earlier \
                             directory, or remove one of both and restart the connector",
                            present.absolute, earlier.absolute
                        ));
                    } else {
                        let value = format!("{start}{}{end}", earlier.absolute);
                        found.overrides.insert(key.to_owned(), value);
                    }
                }
                _ => found.new.push((key, present)),
            }
        }
        Ok(found)
    }

    pub(crate) async fn record(&self, shared: &WorkerContext, connector: &str) -> Result<()> {
        for (key, path) in &self.new {
            Losses::new(&*shared.offsets, connector)
                .store_path(key, path)
                .await?;
        }
        Ok(())
    }
}

/// Returns what comes before a relative path, that path, and the parameters after it.
fn split<'a>(value: &'a str, scheme: &str) -> Option<(&'a str, &'a str, &'a str)> {
    let rest = value.strip_prefix(scheme)?;
    let rest = rest.strip_prefix("file:").unwrap_or(rest);
    let length = rest.find('?').filter(|_| !scheme.is_empty());
    let (path, end) = rest.split_at(length.unwrap_or(rest.len()));

    let is_relative = !path.is_empty() && !path.contains(':') && !Path::new(path).has_root();
    is_relative.then_some((&value[..value.len() - rest.len()], path, end))
}
