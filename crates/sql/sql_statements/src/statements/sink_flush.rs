//! Lets `FLUSH name` wait until a sink's connector has delivered what was written before.
use super::{
    connectors::{ask, may_see, status, withheld_tables},
    kafka_sinks::upstream_warnings,
    scope::{Client, Scope},
};
use connect_api::managed::TableAction;
use query::{Error, Result, definition::Name};
use sql_catalog::catalog::{
    connectors::ManagedConnector, definition::Definition, relation::Relation,
};
use sql_relations::views::run::service::MaterializedViews;
use sql_runtime::cluster::brokers::{NOT_READY, pause};
use tokio::time::Instant;

/// Does nothing unless the name is that of a sink with a query and a connector.
pub(super) fn await_delivery(
    scope: &Scope<'_>,
    views: &MaterializedViews,
    name: &Name,
) -> Result<()> {
    let Some(view) = scope.sink_view(name)? else {
        return Ok(());
    };
    let sink = scope
        .objects()
        .sinks()
        .find(|it| it.own_view() == Some(view.id));
    let (Some(sink), Some(definition)) = (sink, view.definition()) else {
        return Ok(());
    };
    if sink.delivers_events() {
        return await_events(scope.client, views, sink, definition);
    }
    await_tables(scope.client, sink)
}

/// Whoever flushes a sink reads its target next, where no warning arrives.
pub(super) fn warn_of_upstream(scope: &Scope<'_>, input: &Relation) -> Result<()> {
    for warning in upstream_warnings(scope, input)? {
        scope.client.warn(warning);
    }
    Ok(())
}

/// Finds a sink without a query that the caller may see.
pub(super) fn sink_of_relations(
    scope: &Scope<'_>,
    name: &Name,
) -> Result<Option<ManagedConnector>> {
    let path = scope.client.state.search_path();
    let Some(sink) = scope.objects().find_sink(name, &path) else {
        return Ok(None);
    };
    if sink.own_view().is_some() {
        return Ok(None);
    }
    Ok(may_see(scope, sink)?.then(|| ManagedConnector::clone(sink)))
}

pub(super) fn await_tables(client: &Client, sink: &ManagedConnector) -> Result<()> {
    let tables = ask(client, sink, TableAction::Flush, None)?;
    let lacks_tables = !withheld_tables(&client.scope(&[])?, sink)?.is_empty();
    if lacks_tables || tables.iter().any(|it| it.error.is_some()) {
        return Err(undelivered(sink, "degraded"));
    }
    Ok(())
}

fn await_events(
    client: &Client,
    views: &MaterializedViews,
    sink: &ManagedConnector,
    view: &Definition,
) -> Result<()> {
    let written = client
        .control
        .wait(Box::pin(views.written_events(view)))??;

    let began = Instant::now();
    while !client
        .control
        .wait(Box::pin(views.has_delivered(view, &written)))??
    {
        // The outage of a target ends by itself, but these states need a person.
        let state = status(client, sink)?.state;
        if matches!(
            state.as_str(),
            "failed" | "missing" | "outdated" | "paused" | "stopped"
        ) {
            return Err(undelivered(sink, &state));
        }
        client.control.wait(pause(began))?;
    }
    Ok(())
}

/// The reason can quote a row, which only the owner may see.
fn undelivered(sink: &ManagedConnector, state: &str) -> Error {
    let name = sink.full_name();
    let message = format!("the sink {name} has not delivered all rows, and its state is {state}");
    Error::new(NOT_READY, message).with_hint(format!("SHOW SINK {name} says more."))
}
