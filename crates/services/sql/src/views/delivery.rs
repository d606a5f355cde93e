//! Follows how far the connector of a sink has delivered the events of its topic.
use super::{
    context::ViewContext, generation::Generation, progress::Progress, service::MaterializedViews,
};
use crate::{
    catalog::definition::Definition,
    cluster::brokers::{Offsets, ends, has_unread_records, system_error, topic_id},
};
use client::admin::IsolationLevel;
use query::Result;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const TRIM_INTERVAL: Duration = Duration::from_secs(15);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

impl MaterializedViews {
    /// Returns the ends of the events that a sink has given to its connector so far.
    pub(crate) async fn written_events(&self, view: &Definition) -> Result<Offsets> {
        written(&self.context, view).await
    }

    /// Whether the target has all events before these ends.
    pub(crate) async fn has_delivered(&self, view: &Definition, ends: &Offsets) -> Result<bool> {
        has_delivered(&self.context, view, ends).await
    }

    /// Whether dropping a sink would delete events that its target lacks.
    pub(super) async fn has_waiting_events(&self, view: &Definition) -> Result<bool> {
        let context = &self.context;
        if group_of(view).is_none() || topic_id(context.cluster(), &view.topic).await?.is_none() {
            return Ok(false);
        }
        Ok(!has_delivered(context, view, &written(context, view).await?).await?)
    }

    /// Returns for how long, at least, an event has waited for the connector, if the brokers tell.
    pub(crate) async fn delivery_delay(&self, view: &Definition) -> Option<Duration> {
        let generation = self.current(view).ok()?;
        let measured = Box::pin(measure_delay(&self.context, &generation));
        timeout(LOOKUP_TIMEOUT, measured).await.ok()?.ok()
    }
}

/// Deletes the events that the connector has delivered. Never returns.
pub(super) async fn keep_trimming(context: &ViewContext, generation: &Generation) {
    let view = &*generation.view;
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
        if let Err(error) = measure_delay(context, generation).await {
            tracing::debug!("cannot measure the delay of {group}: {error}");
        }
    }
}

async fn trim(context: &ViewContext, before: &Offsets) -> Result<()> {
    for (_, deleted) in context.admin().delete_records(before).await {
        deleted.map_err(system_error)?;
    }
    Ok(())
}

/// Events keep their own timestamps, so only earlier looks at the topic tell their age.
async fn measure_delay(context: &ViewContext, generation: &Generation) -> Result<Duration> {
    let last_look = generation.delivery_backlog.lock().clone();
    if let Some((ends, seen)) = last_look
        && !has_delivered(context, &generation.view, &ends).await?
    {
        return Ok(seen.elapsed());
    }

    let ends = written(context, &generation.view).await?;
    *generation.delivery_backlog.lock() = Some((ends, Instant::now()));
    Ok(Duration::ZERO)
}

async fn written(context: &ViewContext, view: &Definition) -> Result<Offsets> {
    ends(
        context.cluster(),
        &[&view.topic],
        IsolationLevel::ReadCommitted,
    )
    .await
}

async fn has_delivered(context: &ViewContext, view: &Definition, ends: &Offsets) -> Result<bool> {
    let Some(group) = group_of(view) else {
        return Ok(true);
    };
    let delivered = Progress::of_group(context, &group).await?.offsets;
    Ok(!has_unread_records(context.cluster(), &delivered, ends).await?)
}

/// Returns the consumer group of its connector, if it gives events to one.
fn group_of(view: &Definition) -> Option<String> {
    let connector = view.connector.as_ref().filter(|_| view.plan.emits())?;
    Some(format!("connect-{connector}"))
}
