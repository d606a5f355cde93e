//! Pure: the bad records of a source with a key that no later record has corrected.
use query::KeyRange;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// Each checkpoint has these keys. Of further records it has only the last one of each partition
/// and column, so no correction ends them.
const MAX_KEYS: usize = 1000;

/// A record whose row the copy of a source lacks, or has only in part.
#[derive(Clone, Serialize, Deserialize)]
pub struct BadRow {
    pub partition: i32,
    pub offset: i64,
    /// Where it is, and what is wrong with it.
    pub reason: String,
    /// The columns whose values do not fit. `None` if the record is bad for every reader.
    pub(super) columns: Option<Vec<usize>>,
    /// Its key in the order of the copy. `None` if it stands for any key.
    pub(super) key: Option<Vec<u8>>,
}

impl BadRow {
    /// Whether it is bad for a reader of these columns.
    pub fn affects(&self, read: &[usize]) -> bool {
        let columns = self.columns.as_ref();
        columns.is_none_or(|bad| bad.iter().any(|it| read.contains(it)))
    }

    /// Whether its row may belong to a range of the primary key.
    pub fn may_be_in(&self, range: &KeyRange) -> bool {
        self.key.as_ref().is_none_or(|key| match range {
            KeyRange::Single(wanted) => key == wanted,
            KeyRange::Between(wanted) => wanted.contains(key),
        })
    }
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

        let Some(row) = bad else {
            return;
        };
        match key.filter(|_| self.0.len() < MAX_KEYS) {
            Some(key) => {
                self.0.insert(key, row);
            }
            None => self.note_for_any_key(&row),
        }
    }

    /// Replaces the earlier ones of its partition, because whoever has skipped it has skipped them.
    fn note_for_any_key(&mut self, row: &BadRow) {
        let columns = match &row.columns {
            Some(columns) => columns.iter().copied().map(Some).collect(),
            None => vec![None],
        };

        for column in columns {
            // The text of a key is JSON, so it differs from each such id.
            let id = format!("partition {}, column {column:?}", row.partition);
            let general = BadRow {
                columns: column.map(|it| vec![it]),
                key: None,
                ..row.clone()
            };
            self.0.insert(id, general);
        }
    }

    pub(super) fn to_list(&self) -> Arc<[BadRow]> {
        self.0.values().cloned().collect()
    }
}
