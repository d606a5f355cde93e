//! Pure: which settings the copy of a topic needs, while it is written and after a move.

use super::names::Patterns;
use client::admin::{ConfigEntry, ConfigSource};
use connect_api::{Result, config_def::Config};
use connector_support::service::choice;

const UNLIMITED: &str = "9223372036854775807";
const CLEANUP_POLICY: &str = "cleanup.policy";
const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
/// With a lower value, the target deletes or refuses what the source keeps.
const LIMITS: [&str; 6] = [
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
];
/// With another value, the target refuses old records or changes their timestamps.
const FOR_OLD_RECORDS: [(&str, &str); 3] = [
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.difference.max.ms", UNLIMITED),
];

/// A key, and its new value. `None` asks for the target's default.
pub(super) type Change = (String, Option<String>);

/// Whose defaults hold for the settings that a topic does not have itself.
#[derive(PartialEq, Eq)]
enum Defaults {
    Source,
    Target,
    /// The target's, unless they keep less.
    Safer,
}

pub(super) struct Rules {
    excluded: Patterns,
    defaults: Defaults,
    is_move: bool,
}

impl Rules {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let is_move = config.boolean("mainstem.move");
        let defaults = if choice::is(config, "use.defaults.from", "source") {
            Defaults::Source
        } else if is_move && !config.settings().contains_key("use.defaults.from") {
            Defaults::Safer
        } else {
            Defaults::Target
        };

        let excluded = Patterns::renamed(
            config,
            "config.properties.exclude",
            "config.properties.blacklist",
        )?;
        Ok(Self {
            excluded,
            defaults,
            is_move,
        })
    }

    /// Returns the changes before records are copied. `target` is empty for a topic that does not
    /// exist yet.
    pub(super) fn while_copying(
        &self,
        source: &[ConfigEntry],
        target: &[ConfigEntry],
    ) -> Vec<Change> {
        let mut changes = self.copied(source, target);
        for (key, value) in FOR_OLD_RECORDS {
            let is_managed =
                self.is_move || key != "message.timestamp.type" && !self.excluded.matches(key);
            if is_managed {
                changes.retain(|(other, _)| other != key);
                let differs = value_of(target, key).is_some_and(|present| present != value);
                changes.extend(differs.then(|| (key.to_owned(), Some(value.to_owned()))));
            }
        }
        changes
    }

    /// Returns the values that the target lacks for behaving as the source does.
    pub(super) fn after_move(
        &self,
        source: &[ConfigEntry],
        target: &[ConfigEntry],
    ) -> Vec<(String, String)> {
        let copied = self.copied(source, target);
        let lacking = |entry: &ConfigEntry| {
            let key = entry.name.as_str();
            let value = entry.value.as_deref()?;
            let present = value_of(target, key);
            let is_lacking = if copied
                .iter()
                .any(|(other, new)| other == key && new.is_some())
            {
                present != Some(value)
            } else {
                (protects_records(key) || key == MIN_INSYNC_REPLICAS)
                    && !suffices(key, present?, value)
            };
            is_lacking.then(|| (key.to_owned(), value.to_owned()))
        };
        source.iter().filter_map(lacking).collect()
    }

    /// Returns all changes for a copy that none of them can hinder.
    pub(super) fn at_once(&self, source: &[ConfigEntry], target: &[ConfigEntry]) -> Vec<Change> {
        let mut changes = self.copied(source, target);
        for (key, value) in self.after_move(source, target) {
            changes.retain(|(other, _)| *other != key);
            changes.push((key, Some(value)));
        }
        changes
    }

    fn copied(&self, source: &[ConfigEntry], target: &[ConfigEntry]) -> Vec<Change> {
        let change = |entry: &ConfigEntry| {
            let key = entry.name.as_str();
            let is_default = matches!(
                entry.source,
                ConfigSource::Default | ConfigSource::StaticBroker
            );
            if is_default && self.defaults == Defaults::Safer && protects_records(key) {
                let is_enough = suffices(key, value_of(target, key)?, entry.value.as_deref()?);
                return (!is_enough).then(|| (key.to_owned(), entry.value.clone()));
            }

            let wanted = entry
                .value
                .clone()
                .filter(|_| !is_default || self.defaults == Defaults::Source);
            let own = target
                .iter()
                .find(|it| it.name == key && it.source == ConfigSource::Topic);
            (own.and_then(|it| it.value.as_ref()) != wanted.as_ref())
                .then(|| (key.to_owned(), wanted))
        };

        let is_copied = |entry: &&ConfigEntry| {
            !entry.read_only
                && !entry.sensitive
                && entry.name != copies::COPY_OF
                && !self.excluded.matches(&entry.name)
        };
        source.iter().filter(is_copied).filter_map(change).collect()
    }
}

/// Returns the settings that the target knows, apart from those for tiering, which each cluster
/// decides for itself. A default of the source's cluster does not count as the topic's own.
pub(super) fn portable(mut source: Vec<ConfigEntry>, target: &[ConfigEntry]) -> Vec<ConfigEntry> {
    source.retain(|entry| {
        let is_for_tiering = entry.name.starts_with("remote.") || entry.name.starts_with("local.");
        !is_for_tiering && value_of(target, &entry.name).is_some()
    });
    for entry in source
        .iter_mut()
        .filter(|it| it.source != ConfigSource::Topic)
    {
        entry.source = ConfigSource::Default;
    }
    source
}

/// Returns the settings of a topic that could hinder the copying.
pub(super) fn deferred(source: &[ConfigEntry]) -> impl Iterator<Item = &'static str> {
    let harmless = FOR_OLD_RECORDS
        .into_iter()
        .chain([(MIN_INSYNC_REPLICAS, "1")]);
    harmless
        .filter(|(key, value)| value_of(source, key).is_some_and(|own| own != *value))
        .map(|(key, _)| key)
}

/// Whether records are lost or changed if a setting is wrong.
pub(super) fn protects_records(key: &str) -> bool {
    key == CLEANUP_POLICY
        || LIMITS.contains(&key)
        || FOR_OLD_RECORDS.iter().any(|(other, _)| *other == key)
}

pub(super) fn value_of<'a>(entries: &'a [ConfigEntry], key: &str) -> Option<&'a str> {
    entries
        .iter()
        .find(|entry| entry.name == key)?
        .value
        .as_deref()
}

fn suffices(key: &str, present: &str, wanted: &str) -> bool {
    // -1 is no limit.
    let limit = |text: &str| text.trim().parse::<u64>().unwrap_or(u64::MAX);
    if LIMITS.contains(&key) || key == MIN_INSYNC_REPLICAS {
        limit(present) >= limit(wanted)
    } else {
        present == wanted
    }
}
