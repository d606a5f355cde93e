//! The topic of statuses: how connectors and tasks are, by their own workers, and which topics they
//! use (KIP-558).
//!
//! During a rebalance, the worker that loses a task and the one that gets it both write its status,
//! in any order. So each status has the generation of the group in which it was written, and these
//! rules hold:
//!
//! * A worker that *begins* something always says so. One that reports a failure or an end first
//!   asks [`Statuses::may_replace_task`] or [`Statuses::may_replace_connector`].
//! * A reader ignores that a task has no worker if it runs in the same or a later generation.
//! * A worker writes a status again if another one overwrites it with one of an earlier generation.

use super::{BrokenRecord, TopicRecord, json, number, optional_text, task_id, text};
use crate::{
    distributed::part::Part,
    herder::{State, TaskId},
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const CONNECTOR: &str = "status-connector-";
const TASK: &str = "status-task-";
const TOPIC: &str = "status-topic-";
const OF_CONNECTOR: &str = ":connector-";

/// The status of a connector or task as its worker knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WorkerStatus {
    /// The state of the connector or task.
    pub(crate) state: State,
    /// Why it has failed.
    pub(crate) trace: Option<String>,
    /// Host and port of the worker's REST API.
    pub(crate) worker_id: String,
    /// The generation of the group in which this was written.
    pub(crate) generation: i32,
    /// The version of the connector. Workers before Kafka 4.1 do not write it.
    pub(crate) version: Option<String>,
}

impl WorkerStatus {
    /// Whether this may take the place of what is known.
    fn may_replace(&self, known: Option<&Self>) -> bool {
        known.is_none_or(|known| {
            known.worker_id == self.worker_id || known.generation <= self.generation
        })
    }

    fn encode(&self) -> Value {
        let Self {
            state,
            trace,
            worker_id,
            generation,
            version,
        } = self;
        json!({
            "state": state,
            "trace": trace,
            "worker_id": worker_id,
            "generation": generation,
            "version": version,
        })
    }

    fn decode(value: &Value) -> Result<Self, String> {
        let state = match text(value, "state")?.as_str() {
            "UNASSIGNED" => State::Unassigned,
            "RUNNING" => State::Running,
            "PAUSED" => State::Paused,
            "STOPPED" => State::Stopped,
            "FAILED" => State::Failed,
            "RESTARTING" => State::Restarting,
            other => return Err(format!("there is no state `{other}`")),
        };
        Ok(Self {
            state,
            trace: optional_text(value, "trace")?,
            worker_id: text(value, "worker_id")?,
            generation: number(value, "generation")?,
            version: optional_text(value, "version")?,
        })
    }
}

/// A topic that a connector has read or written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicUse {
    /// The name of the topic.
    pub(crate) topic: String,
    /// The task that used it first.
    pub(crate) task: TaskId,
    /// When that was, in milliseconds since 1970.
    pub(crate) discovered: i64,
}

/// A record of the topic. `None` deletes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StatusRecord {
    /// Without a status, the connector and all of its tasks are gone.
    Connector {
        /// The name of the connector.
        name: String,
        /// Its status.
        status: Option<WorkerStatus>,
    },
    /// The status of a task.
    Task {
        /// The task.
        id: TaskId,
        /// Its status.
        status: Option<WorkerStatus>,
    },
    /// A topic that a connector uses (KIP-558).
    Topic {
        /// The name of the connector.
        connector: String,
        /// The name of the topic.
        topic: String,
        /// Which task used it first, and when.
        first_use: Option<TopicUse>,
    },
}

impl StatusRecord {
    /// Returns the record as Kafka Connect writes it.
    pub(crate) fn encode(&self) -> TopicRecord {
        match self {
            Self::Connector { name, status } => TopicRecord::new(
                format!("{CONNECTOR}{name}"),
                status.as_ref().map(WorkerStatus::encode),
            ),
            Self::Task { id, status } => TopicRecord::new(
                format!("{TASK}{id}"),
                status.as_ref().map(WorkerStatus::encode),
            ),
            Self::Topic {
                connector,
                topic,
                first_use,
            } => {
                let value = first_use.as_ref().map(
                    |TopicUse {
                         topic,
                         task,
                         discovered,
                     }| {
                        json!({ "topic": {
                        "name": topic,
                        "connector": task.connector,
                        "task": task.task,
                        "discoverTimestamp": discovered,
                    } })
                    },
                );
                TopicRecord::new(format!("{TOPIC}{topic}{OF_CONNECTOR}{connector}"), value)
            }
        }
    }

    fn decode(key: &str, value: Option<&Value>) -> Result<Self, String> {
        if let Some(name) = key.strip_prefix(CONNECTOR) {
            let status = value.map(WorkerStatus::decode).transpose()?;
            return Ok(Self::Connector {
                name: name.to_owned(),
                status,
            });
        }

        if let Some(id) = key.strip_prefix(TASK) {
            return Ok(Self::Task {
                id: task_id(id)?,
                status: value.map(WorkerStatus::decode).transpose()?,
            });
        }

        let names = key
            .strip_prefix(TOPIC)
            .and_then(|names| names.split_once(OF_CONNECTOR));
        let (topic, connector) = names.ok_or("no worker writes such a key")?;
        let first_use = |value: &Value| {
            let value = &value["topic"];
            let task = TaskId {
                connector: text(value, "connector")?,
                task: number::<u32>(value, "task")? as usize,
            };
            let discovered = number(value, "discoverTimestamp")?;
            Ok::<_, String>(TopicUse {
                topic: text(value, "name")?,
                task,
                discovered,
            })
        };

        let first_use = value.map(first_use).transpose()?;
        Ok(Self::Topic {
            connector: connector.to_owned(),
            topic: topic.to_owned(),
            first_use,
        })
    }
}

/// The content of the topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct Statuses {
    connectors: BTreeMap<String, WorkerStatus>,
    tasks: BTreeMap<TaskId, WorkerStatus>,
    /// By connector and name.
    topics: BTreeMap<String, BTreeMap<String, TopicUse>>,
    /// The worker that started a task last, until it says that the task has ended.
    running: BTreeMap<TaskId, String>,
}

impl Statuses {
    /// Returns the status of a connector.
    pub(crate) fn connector(&self, name: &str) -> Option<&WorkerStatus> {
        self.connectors.get(name)
    }

    /// Returns the statuses of all connectors, with their names.
    pub(crate) fn connectors(&self) -> impl Iterator<Item = (&str, &WorkerStatus)> {
        self.connectors
            .iter()
            .map(|(name, status)| (name.as_str(), status))
    }

    /// Returns the tasks of all connectors.
    pub(crate) fn all_tasks(&self) -> impl Iterator<Item = (&TaskId, &WorkerStatus)> {
        self.tasks.iter()
    }

    /// Returns the status of a task.
    pub(crate) fn task(&self, id: &TaskId) -> Option<&WorkerStatus> {
        self.tasks.get(id)
    }

    /// Returns all tasks of a connector that have a status, by number.
    #[cfg(test)]
    pub(crate) fn tasks<'a>(
        &'a self,
        connector: &'a str,
    ) -> impl Iterator<Item = (&'a TaskId, &'a WorkerStatus)> {
        let first = TaskId {
            connector: connector.to_owned(),
            task: 0,
        };
        self.tasks
            .range(first..)
            .take_while(move |(id, _)| id.connector == connector)
    }

    /// Returns the workers that have started tasks of a connector and have not said that these
    /// ended. A worker that died says nothing more. Tasks count here even if nothing else is known
    /// about them any longer.
    pub(crate) fn workers_with_tasks<'a>(
        &'a self,
        connector: &'a str,
    ) -> impl Iterator<Item = &'a str> {
        let first = TaskId {
            connector: connector.to_owned(),
            task: 0,
        };
        let running = self
            .running
            .range(first..)
            .take_while(move |(id, _)| id.connector == connector);
        running.map(|(_, worker)| worker.as_str())
    }

    /// Returns the topics that a connector uses.
    pub(crate) fn topics(&self, connector: &str) -> impl Iterator<Item = &TopicUse> {
        self.topics
            .get(connector)
            .into_iter()
            .flat_map(BTreeMap::values)
    }

    /// Whether a worker may write this failure or end of a connector.
    pub(crate) fn may_replace_connector(&self, name: &str, status: &WorkerStatus) -> bool {
        status.may_replace(self.connectors.get(name))
    }

    /// Whether a worker may write this failure or end of a task.
    pub(crate) fn may_replace_task(&self, id: &TaskId, status: &WorkerStatus) -> bool {
        status.may_replace(self.tasks.get(id))
    }

    /// Takes the next record of the topic.
    /// Returns the connector or task that the record has a status of.
    pub(crate) fn read(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Option<Part>, BrokenRecord> {
        let key = String::from_utf8_lossy(key);
        let record = json(value).and_then(|value| StatusRecord::decode(&key, value.as_ref()));
        let record = record.map_err(|reason| BrokenRecord {
            key: key.into_owned(),
            reason,
        })?;
        let part = match &record {
            StatusRecord::Connector {
                name,
                status: Some(_),
            } => Some(Part::Connector(name.clone())),
            StatusRecord::Task {
                id,
                status: Some(_),
            } => Some(Part::Task(id.clone())),
            _ => None,
        };
        self.apply(record);
        Ok(part)
    }

    fn apply(&mut self, record: StatusRecord) {
        match record {
            StatusRecord::Connector {
                name,
                status: Some(status),
            } => {
                self.connectors.insert(name, status);
            }
            StatusRecord::Connector { name, status: None } => {
                self.connectors.remove(&name);
                self.tasks.retain(|id, _| id.connector != name);
            }
            StatusRecord::Task {
                id,
                status: Some(status),
            } => {
                if !matches!(
                    status.state,
                    State::Unassigned | State::Failed | State::Stopped
                ) {
                    self.running.insert(id.clone(), status.worker_id.clone());
                } else if self.running.get(&id) == Some(&status.worker_id) {
                    self.running.remove(&id);
                }

                let runs_elsewhere = |known: &WorkerStatus| {
                    known.state == State::Running && known.generation >= status.generation
                };
                if status.state != State::Unassigned
                    || !self.tasks.get(&id).is_some_and(runs_elsewhere)
                {
                    self.tasks.insert(id, status);
                }
            }
            StatusRecord::Task { id, status: None } => {
                self.tasks.remove(&id);
            }
            StatusRecord::Topic {
                connector,
                topic,
                first_use: Some(first_use),
            } => {
                self.topics
                    .entry(connector)
                    .or_default()
                    .insert(topic, first_use);
            }
            StatusRecord::Topic {
                connector,
                topic,
                first_use: None,
            } => {
                if let Some(topics) = self.topics.get_mut(&connector) {
                    topics.remove(&topic);
                }
            }
        }
    }
}
