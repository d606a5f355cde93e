//! Pure: a position in the binary log, as Debezium's offsets have it.

use super::gtid::GtidSet;
use connect_api::record::{Document, document};
use schema::data::Text;
use serde_json::Value as Json;

/// A row in a transaction: the number of events before its event, and its own number there, from 1.
pub(super) type RowId = (u64, u64);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::cdc) struct Position {
    pub(super) file: Text,
    /// When the server began that file, in seconds since 1970.
    pub(super) file_time: Option<u32>,
    /// Where the next transaction begins, or the one that is being read.
    pub(super) pos: u64,
    /// All transactions before it. `None` if the server has no GTIDs. They count in place of file
    /// and position.
    pub(super) gtids: Option<GtidSet>,
    /// The last row that was read of that transaction.
    pub(super) row: Option<RowId>,
}

impl Position {
    pub(super) fn at(file: &str, pos: u64) -> Self {
        Self {
            file: file.into(),
            pos,
            ..Self::default()
        }
    }

    pub(super) fn of(offset: &Document) -> Self {
        let number = |key: &str| offset.get(key).and_then(Json::as_u64);
        let text = |key: &str| offset.get(key).and_then(Json::as_str);
        Self {
            file: text("file").unwrap_or_default().into(),
            file_time: None,
            pos: number("pos").unwrap_or(4),
            gtids: text("gtids")
                .and_then(GtidSet::parse)
                .filter(|gtids| !gtids.is_empty()),
            row: number("event").map(|event| (event, number("row").unwrap_or(0))),
        }
    }

    /// `micros` is the time of the last event.
    pub(super) fn offset(&self, micros: i64) -> Document {
        let mut entries: Vec<(&str, Json)> = vec![
            ("file", self.file.as_str().into()),
            ("pos", self.pos.into()),
            ("ts_sec", (micros / 1_000_000).into()),
        ];
        let gtids = self.gtids.as_ref().filter(|gtids| !gtids.is_empty());
        entries.extend(gtids.map(|gtids| ("gtids", gtids.to_string().into())));
        if let Some((event, row)) = self.row {
            entries.extend([("event", event.into()), ("row", row.into())]);
        }
        document(entries)
    }

    pub(super) fn is_before(&self, other: &Self) -> bool {
        match (&self.gtids, &other.gtids) {
            (Some(own), Some(others)) => !own.contains(others),
            // The number in a file's name gets more digits after 999999.
            _ => {
                (self.file.len(), &self.file, self.pos) < (other.file.len(), &other.file, other.pos)
            }
        }
    }
}
