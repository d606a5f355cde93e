//! The topic between the unlisted view of a sink and its connector.
use crate::views::{context::ViewContext, succession::fencing::delete_topic};
use sql_catalog::catalog::definition::{Definition, DefinitionKind};
use sql_runtime::cluster::brokers::topic_id;

/// Deletes the topic of a dropped sink that had a connector.
pub(crate) async fn remove_topic(context: &ViewContext, view: &Definition) {
    let has_connector = matches!(
        view.kind,
        DefinitionKind::View {
            connector: Some(_),
            ..
        } | DefinitionKind::Events {
            connector: Some(_),
            ..
        }
    );
    let engine = context.engine.current();
    if !has_connector || engine.objects().writers_of(&view.topic).next().is_some() {
        return;
    }

    match topic_id(context.cluster(), &view.topic).await {
        Ok(Some(id)) if id == view.topic_id => delete_topic(context, &view.topic).await,
        Ok(_) => {}
        Err(error) => tracing::warn!("the topic {} is still there: {error}", view.topic),
    }
}
