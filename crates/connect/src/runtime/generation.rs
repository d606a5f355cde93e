//! Adds the old defaults of a connector to its settings. All other code knows only today's defaults.
//!
//! The first task stores the generation of its defaults beside the connector's offsets. The values
//! are not written into the stored configuration, because a file or a script that sends the same
//! configuration again would remove them.

use super::{clients::group, context::WorkerContext, losses::Losses};
use crate::{
    Result,
    config_def::Settings,
    plugins::lookup,
    settings::old_defaults::{self, CURRENT, Generation, OLDEST},
};
use client::Admin;
use connect_api::plugin::Kind;
use std::time::Duration;
use tokio::time::timeout;

const STORE_TIMEOUT: Duration = Duration::from_secs(10);

impl WorkerContext {
    /// Returns the old defaults for a task that starts. The first one fixes the generation.
    pub(super) async fn settle_defaults(
        &self,
        name: &str,
        settings: &Settings,
    ) -> Result<Settings> {
        let generation = if self.stores_generations() {
            Some(settle_generation(self, name, settings).await?)
        } else {
            None
        };

        let kept = old_defaults::kept(generation, settings);
        for (key, value) in &kept {
            tracing::info!(
                connector = name,
                "the connector keeps the old default {key}={value}; a value in its settings \
                 replaces that"
            );
        }
        Ok(kept)
    }

    /// Adds the old defaults for a check, which must see the same systems as the tasks. It stores
    /// nothing.
    pub(crate) async fn with_kept_defaults(&self, mut settings: Settings) -> Result<Settings> {
        let stored = match settings.get("name") {
            Some(name) if old_defaults::depends_on_age(&settings) => {
                Losses::new(&*self.offsets, name).generation().await?
            }
            _ => None,
        };

        let generation = self.stores_generations().then(|| stored.unwrap_or(CURRENT));
        settings.extend(old_defaults::kept(generation, &settings));
        Ok(settings)
    }

    fn stores_generations(&self) -> bool {
        let file = self.config.optional_string("offset.storage.file.filename");
        self.defaults.is_distributed || file.is_some()
    }
}

async fn settle_generation(
    shared: &WorkerContext,
    name: &str,
    settings: &Settings,
) -> Result<Generation> {
    let store = Losses::new(&*shared.offsets, name);
    if let Some(stored) = store.generation().await? {
        return Ok(stored);
    }

    let is_old =
        old_defaults::depends_on_age(settings) && has_offsets(shared, name, settings).await?;
    // These can be the offsets of another new task, which has stored the generation before them.
    if is_old && let Some(stored) = store.generation().await? {
        return Ok(stored);
    }

    let generation = if is_old { OLDEST } else { CURRENT };
    // A task can work while its store is full. The next start tries again.
    if let Ok(Err(error)) = timeout(STORE_TIMEOUT, store.store_generation(generation)).await {
        let error = error.trace();
        tracing::warn!(
            connector = name,
            error,
            "cannot store the release of the defaults"
        );
    }
    Ok(generation)
}

async fn has_offsets(shared: &WorkerContext, name: &str, settings: &Settings) -> Result<bool> {
    if lookup::connector(&shared.catalogue, settings)?.kind() == Kind::Source {
        // The read waits for open transactions, which an earlier task can have left.
        return match timeout(STORE_TIMEOUT, shared.offsets.read(name)).await {
            Ok(offsets) => Ok(!offsets?.0.is_empty()),
            Err(_) => Ok(true),
        };
    }

    let (cluster, own) = shared.clients.consumer_config(name, settings).await?;
    let group = own
        .group_id
        .clone()
        .unwrap_or_else(|| group(name, settings));
    let committed = Admin::new(&cluster).group_offsets(&group).await;
    // The consumer reports why the group cannot be read.
    Ok(!committed.is_ok_and(|offsets| offsets.is_empty()))
}
