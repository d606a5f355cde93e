//! Pure: what a statement does, as ksqlDB's `ksqlPlanV1`.
//!
//! [`Planner`] turns a statement into a [`Plan`]: a command for the catalogue, a query of [`Step`]s, or both. It is written
//! as JSON into the command topic, where it is read for ever, so names of fields and kinds never
//! change.
mod build;
mod caveats;
mod ddl;
mod earlier_encoding;
mod history;
mod insert;
mod operators;
mod pinning;
mod query;
mod sorting;
mod state;
mod state_layout;
mod steps;
mod stored_groups;
mod tree;
mod upgrade;

pub use build::{Planner, Settings};
pub use ddl::{AddedColumns, CreateSourceCommand, DdlCommand, TypeText};
pub use history::EarlierRows;
pub use operators::{FixedWindows, Operator, OperatorKind, RankLimit, SortColumn, StreamJoin};
pub use query::{key_name, window_info};
pub(crate) use sorting::SORT_COLUMN_PREFIX;
pub use sorting::Sorting;
pub use steps::{
    AggregateStep, FilterStep, FlatMapStep, ForeignKeyJoinStep, GroupByKeyStep, GroupByStep,
    JoinType, RefinementInfo, Seconds, SelectExpression, SelectKeyStep, SelectStep, SinkStep,
    SourceStep, Step, StepProperties, StreamStreamJoinStep, SuppressStep, TableJoinStep,
};

pub use upgrade::upgraded;

use crate::catalogue::Schema;
use serde::{Deserialize, Serialize};

/// What a statement changes: the catalogue, the persistent queries, or both.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "@type", rename = "ksqlPlanV1", rename_all = "camelCase")]
pub struct Plan {
    /// The text of the statement.
    pub statement_text: String,
    /// The change to the catalogue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ddl_command: Option<DdlCommand>,
    /// The persistent query to start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query_plan: Option<QueryPlan>,
}

impl Plan {
    /// Returns the stream or table that the statement creates or replaces.
    pub fn created(&self) -> Option<&CreateSourceCommand> {
        match self.ddl_command.as_ref()? {
            DdlCommand::CreateStream(create) | DdlCommand::CreateTable(create) => Some(create),
            _ => None,
        }
    }
}

/// A query that runs until it is ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueryPlan {
    /// The names of the streams and tables that it reads.
    pub sources: Vec<String>,
    /// The name of the stream or table that it writes.
    pub sink: String,
    /// The last step, which contains all earlier ones.
    pub physical_plan: Step,
    /// The id, such as `CSAS_ORDERS_3`.
    pub query_id: String,
}

/// A push query or pull query, whose rows go to the client. It is never stored.
#[derive(Clone, Debug, PartialEq)]
pub struct TransientPlan {
    /// All columns are values.
    pub schema: Schema,
    /// Which columns a deleted row still has, in the order of the schema.
    pub key_parts: Vec<Option<KeyPart>>,
    /// Whether rows replace earlier ones, and can be deleted.
    pub is_table: bool,
    /// Names of the streams and tables that it reads.
    pub sources: Vec<String>,
    /// The last step has no sink behind it.
    pub physical_plan: Step,
}

/// A column that comes from a record's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyPart {
    /// The key column at this index.
    Column(usize),
    /// The start of the key's window.
    WindowStart,
    /// The end of the key's window.
    WindowEnd,
}

/// What a transient query sees of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// Every change.
    Changes,
    /// The latest row of each key, which the caller has found.
    Latest,
}

#[cfg(test)]
mod tests;
