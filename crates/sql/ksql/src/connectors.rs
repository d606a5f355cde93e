//! Connectors in this dialect: each statement becomes requests to the Connect worker.
use crate::state::{ConnectorSummary, Response};
use connect_api::status::ConnectorStatus;
use ksql_plan::text::{Description, Expression, Listing, Property, Statement};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use sql_runtime::{
    connect_worker::{Worker, refused},
    request::failure::Failure,
};
use web::{Method, percent_encode};

/// Runs a statement about connectors.
pub async fn run(worker: &Worker, statement: &Statement) -> Result<Response, Failure> {
    match statement {
        Statement::CreateConnector {
            sink,
            if_not_exists,
            name,
            properties,
        } => create(worker, *sink, *if_not_exists, name, properties).await,
        Statement::DropConnector { if_exists, name } => {
            match worker
                .send(
                    Method::DELETE,
                    &format!("/connectors/{}", percent_encode(name)),
                    None,
                )
                .await?
            {
                (200..300, _) => Ok(Response::ConnectorDropped(name.clone())),
                (404, _) if *if_exists => Ok(Response::Warning(format!(
                    "Connector '{name}' does not exist."
                ))),
                (status, json) => Err(refused(status, &json)),
            }
        }
        Statement::Describe(Description::Connector(name)) => {
            let path = format!("/connectors/{}", percent_encode(name));
            let info = worker.get(&path).await?;
            let status = worker.get(&format!("{path}/status")).await?;
            // A worker can have topic tracking turned off.
            let topics = worker
                .get(&format!("{path}/topics"))
                .await
                .unwrap_or_default();
            let topics = serde_json::from_value(topics[name]["topics"].clone()).ok();
            Ok(Response::ConnectorDescription {
                class: class_of(&info),
                status,
                topics,
            })
        }
        Statement::List(Listing::ConnectorPlugins) => {
            let plugins = serde_json::from_value(worker.get("/connector-plugins").await?);
            plugins.map(Response::ConnectorPlugins).map_err(|error| {
                Failure::internal(format!("Kafka Connect sent an invalid response: {error}"))
            })
        }
        Statement::List(Listing::Connectors { sink }) => list(worker, *sink).await,
        _ => Err(Failure::bad_request(
            "This statement is not about connectors.",
        )),
    }
}

async fn create(
    worker: &Worker,
    sink: bool,
    if_not_exists: bool,
    name: &str,
    properties: &[Property],
) -> Result<Response, Failure> {
    let request = json!({ "name": name, "config": settings_of(properties) });

    match worker
        .send(Method::POST, "/connectors", Some(&request))
        .await?
    {
        (200..300, info) => {
            let kind = if sink { "sink" } else { "source" };
            if info["type"].as_str().is_some_and(|found| found != kind) {
                // It runs, but the statement has not meant this one.
                worker
                    .send(
                        Method::DELETE,
                        &format!("/connectors/{}", percent_encode(name)),
                        None,
                    )
                    .await?;
                let message = format!("The class of connector '{name}' is no {kind} connector.");
                return Err(Failure::bad_request(message));
            }
            Ok(Response::ConnectorCreated(info))
        }
        (409, _) if if_not_exists => Ok(Response::Warning(format!(
            "Connector '{name}' already exists."
        ))),
        (status, json) => Err(refused(status, &json)),
    }
}

async fn list(worker: &Worker, sink: Option<bool>) -> Result<Response, Failure> {
    let all = worker.get("/connectors?expand=status&expand=info").await?;
    let wanted = sink.map(|sink| if sink { "sink" } else { "source" });
    let connectors = all
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(name, parts)| {
            let status = ConnectorStatus::deserialize(&parts["status"]).unwrap_or_default();
            let kind = status.kind.as_deref().unwrap_or_default();
            if wanted.is_some_and(|wanted| wanted != kind) {
                return None;
            }

            Some(ConnectorSummary {
                name: name.clone(),
                kind: kind.to_owned(),
                class: class_of(&parts["info"]),
                state: status.connector.state.clone(),
                tasks: status.tasks.len(),
                running_tasks: status.running_tasks(),
            })
        });
    Ok(Response::Connectors(connectors.collect()))
}

/// Returns the WITH clause of CREATE CONNECTOR as Connect takes it.
pub fn settings_of(properties: &[Property]) -> Map<String, Value> {
    let text = |value: &Expression| match value {
        Expression::String(text) => text.clone(),
        other => other.to_string(),
    };
    properties
        .iter()
        .map(|it| (it.name.clone(), text(&it.value).into()))
        .collect()
}

fn class_of(info: &Value) -> Option<String> {
    info["config"]["connector.class"]
        .as_str()
        .map(str::to_owned)
}
