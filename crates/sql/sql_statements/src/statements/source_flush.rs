//! Lets a statement wait for the tables of database sources, and for the views that read them.

use super::{
    connectors::{self, flush_scope, flush_source},
    scope::Client,
};
use query::Result;
use sql_catalog::catalog::{
    connectors::ConnectorChange,
    objects::Objects,
    relation::{Relation, RelationId},
};
use sql_relations::connectors::source_state::Rebuild;
use std::{collections::BTreeSet, time::Duration};
use table::{TableId, source::FlushScope};
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Waits for the tables of each new or altered source, and names those that it cannot follow.
pub(super) fn await_created(client: &Client, changes: &[ConnectorChange]) -> Result<()> {
    for change in changes {
        let Some(source) = change.configured().filter(|it| it.is_source()) else {
            continue;
        };

        // People pause a source while they move its database, and it stays paused.
        if let Some(old) = &change.before
            && old.source().choice == source.source().choice
            && connectors::status(client, source)
                .is_ok_and(|it| matches!(it.state.as_str(), "paused" | "stopped"))
        {
            continue;
        }

        flush_source(client, source).inspect_err(|_| {
            client.warn(format!(
                "the source exists; SHOW SOURCE {} shows its progress",
                source.full_name()
            ));
        })?;

        for warning in connectors::status(client, source)
            .into_iter()
            .flat_map(|it| it.warnings)
        {
            client.warn(warning);
        }

        let engine = client.engine();
        for (view, table) in engine
            .objects()
            .stored_tables()
            .filter(|(it, _)| it.schema == source.schema)
        {
            let error = table.captured.iter().flat_map(|it| it.error.clone());
            for warning in error.chain(client.relations.connectors.table_warnings(source, view)) {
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
    let Client {
        relations, control, ..
    } = client;
    let dropped = changes
        .iter()
        .filter(|it| it.after.is_none())
        .flat_map(|it| &it.before);
    for source in dropped.filter(|it| it.is_source()) {
        let Some(journal) =
            control.wait(Box::pin(relations.connectors.await_removal(source)))??
        else {
            continue;
        };

        if source.source().is_postgres() {
            let name = table::source::slot_name(&source.schema, source.id);
            client.warn(format!(
                "PostgreSQL may still keep its log for the source; there, run: DROP PUBLICATION \
                 IF EXISTS {name}; SELECT pg_drop_replication_slot('{name}');"
            ));
        }
        let lookups = control.wait(Box::pin(
            relations.connectors.find_lookup_topic(&journal.name),
        ))??;
        let tables = before
            .relations
            .values()
            .filter(|it| it.schema == source.schema);
        for topic in tables
            .filter_map(|it| Some(&it.table_topics()?.rows))
            .chain(&lookups)
            .chain([&journal])
        {
            control.wait(Box::pin(relations.tables.delete_topic(topic)))??;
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
            let own = views
                .values()
                .filter(|it| only.is_some() && it.schema == source.schema);
            let scope = FlushScope {
                tables: own.map(|it| it.name.clone()).collect(),
                ..FlushScope::default()
            };
            outcome = outcome.and(flush_scope(client, source, &scope));
            client.control.check()?;
        }
        if outcome
            .as_ref()
            .is_err_and(|it| it.code() == query::SqlState::QUERY_CANCELED)
        {
            return outcome;
        }
    }

    let ids = Vec::from_iter(views.into_keys());
    await_rebuilds(client, &ids)?;
    await_swaps(client, &ids)?;
    outcome
}

/// Waits for the rebuilds that this server has begun. A sink whose input has returned is no longer
/// outdated then, but its earlier generation runs until the swap.
fn await_swaps(client: &Client, views: &[RelationId]) -> Result<()> {
    let is_rebuilding = |id: &RelationId| {
        let rebuilds = client.relations.connectors.sources.rebuilds.lock();
        rebuilds.get(id).is_some_and(|it| it.outcome.is_none())
    };

    while views.iter().any(is_rebuilding) {
        client.control.wait(sleep(CHECK_INTERVAL))?;
    }
    Ok(())
}

/// Waits until the servers have rebuilt those of some views that are outdated, or have given up.
pub(super) fn await_rebuilds(client: &Client, views: &[RelationId]) -> Result<()> {
    loop {
        let engine = client.engine();
        if !views
            .iter()
            .any(|id| awaits_rebuild(client, engine.objects(), *id))
        {
            return Ok(());
        }
        client.control.wait(sleep(CHECK_INTERVAL))?;
    }
}

fn awaits_rebuild(client: &Client, objects: &Objects, id: RelationId) -> bool {
    let Some(view) = objects
        .relations
        .get(&id)
        .filter(|it| needs_rebuild(objects, it))
    else {
        return false;
    };

    match client.relations.connectors.sources.rebuilds.lock().get(&id) {
        Some(Rebuild {
            tables,
            outcome: Some((_, Err(error))),
        }) if *tables == table_versions(objects, view) && !is_being_replaced(objects, view) => {
            if view.awaited_input().is_some() {
                let (name, reason) = (view.full_name(), error.message());
                client.warn(format!(
                    "the sink {name} cannot go on with its new input: {reason}"
                ));
            } else if is_outdated(objects, view) {
                client.warn(error.message());
            }
            false
        }
        _ => true,
    }
}

/// Whether a view cannot equal its query without a rebuild.
pub(super) fn is_outdated(objects: &Objects, view: &Relation) -> bool {
    objects.is_paused(view)
        || view
            .definition()
            .is_some_and(|it| objects.is_outdated(it) || objects.has_old_enum_order(&view.query))
}

/// Whether it is a view's turn to be rebuilt. One with narrow columns goes on if that fails.
pub(super) fn needs_rebuild(objects: &Objects, view: &Relation) -> bool {
    if view.awaited_input().is_some() {
        return objects.reattached(view).is_some();
    }

    let is_narrow = view.definition().is_some_and(|it| {
        !objects.narrow_columns(it).is_empty() || objects.omitted_cast(view, it).is_some()
    });
    (is_narrow || is_outdated(objects, view))
        && !objects.has_outdated_input(view)
        && !objects.awaits_deployment(view)
}

pub(super) fn is_being_replaced(objects: &Objects, view: &Relation) -> bool {
    view.replacement().is_some_and(|it| {
        view.awaited_input().is_none()
            && !objects.is_outdated(&it.definition)
            && !objects.has_old_enum_order(&it.query)
    })
}

pub(super) fn table_versions(objects: &Objects, view: &Relation) -> Vec<(TableId, u32)> {
    let tables = objects
        .with_inputs(vec![view])
        .into_values()
        .filter_map(Relation::stored);
    tables
        .map(|it| (it.id.clone(), it.versions.number()))
        .collect()
}
