//! What stands in the command topic.
mod stored_plan;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sql_plan::{
    catalogue::Catalogue,
    plan::{CreateSourceCommand, DdlCommand, Plan, QueryPlan},
};
use std::{collections::BTreeMap, fmt};

/// The value of a record in the command topic, with ksqlDB's names.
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
    /// Statements such as TERMINATE have none.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "stored_plan::deserialize"
    )]
    #[serde(alias = "planV2", alias = "planV3")]
    pub plan: Option<Plan>,
    /// The version of the command's format; see [`VERSION`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
}

impl Command {
    /// Whether IF EXISTS or IF NOT EXISTS makes the command do nothing. ksqlDB stores such commands, too.
    pub(super) fn changes_nothing(&self, catalogue: &Catalogue) -> bool {
        let has_type = |name: &str| catalogue.types().any(|(known, _)| known == name);
        let says = |words: &str| {
            self.statement
                .to_uppercase()
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
                .contains(words)
        };

        match self
            .plan
            .as_ref()
            .and_then(|plan| plan.ddl_command.as_ref())
        {
            Some(DdlCommand::CreateStream(create) | DdlCommand::CreateTable(create)) => {
                !create.or_replace
                    && catalogue.source(&create.source_name).is_some()
                    && says("IF NOT EXISTS")
            }
            Some(DdlCommand::DropSource { source_name }) => {
                catalogue.source(source_name).is_none() && says("IF EXISTS")
            }
            Some(DdlCommand::RegisterType { type_name, .. }) => {
                has_type(type_name) && says("IF NOT EXISTS")
            }
            Some(DdlCommand::DropType { type_name }) => !has_type(type_name) && says("IF EXISTS"),
            _ => false,
        }
    }

    /// Lets the topics of a command that the release with data format 2 wrote keep their bytes.
    pub(super) fn keep_earlier_encoding(&mut self, catalogue: &Catalogue) {
        let is_earlier = !self
            .original_properties
            .contains_key(super::stored_settings::REVIEWED)
            && !self.is_from_ksqldb();
        if let Some(plan) = self.plan.as_mut().filter(|_| is_earlier) {
            plan.keep_earlier_encoding(catalogue);
        }
    }

    /// Whether ksqlDB wrote the command. It stores all its settings, also those that nobody has set.
    pub(super) fn is_from_ksqldb(&self) -> bool {
        let has = |name: &str| self.original_properties.contains_key(name);
        has("ksql.persistent.prefix")
            && has("ksql.transient.prefix")
            && !has(super::stored_settings::REVIEWED)
    }
}

/// The entry among the server's settings in a command that begins a rebuild.
pub(super) const REBUILD: &str = "mainstem.rebuild";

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

/// A command that a statement asks for, and what belongs to it.
#[derive(Clone, Debug, PartialEq)]
pub struct Write {
    /// The key of the record.
    pub id: CommandId,
    /// The value of the record.
    pub command: Command,
    /// A topic that must be created first.
    pub creates: Option<NewTopic>,
    /// A topic that nobody needs once the command is applied.
    pub deletes: Option<String>,
}

impl Write {
    /// The stream or table that the command creates or replaces.
    pub fn created(&self) -> Option<&CreateSourceCommand> {
        self.command.plan.as_ref()?.created()
    }

    /// The query that the command starts.
    pub fn query(&self) -> Option<&QueryPlan> {
        self.command.plan.as_ref()?.query_plan.as_ref()
    }

    /// The value of the command's record.
    pub fn value(&self) -> Vec<u8> {
        let json = serde_json::to_string(&self.command).expect("all keys of a command are text");
        // An earlier release would ignore the envelope, and read NULLs. It refuses a command whose plan it does not find.
        let is_hidden = self.command.plan.as_ref().is_some_and(Plan::has_envelope);
        if self.command.stored(REBUILD).is_some() {
            // It would also start the new query of a rebuild at once, beside the old one.
            json.replacen(r#""plan":{"#, r#""planV3":{"#, 1)
        } else if is_hidden {
            json.replacen(r#""plan":{"#, r#""planV2":{"#, 1)
        } else {
            json
        }
        .into_bytes()
    }
}
