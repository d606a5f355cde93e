//! Keeps a view or a sink from reading a compacted topic as a stream, only because it has no source.
//!
//! It would count replaced and deleted rows, and pass no deletion on.
use super::scope::Scope;
use postgres_wire::codes;
use query::{Error, Result, quote_identifier};
use row_formats::source::undeclared::RowRule;
use sql_catalog::catalog::{definition::ViewSource, relation::Relation};

/// Refuses a compacted topic under its bare name, unless the stored view reads that topic already.
pub(super) fn check_inputs(
    scope: &Scope<'_>,
    sources: &[ViewSource],
    stored: Option<&Relation>,
) -> Result<()> {
    let client = scope.client;

    for source in sources {
        let ViewSource::Undeclared(topic) = source else {
            continue;
        };
        // The schema `topics` asks for each record.
        if topic.rows == RowRule::AllRecords
            || stored.is_some_and(|it| reads_as_stream(it, source.topic()))
        {
            continue;
        }

        let lookup = Box::pin(client.relations.sources.is_compacted(&topic.fields));
        if client.control.wait(lookup)?? {
            return Err(needs_source(source.topic()));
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

fn needs_source(topic: &str) -> Error {
    let message = format!(
        "the topic {topic} is compacted, so its records replace each other, and no source declares \
         its key"
    );
    let name = quote_identifier(topic);
    Error::new(codes::NOT_IN_PREREQUISITE_STATE, message).with_hint(format!(
        "For the present row of each key, first run CREATE SOURCE {name} (*, PRIMARY KEY (id)) FROM \
         KAFKA, with your name for the records' keys. For a row for each record, read topics.{name}."
    ))
}
