//! Pure: what edits have done to the history of a materialized view.
use super::{definition::Definition, relation::Relation};
use query::{Type, Value, Zone};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct History {
    /// Whether its workers have counted their records from the start. Those of 0.3.0 have not.
    pub counts_records: bool,
    /// The edits with `keep_history`, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cutovers: Vec<Cutover>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Box<UnacceptedLoss>>,
}

/// An edit that applies only to later records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Cutover {
    pub time_ms: i64,
    /// The columns that know nothing of earlier records, by their names at that time.
    pub new_columns: Vec<String>,
}

/// A view was dropped, and created again with a query that had to start from fewer records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UnacceptedLoss {
    pub reason: String,
    pub kept: Option<KeptGeneration>,
}

/// The dropped generation, which its statement can still resume.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeptGeneration {
    pub definition: Definition,
    /// Its state expires like that of a view which is dropped at this time.
    pub suspended_at_ms: i64,
    pub resumable_until_ms: i64,
}

impl History {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn kept(&self) -> Option<&KeptGeneration> {
        self.loss.as_ref()?.kept.as_ref()
    }
}

impl Cutover {
    pub fn describe(&self) -> String {
        let time = time_text(self.time_ms);
        if self.new_columns.is_empty() {
            return format!("the edit applies from {time} on");
        }
        let columns = self.new_columns.join(", ");
        format!("the edit applies from {time} on, and these columns count since then: {columns}")
    }
}

impl Relation {
    /// Returns the warning for its readers, until somebody accepts or undoes the loss.
    pub(crate) fn loss_warning(&self) -> Option<String> {
        let loss = self.definition()?.history.loss.as_ref()?;
        let name = self.full_name();
        let undo = loss.kept.as_ref().map(|kept| {
            let time = time_text(kept.resumable_until_ms);
            format!("; to get it back, drop the view and run its earlier statement before {time}")
        });

        Some(format!(
            "{name} lost its history when it was created again, because {}{}; to accept that, run \
             ALTER MATERIALIZED VIEW {name} SET (accept_loss = true)",
            loss.reason,
            undo.unwrap_or_default()
        ))
    }
}

fn time_text(time_ms: i64) -> String {
    Value::Timestamp(time_ms / 1000 * 1_000_000).to_text(Type::TimestampTz, &Zone::utc())
}
