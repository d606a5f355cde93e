//! Pure: the bad records of a source with a key that no later record has corrected.
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Each checkpoint has these keys. Of further records it has only the last one of each partition,
/// so no correction ends them.
const MAX_KEYS: usize = 1000;

/// A record whose row the copy of a source lacks.
#[derive(Clone, Serialize, Deserialize)]
pub struct BadRow {
    pub partition: i32,
    pub offset: i64,
    /// Where it is, and what is wrong with it.
    pub reason: String,
}

/// By the text of their keys.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct BadRows(BTreeMap<String, BadRow>);

impl BadRows {
    /// Notes the latest record of a key, or one whose key cannot be read. `bad` is `None` if it fits.
    pub(super) fn note(&mut self, key: Option<&[u8]>, bad: Option<BadRow>) {
        if self.0.is_empty() && bad.is_none() {
            return;
        }

        let key = key.map(|it| String::from_utf8_lossy(it).into_owned());
        if let Some(key) = &key {
            self.0.remove(key);
        }

        if let Some(row) = bad {
            // The text of a key is JSON, so it differs from the id of each partition.
            let key = key.filter(|_| self.0.len() < MAX_KEYS);
            let id = key.unwrap_or_else(|| format!("partition {}", row.partition));
            self.0.insert(id, row);
        }
    }

    /// Returns the last one of each partition. Whoever has skipped those has skipped all.
    pub(super) fn last_of_partitions(&self) -> Vec<BadRow> {
        let mut last = BTreeMap::<i32, &BadRow>::new();
        for row in self.0.values() {
            let known = last.entry(row.partition).or_insert(row);
            if row.offset > known.offset {
                *known = row;
            }
        }
        last.into_values().cloned().collect()
    }
}
