//! Plans push queries and pull queries.
use super::{Result, names, over::behind_groups, planned, subquery, with_one_group};
use crate::{
    analyse::QueryOptions,
    catalogue::Schema,
    plan::{Planner, Reads, TransientPlan},
    text::{ColumnRole, Query, SourceKind},
};
use std::sync::Arc;

/// Plans a push query or pull query.
pub(in crate::plan) fn transient(
    planner: &Planner<'_>,
    query: &Query,
    reads: Reads,
) -> Result<TransientPlan> {
    let query = with_one_group(&planner.catalogue.without_views(query)?, planner.functions);
    let query = behind_groups(&query, planner.functions).unwrap_or(query);

    // The state of a pull query ends with it.
    let options = if query.emit.is_none() {
        QueryOptions {
            has_retention: true,
            ..QueryOptions::default()
        }
    } else {
        QueryOptions::new(planner.settings)?
    };

    let mut names = names(planner, &query, 0, options)?;
    names.shows_windows = true;
    let kind = names.sources[0].source.kind;
    let sources = query.sources();
    for alias in names
        .sources
        .iter_mut()
        .filter(|alias| alias.subquery.is_none())
    {
        let source = &mut alias.source;
        // What others have materialised is read as it changes, without a state of its own.
        if source.kind == SourceKind::Table && (reads == Reads::Latest || source.window.is_some()) {
            Arc::make_mut(source).kind = SourceKind::Stream;
        }
    }

    let outcome = planned(planner, &query, &names, None)?;
    let is_table =
        outcome.stage.kind == SourceKind::Table || (kind == SourceKind::Table && !query.has_over());
    Ok(TransientPlan {
        schema: outcome.schema,
        key_parts: outcome.key_parts,
        is_table,
        sources,
        physical_plan: outcome.stage.step,
    })
}

/// Plans the definition of a view as the subquery that it will be.
pub(in crate::plan) fn view(planner: &Planner<'_>, query: &Query) -> Result<TransientPlan> {
    let query = planner.catalogue.without_views(query)?;
    let options = QueryOptions {
        has_retention: true,
        is_view: true,
        ..QueryOptions::new(planner.settings)?
    };
    let sources = query.sources();
    let rows = subquery::planned(planner, &[query], 1, &options)?;
    let mut schema = Schema::default();

    for column in rows.stage.columns {
        let role = if rows.key.contains(&column.name) {
            ColumnRole::Key
        } else {
            ColumnRole::Value
        };
        schema.push(column.name, column.kind, role);
    }

    let is_table = rows.stage.kind == SourceKind::Table;
    Ok(TransientPlan {
        schema,
        key_parts: rows.key_parts,
        is_table,
        sources,
        physical_plan: rows.stage.step,
    })
}
