//! Pure: what is wrong with the configuration of a connector, in all its parts.
//!
//! It answers as Kafka Connect does, and adds what Kafka Connect passes over: keys that look
//! misspelled, overrides that no client has, and settings that `review` refuses.
#[cfg(test)]
mod tests;

use super::{
    clients::ClientType,
    connector::{self, Defaults},
    exactly_once::SourceSupport,
    overrides::OverridePolicy,
    review,
};
use crate::{
    Result,
    catalogue::{Catalogue, Kind, Plugin},
    config_def::{
        Config, ConfigDef, ConfigInfo, ConfigInfos, Importance::High, Key, Notice, Recommendation,
        Refusals, Settings, Type, Width, keys, with_prefix,
    },
    plugins::lookup::{self, CONVERTERS, list},
};
use base::CollectOrdered;
use connect_api::{managed, table_sink};

const STAGES: [&str; 2] = ["transforms", "predicates"];

/// Returns the defaults that a worker's settings give to connectors.
pub(crate) fn defaults(catalogue: &Catalogue, worker: &Config) -> Defaults {
    let class = |key| Some(worker.string(key).to_owned());
    let classes = |kind| {
        let of_kind = catalogue
            .list()
            .into_iter()
            .filter(|info| info.kind == kind);
        of_kind.map(|info| info.class).collect::<Vec<_>>()
    };
    Defaults {
        key_converter: class("key.converter"),
        value_converter: class("value.converter"),
        header_converter: class("header.converter"),
        registry_url: worker
            .optional_string(connector::REGISTRY_URL)
            .map(str::to_owned),
        converters: classes(Kind::Converter),
        header_converters: classes(Kind::HeaderConverter),
        overrides: OverridePolicy::new(worker),
        is_topic_creation_disabled: !worker.boolean("topic.creation.enable"),
        is_distributed: worker.optional_string("group.id").is_some(),
        exactly_once: SourceSupport::new(worker),
    }
}

/// Returns all settings that this configuration can have: those of every connector, of its
/// transformations, predicates and groups of topics, and of the connector itself.
pub(crate) fn definition(
    catalogue: &Catalogue,
    defaults: &Defaults,
    settings: &Settings,
) -> Result<ConfigDef> {
    let plugin = lookup::connector(catalogue, settings)?;
    let mut definition = connector::definition(plugin.kind(), defaults);
    definition = stages(
        definition,
        settings,
        "transforms",
        "Transformation",
        &catalogue.transformations,
        |name| {
            Some(
                catalogue
                    .transformation(name)
                    .ok()?
                    .definition
                    .clone()
                    .merge(conditional()),
            )
        },
    );
    definition = stages(
        definition,
        settings,
        "predicates",
        "Predicate",
        &catalogue.predicates,
        |name| Some(catalogue.predicate(name).ok()?.definition.clone()),
    );

    if plugin.kind() == Kind::Source {
        definition = topic_groups(definition, settings);
    }
    Ok(definition.merge(plugin.connector.definition.clone()))
}

/// Returns the settings that every transformation has.
fn conditional() -> ConfigDef {
    ConfigDef::new()
        .define(keys::optional(
            "predicate",
            "Name of a predicate. The transformation applies only to its records.",
        ))
        .define(keys::flag(
            "negate",
            false,
            "Whether it applies to the other records instead.",
        ))
}

/// Adds the settings of each transformation or predicate.
fn stages<T: ?Sized>(
    mut definition: ConfigDef,
    settings: &Settings,
    list_key: &str,
    word: &str,
    plugins: &[Plugin<T>],
    inner: impl Fn(&str) -> Option<ConfigDef>,
) -> ConfigDef {
    for alias in list(settings, list_key) {
        let heading = if list_key == "transforms" {
            "Transforms"
        } else {
            "Predicates"
        };
        let prefix = format!("{list_key}.{alias}.");
        let group = format!("{heading}: {alias}");
        let classes: Vec<_> = plugins.iter().map(|plugin| plugin.class.clone()).collect();
        let key = Key::new(format!("{prefix}type"), Type::Class)
            .importance(High)
            .group(&group, 0)
            .width(Width::Long)
            .display_name(format!("{word} type for {alias}"))
            .doc(format!("Class for `{alias}`."))
            .recommend(move |_| Recommendation {
                values: classes.clone(),
                visible: true,
            });

        if definition.get(&key.name).is_some() {
            continue;
        }
        definition = definition.define(key);

        let class = settings.get(&format!("{prefix}type"));
        if let Some(inner) = class.and_then(|class| inner(class.trim())) {
            definition = definition.embed(&prefix, &group, 2, &inner.sorted());
        }
    }
    definition
}

fn topic_groups(mut definition: ConfigDef, settings: &Settings) -> ConfigDef {
    let mut groups = list(settings, "topic.creation.groups");
    groups.retain(|group| group != "default");
    if settings
        .keys()
        .any(|key| key.starts_with("topic.creation.default."))
        || !groups.is_empty()
    {
        groups.push("default".to_owned());
    }
    for group in groups {
        let prefix = format!("topic.creation.{group}.");
        let heading = format!("{}: {group}", connector::TOPICS);
        definition = definition.embed(&prefix, &heading, 1, &connector::topic_creation(&group));
    }
    definition
}

/// Returns what is wrong with a configuration, as far as it can be known without trying it, and its
/// settings without effect. It fails if the configuration names no connector that exists.
pub(crate) fn validate(
    catalogue: &Catalogue,
    defaults: &Defaults,
    settings: &Settings,
) -> Result<(ConfigInfos, Vec<Notice>)> {
    let definition = definition(catalogue, defaults, settings)?;
    let mut configs = definition.validate(settings);
    let mut own = own(settings);
    own.retain(|key, _| !super::teams::OWNER_KEYS.contains(&key.as_str()));
    configs.extend(definition.misspelled(&own));

    let mut infos = ConfigInfos::new(&settings["connector.class"], configs);
    for list_key in STAGES {
        unlisted(list_key, settings, &mut infos);
    }

    classes(catalogue, settings, &mut infos);
    converters(catalogue, defaults, settings, &mut infos);
    overrides(settings, &mut infos);
    misspelled_in_stages(catalogue, settings, &mut infos);

    let plugin = lookup::connector(catalogue, settings)?;
    if plugin.kind() == Kind::Sink && !settings.contains_key(table_sink::MANIFEST) {
        topics(settings, &mut infos);
    }

    let notices = review::connector(catalogue, defaults, plugin, settings).unwrap_or_else(
        |Refusals(mut refusals)| {
            // One error for a setting is enough.
            let has_error = |key: &str| {
                infos
                    .configs
                    .iter()
                    .any(|info| info.value.name == key && !info.value.errors.is_empty())
            };
            refusals.retain(|refusal| !has_error(&refusal.key));
            refusals
                .iter()
                .for_each(|refusal| infos.add_error(&refusal.key, refusal.to_string()));
            Vec::new()
        },
    );
    Ok((infos, notices))
}

/// Compares keys without their prefix. With it, all keys of a transformation would look alike.
fn misspelled_in_stages(catalogue: &Catalogue, settings: &Settings, infos: &mut ConfigInfos) {
    for list_key in STAGES {
        for alias in list(settings, list_key) {
            let prefix = format!("{list_key}.{alias}.");
            let own = with_prefix(settings, &prefix);
            let class = own.get("type").map_or("", |class| class.trim());
            let definition = match list_key {
                "transforms" => catalogue
                    .transformation(class)
                    .map(|plugin| plugin.definition.clone().merge(conditional())),
                _ => catalogue
                    .predicate(class)
                    .map(|plugin| plugin.definition.clone()),
            };
            let definition = definition
                .unwrap_or_default()
                .merge(ConfigDef::new().define(Key::new("type", Type::Class)));
            add_errors(&prefix, definition.misspelled(&own), infos);
        }
    }
}

fn add_errors(prefix: &str, found: Vec<ConfigInfo>, infos: &mut ConfigInfos) {
    for ConfigInfo { value, .. } in found {
        for error in value.errors {
            infos.add_error(&format!("{prefix}{}", value.name), error);
        }
    }
}

/// Leaves out what belongs to converters, transformations, predicates, clients and groups of
/// topics, which have settings of their own.
fn own(settings: &Settings) -> Settings {
    let is_foreign = |key: &str| {
        key.starts_with("topic.creation.")
            || key.starts_with(managed::PREFIX)
            || ClientType::ALL
                .iter()
                .any(|client| key.starts_with(client.override_prefix()))
            || CONVERTERS.iter().chain(&STAGES).any(|name| {
                key.strip_prefix(name)
                    .is_some_and(|rest| rest.starts_with('.'))
            })
    };
    settings
        .iter()
        .filter(|(key, _)| !is_foreign(key))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect_map()
}

/// Finds transformations and predicates that have settings and would never run. A field would then
/// go out unmasked.
fn unlisted(list_key: &str, settings: &Settings, infos: &mut ConfigInfos) {
    let mut listed = list(settings, list_key);
    let prefix = format!("{list_key}.");
    for key in settings.keys() {
        let Some(rest) = key.strip_prefix(&prefix) else {
            continue;
        };
        if listed.iter().any(|alias| {
            rest.strip_prefix(alias)
                .is_some_and(|rest| rest.starts_with('.'))
        }) {
            continue;
        }

        let alias = rest.split('.').next().unwrap_or(rest);
        infos.add_error(
            list_key,
            format!(
                "`{list_key}` does not have {alias}, but {key} is set; add {alias} to it, or \
                 remove its settings"
            ),
        );

        // One error for each is enough.
        listed.push(alias.to_owned());
    }
}

/// Checks that the classes of transformations and predicates exist, and that these predicates are
/// defined.
fn classes(catalogue: &Catalogue, settings: &Settings, infos: &mut ConfigInfos) {
    let predicates = list(settings, "predicates");
    for alias in list(settings, "transforms") {
        let key = format!("transforms.{alias}.type");
        if let Some(Err(error)) = settings
            .get(&key)
            .map(|class| catalogue.transformation(class.trim()))
        {
            infos.add_error(&key, error.to_string());
        }

        let key = format!("transforms.{alias}.predicate");
        if let Some(name) = settings.get(&key).filter(|name| !predicates.contains(name)) {
            infos.add_error(&key, format!("`predicates` does not have {name}"));
        }

        let negate = format!("transforms.{alias}.negate");
        if settings.contains_key(&negate) && !settings.contains_key(&key) {
            let error = format!(
                "Config '{negate}' was provided but there is no config '{key}' defining a \
                 predicate to be negated."
            );
            infos.add_error(&negate, error);
        }
    }

    for alias in &predicates {
        let key = format!("predicates.{alias}.type");
        if let Some(Err(error)) = settings
            .get(&key)
            .map(|class| catalogue.predicate(class.trim()))
        {
            infos.add_error(&key, error.to_string());
        }
    }
}

/// Checks the converters that the connector names, and settings for them. It may have some although
/// it names none.
fn converters(
    catalogue: &Catalogue,
    defaults: &Defaults,
    settings: &Settings,
    infos: &mut ConfigInfos,
) {
    for key in CONVERTERS {
        let named = settings.get(key).map(|class| class.trim());
        let default = match key {
            "key.converter" => &defaults.key_converter,
            "value.converter" => &defaults.value_converter,
            _ => &defaults.header_converter,
        };
        let Some(class) = named.or(default.as_deref()) else {
            continue;
        };

        let definition = match lookup::converter(catalogue, key, class) {
            Ok(definition) => definition,
            Err(error) if named.is_some() => {
                infos.add_error(key, error.to_string());
                continue;
            }
            // That is the worker's fault.
            Err(_) => continue,
        };

        let prefix = format!("{key}.");
        let mut inner = with_prefix(settings, &prefix);
        inner
            .entry("converter.type".to_owned())
            .or_insert_with(|| key.trim_end_matches(".converter").to_owned());
        connector::inherit_registry(definition, &mut inner, defaults.registry_url.as_deref());

        let mut found = if named.is_some() {
            definition.validate(&inner)
        } else {
            Vec::new()
        };
        found.extend(definition.misspelled(&inner));
        add_errors(&prefix, found, infos);
    }
}

/// Checks the settings for the connector's own clients.
fn overrides(settings: &Settings, infos: &mut ConfigInfos) {
    for client in ClientType::ALL {
        let prefix = client.override_prefix();
        for (key, value) in with_prefix(settings, prefix) {
            if let Err(error) = client.check(&key, &value) {
                infos.add_error(&format!("{prefix}{key}"), error.to_string());
            }
        }
    }
}

fn topics(settings: &Settings, infos: &mut ConfigInfos) {
    let topics = list(settings, "topics");
    let pattern = settings
        .get("topics.regex")
        .map(|pattern| pattern.trim())
        .filter(|pattern| !pattern.is_empty());
    let error = match (topics.is_empty(), pattern) {
        (true, None) => Some("Must configure one of topics or topics.regex"),
        (false, Some(_)) => {
            Some("topics and topics.regex are mutually exclusive options, but both are set.")
        }
        _ => None,
    };

    if let Some(error) = error {
        infos.add_error("topics", error.to_owned());
        infos.add_error("topics.regex", error.to_owned());
    }

    let pattern = match pattern.map(client::TopicPattern::new).transpose() {
        Ok(pattern) => pattern,
        Err(error) => {
            infos.add_error("topics.regex", error.to_string());
            None
        }
    };

    let Some(queue) = settings
        .get("errors.deadletterqueue.topic.name")
        .filter(|name| !name.is_empty())
    else {
        return;
    };

    let reads_own_queue = topics.contains(queue)
        || pattern.is_some_and(|pattern| pattern.is_match(queue).unwrap_or(false));
    if reads_own_queue {
        let error =
            format!("The connector reads {queue}, so it cannot also be its dead letter queue");
        infos.add_error("errors.deadletterqueue.topic.name", error);
    }
}
