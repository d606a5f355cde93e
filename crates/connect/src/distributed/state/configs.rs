//! The topic of configurations: connectors, how they divide their work, and what all workers must
//! know.
//!
//! The settings of tasks come one record each and count only once a [`ConfigRecord::Commit`]
//! follows. If compaction has removed some of them by then, the connector has no tasks until it
//! divides its work again ([`ConnectorConfig::is_incomplete`]).
//!
//! Sources: KIP-875 (`state.v2`), KIP-507 (session keys), KIP-745 (restarts), KIP-976 (log levels),
//! KIP-618 (fencing).

use super::{BrokenRecord, TopicRecord, json, number, task_id, text};
use crate::{
    config_def::Settings,
    herder::{Target, TaskId},
};
use base::CollectOrdered;
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

const TARGET: &str = "target-state-";
const CONNECTOR: &str = "connector-";
const TASK: &str = "task-";
const COMMIT: &str = "commit-";
const RESTART: &str = "restart-connector-";
const FENCING: &str = "tasks-fencing-";
const SESSION_KEY: &str = "session-key";
const LOGGER: &str = "logger-cluster-";

/// A record of the topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConfigRecord {
    /// The configuration of a connector. `None` deletes the connector.
    Connector {
        /// The name of the connector.
        name: String,
        /// Its settings.
        config: Option<Settings>,
    },
    /// The settings of one task. They count after the next commit.
    Task {
        /// The task.
        id: TaskId,
        /// Its settings.
        config: Settings,
    },
    /// The connector has this many tasks, and the settings of each were written before this record.
    Commit {
        /// The name of the connector.
        connector: String,
        /// The number of its tasks.
        tasks: usize,
    },
    /// What somebody wants the connector to do. `None` goes with the end of a connector.
    Target {
        /// The name of the connector.
        connector: String,
        /// Its target state.
        target: Option<Target>,
    },
    /// Asks the workers that run these parts of a connector to start them anew.
    Restart(Restart),
    /// The producers of this many earlier tasks can write no longer.
    Fenced {
        /// The name of the connector.
        connector: String,
        /// The number of tasks whose producers were fenced.
        tasks: usize,
    },
    /// A new key for signing requests between workers.
    SessionKey(SessionKey),
    /// The level of a logger in all workers.
    LogLevel {
        /// The name of the logger.
        logger: String,
        /// Its new level, such as `DEBUG`.
        level: String,
    },
}

/// The key of a record that can hold secrets.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SecretHolder {
    Connector(String),
    Task(TaskId),
    SessionKey,
}

impl SecretHolder {
    pub(crate) fn of(key: &str) -> Option<Self> {
        if let Some(name) = key.strip_prefix(CONNECTOR) {
            return Some(Self::Connector(name.to_owned()));
        }
        if let Some(id) = key.strip_prefix(TASK) {
            return task_id(id).ok().map(Self::Task);
        }
        (key == SESSION_KEY).then_some(Self::SessionKey)
    }
}

/// A request to restart a connector, its tasks, or both (KIP-745).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Restart {
    /// The name of the connector.
    pub(crate) connector: String,
    /// Whether its tasks restart, too.
    pub(crate) includes_tasks: bool,
    /// Whether only what has failed restarts.
    pub(crate) only_failed: bool,
}

/// The key with which workers sign the requests that they send to each other.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SessionKey {
    /// The secret bytes.
    pub(crate) key: Vec<u8>,
    /// Java's name of the algorithm that the key is for, such as `HmacSHA256`.
    pub(crate) algorithm: String,
    /// Milliseconds since 1970.
    pub(crate) created: i64,
}

impl fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionKey")
            .field("algorithm", &self.algorithm)
            .finish_non_exhaustive()
    }
}

impl ConfigRecord {
    /// Returns the record as Kafka Connect writes it.
    pub(crate) fn encode(&self) -> TopicRecord {
        let properties = |config: &Settings| json!({ "properties": config });
        match self {
            Self::Connector { name, config } => TopicRecord::new(
                format!("{CONNECTOR}{name}"),
                config.as_ref().map(properties),
            ),
            Self::Task { id, config } => {
                TopicRecord::new(format!("{TASK}{id}"), Some(properties(config)))
            }
            Self::Commit { connector, tasks } => TopicRecord::new(
                format!("{COMMIT}{connector}"),
                Some(json!({ "tasks": tasks })),
            ),
            Self::Target { connector, target } => {
                // Workers that do not know `state.v2` cannot stop a connector, so they pause it.
                let value = target.map(|target| match target {
                    Target::Running => json!({ "state": "STARTED", "state.v2": "STARTED" }),
                    Target::Paused => json!({ "state": "PAUSED", "state.v2": "PAUSED" }),
                    Target::Stopped => json!({ "state": "PAUSED", "state.v2": "STOPPED" }),
                });
                TopicRecord::new(format!("{TARGET}{connector}"), value)
            }
            Self::Restart(Restart {
                connector,
                includes_tasks,
                only_failed,
            }) => {
                let value = json!({ "include-tasks": includes_tasks, "only-failed": only_failed });
                TopicRecord::new(format!("{RESTART}{connector}"), Some(value))
            }
            Self::Fenced { connector, tasks } => TopicRecord::new(
                format!("{FENCING}{connector}"),
                Some(json!({ "task-count": tasks })),
            ),
            Self::SessionKey(SessionKey {
                key,
                algorithm,
                created,
            }) => {
                let key = BASE64.encode(key);
                let value =
                    json!({ "key": key, "algorithm": algorithm, "creation-timestamp": created });
                TopicRecord::new(SESSION_KEY, Some(value))
            }
            Self::LogLevel { logger, level } => {
                TopicRecord::new(format!("{LOGGER}{logger}"), Some(json!({ "level": level })))
            }
        }
    }

    fn decode(key: &str, value: Option<&Value>) -> Result<Self, String> {
        if let Some(connector) = key.strip_prefix(TARGET) {
            let target = value.map(target).transpose()?;
            return Ok(Self::Target {
                connector: connector.to_owned(),
                target,
            });
        }

        if let Some(name) = key.strip_prefix(CONNECTOR) {
            if name.len() > i16::MAX as usize {
                return Err("its name is too long for messages to the group".to_owned());
            }
            let config = value.map(properties).transpose()?;
            return Ok(Self::Connector {
                name: name.to_owned(),
                config,
            });
        }

        let value = value.ok_or("it has no value")?;
        if let Some(id) = key.strip_prefix(TASK) {
            return Ok(Self::Task {
                id: task_id(id)?,
                config: properties(value)?,
            });
        }

        if let Some(connector) = key.strip_prefix(COMMIT) {
            let tasks = number::<u32>(value, "tasks")? as usize;
            return Ok(Self::Commit {
                connector: connector.to_owned(),
                tasks,
            });
        }

        if let Some(connector) = key.strip_prefix(RESTART) {
            if !value.is_object() {
                return Err("its value is no object".to_owned());
            }
            let is_set = |field: &str| value[field].as_bool().unwrap_or(false);
            let includes_tasks = is_set("include-tasks");
            let only_failed = is_set("only-failed");
            return Ok(Self::Restart(Restart {
                connector: connector.to_owned(),
                includes_tasks,
                only_failed,
            }));
        }

        if let Some(connector) = key.strip_prefix(FENCING) {
            let tasks = number::<u32>(value, "task-count")? as usize;
            return Ok(Self::Fenced {
                connector: connector.to_owned(),
                tasks,
            });
        }

        if key == SESSION_KEY {
            let key = BASE64
                .decode(text(value, "key")?)
                .map_err(|_| "its field `key` is no base64")?;
            let algorithm = text(value, "algorithm")?;
            let created = number(value, "creation-timestamp")?;
            return Ok(Self::SessionKey(SessionKey {
                key,
                algorithm,
                created,
            }));
        }

        if let Some(logger) = key.strip_prefix(LOGGER) {
            return Ok(Self::LogLevel {
                logger: logger.to_owned(),
                level: text(value, "level")?,
            });
        }
        Err("no worker writes such a key".to_owned())
    }
}

/// A setting whose value is null counts as missing, as it does in Kafka Connect.
fn properties(value: &Value) -> Result<Settings, String> {
    let properties = value["properties"]
        .as_object()
        .ok_or("its field `properties` is no object")?;
    let properties = properties.iter().filter(|(_, value)| !value.is_null());
    let text = |(key, value): (&String, &Value)| match value.as_str() {
        Some(value) => Ok((key.clone(), value.to_owned())),
        None => Err(format!("its setting `{key}` is no text")),
    };
    properties.map(text).try_collect_map()
}

fn target(value: &Value) -> Result<Target, String> {
    // Workers before KIP-875 write the field `state` alone.
    let target = value["state.v2"]
        .as_str()
        .or_else(|| value["state"].as_str());
    match target.ok_or("its field `state` is no text")? {
        "STARTED" => Ok(Target::Running),
        "PAUSED" => Ok(Target::Paused),
        "STOPPED" => Ok(Target::Stopped),
        other => Err(format!("there is no state `{other}`")),
    }
}

/// What a record has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// A connector is new, or has another configuration.
    Connector(String),
    /// A connector was deleted.
    Deleted(String),
    /// A connector has divided its work.
    Tasks(String),
    /// The target state of a connector has changed.
    Target(String),
    /// There is a new session key.
    SessionKey,
    /// Do not carry this out when it was written before the worker started.
    Restart(Restart),
    /// Do not carry this out when it was written before the worker started.
    LogLevel {
        /// The name of the logger.
        logger: String,
        /// Its new level, such as `DEBUG`.
        level: String,
    },
}

/// A connector as the topic describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectorConfig {
    /// The settings of the connector.
    pub(crate) config: Settings,
    /// The settings of its tasks, by number.
    pub(crate) tasks: Vec<Settings>,
    /// The configuration that was valid when the connector divided its work, if it has done so.
    pub(crate) divided: Option<Settings>,
    /// Whether settings of tasks are missing. The connector must divide its work again.
    pub(crate) is_incomplete: bool,
}

/// The content of the topic.
#[derive(Clone, Debug)]
pub(crate) struct Configs {
    offset: i64,
    connectors: BTreeMap<String, ConnectorConfig>,
    /// A connector can be created with a target, which is then written first.
    targets: BTreeMap<String, Target>,
    /// The connectors whose tasks have had outdated settings since a pause.
    outdated_since_pause: BTreeSet<String>,
    /// Settings of tasks that no commit has followed yet.
    uncommitted: BTreeMap<String, BTreeMap<usize, Settings>>,
    fencing: BTreeMap<String, Fencing>,
    /// The offset behind the last commit of each connector's tasks.
    generations: BTreeMap<String, i64>,
    session_key: Option<SessionKey>,
}

/// What is known about the producers of a connector's earlier tasks. It outlives the connector, as
/// they may, too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fencing {
    /// The number of tasks at the time of the last fencing.
    pub(crate) tasks: Option<usize>,
    /// Whether tasks were committed since then.
    pub(crate) is_needed: bool,
}

impl Fencing {
    /// Returns how many transactional ids must be fenced before this many tasks start. A single
    /// task fences its only predecessor itself.
    pub(crate) fn zombies(self, tasks: usize) -> usize {
        self.tasks
            .filter(|before| (*before, tasks) != (1, 1))
            .unwrap_or(0)
    }
}

impl Default for Configs {
    fn default() -> Self {
        Self {
            offset: -1,
            connectors: BTreeMap::new(),
            targets: BTreeMap::new(),
            outdated_since_pause: BTreeSet::new(),
            uncommitted: BTreeMap::new(),
            fencing: BTreeMap::new(),
            generations: BTreeMap::new(),
            session_key: None,
        }
    }
}

impl Configs {
    /// Returns the offset behind the last record, or -1 if there was none. Workers compare it to
    /// find out who knows more.
    pub(crate) fn offset(&self) -> i64 {
        self.offset
    }

    /// Returns all connectors with their names.
    pub(crate) fn connectors(&self) -> impl Iterator<Item = (&str, &ConnectorConfig)> {
        self.connectors
            .iter()
            .map(|(name, connector)| (name.as_str(), connector))
    }

    /// Returns the connector with this name.
    pub(crate) fn connector(&self, name: &str) -> Option<&ConnectorConfig> {
        self.connectors.get(name)
    }

    /// Returns what a connector is to do. Without a record about it, it runs.
    pub(crate) fn target(&self, connector: &str) -> Target {
        self.targets.get(connector).copied().unwrap_or_default()
    }

    /// Whether the tasks of a connector must pause. After an edit, a pause lasts until they have
    /// their new settings. Otherwise they would work off their backlog with the old ones.
    pub(crate) fn are_tasks_paused(&self, connector: &str) -> bool {
        self.target(connector) == Target::Paused || self.outdated_since_pause.contains(connector)
    }

    /// Returns what is known about the fencing of a connector's producers.
    pub(crate) fn fencing(&self, connector: &str) -> Fencing {
        self.fencing.get(connector).copied().unwrap_or_default()
    }

    /// Returns a number that changes whenever settings of the connector's tasks are committed.
    pub(crate) fn generation(&self, connector: &str) -> Option<i64> {
        self.generations.get(connector).copied()
    }

    /// Returns the newest key for signing requests between workers.
    pub(crate) fn session_key(&self) -> Option<&SessionKey> {
        self.session_key.as_ref()
    }

    /// Takes the next record of the topic.
    pub(crate) fn read(
        &mut self,
        offset: i64,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Option<Change>, BrokenRecord> {
        let key = String::from_utf8_lossy(key);
        let broken = |reason| BrokenRecord {
            key: key.clone().into_owned(),
            reason,
        };
        let value = json(value).map_err(broken)?;
        // Kafka Connect does not count records that are no JSON. If this did, workers of the two
        // kinds would never agree on how far they have read.
        self.offset = offset + 1;

        let change = self.apply(ConfigRecord::decode(&key, value.as_ref()).map_err(broken)?);
        if let Some(
            Change::Connector(name)
            | Change::Deleted(name)
            | Change::Tasks(name)
            | Change::Target(name),
        ) = &change
        {
            self.note_outdated_tasks(name);
        }
        Ok(change)
    }

    fn note_outdated_tasks(&mut self, name: &str) {
        let is_outdated = self.connector(name).is_some_and(|connector| {
            connector
                .divided
                .as_ref()
                .is_some_and(|divided| *divided != connector.config)
        });
        if !is_outdated {
            self.outdated_since_pause.remove(name);
        } else if self.target(name) == Target::Paused {
            self.outdated_since_pause.insert(name.to_owned());
        }
    }

    fn apply(&mut self, record: ConfigRecord) -> Option<Change> {
        match record {
            ConfigRecord::Connector {
                name,
                config: Some(config),
            } => {
                self.connectors.entry(name.clone()).or_default().config = config;
                Some(Change::Connector(name))
            }
            ConfigRecord::Connector { name, config: None } => {
                self.uncommitted.remove(&name);
                self.generations.remove(&name);
                self.connectors.remove(&name).map(|_| Change::Deleted(name))
            }
            ConfigRecord::Task { id, config } => {
                self.uncommitted
                    .entry(id.connector)
                    .or_default()
                    .insert(id.task, config);
                None
            }
            ConfigRecord::Commit { connector, tasks } => self.commit(connector, tasks),
            ConfigRecord::Target { connector, target } => {
                let before = self.target(&connector);
                match target {
                    Some(target) => self.targets.insert(connector.clone(), target),
                    None => self.targets.remove(&connector),
                };
                let has_changed = target.is_some_and(|target| target != before);
                (has_changed && self.connectors.contains_key(&connector))
                    .then_some(Change::Target(connector))
            }
            ConfigRecord::Restart(restart) => Some(Change::Restart(restart)),
            ConfigRecord::Fenced { connector, tasks } => {
                self.fencing.insert(
                    connector,
                    Fencing {
                        tasks: Some(tasks),
                        is_needed: false,
                    },
                );
                None
            }
            ConfigRecord::SessionKey(key) => {
                self.session_key = Some(key);
                Some(Change::SessionKey)
            }
            ConfigRecord::LogLevel { logger, level } => Some(Change::LogLevel { logger, level }),
        }
    }

    fn commit(&mut self, name: String, tasks: usize) -> Option<Change> {
        // Whatever is left over belongs to an earlier division of the work.
        let mut uncommitted = self.uncommitted.remove(&name).unwrap_or_default();

        // Compaction can remove all traces of a deleted connector but these.
        let connector = self.connectors.get_mut(&name)?;

        // There may be more settings than tasks, from a time when the connector had more.
        connector.is_incomplete = !(0..tasks).all(|task| uncommitted.contains_key(&task));
        connector.tasks.clear();
        if !connector.is_incomplete {
            connector
                .tasks
                .extend((0..tasks).filter_map(|task| uncommitted.remove(&task)));
            connector.divided = Some(connector.config.clone());
        }

        self.fencing.entry(name.clone()).or_default().is_needed = true;
        self.generations.insert(name.clone(), self.offset);
        Some(Change::Tasks(name))
    }
}
