//! Plans push queries and pull queries.
use super::{Result, names, planned, with_one_group};
use crate::{
    plan::{Planner, Reads, TransientPlan},
    text::{Query, SourceKind},
};
use std::sync::Arc;

/// Plans a push query or pull query.
pub(in crate::plan) fn transient(
    planner: &Planner<'_>,
    query: &Query,
    reads: Reads,
) -> Result<TransientPlan> {
    let query = with_one_group(query, planner.functions);
    let mut names = names(planner, &query, 0)?;
    names.shows_windows = true;
    let kind = names.sources[0].source.kind;
    let sources = query.sources();
    for alias in names.sources.iter_mut().filter(|alias| alias.subquery.is_none()) {
        let source = &mut alias.source;
        // What others have materialised is read as it changes, without a state of its own.
        if source.kind == SourceKind::Table && (reads == Reads::Latest || source.window.is_some()) {
            Arc::make_mut(source).kind = SourceKind::Stream;
        }
    }
    let outcome = planned(planner, &query, &names, None)?;
    let is_table = outcome.stage.kind == SourceKind::Table || kind == SourceKind::Table;
    Ok(TransientPlan {
        schema: outcome.schema,
        key_parts: outcome.key_parts,
        is_table,
        sources,
        physical_plan: outcome.stage.step,
    })
}
