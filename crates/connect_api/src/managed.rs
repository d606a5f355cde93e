//! What SQL and the tasks behind its `CREATE SOURCE` and `CREATE SINK` tell each other.
//!
//! Such a connector has one task. It reports the state of each table in its
//! [`Progress`](crate::progress::Progress), and answers [`TableRequest`]s.

use crate::Result;
use serde::{Deserialize, Serialize};
use std::fmt::Display;
use tokio::sync::{mpsc, oneshot};

/// Begins the settings that SQL gives to the worker, for a connector of any class.
pub const PREFIX: &str = "mainstem.table.";
/// Tells a source or a sink from an earlier one of the same name.
pub const ID: &str = "mainstem.table.id";
/// Its name in statements.
pub const NAME: &str = "mainstem.table.name";

const MAX_EXAMPLES: usize = 10;

/// The state of one table of a source or a sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TableStatus {
    /// Its name, without a schema.
    pub name: String,
    /// The topic of its rows.
    pub topic: String,
    /// What happens to it now.
    pub phase: TablePhase,
    /// How many rows it has, or how many are copied so far.
    pub rows: Option<u64>,
    /// The age of the oldest change that has not arrived.
    pub delay_ms: Option<u64>,
    /// Why it has stopped, with the remedy.
    pub error: Option<String>,
    /// What people should know although it goes on.
    pub warnings: Vec<String>,
}

/// What happens to a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TablePhase {
    /// All its rows are being copied.
    #[default]
    Copying,
    /// Its changes are passed on.
    Following,
    /// It has an error. Other tables go on.
    Stopped,
}

impl TablePhase {
    /// Returns the word for it in a status.
    pub fn name(self) -> &'static str {
        match self {
            Self::Copying => "copying",
            Self::Following => "following",
            Self::Stopped => "stopped",
        }
    }
}

/// A statement for a running task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableRequest {
    /// What to do.
    pub action: TableAction,
    /// The name of a table, without a schema. `None` stands for all.
    pub table: Option<String>,
}

/// What a [`TableRequest`] asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TableAction {
    /// Compare both sides.
    Check,
    /// Make the copy equal.
    Refresh,
    /// Answer when everything has arrived that was committed before.
    Flush,
}

/// How a copy differs from its table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TableComparison {
    /// The name of the table.
    pub table: String,
    /// How many rows the original has.
    pub rows: u64,
    /// How many of them the copy lacks.
    pub missing: u64,
    /// How many rows only the copy has.
    pub extra: u64,
    /// How many rows have other values in the copy.
    pub different: u64,
    /// The first of these keys, each after its kind of mismatch.
    pub examples: Vec<String>,
    /// Why the request has failed for this table.
    pub error: Option<String>,
}

/// What is wrong with one key of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The copy lacks it.
    Missing,
    /// Only the copy has it.
    Extra,
    /// Its row has other values.
    Different,
}

impl TableComparison {
    /// Returns one that has found nothing yet.
    pub fn new(table: impl Into<String>) -> Self {
        Self {
            table: table.into(),
            ..Self::default()
        }
    }

    /// Counts a key, and keeps it if it is among the first.
    pub fn note(&mut self, mismatch: Mismatch, key: impl Display) {
        let (count, word) = match mismatch {
            Mismatch::Missing => (&mut self.missing, "missing"),
            Mismatch::Extra => (&mut self.extra, "extra"),
            Mismatch::Different => (&mut self.different, "different"),
        };
        *count += 1;

        if self.examples.len() < MAX_EXAMPLES {
            let key = key.to_string();
            self.examples.push(format!("{word} {key:.200}"));
        }
    }
}

/// The requests for one task, in their order.
pub type Requests = mpsc::Receiver<PendingRequest>;

/// Receives the answer to a request.
pub type Answer = oneshot::Receiver<Result<Vec<TableComparison>>>;

/// A request whose caller waits. If it is dropped, the caller gets an error.
#[derive(Debug)]
pub struct PendingRequest {
    /// What the caller asks for.
    pub request: TableRequest,
    reply: oneshot::Sender<Result<Vec<TableComparison>>>,
}

impl PendingRequest {
    /// Returns a request for a task, and the way back.
    pub fn new(request: TableRequest) -> (Self, Answer) {
        let (reply, answer) = oneshot::channel();
        (Self { request, reply }, answer)
    }

    /// Sends the answer, unless the caller has left.
    pub fn answer(self, outcome: Result<Vec<TableComparison>>) {
        let _ = self.reply.send(outcome);
    }
}
