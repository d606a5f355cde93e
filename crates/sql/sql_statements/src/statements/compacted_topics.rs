//! Keeps a view or a sink from reading a compacted topic as a stream, only because it has no source.
//!
//! It would count replaced and deleted rows, and pass no deletion on.
use super::scope::Scope;
use query::Result;
use sql_catalog::catalog::{definition::ViewSource, relation::Relation};

/// Refuses a compacted topic under its bare name, unless the stored view reads that topic already.
pub(super) fn check_inputs(
    scope: &Scope<'_>,
    sources: &[ViewSource],
    stored: Option<&Relation>,
) -> Result<()> {
    for source in sources {
        let ViewSource::Undeclared(topic) = source else {
            continue;
        };
        if !stored.is_some_and(|it| reads_as_stream(it, source.topic())) {
            scope.execution.check_not_compacted(topic)?;
        }
    }
    Ok(())
}

fn reads_as_stream(view: &Relation, topic: &str) -> bool {
    let trunks = view.families().map(|it| &it.trunk);
    view.definitions()
        .chain(trunks)
        .flat_map(|it| &it.sources)
        .any(|it| it.topic() == topic && it.is_append_only())
}
