//! Tells a running sink of upserts whether its statement accepts results without its failing rows.
use crate::views::context::ViewContext;
use sql_catalog::{
    catalog::definition::{Definition, DefinitionKind},
    engine::Engine,
};
use sql_views::SkipChoice;
use std::sync::Arc;

/// Returns `None` unless it is a sink of upserts.
pub(crate) fn skip_choice(context: &ViewContext, view: &Definition) -> Option<SkipChoice> {
    if !matches!(view.kind, DefinitionKind::Upserts { .. }) {
        return None;
    }

    let engine = Arc::clone(&context.engine);
    let id = view.id.clone();
    Some(Box::new(move || sink_skips(&engine.current(), &id)))
}

/// Whether the definition with this id is that of a sink into Kafka which has chosen to skip.
pub(crate) fn sink_skips(engine: &Engine, id: &str) -> bool {
    let relations = engine.objects().relations.values();
    relations
        .filter(|it| it.is_kafka_sink() && it.has_chosen_skipping())
        .any(|sink| sink.definitions().any(|it| it.id == id))
}
