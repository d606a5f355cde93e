//! A planned push query or pull query.
use ksql_plan::{catalogue::Schema, plan::TransientPlan, text::Error};

/// The plan of a push query or pull query, and how to run it.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    /// The steps that compute the rows.
    pub plan: TransientPlan,
    /// Key columns are marked in rows of tables.
    pub schema: Schema,
    /// Whether it is a push query, or which kind of pull query.
    pub scope: Scope,
    /// The maximum number of rows.
    pub limit: Option<u64>,
    /// The only key that is asked for.
    pub key: Option<LookupKey>,
    /// Where the query begins to read.
    pub from_beginning: bool,
    /// Whether one reader of the topic is enough for all such queries.
    pub is_shared: bool,
}

/// Which rows a SELECT sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Those that are there and all that come.
    Changes,
    /// What the topics hold now.
    UntilEnd,
    /// The latest row of each key.
    Latest,
}

/// Why a SELECT has no rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// What is wrong with the query.
    pub error: Error,
    /// ksqlDB names the statement for pull queries only.
    pub names_statement: bool,
}

/// The key of all rows that a query wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LookupKey {
    bytes: Vec<u8>,
    /// How many bytes of a window stand behind it.
    window: usize,
}

impl LookupKey {
    /// In a record, `window` bytes follow those of the key.
    pub fn new(bytes: Vec<u8>, window: usize) -> Self {
        Self { bytes, window }
    }

    /// The bytes of the key, without a window.
    pub fn key(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether the key of a record is this one, in any window.
    pub fn fits(&self, key: &[u8]) -> bool {
        key.len() == self.bytes.len() + self.window && key.starts_with(&self.bytes)
    }
}
