//! `/connector-plugins`: what the worker has, and checks of configurations.

use super::{
    api::{Api, ApiResult, Call, ErrorResponse, bad_request, endpoint, settings},
    rights::on_connector,
};
use crate::{
    catalogue::Kind,
    config_def::Settings,
    runtime::java_worker::items,
    settings::{
        connector::{self, Defaults},
        java,
    },
};
use axum::{Json, http::StatusCode};
use serde_json::{Value, json};
use web::{Need, Operation, Routes};

/// A validation and a preview run the connector, so they need what its creation needs.
pub(super) fn add_routes(routes: Routes<Api>) -> Routes<Api> {
    routes
        .get("/connector-plugins", Need::Login, endpoint(list))
        .get(
            "/connector-plugins/{plugin}/config",
            Need::Login,
            endpoint(definition),
        )
        .put(
            "/connector-plugins/{plugin}/config/validate",
            Need::Login,
            endpoint(validate),
        )
        .put(
            "/connector-plugins/{plugin}/config/preview",
            Need::Login,
            endpoint(preview),
        )
}

async fn list(call: Call) -> ApiResult<Json<Value>> {
    let all = call.has_parameter("connectorsOnly", "false");
    let mut plugins = call.api.connect.catalogue().list();
    plugins.retain(|plugin| all || matches!(plugin.kind, Kind::Source | Kind::Sink));
    let mut listing: Vec<_> = plugins.iter().map(|plugin| json!(plugin)).collect();

    // Forms for built-in connectors need this list also while Java is down.
    if let Some(worker) = call.java_worker()?
        && let Ok(others) = worker
            .get(&format!("/connector-plugins?connectorsOnly={}", !all))
            .await
    {
        let is_new = |other: &&Value| {
            other["class"] != "mainstem.MissingConverter"
                && !plugins.iter().any(|own| other["class"] == own.class)
        };
        listing.extend(items(&others).iter().filter(is_new).cloned());
    }
    Ok(Json(listing.into()))
}

async fn definition(call: Call) -> ApiResult<Json<Value>> {
    let catalogue = call.api.connect.catalogue();
    let name = &call.name;
    if catalogue.definition(name).is_none()
        && let Some(worker) = call.java_worker()?
        && worker.has_class(name).await?
    {
        return Ok(Json(
            worker
                .get(&format!(
                    "/connector-plugins/{}/config",
                    web::percent_encode(name)
                ))
                .await?,
        ));
    }

    let definition = match catalogue.connector(name) {
        Ok(plugin) => {
            let common = connector::definition(plugin.kind(), &Defaults::default());
            plugin.connector.definition.clone().merge(common)
        }
        Err(_) => {
            let unknown =
                || ErrorResponse(StatusCode::NOT_FOUND, format!("Unknown plugin {name}."));
            catalogue.definition(name).ok_or_else(unknown)?.clone()
        }
    };
    Ok(Json(
        definition
            .keys()
            .iter()
            .map(|key| json!(key.info()))
            .collect(),
    ))
}

async fn validate(mut call: Call) -> ApiResult<Json<Value>> {
    let settings = requested(&mut call).await?;
    if call.is_forwarded {
        return Ok(Json(Box::pin(call.validate_in_java(settings)).await?));
    }
    let infos = call.api.connect.validate(&settings).await?;
    Ok(Json(json!(infos)))
}

/// Reads a configuration, whose class must be that of the path.
async fn requested(call: &mut Call) -> ApiResult<Settings> {
    let Call {
        api, caller, name, ..
    } = &*call;
    let settings = settings(call.body()?)?;

    // `[hidden]` stands for the passwords of the connector with this name.
    let connector = settings.get("name").cloned();
    if connector.is_none() && !call.is_administrator().await? {
        let text = format!(
            "{caller} needs the right Alter on the cluster for a configuration without a `name`; \
             add one"
        );
        return Err(ErrorResponse(StatusCode::FORBIDDEN, text));
    }

    let right = connector
        .as_ref()
        .map(|name| on_connector(Operation::AlterConfigs, name));
    caller
        .require(&[right.unwrap_or_else(|| Operation::Alter.on_cluster())])
        .await?;

    let catalogue = api.connect.catalogue();
    if let Some(class) = settings.get("connector.class") {
        let find = |name: &str| {
            catalogue
                .connector(name.trim())
                .map(|plugin| &plugin.connector.class)
        };
        if let (Ok(included), Ok(requested)) = (find(class), find(name))
            && included != requested
        {
            return Err(bad_request(format!(
                "Included connector type {class} does not match request type {name}"
            )));
        }
    }

    let connector = connector.unwrap_or_default();
    let needs_java = java::is_needed(catalogue, &settings);

    // Nothing is stored, so a built-in class can be tried while the Java worker is down.
    let chosen = call.choose_worker(&connector, &settings).await;
    if needs_java {
        chosen?;
    }

    let settings = call.with_owner(&connector, settings).await;
    call.caller.audit_no_change();
    settings
}

/// The maximum number of records in a preview.
const MAX_PREVIEW_RECORDS: usize = 1000;

/// Returns the first records that the connector would move, `count` of them or ten, with warnings.
/// Kafka Connect does not have this.
async fn preview(mut call: Call) -> ApiResult<Json<Value>> {
    let settings = requested(&mut call).await?;
    if call.is_forwarded {
        return Err(bad_request(
            "The Java worker has no preview; validate the configuration instead",
        ));
    }

    let count = call
        .parameters("count")
        .next()
        .map_or(Ok(10), str::parse::<usize>);
    let count = count.map_err(|_| bad_request("`count` must be a number"))?;
    for key in ["topics", "topics.regex"] {
        for topic in crate::plugins::lookup::list(&settings, key) {
            call.caller.audit_read(&topic);
        }
    }

    Ok(Json(json!(
        call.api
            .connect
            .preview(&settings, count.min(MAX_PREVIEW_RECORDS))
            .await?
    )))
}
