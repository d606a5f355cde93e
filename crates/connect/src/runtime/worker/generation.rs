//! Finds out which release's defaults a connector has.
//!
//! The first task stores that beside the connector's offsets. So the configuration stays as it was
//! written, and a connector that a file creates at each start keeps its defaults too.

use crate::{
    Result,
    config_def::Settings,
    plugins::lookup,
    runtime::{clients::group, context::WorkerContext, losses::Losses},
    settings::defaults::{self, Generation, UNKNOWN},
};
use client::Admin;
use connect_api::plugin::Kind;
use std::time::Duration;
use tokio::time::timeout;

const STORE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn find(
    shared: &WorkerContext,
    name: &str,
    settings: &Settings,
) -> Result<Generation> {
    let store = Losses::new(&*shared.offsets, name);
    if let Some(stored) = store.generation().await? {
        return Ok(stored);
    }

    let age_matters = !defaults::kept(UNKNOWN, settings).is_empty()
        || !defaults::doubts(UNKNOWN, settings, shared.config.settings()).is_empty();
    let is_old = age_matters && has_offsets(shared, name, settings).await?;
    // These can be the offsets of another new task, which has stored the generation before them.
    if is_old && let Some(stored) = store.generation().await? {
        return Ok(stored);
    }

    let generation = if is_old {
        UNKNOWN
    } else {
        shared.newest_generation()
    };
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
