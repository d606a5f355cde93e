//! Pure: notes the rows that only a tombstone in another partition deletes.
//!
//! Compaction removes that tombstone but not the row, which then comes back for any new reader.
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// They are stored with each batch of a copy, and a warning names only one.
const MAX_ROWS: usize = 20;

/// The latest record of a key in one partition.
#[derive(Clone, Copy)]
pub(super) struct KeyVersion {
    pub partition: i32,
    pub timestamp: i64,
    pub has_row: bool,
}

/// Each has its key as JSON, and its partition.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct HiddenRows(BTreeSet<(String, i32)>);

impl HiddenRows {
    /// Takes a key's next record, and its winning version so far if another partition has that.
    pub(super) fn note(&mut self, key: &[u8], new: KeyVersion, elsewhere: Option<KeyVersion>) {
        let (winner, loser) = match elsewhere {
            Some(known) if known.timestamp > new.timestamp => (known, Some(new)),
            _ => (new, elsewhere),
        };
        self.0.retain(|(known, partition)| {
            known.as_bytes() != key || (!winner.has_row && *partition != new.partition)
        });

        if let Some(hidden) = loser.filter(|it| it.has_row && !winner.has_row)
            && self.0.len() < MAX_ROWS
        {
            self.0
                .insert((String::from_utf8_lossy(key).into_owned(), hidden.partition));
        }
    }

    pub(super) fn first(&self) -> Option<(String, i32)> {
        self.0.first().cloned()
    }
}
