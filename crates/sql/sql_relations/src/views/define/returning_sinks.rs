//! Prepares a dropped sink of events for the new one that goes on at its position.
use crate::views::{
    progress::Progress,
    run::{losses, service::MaterializedViews},
    sinks::delivery::{group_of, trim},
    succession::fencing::is_empty_group,
};
use query::Result;
use sql_catalog::catalog::definition::Definition;
use sql_runtime::cluster::brokers::{NOT_READY, extent, pause};
use tokio::time::Instant;

impl MaterializedViews {
    /// Whether it has a position that fits its sources, and nobody has emptied its topic.
    pub async fn can_return(&self, view: &Definition) -> Result<bool> {
        let context = &self.context;
        // A server of the previous release deletes the offsets of a dropped sink at any moment.
        if !Box::pin(context.commands.look_for_confirmation()).await {
            return Ok(false);
        }

        let has_handover = view.output().is_some_and(|it| !it.handover.is_empty());
        if !has_handover && Progress::of(context, view).await?.offsets.is_empty() {
            return Ok(false);
        }

        match losses::check(context, view).await {
            Err(loss) if loss.code() == NOT_READY => return Ok(false),
            checked => checked?,
        }

        // The topic of a connector is empty whenever all is delivered.
        let target = extent(context.cluster(), &view.topic).await?;
        let is_emptied = target.starts == target.ends && target.ends.iter().any(|it| *it > 0);
        Ok(view.connector().is_some() || !is_emptied)
    }

    /// Waits until its deleted connector has committed for the last time, and deletes what that has
    /// delivered.
    pub async fn delete_delivered_events(&self, view: &Definition) -> Result<()> {
        let context = &self.context;
        let Some(group) = group_of(view) else {
            return Ok(());
        };

        let began = Instant::now();
        while !is_empty_group(context, &group).await? {
            pause(began).await;
        }

        let mut delivered = Progress::of_group(context, &group).await?.offsets;
        delivered.retain(|at, _| *at.topic == *view.topic);
        trim(context, &delivered).await
    }
}
