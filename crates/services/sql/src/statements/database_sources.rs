//! Waits for the tables of database sources, and rebuilds the views that a migration has outdated.

use super::{commit::commit, connectors, editor::Editor, scope::Client, script::in_session};
use crate::{
    adhoc::queries::AdHocQueries,
    catalog::{
        connectors::{ConnectorChange, ManagedConnector},
        objects::Objects,
        relation::{Relation, RelationId},
    },
    connectors::source_state::Rebuild,
    engine::Session,
    rights::access::Access,
};
use connect_api::managed::TableAction;
use query::Result;
use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};
use table::TableId;
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(250);
/// A rebuild that has failed is tried again after this time, or after the next migration.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Waits for the first snapshot of each new source, and names the tables that it cannot follow.
pub(super) fn await_created(client: &Client, changes: &[ConnectorChange]) -> Result<()> {
    for source in changes
        .iter()
        .filter_map(ConnectorChange::created)
        .filter(|it| it.is_source())
    {
        flush_source(client, source).inspect_err(|_| {
            client.warn(format!(
                "the source exists; SHOW SOURCE {} shows its progress",
                source.full_name()
            ));
        })?;

        let engine = client.adhoc.engine.current();
        for (view, table) in engine
            .objects()
            .stored_tables()
            .filter(|(it, _)| it.schema == source.schema)
        {
            let error = table.captured.iter().flat_map(|it| it.error.clone());
            for warning in error.chain(client.adhoc.connectors.table_warnings(source, view)) {
                client.warn(warning);
            }
        }
    }
    Ok(())
}

/// Waits until the worker has cleaned up after each dropped source. A slot that stays would fill the
/// database's disk, so the caller must know.
pub(super) fn await_dropped(
    client: &Client,
    before: &Objects,
    changes: &[ConnectorChange],
) -> Result<()> {
    let Client { adhoc, control, .. } = client;
    let dropped = changes
        .iter()
        .filter(|it| it.after.is_none())
        .flat_map(|it| &it.before);
    for source in dropped.filter(|it| it.is_source()) {
        let Some(journal) = control.wait(Box::pin(adhoc.connectors.await_removal(source)))?? else {
            continue;
        };

        if source.system.eq_ignore_ascii_case("postgres") {
            let name = table::source::slot_name(&source.schema, source.id);
            client.warn(format!(
                "PostgreSQL may still keep its log for the source; there, run: DROP PUBLICATION \
                 IF EXISTS {name}; SELECT pg_drop_replication_slot('{name}');"
            ));
        }
        let tables = before
            .relations
            .values()
            .filter(|it| it.schema == source.schema);
        for topic in tables
            .filter_map(|it| Some(&it.table_topics()?.rows))
            .chain([&journal])
        {
            control.wait(Box::pin(adhoc.stored.delete_topic(topic)))??;
        }
    }
    Ok(())
}

/// Waits until the tables behind a relation, or all, have what their databases have committed, and
/// until the views between have followed the migrations.
pub(super) fn flush(client: &Client, only: Option<&Relation>) -> Result<()> {
    let scope = client.scope(&[])?;
    let objects = scope.objects();
    let mut named = Vec::from_iter(only);
    for view in objects
        .relations
        .values()
        .filter(|_| only.is_none() && !objects.connectors.is_empty())
    {
        named.extend(scope.execution.may_see(view)?.then_some(&**view));
    }
    let views = objects.with_inputs(named);
    let schemas = BTreeSet::from_iter(views.values().map(|it| &it.schema));

    let mut outcome = Ok(());
    for source in objects.database_sources() {
        if schemas.contains(&source.schema)
            || only.is_none() && scope.execution.roles()?.owns(&source.privileges)
        {
            outcome = outcome.and(flush_source(client, source));
            client.control.check()?;
        }
        if outcome
            .as_ref()
            .is_err_and(|it| it.code() == query::SqlState::QUERY_CANCELED)
        {
            return outcome;
        }
    }

    while views.keys().any(|id| awaits_rebuild(client, *id)) {
        client.control.wait(sleep(INTERVAL / 5))?;
    }
    outcome
}

pub(crate) fn flush_source(client: &Client, source: &ManagedConnector) -> Result<()> {
    connectors::ask(client, source, TableAction::Flush, None)?;
    follow(client, source)
}

/// Lets the next statement see the tables of the last moment.
pub(super) fn follow(client: &Client, source: &ManagedConnector) -> Result<()> {
    client
        .control
        .wait(Box::pin(client.adhoc.connectors.follow_source(source.id)))?
        .map(drop)
}

fn awaits_rebuild(client: &Client, id: RelationId) -> bool {
    let engine = client.adhoc.engine.current();
    let objects = engine.objects();
    let Some(view) = objects
        .relations
        .get(&id)
        .filter(|it| is_outdated(objects, it))
    else {
        return false;
    };

    match client.adhoc.connectors.sources.rebuilds.lock().get(&id) {
        Some(Rebuild {
            tables,
            outcome: Some((_, Err(error))),
        }) if *tables == table_versions(objects, view) && !is_being_replaced(objects, view) => {
            client.warn(error.message());
            false
        }
        _ => true,
    }
}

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

fn is_outdated(objects: &Objects, view: &Relation) -> bool {
    view.definition().is_some_and(|it| objects.is_outdated(it))
}

fn is_being_replaced(objects: &Objects, view: &Relation) -> bool {
    view.replacement()
        .is_some_and(|it| !objects.is_outdated(&it.definition))
}

fn table_versions(objects: &Objects, view: &Relation) -> Vec<(TableId, u32)> {
    let tables = objects
        .with_inputs(vec![view])
        .into_values()
        .filter_map(Relation::stored);
    tables
        .map(|it| (it.id.clone(), it.versions.number()))
        .collect()
}
