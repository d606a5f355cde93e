//! Pure: writes the records of a view's result log, whose format is in [`table::results`].
use super::encoding::{split_field, write_field};
use query::Value;
use serde::{Deserialize, Serialize};
pub use table::results::{FAILURE, Failure, LoggedRow, MARKER, Marker, ROW};

/// A failure with the part that only those may see who can read the view's sources.
#[derive(Debug, Serialize, Deserialize)]
pub struct DetailedFailure {
    /// What all readers get.
    #[serde(flatten)]
    pub failure: Failure,
    /// The values of its row or its group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<String>,
}

/// Who reports a failure. It is the second byte of the key.
#[derive(Clone, Copy)]
pub(crate) enum FailureOrigin {
    Operator = 0,
    Upstream = 1,
    RejectedRecords = 2,
    SkippedRecords = 3,
    /// Also those of the views below.
    LateRows = 4,
    /// No failure of its own, but a key of the view's topic whose change an error withholds.
    WithheldKey = 5,
}

impl FailureOrigin {
    pub(crate) fn key(self, name: &[u8]) -> Vec<u8> {
        [&[FAILURE, self as u8][..], name].concat()
    }
}

/// Returns the key of the failure of one record. Those of other failures go on with a SQLSTATE.
pub(crate) fn record_key(record: &str) -> Vec<u8> {
    FailureOrigin::Operator.key(format!("@{record}").as_bytes())
}

/// Returns the key of the failure of a row that its topic cannot hold. `row_key` is that in the log.
pub(crate) fn unwritable_key(row_key: &[u8]) -> Vec<u8> {
    FailureOrigin::Operator.key(&[&b"!"[..], row_key].concat())
}

/// Returns the key in the view's topic, if a key of the log notes that its change is withheld.
pub(crate) fn withheld_public_key(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(&[FAILURE, FailureOrigin::WithheldKey as u8])
}

/// Returns the record that the key of a failure names, as `TOPIC-PARTITION@OFFSET`, or a row's id.
pub fn failed_record(key: &[u8]) -> Option<&str> {
    let name = str::from_utf8(key.strip_prefix(&record_key("")[..])?).ok()?;
    name.split('/').next()
}

/// Returns the index of the source, if a failure counts the records or rows that it cannot read.
pub fn unreadable_source(key: &[u8]) -> Option<usize> {
    let prefix = FailureOrigin::RejectedRecords.key(&[]);
    let name = str::from_utf8(key.strip_prefix(&prefix[..])?).ok()?;
    name.split('/').next()?.parse().ok()
}

/// Ends the key of the failure for the bad records of a declared source.
const BAD_RECORDS: &str = "/bad";

pub(crate) fn bad_records_key(source: usize, worker: u32) -> Vec<u8> {
    FailureOrigin::RejectedRecords.key(format!("{source}/{worker}{BAD_RECORDS}").as_bytes())
}

/// Whether a failure counts records that a person can skip at their source, also in a view below.
pub fn counts_bad_records(key: &[u8]) -> bool {
    if let Some(name) = key.strip_prefix(&[FAILURE, FailureOrigin::Upstream as u8]) {
        let lower_key = name.splitn(2, |byte| *byte == b'/').nth(1);
        return lower_key.is_some_and(counts_bad_records);
    }
    unreadable_source(key).is_some() && key.ends_with(BAD_RECORDS.as_bytes())
}

/// Returns the key of a row. The first columns of the view's key give a prefix of it.
pub fn row_key(key: &[Value]) -> Vec<u8> {
    let mut bytes = vec![ROW];
    incremental::encode_key(key, &mut bytes);
    bytes
}

/// A record for the log and one for the view's topic, on their way to the publisher.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResultChange<'a> {
    pub key: &'a [u8],
    /// Empty for a deletion.
    pub value: &'a [u8],
    /// Empty for a failure.
    pub public_key: &'a [u8],
    pub public_value: &'a [u8],
}

impl<'a> ResultChange<'a> {
    /// Without `key`, the row stays in the log and only gets another key in the topic. An alert
    /// would take it for a new row if it were deleted in between.
    pub(crate) fn deletion(key: Option<&'a [u8]>, public_key: &'a [u8]) -> Self {
        Self {
            key: key.unwrap_or_default(),
            public_key,
            ..Self::default()
        }
    }

    pub(crate) fn read(mut bytes: &'a [u8]) -> Option<Self> {
        Some(Self {
            key: split_field(&mut bytes)?,
            value: split_field(&mut bytes)?,
            public_key: split_field(&mut bytes)?,
            public_value: split_field(&mut bytes)?,
        })
    }

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let fields = [self.key, self.value, self.public_key, self.public_value];
        let mut bytes = Vec::with_capacity(fields.iter().map(|it| it.len() + 2).sum());
        for field in fields {
            write_field(field, &mut bytes);
        }
        bytes
    }
}

/// Returns the bytes of a [`ResultChange`] that sets a failure, or deletes it.
pub(crate) fn failure_change(key: &[u8], failure: Option<&impl Serialize>) -> Vec<u8> {
    let value = failure.map(|it| serde_json::to_vec(it).expect("it has only texts and numbers"));
    ResultChange {
        key,
        value: value.as_deref().unwrap_or_default(),
        ..ResultChange::default()
    }
    .to_bytes()
}
