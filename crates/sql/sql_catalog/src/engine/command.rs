//! What stands in the command topic.
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::{collections::BTreeMap, fmt};

/// The value of a record in the command topic, with ksqlDB's names. A command of ksqlDB's dialect
/// can also have a plan, which only that dialect reads.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Command {
    /// The text of the statement.
    pub statement: String,
    /// Settings of the session that wrote it.
    #[serde(default)]
    pub streams_properties: Map<String, Value>,
    /// Settings of the server that wrote it.
    #[serde(default)]
    pub original_properties: Map<String, Value>,

    /// The version of the command's format; see [`VERSION`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
}

impl Command {
    /// Whether ksqlDB wrote the command. It stores all its settings, also those that nobody has set.
    pub fn is_from_ksqldb(&self) -> bool {
        let has = |name: &str| self.original_properties.contains_key(name);
        has("ksql.persistent.prefix")
            && has("ksql.transient.prefix")
            && !has(super::stored_settings::REVIEWED)
    }
}

/// The version that ksqlDB has written since 0.12.
pub const VERSION: i32 = 11;

/// The key of a record in the command topic, and the name of a command in responses: ``stream/`ORDERS`/create``.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandId(pub String);

impl CommandId {
    pub fn new(kind: &str, entity: &str, action: &str) -> Self {
        Self(format!("{kind}/{entity}/{action}"))
    }

    /// Reads a key as ksqlDB writes it: the name as JSON.
    pub fn read(key: Option<&[u8]>, offset: i64) -> Self {
        let text = key.map(|key| {
            serde_json::from_slice(key)
                .unwrap_or_else(|_| String::from_utf8_lossy(key).into_owned())
        });
        Self(text.unwrap_or_else(|| format!("command/{offset}/execute")))
    }

    /// Returns the key of the record: the id as a JSON string.
    pub fn as_key(&self) -> Vec<u8> {
        Value::from(self.0.as_str()).to_string().into_bytes()
    }
}

impl fmt::Display for CommandId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// How far a command is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Progress {
    /// The command is written, and not applied yet.
    Queued,
    /// The command was applied.
    Success,
    /// The command failed, and changed nothing.
    Error,
}

/// What became of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Whether the command was applied.
    pub status: Progress,
    /// What the command did, or its error message.
    pub message: String,
    /// The id of the query that the command started.
    pub query_id: Option<String>,
}

/// A topic that must be there before a command is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// The name of the topic.
    pub name: String,
    /// The number of partitions.
    pub partitions: i32,
    /// `None` leaves the choice to the broker.
    pub replicas: Option<i16>,
    /// Topic settings, such as `cleanup.policy`.
    pub configs: BTreeMap<String, String>,
}

/// The size of a topic that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicInfo {
    /// The number of partitions.
    pub partitions: i32,
    /// The replication factor.
    pub replicas: i32,
}

/// The topics of the cluster by name.
pub type Topics = BTreeMap<String, TopicInfo>;

/// A command as it is written to the command topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandRecord {
    pub id: CommandId,
    /// Its JSON, before it is encrypted.
    pub value: Vec<u8>,
    /// A topic that nobody needs once the command is applied.
    pub deletes: Option<String>,
    /// Whether it ends a phase of a rebuild. A headless server writes only those.
    pub is_transition: bool,
}

impl CommandRecord {
    pub(super) fn new(id: CommandId, command: &Command) -> Self {
        Self {
            id,
            value: serde_json::to_vec(command).expect("all keys of a command are text"),
            deletes: None,
            is_transition: false,
        }
    }
}

/// A record for a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Insertion {
    /// The name of the topic.
    pub topic: String,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// The serialized key.
    pub key: Option<Vec<u8>>,
    /// The serialized value; `None` is a tombstone.
    pub value: Option<Vec<u8>>,
}
