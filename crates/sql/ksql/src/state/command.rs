//! The commands of ksqlDB's dialect, which can have a plan.
mod stored_plan;

use ksql_plan::{
    catalogue::Catalogue,
    plan::{CreateSourceCommand, DdlCommand, Plan, QueryPlan},
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sql_catalog::engine::{self, CommandId, NewTopic, stored_settings::REVIEWED};
use std::ops::{Deref, DerefMut};

/// The value of a record in the command topic. It dereferences to what all commands have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredCommand", into = "StoredCommand")]
pub struct Command {
    pub common: engine::Command,
    /// Statements such as TERMINATE have none.
    pub plan: Option<Plan>,
}

impl Deref for Command {
    type Target = engine::Command;

    fn deref(&self) -> &Self::Target {
        &self.common
    }
}

impl DerefMut for Command {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.common
    }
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
        let is_earlier = !self.original_properties.contains_key(REVIEWED) && !self.is_from_ksqldb();
        if let Some(plan) = self.plan.as_mut().filter(|_| is_earlier) {
            plan.keep_earlier_encoding(catalogue);
        }
    }
}

/// The names and the order of the fields are those of ksqlDB's JSON.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredCommand {
    statement: String,
    #[serde(default)]
    streams_properties: Map<String, Value>,
    #[serde(default)]
    original_properties: Map<String, Value>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "stored_plan::deserialize"
    )]
    #[serde(alias = "planV2", alias = "planV3")]
    plan: Option<Plan>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
}

impl From<StoredCommand> for Command {
    fn from(stored: StoredCommand) -> Self {
        Self {
            common: engine::Command {
                statement: stored.statement,
                streams_properties: stored.streams_properties,
                original_properties: stored.original_properties,
                version: stored.version,
            },
            plan: stored.plan,
        }
    }
}

impl From<Command> for StoredCommand {
    fn from(Command { common, plan }: Command) -> Self {
        Self {
            statement: common.statement,
            streams_properties: common.streams_properties,
            original_properties: common.original_properties,
            plan,
            version: common.version,
        }
    }
}

/// The entry among the server's settings in a command that begins a rebuild.
pub(super) const REBUILD: &str = "mainstem.rebuild";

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_dialects_write_a_command_without_a_plan_alike() {
        let json = r#"{"statement":"PAUSE ALL;","streamsProperties":{"a":"b"},"originalProperties":{},"version":11}"#;
        let command: Command = serde_json::from_str(json).unwrap();

        assert_eq!(serde_json::to_string(&command).unwrap(), json);
        assert_eq!(serde_json::to_string(&command.common).unwrap(), json);
    }
}
