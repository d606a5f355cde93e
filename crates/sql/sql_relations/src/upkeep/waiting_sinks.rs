//! Drops the sinks whose inputs have not returned in time. Health then reports them as dropped.
use super::{job::Job, problems::Problem};
use crate::running::Relations;
use query::Result;
use sql_catalog::{
    catalog::{
        cascades::Cascade, connectors::ManagedConnector, objects::Objects, relation::Relation,
        waiting_sinks::WAIT_MS,
    },
    engine::object_changes::Edit,
};
use sql_runtime::{commands::objects::commit, context::erasure::Deadline};

const MAX_INTERVAL_MS: i64 = 600_000;

pub(super) struct WaitingSinks;

impl Job for WaitingSinks {
    const PURPOSE: &'static str = "drop the sinks whose inputs have not returned";

    fn interval_ms(&self, relations: &Relations) -> i64 {
        let environment = &relations.service.environment;
        environment.within_deadline(MAX_INTERVAL_MS, Deadline::interval_ms)
    }

    async fn round(&mut self, relations: &Relations) -> Result<Vec<Problem>> {
        // The state of a sink can have rows of its dropped input, which no deletion reaches.
        let environment = &relations.service.environment;
        let wait_ms = environment.within_deadline(WAIT_MS, Deadline::retention_ms);
        let now_ms = environment.now();
        let is_overdue = |since_ms: Option<i64>| since_ms.is_some_and(|it| now_ms - it >= wait_ms);

        let engine = relations.service.engine.current();
        let objects = engine.objects();
        for view in objects.relations.values() {
            // One whose input is back, but does not fit, waits for its owner.
            if let Some(input) = view.awaited_input()
                && is_overdue(view.waits_since_ms())
                && objects.reattached(view).is_none()
            {
                let cause = input.name().to_string();
                Box::pin(drop_sink(relations, objects, Sink::Query(view), &cause)).await?;
            }
        }

        for sink in objects.sinks().filter(|it| it.own_view().is_none()) {
            if let Some(input) = objects.awaited_by_connector(sink)
                && is_overdue(sink.wait.as_ref().and_then(|it| it.dropped_at_ms))
            {
                Box::pin(drop_sink(relations, objects, Sink::Copy(sink), &input)).await?;
            }
        }
        Ok(Vec::new())
    }
}

#[derive(Clone, Copy)]
enum Sink<'a> {
    /// It has this unlisted view, and perhaps a connector.
    Query(&'a Relation),
    /// It has only this connector.
    Copy(&'a ManagedConnector),
}

async fn drop_sink(
    relations: &Relations,
    before: &Objects,
    sink: Sink<'_>,
    cause: &str,
) -> Result<()> {
    let service = &relations.service;
    let cascade = Cascade {
        before,
        cause,
        time_ms: service.environment.now(),
    };

    let mut after = before.clone();
    let connector = match sink {
        Sink::Query(view) => {
            // Only a person gives up events that the target lacks.
            if let Some(definition) = view.definition()
                && relations.views.has_waiting_events(definition).await?
            {
                return Ok(());
            }
            after.relations.remove(&view.id);
            after.remember_view(view, &cascade);
            let connector = before.sinks().find(|it| it.own_view() == Some(view.id));
            connector.map(|it| &**it)
        }
        Sink::Copy(connector) => {
            after.remember_sink(connector, &cascade);
            Some(connector)
        }
    };
    if let Some(connector) = connector {
        after.connectors.remove(&connector.id);
        relations
            .connectors
            .client(connector, None)?
            .delete()
            .await?;
    }

    let summary = "-- The input of a sink has not returned";
    let edit = Edit::new(summary, before, &after);
    commit(&service.engine, &service.commands, &[edit]).await?;
    tracing::warn!("dropped a sink, because its input {cause} has not returned");
    Ok(())
}
