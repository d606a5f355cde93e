//! The routes below `/config`, `/mode`, `/contexts` and `/associations`.

use super::{Call, change::Outcome, reply};
use crate::{
    error::{ApiError, Result},
    record::Fields,
    server::Decide,
    subject,
};
use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};
use std::sync::Arc;
use web::Operation;

/// Every user may read the config and the mode of a context, because they count for the user's own
/// subjects.
async fn readable_scope(call: &Call) -> Result<String> {
    let scope = call.scope();
    if subject::topic_of(&scope).is_some() {
        call.require(Operation::Describe, &scope).await?;
    }
    Ok(scope)
}

async fn changeable_scope(call: &Call) -> Result<String> {
    let scope = call.scope();
    call.require(Operation::AlterConfigs, &scope).await?;
    Ok(scope)
}

fn not_configured(code: u32, scope: &str, what: &str) -> ApiError {
    ApiError::new(
        code,
        format!("Subject '{scope}' does not have subject-level {what} configured"),
    )
}

pub(super) async fn config(call: &Call) -> Result<Response> {
    let scope = readable_scope(call).await?;
    let decider = call.decider();
    let config = if call.flag("defaultToGlobal")? {
        Some(decider.effective_config(&scope))
    } else {
        decider.own_config(&scope)
    };
    reply(&Value::from(config.ok_or_else(|| {
        not_configured(40408, &scope, "compatibility")
    })?))
}

pub(super) async fn update_config(call: &Call) -> Result<Response> {
    let scope = changeable_scope(call).await?;
    let update = call.json::<Fields>()?;
    call.respond_to_change(move |decider| {
        Ok(decider.update_config(&scope, &update)?.map(Value::from))
    })
    .await
}

pub(super) async fn delete_config(call: &Call) -> Result<Response> {
    let scope = changeable_scope(call).await?;
    call.respond_to_change(move |decider| Ok(decider.delete_config(&scope)?.map(Value::from)))
        .await
}

pub(super) async fn mode(call: &Call) -> Result<Response> {
    let scope = readable_scope(call).await?;
    let decider = call.decider();
    let mode = if call.flag("defaultToGlobal")? {
        Some(decider.effective_mode(&scope))
    } else {
        decider.own_mode(&scope)
    };
    reply(&json!({ "mode": mode.ok_or_else(|| not_configured(40409, &scope, "mode"))? }))
}

pub(super) async fn set_mode(call: &Call) -> Result<Response> {
    let scope = changeable_scope(call).await?;
    let is_forced = call.flag("force")?;
    let mode = match call.json::<Fields>()?.remove("mode") {
        Some(Value::String(mode)) => Some(mode.to_ascii_uppercase()),
        Some(Value::Null) => None,
        _ => {
            return Err(ApiError::new(
                42204,
                "Invalid mode. Send it as text in the field `mode`.",
            ));
        }
    };

    if mode.as_deref() == Some("IMPORT")
        && !is_forced
        && !call.state.versions_in_scope(&scope).is_empty()
    {
        // It deletes the softly deleted versions permanently.
        let operation = if subject::topic_of(&scope).is_some() {
            Operation::Delete
        } else {
            Operation::AlterConfigs
        };
        call.require(operation, &scope).await?;
    }

    call.respond_to_change(move |decider| {
        Ok(decider
            .set_mode(&scope, mode.as_deref(), is_forced)?
            .map(|()| json!({ "mode": mode })))
    })
    .await
}

pub(super) async fn delete_mode(call: &Call) -> Result<Response> {
    let scope = changeable_scope(call).await?;
    let is_recursive = call.flag("recursive")?;
    call.respond_to_change(move |decider| decider.delete_mode(&scope, is_recursive))
        .await
}

pub(super) async fn contexts(call: &Call) -> Result<Response> {
    let prefix = call.parameter("contextPrefix").unwrap_or_default();
    let names = call
        .state
        .context_names()
        .into_iter()
        .filter(|name| name.starts_with(prefix));
    reply(&call.page(names, call.shared.settings.limits.contexts)?)
}

pub(super) async fn delete_context(call: &Call) -> Result<Response> {
    let context = call.context.clone().unwrap_or_default();
    let decide: Decide =
        Arc::new(move |decider| Ok(decider.delete_context(&context)?.map(|()| Value::Null)));
    Ok(match call.change(decide).await? {
        Outcome::Written(_) => StatusCode::NO_CONTENT.into_response(),
        Outcome::Forwarded(response) => response,
    })
}

/// Serves the associations that Confluent's registry has stored. New serializers take the subject
/// of a topic from them.
pub(super) async fn associations(call: &Call) -> Result<Response> {
    fn field<'a>(association: &'a Fields, name: &str) -> &'a str {
        association
            .get(name)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }
    let wanted = match (call.segment("{resource}"), call.segment("{name}")) {
        (None, _) => vec![("subject", call.subject_for(Operation::Describe).await?)],
        (Some(id), None) => vec![("resourceId", id)],
        (Some(namespace), Some(name)) => {
            vec![("resourceNamespace", namespace), ("resourceName", name)]
        }
    };

    let is_wanted = |association: &&Fields| {
        let has = |(name, value): &(&str, String)| {
            field(association, name) == value || (name.starts_with("resourceName") && value == "-")
        };
        let passes = |name: &'static str| {
            call.parameter(name).is_none()
                || call
                    .parameters(name)
                    .any(|value| value == field(association, name))
        };
        wanted.iter().all(has)
            && ["resourceType", "associationType", "lifecycle"]
                .into_iter()
                .all(passes)
    };

    let found: Vec<&Fields> = call.state.associations().filter(is_wanted).collect();
    let found = call
        .visible(found, |association| field(association, "subject"))
        .await?;
    reply(&call.page(found, call.shared.settings.limits.schemas)?)
}
