//! Rebuilds the views that a migration, or the edit of a view below them, has outdated.

use super::{
    commit::commit_below_readers,
    editor::Editor,
    scope::Client,
    script::in_session,
    source_flush::{is_being_replaced, is_outdated, needs_rebuild, table_versions},
};
use crate::adhoc::runner::QueryRunner;
use query::Result;
use sql_catalog::{
    catalog::relation::{Relation, RelationId},
    engine::Session,
};
use sql_relations::connectors::source_state::Rebuild;
use sql_runtime::rights::access::Access;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// A rebuild that has failed is tried again after this time, or after the next migration.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The same for a view that goes on with narrower columns meanwhile, usually to keep its history.
const WIDENING_INTERVAL: Duration = Duration::from_secs(3600);

pub(super) fn start_rebuilds(runner: &Arc<QueryRunner>) {
    let engine = runner.service().engine.current();
    let objects = engine.objects();
    let mut rebuilds = runner.relations().connectors.sources.rebuilds.lock();
    rebuilds.retain(
        |id, rebuild| match (&rebuild.outcome, objects.relations.get(id)) {
            (None, _) => true,
            (Some((ended, Err(_))), Some(view)) => {
                let interval = if is_outdated(objects, view) {
                    RETRY_INTERVAL
                } else {
                    WIDENING_INTERVAL
                };
                ended.elapsed() < interval
                    && needs_rebuild(objects, view)
                    && rebuild.tables == table_versions(objects, view)
            }
            _ => false,
        },
    );

    // Members of families come last and one by one, so that each finds its relatives' replacements.
    let is_member = |view: &Relation| view.families().next().is_some();
    let mut waiting: Vec<_> = objects
        .running_views()
        .filter(|it| needs_rebuild(objects, it) && !is_being_replaced(objects, it))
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
            tokio::spawn(Box::pin(rebuild(Arc::clone(runner), Arc::clone(view))));
        }
    }
}

/// The view keeps its owner and its inputs, and runs only while that owner may read them.
async fn rebuild(runner: Arc<QueryRunner>, view: Arc<Relation>) {
    let id = view.id;
    let access = Access::unrestricted(&runner.service().engine);
    let outcome = in_session(&runner, &access, &Session::default(), move |it| {
        replace(&it.client, id)
    })
    .await;

    match &outcome {
        Ok(_) => tracing::info!("{} was rebuilt for its changed input", view.full_name()),
        Err(error) => tracing::warn!(
            "{} is not rebuilt for its changed input: {error}",
            view.full_name()
        ),
    }
    if let Some(rebuild) = runner
        .relations()
        .connectors
        .sources
        .rebuilds
        .lock()
        .get_mut(&id)
    {
        rebuild.outcome = Some((Instant::now(), outcome.map(drop)));
    }
}

fn replace(client: &Client, id: RelationId) -> Result<()> {
    let scope = client.scope(&[])?;
    let objects = scope.objects();
    // Another server, or the owner, may have been faster.
    let Some(view) = objects
        .relations
        .get(&id)
        .filter(|it| needs_rebuild(objects, it) && !is_being_replaced(objects, it))
    else {
        return Ok(());
    };

    let mut editor = Editor::new(&scope)?;
    editor.bind_again(
        objects
            .reattached(view)
            .unwrap_or_else(|| Relation::clone(view)),
    )?;
    commit_below_readers(client, vec![editor.finish("")?]).map(drop)
}
