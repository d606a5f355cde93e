//! The response to `GET /connectors/NAME/status`, as a worker writes it and as SQL, the health view
//! and the command line read it. Apache Kafka's workers and older ones leave out most fields.

use super::WaitKind;
use crate::managed::TableStatus;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The status of a connector and its tasks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectorStatus {
    /// The connector's name.
    pub name: String,
    /// The connector's own status, which has the fields of a task's.
    pub connector: TaskStatus,
    /// In the order of their ids.
    pub tasks: Vec<TaskStatus>,
    /// `source` or `sink`.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// The name of its source or sink in SQL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql_name: Option<String>,
    /// A principal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

/// The status of a task. A field with free text must be known to [`may_quote_record`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskStatus {
    /// A connector's own status has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<usize>,
    /// Kafka's word, such as `RUNNING`. Other workers have states that ours lack.
    pub state: String,
    /// The host and port of its worker.
    pub worker_id: Option<String>,
    /// The version of the plug-in.
    pub version: Option<String>,
    /// Free text, in the format of [`Trace`](super::Trace).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<String>,
    /// When it made its last step, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_progress_ms: Option<u64>,
    /// Free text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
    /// The name of a [`WaitKind`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_kind: Option<String>,
    /// Free texts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The indexes of the warnings that are about the past.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub past_warnings: Vec<usize>,
    /// Numbers, to which each connector adds its own. It is null for a task on another worker.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub progress: Value,
    /// Free texts: what somebody must act on although the task works.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub urgent: Vec<String>,
    /// Only SQL's sources and sinks have tables.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<TableStatus>,
    /// `healthy`, `unhealthy` or `unknown`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<String>,
    /// `java` on the Java worker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runtime: Option<String>,
}

impl ConnectorStatus {
    /// Counts the tasks that run.
    pub fn running_tasks(&self) -> usize {
        self.tasks.iter().filter(|task| task.is_running()).count()
    }
}

impl TaskStatus {
    /// Whether it is started, which does not mean that it gets work done.
    pub fn is_running(&self) -> bool {
        self.state == "RUNNING"
    }

    /// Whether it is known to get no work done.
    pub fn is_unhealthy(&self) -> bool {
        self.health.as_deref() == Some("unhealthy")
    }

    /// Whether it belongs to the Java worker.
    pub fn is_java(&self) -> bool {
        self.runtime.as_deref() == Some("java")
    }

    /// Returns why it waits, if it does.
    pub fn wait(&self) -> Option<WaitKind> {
        self.waits_for.as_ref()?;
        let stated = self.wait_kind.as_deref().and_then(WaitKind::parse);
        Some(stated.unwrap_or(WaitKind::Normal))
    }
}

/// Whether a field in a response of Connect or SQL has free text. Any error or warning can quote a
/// record, also that of another system.
///
/// The rule goes by name, because responses of other releases are passed on with all their fields.
pub fn may_quote_record(field: &str) -> bool {
    const OF_CONNECT: [&str; 7] = [
        "accepted",
        "error",
        "examples",
        "trace",
        "urgent",
        "waits_for",
        "warnings",
    ];
    const OF_SQL: [&str; 4] = ["errorMessage", "latestFailure", "notices", "reason"];

    OF_CONNECT.contains(&field) || OF_SQL.contains(&field)
}

/// Replaces each text in a response that may quote a record.
pub fn replace_free_texts(response: &mut Value, replace: fn(&str) -> String) {
    replace_in_field("", response, replace);
}

fn replace_in_field(name: &str, value: &mut Value, replace: fn(&str) -> String) {
    match value {
        Value::String(text) if may_quote_record(name) => *text = replace(text),
        Value::Array(items) => {
            for item in items {
                replace_in_field(name, item, replace);
            }
        }
        Value::Object(fields) => {
            for (name, value) in fields {
                replace_in_field(name, value, replace);
            }
        }
        _ => {}
    }
}
