//! What statements ask about the events that wait for a sink's connector.
use crate::views::{
    run::service::MaterializedViews,
    sinks::delivery::{group_of, has_delivered, measure_delay, written},
};
use query::Result;
use sql_catalog::catalog::definition::Definition;
use sql_runtime::cluster::brokers::{Offsets, topic_id};
use std::time::Duration;
use tokio::time::timeout;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

impl MaterializedViews {
    /// Returns the ends of the events that a sink has given to its connector so far.
    pub async fn written_events(&self, view: &Definition) -> Result<Offsets> {
        written(&self.context, view).await
    }

    /// Whether the target has all events before these ends.
    pub async fn has_delivered(&self, view: &Definition, ends: &Offsets) -> Result<bool> {
        has_delivered(&self.context, view, ends).await
    }

    /// Whether dropping a sink would delete events that its target lacks.
    pub async fn has_waiting_events(&self, view: &Definition) -> Result<bool> {
        let context = &self.context;
        if group_of(view).is_none() || topic_id(context.cluster(), &view.topic).await?.is_none() {
            return Ok(false);
        }
        Ok(!has_delivered(context, view, &written(context, view).await?).await?)
    }

    /// Returns for how long, at least, an event has waited for the connector, if the brokers tell.
    pub async fn delivery_delay(&self, view: &Definition) -> Option<Duration> {
        let generation = self.current(view).ok()?;
        let measured = Box::pin(measure_delay(
            &self.context,
            view,
            &generation.delivery_backlog,
        ));
        timeout(LOOKUP_TIMEOUT, measured).await.ok()?.ok()
    }
}
