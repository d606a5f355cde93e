//! Pure: decides whether each setting of a connector is obeyed, named as having no effect, or
//! refused.
//!
//! One configuration has the settings of many parts: converters, transformations, predicates,
//! clients, topic creation, the worker's own, and the connector's. Each part takes its settings out
//! of a [`Review`] and judges them. The connector gets what is left.
#[cfg(test)]
mod tests;

use super::{
    clients::ClientType,
    connector::{self, Defaults, ONE_VERSION},
    exactly_once::SourceSupport,
    teams::OWNER_KEYS,
};
use crate::{
    Error, Result,
    catalogue::{Catalogue, ConnectorPlugin, Kind},
    config_def::{ConfigDef, Notice, Policy, Refusal, Refusals, Settings, Verdict, summarize},
    plugins::lookup::{self, CONVERTERS, list},
};
use base::{ColdSort, CollectOrdered};

/// The verdicts so far, and the settings that no part has taken yet.
pub(super) struct Review {
    rest: Settings,
    verdicts: Vec<Verdict>,
}

impl Review {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            rest: settings.clone(),
            verdicts: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, verdicts: impl IntoIterator<Item = Verdict>) {
        self.verdicts.extend(verdicts);
    }

    fn take(&mut self, is_taken: &dyn Fn(&str) -> bool) -> Settings {
        self.rest
            .extract_if(.., |key, _| is_taken(key))
            .collect_map()
    }

    /// Takes and judges the settings that the policy knows.
    pub(super) fn by_policy(&mut self, policy: &Policy) {
        let known = self.take(&|key| policy.knows(key));
        self.add(known.iter().map(|(key, value)| policy.judge(key, value)));
    }

    /// Takes all settings behind a prefix, and lets a plug-in judge them.
    fn by_plugin(&mut self, prefix: &str, definition: Option<&ConfigDef>) {
        self.by_policy(
            &Policy::new().without_effect([format!("{prefix}plugin.version")], ONE_VERSION),
        );
        let own = self.take(&|key| key.starts_with(prefix));
        match definition {
            Some(definition) => self.add(definition.verdicts(prefix, &own)),
            None => self.add(
                own.keys()
                    .map(|key| Verdict::NoEffect(Notice::new(key, "its plug-in does not exist"))),
            ),
        }
    }

    /// Takes the settings of `key.converter`, `value.converter` or `header.converter`.
    pub(super) fn converter(&mut self, catalogue: &Catalogue, key: &str, class: &str) {
        let prefix = format!("{key}.");
        let definition = lookup::converter(catalogue, key, class).ok();
        // People often keep these when they change to a converter without a registry. There they
        // protect nothing.
        let registry = ["schema.registry.*", "basic.auth.*", "bearer.auth.*"];
        if definition.is_some_and(|definition| !definition.policy().knows("schema.registry.url")) {
            let policy =
                Policy::new().without_effect(registry, "this converter uses no schema registry");
            self.by_policy(&Policy::new().include(&prefix, &policy));
        }
        self.by_plugin(&prefix, definition);
    }

    /// Judges the rest. Returns the settings without effect, or all that are refused.
    pub(super) fn finish(
        mut self,
        judge: impl FnOnce(&Settings) -> Vec<Verdict>,
    ) -> Result<Vec<Notice>, Refusals> {
        self.verdicts.extend(judge(&self.rest));
        summarize(self.verdicts)
    }
}

/// Judges all settings of a connector.
pub(crate) fn connector(
    catalogue: &Catalogue,
    defaults: &Defaults,
    plugin: &ConnectorPlugin,
    settings: &Settings,
) -> Result<Vec<Notice>, Refusals> {
    let mut review = Review::new(settings);
    review.by_policy(&Policy::new().obey(OWNER_KEYS));
    review.by_policy(&Policy::new().obey([format!("{}*", connect_api::managed::PREFIX)]));

    // JSON has no comments, so people write them as keys, and turn a setting off with a sign in
    // front.
    review.by_policy(&Policy::new().without_effect(["_*", "#*", "//*"], "it is read as a comment"));
    for key in CONVERTERS {
        match settings.get(key) {
            Some(class) => review.converter(catalogue, key, class.trim()),
            // As in Kafka Connect, the worker's converter comes with the worker's settings.
            None => {
                let unused = review.take(&|given| {
                    given
                        .strip_prefix(key)
                        .is_some_and(|rest| rest.starts_with('.'))
                });
                let notice = |given: &String| {
                    Notice::new(given, format!("the connector does not set {key}"))
                };
                review.add(unused.keys().map(notice).map(Verdict::NoEffect));
            }
        }
    }

    stages(
        &mut review,
        settings,
        "transforms",
        &["type", "predicate", "negate"],
        |class| Ok(&catalogue.transformation(class)?.definition),
    );
    stages(&mut review, settings, "predicates", &["type"], |class| {
        Ok(&catalogue.predicate(class)?.definition)
    });
    overrides(&mut review, defaults, plugin.kind(), settings);
    if plugin.kind() == Kind::Source {
        topic_creation(&mut review, defaults, settings);
        transaction_interval(&mut review, settings);
    }

    review.by_policy(&connector::definition(plugin.kind(), defaults).policy());
    review.finish(|rest| plugin.connector.definition.verdicts("", rest))
}

/// Fails for a configuration that is refused, and returns its notices. It may have been stored by a
/// worker with other rules.
pub(crate) fn stored(
    catalogue: &Catalogue,
    defaults: &Defaults,
    settings: &Settings,
) -> Result<Vec<Notice>> {
    let plugin = lookup::connector(catalogue, settings)?;
    connector(catalogue, defaults, plugin, settings)
        .map_err(|refusals| Error::new(refusals.to_string()))
}

/// Takes the settings of transformations or predicates. The worker itself reads `common`.
fn stages<'a>(
    review: &mut Review,
    settings: &Settings,
    list_key: &str,
    common: &[&'static str],
    find: impl Fn(&str) -> Result<&'a ConfigDef>,
) {
    let mut aliases = list(settings, list_key);
    // The alias `a.b` must take its settings before `a` does.
    aliases.cold_sort_by_key(|alias| std::cmp::Reverse(alias.len()));
    for alias in aliases {
        let prefix = format!("{list_key}.{alias}.");
        let class = settings
            .get(&format!("{prefix}type"))
            .map_or("", |class| class.trim());
        review.by_policy(
            &Policy::new().include(&prefix, &Policy::new().obey(common.iter().copied())),
        );
        review.by_plugin(&prefix, find(class).ok());
    }
}

fn overrides(review: &mut Review, defaults: &Defaults, kind: Kind, settings: &Settings) {
    for client in ClientType::ALL {
        let prefix = client.override_prefix();
        let forbids = |key: &str| defaults.overrides.forbids(key.strip_prefix(prefix)?);
        let forbidden = review.take(&|key| forbids(key).is_some());
        review.add(forbidden.iter().filter_map(|(key, value)| {
            Some(Verdict::Refused(Refusal::new(key, value, forbids(key)?)))
        }));

        if client == ClientType::Producer {
            review.by_policy(&ClientType::transactional_id(prefix));
            if kind == Kind::Source && defaults.exactly_once == SourceSupport::Enabled {
                review.by_policy(&ClientType::for_transactions(prefix));
            }
        }

        if client == ClientType::Consumer {
            if kind == Kind::Source {
                review.by_policy(&Policy::new().without_effect(
                    [format!("{prefix}*")],
                    "a source has no consumer; it reads its offsets with the connection of its \
                     producer",
                ));
            }
            review.by_policy(&ClientType::auto_commit(prefix, settings));
        }

        let own = review.take(&|key| key.starts_with(prefix));
        let policy = Policy::new().include(prefix, client.policy());
        review.add(own.iter().map(|(key, value)| policy.judge(key, value)));
    }
}

fn transaction_interval(review: &mut Review, settings: &Settings) {
    if !settings
        .get("transaction.boundary")
        .is_some_and(|boundary| boundary.trim().eq_ignore_ascii_case("interval"))
    {
        let reason = "`transaction.boundary` is not `interval`";
        review
            .by_policy(&Policy::new().without_effect(["transaction.boundary.interval.ms"], reason));
    }
}

/// The settings of a listed group go to the broker, which refuses unknown ones.
fn topic_creation(review: &mut Review, defaults: &Defaults, settings: &Settings) {
    let all = ["topic.creation.*"];
    review.by_policy(&if defaults.is_topic_creation_disabled {
        Policy::new().without_effect(all, "the worker has `topic.creation.enable=false`")
    } else {
        let groups = list(settings, "topic.creation.groups")
            .into_iter()
            .chain(["default".to_owned()]);
        Policy::new()
            .without_effect(all, "`topic.creation.groups` does not list such a group")
            .obey(["topic.creation.groups"])
            .obey(groups.map(|group| format!("topic.creation.{group}.*")))
    });
}
