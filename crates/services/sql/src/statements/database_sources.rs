//! Follows the tables of database sources, and rebuilds the views that a migration has outdated.

use super::{
    commit::commit,
    editor::Editor,
    scope::Client,
    script::in_session,
    source_flush::{is_being_replaced, is_outdated, table_versions},
};
use crate::{
    adhoc::queries::AdHocQueries,
    catalog::relation::{Relation, RelationId},
    connectors::source_state::Rebuild,
    engine::Session,
    rights::access::Access,
};
use query::Result;
use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(250);
/// A rebuild that has failed is tried again after this time, or after the next migration.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Runs on every server until that ends. Of their commands, the first one counts.
pub(crate) async fn follow_sources(adhoc: Weak<AdHocQueries>) {
    let mut failures = BTreeSet::new();
    loop {
        sleep(INTERVAL).await;
        let Some(adhoc) = adhoc.upgrade() else {
            return;
        };
        let sources = Vec::from_iter(adhoc.engine.current().objects().database_sources().cloned());
        if sources.is_empty() || !adhoc.connectors.is_active() {
            continue;
        }

        for source in sources {
            match Box::pin(adhoc.connectors.follow_source(source.id)).await {
                Err(error) if failures.insert(source.id) => tracing::warn!(
                    "cannot follow the tables of the source {}: {error}",
                    source.name
                ),
                Err(_) => {}
                Ok(_) => drop(failures.remove(&source.id)),
            }
        }
        start_rebuilds(&adhoc);
    }
}

fn start_rebuilds(adhoc: &Arc<AdHocQueries>) {
    let engine = adhoc.engine.current();
    let objects = engine.objects();
    let mut rebuilds = adhoc.connectors.sources.rebuilds.lock();
    rebuilds.retain(
        |id, rebuild| match (&rebuild.outcome, objects.relations.get(id)) {
            (None, _) => true,
            (Some((ended, Err(_))), Some(view)) => {
                ended.elapsed() < RETRY_INTERVAL
                    && is_outdated(objects, view)
                    && rebuild.tables == table_versions(objects, view)
            }
            _ => false,
        },
    );

    // Members of families come last and one by one, so that each finds its relatives' replacements.
    let is_member = |view: &Relation| view.families().next().is_some();
    let mut waiting: Vec<_> = objects
        .running_views()
        .filter(|it| is_outdated(objects, it) && !is_being_replaced(objects, it))
        .collect();
    waiting.sort_by_key(|it| is_member(it));
    let mut is_defining = waiting
        .iter()
        .filter_map(|view| rebuilds.get(&view.id))
        .any(|it| it.outcome.is_none());

    for view in waiting {
        let may_start = !(is_defining && is_member(view));
        if may_start && !rebuilds.contains_key(&view.id) {
            is_defining = true;
            rebuilds.insert(
                view.id,
                Rebuild {
                    tables: table_versions(objects, view),
                    outcome: None,
                },
            );
            tokio::spawn(Box::pin(rebuild(Arc::clone(adhoc), Arc::clone(view))));
        }
    }
}

/// The view keeps its owner and its inputs, and runs only while that owner may read them.
async fn rebuild(adhoc: Arc<AdHocQueries>, view: Arc<Relation>) {
    let id = view.id;
    let access = Access::unrestricted(&adhoc.engine);
    let outcome = in_session(&adhoc, &access, &Session::default(), move |it| {
        replace(&it.client, id)
    })
    .await;

    match &outcome {
        Ok(_) => tracing::info!("{} was rebuilt after a migration", view.full_name()),
        Err(error) => tracing::warn!(
            "{} is not rebuilt after a migration: {error}",
            view.full_name()
        ),
    }
    if let Some(rebuild) = adhoc.connectors.sources.rebuilds.lock().get_mut(&id) {
        rebuild.outcome = Some((Instant::now(), outcome.map(drop)));
    }
}

fn replace(client: &Client, id: RelationId) -> Result<()> {
    let scope = client.scope(&[])?;
    let Some(view) = scope.objects().relations.get(&id) else {
        return Ok(());
    };

    let mut editor = Editor::new(&scope)?;
    editor.bind_again(Relation::clone(view))?;
    commit(client, vec![editor.finish("")?])
}
