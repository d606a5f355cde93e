//! `SHOW REJECTED ROWS FROM name`.
use super::scope::Scope;
use query::{Error, Result, SqlState};
use row_formats::record_parts::printable;
use sql_catalog::catalog::relation::Relation;
use sql_relations::views::{rights::to_read_sources, run::service::MaterializedViews};
use std::collections::BTreeSet;
use web::Operation;

pub(super) const COLUMNS: [&str; 5] = ["topic", "partition", "offset", "error", "row"];

pub(super) fn list(
    scope: &Scope<'_>,
    views: &MaterializedViews,
    view: &Relation,
) -> Result<Vec<Vec<String>>> {
    let Some(definition) = view.definition() else {
        let message = format!("{} is no sink or materialized view", view.full_name());
        return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(
            "Each reader of a source keeps its own rejected rows, so name one of those.",
        ));
    };
    let client = scope.client;
    let owner = scope.execution.roles_as_owner(view)?;
    scope
        .execution
        .require(to_read_sources(scope.engine(), definition, owner))?;

    let rejected = client
        .control
        .wait(Box::pin(views.rejected_records(definition)))??;
    if rejected.is_cut {
        client.warn("these are only the latest rows; a dead_letter_topic gets all bad records");
    }

    // A record can have more than a grant shows, or come from a source of an earlier query.
    let mut hidden = BTreeSet::new();
    let topics = rejected
        .records
        .iter()
        .filter_map(|(it, _)| it.topic.clone());
    for topic in BTreeSet::from_iter(topics) {
        if scope.execution.has(&[Operation::Read.on_topic(&topic)])? == [true] {
            client.access.caller.audit_read(&topic);
        } else {
            hidden.insert(topic);
        }
    }

    let mut rows = Vec::new();
    for (entry, record) in rejected.records {
        let topic = entry.topic.unwrap_or_default();
        let (error, row) = if hidden.contains(&topic) {
            ("[hidden]".to_owned(), None)
        } else {
            (
                entry.error,
                record.value.as_deref().map(printable).or(entry.row),
            )
        };
        rows.push(vec![
            topic,
            entry.partition.map(|it| it.to_string()).unwrap_or_default(),
            entry.offset.map(|it| it.to_string()).unwrap_or_default(),
            error,
            row.unwrap_or_default(),
        ]);
    }
    Ok(rows)
}
