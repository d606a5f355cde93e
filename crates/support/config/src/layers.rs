//! Decides which of several values of a setting counts, and says where it came from.
//!
//! The value of a topic's setting is the first that exists of these:
//!
//! 1. the topic's own value
//! 2. the corresponding broker setting, as it was set for this broker at run time
//! 3. the same, as it was set for all brokers at run time
//! 4. the same, from this broker's file
//! 5. Kafka's default
//!
//! Groups work in the same way. Sources: KIP-226; the list of synonyms is as Kafka's brokers send
//! it.

use crate::{
    Error, GroupSettings, Properties, RecordLimits, Scope, Setting, TopicConfig, Update, Value,
    settings,
};
use base::ColdSort;

/// Where a value comes from. DescribeConfigs sends its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum Source {
    /// Set on the topic.
    Topic = 1,
    /// Set at run time for this broker.
    DynamicBroker = 2,
    /// Set at run time for all brokers.
    DynamicDefaultBroker = 3,
    /// Set in the broker's file, environment or command line.
    StaticBroker = 4,
    /// Not set anywhere.
    Default = 5,
    /// The level of a logger.
    BrokerLogger = 6,
    /// Set on a subscription to client metrics.
    ClientMetrics = 7,
    /// Set on the group.
    Group = 8,
}

/// The settings that concern a broker, by where they were set.
#[derive(Clone, Copy, Debug)]
pub struct Layers<'a> {
    /// Set in the file, the environment or the command line.
    pub file: &'a Properties,
    /// Set at run time for all brokers.
    pub cluster: &'a Properties,
    /// Set at run time for this broker.
    pub broker: &'a Properties,
}

/// One of the values that exist for a setting. The strongest one counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synonym {
    /// The key of the setting.
    pub name: String,
    /// `None` also stands for a secret value.
    pub value: Option<String>,
    /// Where the value was set.
    pub source: Source,
}

/// One setting in a response to DescribeConfigs.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The key of the setting.
    pub name: String,
    /// `None` is null. It also stands for a secret value.
    pub value: Option<String>,
    /// Where the value was set.
    pub source: Source,
    /// Whether the setting cannot change at run time.
    pub read_only: bool,
    /// Whether the value is a secret.
    pub is_sensitive: bool,
    /// All values that exist for the setting, strongest first.
    pub synonyms: Vec<Synonym>,
    /// Kafka's number of the type. 0 for an unknown key.
    pub kind: i8,
    /// What the setting does.
    pub documentation: Option<&'static str>,
}

impl Layers<'_> {
    fn strongest_first(&self) -> [(&Properties, Source); 3] {
        [
            (self.broker, Source::DynamicBroker),
            (self.cluster, Source::DynamicDefaultBroker),
            (self.file, Source::StaticBroker),
        ]
    }

    /// Returns the value that counts for a topic or group. `None` is null.
    fn resolve(&self, setting: &Setting, own: &Properties) -> Option<String> {
        if let Some(value) = own.get(setting.key) {
            return Some(value.clone());
        }
        let inherited = self.strongest_first().into_iter().find_map(|(layer, _)| {
            setting
                .falls_back_to
                .iter()
                .find_map(|name| Some(in_unit_of_topic(name, layer.get(*name)?)))
        });
        inherited.or_else(|| setting.default.clone())
    }

    /// Returns the settings of a topic that has `own` values.
    pub fn topic_config(&self, own: &Properties) -> TopicConfig {
        self.topic_config_and_errors(own).0
    }

    /// Returns the settings of a topic, and an error for each value that cannot be read.
    ///
    /// Every value was checked when it was set, so an unreadable one comes from another release.
    /// The default replaces it. But unreadable settings of retention keep all records, because they
    /// may have said so.
    pub fn topic_config_and_errors(&self, own: &Properties) -> (TopicConfig, Vec<Error>) {
        let mut config = TopicConfig::default();
        let mut errors = Vec::new();
        for setting in TopicConfig::settings() {
            let Some(value) = self.resolve(setting, own) else {
                continue;
            };
            if let Err(error) = config.apply_unchecked(setting.key, &value) {
                errors.push(error);
                config.keep_records(setting.key);
            }
        }
        (config, errors)
    }

    /// Returns the record limits of a topic that has `own` values, and an error for each value that
    /// cannot be read. The default replaces such a value.
    pub fn record_limits(&self, own: &Properties) -> (RecordLimits, Vec<Error>) {
        let mut limits = RecordLimits::default();
        let mut errors = Vec::new();
        for setting in RecordLimits::settings() {
            let Some(value) = self.resolve(setting, own) else {
                continue;
            };
            errors.extend(limits.apply_unchecked(setting.key, &value).err());
        }
        (limits, errors)
    }

    /// Returns the settings of a group that has `own` values, and an error for each value that
    /// cannot be read. The default replaces such a value.
    /// [`ServerConfig::limit_group_settings`](crate::ServerConfig::limit_group_settings) applies
    /// the bounds.
    pub fn group_settings(&self, own: &Properties) -> (GroupSettings, Vec<Error>) {
        let mut settings = GroupSettings::default();
        let mut errors = Vec::new();
        for setting in GroupSettings::settings() {
            let Some(value) = self.resolve(setting, own) else {
                continue;
            };
            errors.extend(settings.apply_unchecked(setting.key, &value).err());
        }
        (settings, errors)
    }

    /// Describes the settings of a topic that has `own` values.
    pub fn describe_topic(&self, own: &Properties) -> Vec<Entry> {
        self.describe_own(Scope::Topic, Source::Topic, own)
    }

    /// Describes the settings of a group that has `own` values.
    pub fn describe_group(&self, own: &Properties) -> Vec<Entry> {
        self.describe_own(Scope::Group, Source::Group, own)
    }

    /// Describes all settings of this broker, including unknown keys that were set.
    pub fn describe_broker(&self) -> Vec<Entry> {
        let known = settings(Scope::Broker);
        let set = self
            .strongest_first()
            .into_iter()
            .flat_map(|(layer, _)| layer.keys().map(String::as_str));
        let mut names: Vec<&str> = known
            .iter()
            .filter(|setting| !setting.internal)
            .map(|s| s.key)
            .chain(set)
            .collect();
        names.cold_sort();
        names.dedup();
        names
            .into_iter()
            .map(|name| self.broker_entry(name))
            .collect()
    }

    /// Describes the settings that were set at run time for all brokers.
    pub fn describe_cluster(&self) -> Vec<Entry> {
        let entries = self.cluster.keys().map(|name| self.broker_entry(name));
        let from_cluster = |mut entry: Entry| {
            entry
                .synonyms
                .retain(|synonym| synonym.source == Source::DynamicDefaultBroker);
            entry.source = Source::DynamicDefaultBroker;
            let value = self
                .cluster
                .get(&entry.name)
                .filter(|_| !entry.is_sensitive);
            entry.value = value.cloned();
            entry
        };
        entries.map(from_cluster).collect()
    }

    fn describe_own(&self, scope: Scope, source: Source, own: &Properties) -> Vec<Entry> {
        let listed = |setting: &&Setting| !setting.internal || own.contains_key(setting.key);
        let entry = |setting: &'static Setting| {
            let value = self
                .resolve(setting, own)
                .filter(|_| !setting.is_sensitive());
            let mut synonyms = match setting.falls_back_to.first() {
                Some(name) => self.broker_synonyms(name),
                // Kafka names a group's own default as a synonym, but not a topic's.
                None if scope == Scope::Group => default_of(setting).into_iter().collect(),
                None => Vec::new(),
            };

            if own.contains_key(setting.key) {
                synonyms.insert(
                    0,
                    Synonym {
                        name: setting.key.to_owned(),
                        value: value.clone(),
                        source,
                    },
                );
            }
            entry_of(setting, value, synonyms, false)
        };
        settings(scope).iter().filter(listed).map(entry).collect()
    }

    fn broker_entry(&self, name: &str) -> Entry {
        let synonyms = self.broker_synonyms(name);
        let value = synonyms.first().and_then(|synonym| synonym.value.clone());
        match crate::lookup(Scope::Broker, name) {
            Ok(setting) => {
                let read_only = setting.key != name || setting.update == Update::ReadOnly;
                Entry {
                    name: name.to_owned(),
                    ..entry_of(setting, value, synonyms, read_only)
                }
            }
            // An unknown setting can be a secret, so its value is hidden.
            Err(_) => Entry {
                name: name.to_owned(),
                value: None,
                source: synonyms
                    .first()
                    .map_or(Source::Default, |synonym| synonym.source),
                read_only: true,
                is_sensitive: true,
                synonyms: synonyms
                    .into_iter()
                    .map(|synonym| Synonym {
                        value: None,
                        ..synonym
                    })
                    .collect(),
                kind: 0,
                documentation: None,
            },
        }
    }

    /// Returns all values of the broker setting `name` and of its other units.
    ///
    /// Values before the first one of `name` itself are left out, as Kafka's brokers do. So
    /// `log.retention.hours` in the file does not appear as a synonym of `retention.ms`.
    fn broker_synonyms(&self, name: &str) -> Vec<Synonym> {
        let names = equivalent_names(name);
        let is_sensitive = crate::lookup(Scope::Broker, name).is_ok_and(Setting::is_sensitive);
        let synonym = |name: &str, value: &String, source| Synonym {
            name: name.to_owned(),
            value: (!is_sensitive).then(|| value.clone()),
            source,
        };
        let set = self
            .strongest_first()
            .into_iter()
            .flat_map(|(layer, source)| {
                names
                    .iter()
                    .filter_map(move |name| Some((*name, layer.get(*name)?, source)))
            });

        let set = set.map(|(name, value, source)| synonym(name, value, source));
        let defaults = names.iter().filter_map(|name| {
            let setting = settings(Scope::Broker)
                .iter()
                .find(|setting| setting.key == *name)?;
            Some(synonym(name, setting.default.as_ref()?, Source::Default))
        });
        set.chain(defaults)
            .skip_while(|synonym| synonym.name != name)
            .collect()
    }
}

/// Describes the settings of a subscription to client metrics.
pub fn describe_client_metrics(own: &Properties) -> Vec<Entry> {
    let entry = |setting: &'static Setting| {
        let set = own.get(setting.key);
        let synonym = |value: &String| Synonym {
            name: setting.key.to_owned(),
            value: Some(value.clone()),
            source: Source::ClientMetrics,
        };
        entry_of(
            setting,
            set.or(setting.default.as_ref()).cloned(),
            set.map(synonym).into_iter().collect(),
            false,
        )
    };
    settings(Scope::ClientMetrics).iter().map(entry).collect()
}

fn entry_of(
    setting: &'static Setting,
    value: Option<String>,
    synonyms: Vec<Synonym>,
    read_only: bool,
) -> Entry {
    Entry {
        name: setting.key.to_owned(),
        value,
        source: synonyms
            .first()
            .map_or(Source::Default, |synonym| synonym.source),
        read_only,
        is_sensitive: setting.is_sensitive(),
        synonyms,
        kind: setting.kind as i8,
        documentation: Some(&setting.documentation),
    }
}

fn default_of(setting: &Setting) -> Option<Synonym> {
    let value = setting.default.clone()?;
    Some(Synonym {
        name: setting.key.to_owned(),
        value: Some(value),
        source: Source::Default,
    })
}

/// Returns the broker settings with the same meaning as `name`, strongest first: those in other
/// units, or, for a setting of one listener, the general one.
fn equivalent_names(name: &str) -> Vec<&str> {
    // The scheduler's interval is a fallback for the flush interval, but a setting of its own.
    if name != "log.flush.scheduler.interval.ms"
        && let Some(topic) = settings(Scope::Topic)
            .iter()
            .find(|setting| setting.falls_back_to.contains(&name))
    {
        return topic.falls_back_to.to_vec();
    }
    match crate::lookup(Scope::Broker, name) {
        Ok(setting) if setting.key != name => vec![name, setting.key],
        _ => vec![name],
    }
}

/// Converts hours and minutes to milliseconds, the unit of the topic's setting. Of a list of
/// assignors, a group takes the first.
fn in_unit_of_topic(name: &str, value: &str) -> String {
    let unit = match name.rsplit_once('.') {
        Some((_, "hours")) => 3_600_000,
        Some((_, "minutes")) => 60_000,
        Some((_, "assignors")) => {
            return value
                .split(',')
                .next()
                .unwrap_or_default()
                .trim()
                .to_owned();
        }
        _ => return value.trim().to_owned(),
    };

    // The caller reports a value that it cannot read. As 0, it would delete all records.
    let Some(count) = i64::parse(value) else {
        return value.to_owned();
    };

    // A negative time means "no limit" in any unit.
    count.saturating_mul(unit).max(-1).to_string()
}
