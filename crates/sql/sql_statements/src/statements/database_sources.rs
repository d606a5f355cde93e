//! Follows the tables of database sources, and starts the rebuilds that the catalog then needs.

use super::outdated_views::start_rebuilds;
use crate::adhoc::runner::QueryRunner;
use std::{collections::BTreeSet, sync::Weak, time::Duration};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(250);

/// Runs on every server until that ends. Of their commands, the first one counts.
pub async fn follow_sources(runner: Weak<QueryRunner>) {
    let mut failures = BTreeSet::new();
    // The offset of the last catalog in which no view needed a rebuild.
    let mut settled_at = None;
    loop {
        sleep(INTERVAL).await;
        let Some(runner) = runner.upgrade() else {
            return;
        };
        let engine = &runner.service().engine;
        let connectors = &runner.relations().connectors;

        let sources = Vec::from_iter(engine.current().objects().database_sources().cloned());
        if !connectors.is_active() {
            continue;
        }

        for source in sources {
            match Box::pin(connectors.follow_source(source.id)).await {
                Err(error) if failures.insert(source.id) => tracing::warn!(
                    "cannot follow the tables of the source {}: {error}",
                    source.name
                ),
                Err(_) => {}
                Ok(_) => drop(failures.remove(&source.id)),
            }
        }

        let offset = Some(engine.current().next_offset());
        if offset != settled_at {
            start_rebuilds(&runner);
            settled_at = offset.filter(|_| connectors.sources.rebuilds.lock().is_empty());
        }
    }
}
