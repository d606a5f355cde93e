//! Gives the workers of a view that is changed in place the rows which they have published before.
use super::fencing::until_readers_pause;
use crate::views::{context::ViewContext, copy::Content, progress::Progress};
use query::Result;
use sql_catalog::catalog::definition::{Definition, DefinitionKind};
use sql_runtime::cluster::brokers::{pause, until_stable};
use sql_views::Gate;
use tokio::time::Instant;

/// Sets the gate when the publisher has left the earlier revision. It never returns.
pub(crate) async fn provide_log(context: &ViewContext, view: &Definition, gate: &Gate) {
    if let DefinitionKind::View {
        revision: Some(_), ..
    } = view.kind
    {
        provide_until_published(context, view, gate).await;
    }
    std::future::pending::<()>().await;
}

async fn provide_until_published(context: &ViewContext, view: &Definition, gate: &Gate) {
    let began = Instant::now();
    // It must stay until the publisher has read it.
    let mut content = None;

    loop {
        match look(context, view, &mut content).await {
            Ok(true) => break,
            Ok(false) => {}
            Err(error) => tracing::warn!("the change of the view of {} waits: {error}", view.topic),
        }
        if let Some(content) = &content {
            gate.get_or_init(|| content.namespace.state.clone());
        }
        pause(began).await;
    }
}

/// Returns whether the revision is published.
async fn look(
    context: &ViewContext,
    view: &Definition,
    content: &mut Option<Content>,
) -> Result<bool> {
    let progress = Progress::of(context, view).await?;
    if progress.shows_revision(view) {
        return Ok(true);
    }

    let has_switched = progress
        .reports
        .iter()
        .any(|it| it.published > 0 && it.revision == view.marker_generation());
    if has_switched && content.is_none() {
        until_readers_pause(context, view).await?;
        until_stable(context.cluster(), &[&context.result_log(&view.id)]).await?;
        *content = Some(context.copy(view).latest().await?);
    }
    Ok(false)
}
