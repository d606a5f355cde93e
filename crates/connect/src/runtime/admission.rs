//! Judges all that a configuration shows of a connector's needs, before any of its work is done.
//!
//! The topics of a source and those behind `topics.regex` are known only later. The loops of the
//! tasks ask the guard for them.

use super::{
    clients,
    context::WorkerContext,
    dead_letters::QueueProtection,
    denial::{DENIAL, denial},
    guard::Guard,
    java_worker::{JavaConnector, JavaWorker},
};
use crate::{
    Error, Result,
    catalogue::Kind,
    config_def::{Settings, with_prefix},
    connector::Step,
    plugins::lookup::{self, CONVERTERS},
    settings::{
        clients::ClientType,
        connector::{REGISTRY_URL, inherits_registry, is_same_registry},
        java,
        teams::TEAM_MARK,
    },
};
use connect_api::{
    resources::{self, Resource},
    secrets::Secrets,
};
use std::sync::Arc;
use web::{Operation, Right};

/// Kafka's ACLs have no type of resource for connectors, so a connector is the group
/// `connect-NAME`.
pub(crate) fn on_connector(operation: Operation, name: &str) -> Right {
    operation.on_group(format!("connect-{name}"))
}

/// Returns the guard for a configuration as it was written, if its owner may run it. It creates the
/// connector, which can panic.
pub(crate) fn admit<'a>(
    shared: &'a Arc<WorkerContext>,
    written: &'a Settings,
) -> Step<'a, Result<Guard>> {
    Box::pin(async move {
        let guard = shared.authorizer.guard(written)?;
        if guard.has_owner() {
            // A right that was just given must count. The next step reports an outage.
            let _ = Box::pin(shared.authorizer.owners.fresh_rules()).await;
        }

        let settings = shared.resolve_for(&guard, written).await?;
        require_own_topics(&guard, &settings)?;
        if !guard.limits_resources() {
            return Ok(guard);
        }

        let (settings, admitted) = if guard.has_owner() {
            let settings = shared.with_kept_defaults(settings).await?;
            let admitted = guard.around(|| require_all(shared, &guard, &settings));
            (settings, admitted)
        } else {
            let admitted = require_files(shared, &settings);
            (settings, admitted)
        };
        admitted.map_err(|error| {
            let secrets = Secrets::new(
                shared.definition(&settings).ok().as_ref(),
                written,
                &settings,
            );
            let text = secrets.hide(&error.trace());
            if text == error.trace() {
                error
            } else {
                Error::new(text)
            }
        })?;

        for topic in guard.output_topics() {
            guard
                .require_topic(&shared.clients.admin(&settings).await?, &topic)
                .await?;
        }
        Ok(guard)
    })
}

/// Like [`admit`], for the Java worker. Nothing limits a class there, so a team needs each as a
/// feature.
pub(crate) fn admit_to_java<'a>(
    shared: &'a WorkerContext,
    settings: &'a Settings,
) -> Step<'a, Result<Guard>> {
    Box::pin(async move {
        let guard = shared.authorizer.guard(settings)?;
        guard.refresh().await?;

        require_own_topics(&guard, settings)?;
        guard.around(|| {
            guard.require(on_connector(Operation::AlterConfigs, name_of(settings)))?;
            resources::require_feature(java::class_of(settings))?;
            java::missing_classes(&shared.catalogue, settings)
                .into_iter()
                .try_for_each(resources::require_feature)?;
            if !lookup::list(settings, "topics.regex").is_empty() {
                resources::require_feature("topics.regex")?;
            }
            for reference in settings.values().flat_map(|value| java::references(value)) {
                resources::require(Resource::Secret(reference.to_owned()))?;
            }
            require_common(shared, &guard, settings)
        })?;
        Ok(guard)
    })
}

/// Judges a connector of the Java worker again, with the topics that it has used.
pub(crate) fn readmit_to_java<'a>(
    shared: &'a WorkerContext,
    worker: &'a JavaWorker,
    name: &'a str,
    connector: &'a JavaConnector,
) -> Step<'a, Result<()>> {
    Box::pin(async move {
        let guard = admit_to_java(shared, &connector.config).await?;
        let protection = QueueProtection::new(shared, &connector.config);
        protection.check_subscription().await?;
        if !guard.has_owner() {
            return Ok(());
        }

        let topics = worker.topics(name).await?;
        if topics.is_none() && connector.config.contains_key(TEAM_MARK) {
            return Err(denial(
                "the connector of a team needs `topic.tracking.enable=true` on the Java worker",
            ));
        }

        let operation = if connector.kind() == Kind::Sink {
            Operation::Read
        } else {
            Operation::Write
        };
        let topics = Vec::from_iter(topics.unwrap_or_default());
        for topic in &topics {
            // The name can come from a record, so it is only in the cause, which a status can hide.
            let text = "the owner lacks a right on a topic that the connector has used; if it uses that \
                 no more, send `PUT /connectors/NAME/topics/reset`";
            guard
                .require(operation.on_topic(topic))
                .map_err(|error| Error::new(text).because(error))?;
        }

        // Kafka Connect has no dead letters of sources.
        if connector.kind() == Kind::Sink {
            protection.check(&topics).await?;
        }
        Ok(())
    })
}

fn name_of(settings: &Settings) -> &str {
    settings.get("name").map_or("", String::as_str)
}

fn require_own_topics(guard: &Guard, settings: &Settings) -> Result<()> {
    let own_topics =
        ["errors.deadletterqueue.topic.name", "offsets.storage.topic"].map(|key| settings.get(key));
    for topic in own_topics
        .into_iter()
        .flatten()
        .map(|topic| topic.trim())
        .filter(|topic| !topic.is_empty())
    {
        guard.require(Operation::Write.on_topic(topic))?;
    }
    Ok(())
}

/// Judges a connector without an owner. Whoever runs it reports all errors but a denial.
fn require_files(shared: &WorkerContext, settings: &Settings) -> Result<()> {
    match shared.connector(settings) {
        // Constructors pass a denial on as text.
        Err(error) if error.trace().contains(DENIAL) => Err(error),
        _ => Ok(()),
    }
}

fn require_all(shared: &WorkerContext, guard: &Guard, settings: &Settings) -> Result<()> {
    guard.require(on_connector(Operation::AlterConfigs, name_of(settings)))?;
    let plugin = lookup::connector(&shared.catalogue, settings)?;
    if !plugin.declares_resources() {
        resources::require_feature(&plugin.connector.class)?;
    }
    require_common(shared, guard, settings)?;
    for key in CONVERTERS {
        require_registry(shared, &with_prefix(settings, &format!("{key}.")))?;
    }
    plugin
        .create_connector(settings, shared.clients.settings(settings))
        .map(drop)
}

/// Judges the settings that connectors of all classes have.
fn require_common(shared: &WorkerContext, guard: &Guard, settings: &Settings) -> Result<()> {
    let value = |key: &str| {
        settings
            .get(key)
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    };
    let (name, (kind, _)) = (name_of(settings), shared.kind_and_version(settings));

    if settings.contains_key(TEAM_MARK) {
        let limit = shared.config.int("mainstem.teams.max.tasks");
        if let Some(tasks) = value("tasks.max")
            .and_then(|tasks| tasks.parse::<i64>().ok())
            .filter(|tasks| *tasks > limit)
        {
            return Err(denial(&format!(
                "`tasks.max` is {tasks}, but the worker's `mainstem.teams.max.tasks` is {limit}"
            )));
        }
    }

    if kind == Kind::Sink {
        guard.require(Operation::Read.on_group(clients::group(name, settings).trim()))?;
        for topic in lookup::list(settings, "topics") {
            guard.require(Operation::Read.on_topic(topic))?;
        }
    } else if let Some(topic) = value("offsets.storage.topic") {
        guard.require(Operation::Read.on_topic(topic))?;
    }

    for client in ClientType::ALL {
        resources::require_client_settings(&with_prefix(settings, client.override_prefix()))?;
    }

    // All plug-ins name key stores and trust stores as Kafka does, behind prefixes of their own.
    let stores = settings
        .keys()
        .filter(|key| key.contains("ssl.") && key.trim_end().ends_with(".location"));
    stores
        .filter_map(|key| value(key))
        .try_for_each(resources::require_path)
}

/// With the worker's login to a registry, a converter must keep to the subjects of its topics, and
/// show that login to no proxy.
fn require_registry(shared: &WorkerContext, converter: &Settings) -> Result<()> {
    let of_worker = shared
        .config
        .optional_string(REGISTRY_URL)
        .unwrap_or_default();
    let chooses_subject =
        |key: &String| key.ends_with("subject.name.strategy") || key == "use.schema.id";
    let own = converter
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));

    // Settings that cannot be read fail when the converter is created.
    let client = schema::registry::Config::read([(REGISTRY_URL, of_worker)].into_iter().chain(own))
        .ok()
        .flatten();
    let other_urls = client
        .as_ref()
        .map(schema::registry::Config::other_urls)
        .unwrap_or_default();
    other_urls
        .iter()
        .try_for_each(|url| resources::require_url(url))?;

    match converter.get(REGISTRY_URL) {
        Some(urls) if !is_same_registry(urls, of_worker) => {
            urls.split(',').try_for_each(resources::require_url)
        }
        _ if of_worker.contains('@')
            && inherits_registry(converter, of_worker)
            && (!other_urls.is_empty() || converter.keys().any(chooses_subject)) =>
        {
            resources::require_feature("registry.login")
        }
        _ => Ok(()),
    }
}
