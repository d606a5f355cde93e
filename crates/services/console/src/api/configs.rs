//! The settings of topics and brokers.
use super::{Reply, body, done};
use crate::access::Access;
use axum::{Json, body::Bytes, extract::Path};
use client::admin::{ConfigChange, ConfigEntry, ConfigSource, DescribeConfigsOptions, Resource};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) async fn of_topic(access: Access, Path(topic): Path<String>) -> Reply {
    describe(&access, Resource::Topic(topic)).await
}

pub(super) async fn of_broker(access: Access, Path(id): Path<i32>) -> Reply {
    describe(&access, Resource::Broker(id.to_string())).await
}

async fn describe(access: &Access, resource: Resource) -> Reply {
    let options = DescribeConfigsOptions {
        names: None,
        synonyms: true,
        documentation: true,
    };
    let own = if matches!(resource, Resource::Topic(_)) {
        ConfigSource::Topic
    } else {
        ConfigSource::DynamicBroker
    };
    let entries = access
        .admin
        .describe_configs(&[resource], &options)
        .await
        .only()?;
    let config = |entry: &ConfigEntry| {
        let inherited = entry.synonyms.iter().find(|synonym| synonym.source != own);
        json!({
            "name": entry.name,
            "value": entry.value,
            "source": entry.source.word(),
            "inherited": inherited.and_then(|synonym| synonym.value.as_ref()),
            "isSensitive": entry.sensitive,
            "isReadOnly": entry.read_only,
            "documentation": entry.documentation,
        })
    };
    Ok(Json(
        json!({ "configs": entries.iter().map(config).collect::<Value>() }),
    ))
}

/// The body has the new value of each setting. `null` restores the default.
pub(super) async fn change_topic(access: Access, Path(topic): Path<String>, bytes: Bytes) -> Reply {
    let changes = body::<BTreeMap<String, Option<String>>>(&bytes)?
        .into_iter()
        .map(|(name, value)| match value {
            Some(value) => ConfigChange::Set(name, value),
            None => ConfigChange::Delete(name),
        });
    access
        .admin
        .alter_configs(&[(Resource::Topic(topic), changes.collect())], false)
        .await
        .only()?;
    done(&access)
}
