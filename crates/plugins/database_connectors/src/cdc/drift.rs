//! Warns of what leaves a copy wrong although a plain connector sends all of Debezium's events.

use super::{database::Database, settings::Settings, table_set::MAX_LISTED};
use connect_api::Result;
use std::time::{Duration, Instant};

/// The log is not read meanwhile.
const MAX_LOOK_TIME: Duration = Duration::from_secs(10);

/// Takes the first look of a connection, and decides whether further ones are quick enough.
pub(super) async fn begin(database: &mut dyn Database, settings: &Settings) -> Result<()> {
    note_cascades(database, settings).await?;

    settings.report.migrated().is_unwatched = false;
    let began = Instant::now();
    note_migrations(database, settings).await?;
    if began.elapsed() >= MAX_LOOK_TIME {
        settings.report.migrated().is_unwatched = true;
        settings.report.warn(
            "migrations are noticed only at a start, because the catalog is too large".to_owned(),
        );
    }
    Ok(())
}

/// Compares the catalog with that of the last call, also of an earlier task.
pub(super) async fn note_migrations(
    database: &mut dyn Database,
    settings: &Settings,
) -> Result<()> {
    if settings.report.migrated().is_unwatched {
        return Ok(());
    }
    let Some(mut shapes) = unless_refused(database.shapes(None).await, settings)? else {
        return Ok(());
    };
    for shape in &mut shapes {
        let id = shape.id();
        shape.retain_columns(|name| settings.columns.allows(&format!("{id}.{name}")));
    }

    if settings.report.migrated().misses_names(&shapes) {
        settings.report.warn(format!(
            "tables were changed while the task was stopped, and of more than {MAX_LISTED} it \
             cannot tell which; copies can be wrong, unlike those of CREATE SOURCE"
        ));
    }
    let warnings = settings.report.migrated().compare(shapes);
    for warning in warnings {
        tracing::warn!(connector = settings.name, "{warning}");
    }
    Ok(())
}

/// Looks up the foreign keys that change captured tables.
pub(super) async fn note_cascades(database: &mut dyn Database, settings: &Settings) -> Result<()> {
    let cascades = unless_refused(database.cascades().await, settings)?.unwrap_or_default();
    let unlogged = cascades.iter().filter(|it| !it.is_logged);
    let children =
        std::collections::BTreeSet::from_iter(unlogged.map(|it| format!("`{}`", it.child)));
    if !children.is_empty() {
        let tables = Vec::from_iter(children).join(", ");
        settings.report.warn(format!(
            "the binary log lacks what foreign keys cascade into {tables:.2000}, so such a change \
             is a loss; CREATE SOURCE follows cascades"
        ));
    }

    *settings.report.cascades() = cascades;
    Ok(())
}

/// A server that answers the connector's other queries may still refuse these.
pub(super) fn unless_refused<T>(result: Result<T>, settings: &Settings) -> Result<Option<T>> {
    match result {
        Err(error) if !error.is_retriable() => {
            settings
                .report
                .warn(format!("migrations cannot be noticed: {error}"));
            Ok(None)
        }
        result => result.map(Some),
    }
}
