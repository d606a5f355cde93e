//! The defaults and constraints of a table.
//!
//! The types with `Serialize` are stored with each table, so their names must not change.
use serde::{Deserialize, Serialize};

/// What a table demands of its rows, beyond their types and its key.
#[derive(Clone, Debug)]
pub struct Rules {
    /// One for each column.
    pub columns: Vec<ColumnRules>,
    /// Its `CHECK` constraints.
    pub checks: Vec<Check>,
}

/// The constraint and the default of one column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ColumnRules {
    /// Whether it is `NOT NULL`.
    pub is_required: bool,
    /// Its `DEFAULT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<StoredExpression>,
    /// Set if its default is a counter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<Identity>,
}

/// When an identity column takes the next number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Identity {
    /// Unless the statement has `OVERRIDING SYSTEM VALUE`.
    Always,
    /// Unless the statement gives a value.
    ByDefault,
}

/// A `CHECK` constraint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Its name.
    pub name: String,
    /// What must not be false for any row.
    pub condition: StoredExpression,
}

/// An expression in PostgreSQL's dialect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredExpression {
    /// Its text.
    pub text: String,
    /// The time zone in which its literals are read.
    pub zone: String,
}
