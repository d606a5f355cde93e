//! Keeps the drop of a sink with a connector from losing events, and its successor from repeating any.
use super::{connectors::status, scope::Client};
use query::{Error, Result};
use sql_catalog::{
    catalog::{
        connectors::{ConnectorChange, ManagedConnector},
        definition::Definition,
        objects::Objects,
    },
    engine::object_changes::Edit,
    kinds::sink::Sink,
};
use sql_runtime::cluster::brokers::{NOT_READY, pause};
use std::time::Duration;
use tokio::time::Instant;

/// How long a DROP waits beyond the interval in which its sink commits.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until the sinks that a transaction drops have delivered their events, or fails.
pub(super) fn deliver_waiting_events(
    client: &Client,
    committed: &Objects,
    changes: &[ConnectorChange],
    edits: &[Edit],
) -> Result<()> {
    let dropped = changes.iter().filter(|it| it.after.is_none());
    for sink in dropped.filter_map(|it| it.before.as_ref()) {
        let Some(view) = generation_of(committed, sink) else {
            continue;
        };

        let mut created = changes.iter().filter_map(ConnectorChange::created);
        let must_deliver = match created.find(|it| it.own_view() == sink.own_view()) {
            // A connector of the same name has the same offsets.
            Some(successor) => successor.connector_name() != sink.connector_name(),
            // The plan of a file has listed such events as a loss.
            None if client.access.applies_file => false,
            None => edits
                .iter()
                .all(|it| it.deleted_topic.as_ref() != Some(&view.topic)),
        };
        if must_deliver {
            await_delivery(client, sink, view)?;
        }
    }
    Ok(())
}

/// A successor with another name has no offsets, and begins at the start of the topic. The earlier
/// connector must be deleted already.
pub(super) fn delete_delivered_events(
    client: &Client,
    committed: &Objects,
    changes: &[ConnectorChange],
) -> Result<()> {
    for sink in changes.iter().filter_map(ConnectorChange::created) {
        if let Some(earlier) = generation_of(committed, sink)
            && earlier.connector() != Some(sink.connector_name().as_str())
        {
            let views = &client.relations.views;
            let has_lost_name = committed.sinks().any(|other| {
                other.own_view() != sink.own_view()
                    && earlier.connector() == Some(other.connector_name().as_str())
            });
            // The group of that name would never become empty.
            if !has_lost_name {
                client
                    .control
                    .wait(Box::pin(views.until_connector_stops(earlier)))??;
            }

            let deletion = views.delete_delivered_events(earlier);
            client.control.wait(Box::pin(deletion))??;
        }
    }
    Ok(())
}

/// Returns the generation that has written the events of a sink so far.
fn generation_of<'a>(committed: &'a Objects, sink: &ManagedConnector) -> Option<&'a Definition> {
    let id = sink.own_view().filter(|_| sink.delivers_events())?;
    let dropped = committed.dropped_sinks.get(&id).map(|it| &it.view);
    committed.relations.get(&id).or(dropped)?.definition()
}

fn await_delivery(client: &Client, sink: &ManagedConnector, view: &Definition) -> Result<()> {
    let control = &client.control;
    let views = &client.relations.views;
    if !control.wait(Box::pin(views.has_waiting_events(view)))?? {
        return Ok(());
    }

    let written = control.wait(Box::pin(views.written_events(view)))??;
    let timeout = DELIVERY_TIMEOUT + sink.sink().map(Sink::commit_interval).unwrap_or_default();
    let began = Instant::now();
    while !control.wait(Box::pin(views.has_delivered(view, &written)))?? {
        let state = status(client, sink)?.state;
        let is_working = matches!(state.as_str(), "running" | "starting" | "restarting");
        if !is_working || began.elapsed() > timeout {
            return Err(undelivered(sink, &state));
        }
        control.wait(pause(began))?;
    }
    Ok(())
}

fn undelivered(sink: &ManagedConnector, state: &str) -> Error {
    let name = sink.full_name();
    let message =
        format!("the sink {name} has events that are not delivered yet, and its state is {state}");
    Error::new(NOT_READY, message).with_hint(format!(
        "SHOW SINK {name} says more. To drop it with those events, run DROP SINK {name} DELETE \
         TOPIC."
    ))
}
