//! Follows how far the connector of a sink has delivered the events of its topic.
use crate::views::{context::ViewContext, progress::Progress};
use client::admin::IsolationLevel;
use parking_lot::Mutex;
use query::Result;
use sql_catalog::catalog::{
    definition::{Definition, DefinitionKind},
    errors::system_error,
};
use sql_runtime::cluster::brokers::{Offsets, ends, has_unread_records};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const TRIM_INTERVAL: Duration = Duration::from_secs(15);

/// Ends of the topic, and when this server has seen them.
pub(crate) type DeliveryBacklog = Mutex<Option<(Offsets, Instant)>>;

/// Deletes the events that the connector has delivered. Never returns.
pub(crate) async fn keep_trimming(
    context: &ViewContext,
    view: &Definition,
    backlog: &DeliveryBacklog,
) {
    let Some(group) = group_of(view) else {
        return std::future::pending().await;
    };

    // It stays one look behind, for a task that is just taking over from an earlier offset.
    let mut delivered = Offsets::new();
    let mut trimmed = Offsets::new();
    loop {
        sleep(TRIM_INTERVAL).await;
        if delivered != trimmed {
            match trim(context, &delivered).await {
                Ok(()) => trimmed.clone_from(&delivered),
                Err(error) => tracing::warn!("the topic {} was not trimmed: {error}", view.topic),
            }
        }

        match Progress::of_group(context, &group).await {
            Ok(progress) => delivered = progress.offsets,
            Err(error) => tracing::warn!("cannot read the offsets of {group}: {error}"),
        }
        delivered.retain(|at, _| *at.topic == *view.topic);

        // A delay must also count while nobody asks for it.
        if let Err(error) = measure_delay(context, view, backlog).await {
            tracing::debug!("cannot measure the delay of {group}: {error}");
        }
    }
}

pub(crate) async fn trim(context: &ViewContext, before: &Offsets) -> Result<()> {
    for (_, deleted) in context.admin().delete_records(before).await {
        deleted.map_err(system_error)?;
    }
    Ok(())
}

/// Events keep their own timestamps, so only earlier looks at the topic tell their age.
pub(crate) async fn measure_delay(
    context: &ViewContext,
    view: &Definition,
    backlog: &DeliveryBacklog,
) -> Result<Duration> {
    let last_look = backlog.lock().clone();
    if let Some((ends, seen)) = last_look
        && !has_delivered(context, view, &ends).await?
    {
        return Ok(seen.elapsed());
    }

    let ends = written(context, view).await?;
    *backlog.lock() = Some((ends, Instant::now()));
    Ok(Duration::ZERO)
}

pub(crate) async fn written(context: &ViewContext, view: &Definition) -> Result<Offsets> {
    ends(
        context.cluster(),
        &[&view.topic],
        IsolationLevel::ReadCommitted,
    )
    .await
}

pub(crate) async fn has_delivered(
    context: &ViewContext,
    view: &Definition,
    ends: &Offsets,
) -> Result<bool> {
    let Some(group) = group_of(view) else {
        return Ok(true);
    };
    let delivered = Progress::of_group(context, &group).await?.offsets;
    Ok(!has_unread_records(context.cluster(), &delivered, ends).await?)
}

/// Returns the consumer group of its connector, if it gives events to one.
pub(crate) fn group_of(view: &Definition) -> Option<String> {
    match &view.kind {
        DefinitionKind::Events {
            connector: Some(connector),
            ..
        } => Some(format!("connect-{connector}")),
        _ => None,
    }
}
