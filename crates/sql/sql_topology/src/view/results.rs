//! Pure: the records of a view's result log, from which scans and other views read it exactly.
//!
//! The log is a compacted topic with one partition, and all generations of a view share it. It has
//! a key for each row, one for each error, and one for the marker that ends an epoch.
use super::encoding::{split_field, write_field};
use base::varint::{split_varint, write_varint};
use query::Value;
use serde::{Deserialize, Serialize};

/// The first byte of the key of a [`Failure`].
pub const FAILURE: u8 = b'e';
/// The key of a [`Marker`].
pub const MARKER: &[u8] = b"m";
/// The first byte of the key of a [`LoggedRow`].
pub const ROW: u8 = b'r';

/// Says that the records before it are the result of one epoch. Its value is JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    /// The generation that has written it.
    pub generation: u64,
    /// The generation since which the columns are the same.
    pub layout: u64,
}

/// Rows or records that the result lacks. Its value is JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// The SQLSTATE.
    pub code: String,
    /// What has failed.
    pub message: String,
    /// For how many rows or records.
    pub count: i64,
    /// Whether the view can still be read.
    pub is_warning: bool,
}

/// Who reports a failure. It is the second byte of the key.
#[derive(Clone, Copy)]
pub(super) enum FailureOrigin {
    Operator = 0,
    Upstream = 1,
    RejectedRecords = 2,
    SkippedRecords = 3,
}

impl FailureOrigin {
    pub(super) fn key(self, name: &[u8]) -> Vec<u8> {
        [&[FAILURE, self as u8][..], name].concat()
    }
}

/// The value of a row's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoggedRow<'a> {
    /// As in [`Marker`].
    pub layout: u64,
    /// Its key in the view's topic, so that a generation with other columns can delete it there.
    pub public_key: &'a [u8],
    /// What [`incremental::decode_row`] reads.
    pub columns: &'a [u8],
}

impl<'a> LoggedRow<'a> {
    /// Returns `None` if the bytes are damaged.
    pub fn read(mut bytes: &'a [u8]) -> Option<Self> {
        Some(Self {
            layout: split_varint(&mut bytes)?,
            public_key: split_field(&mut bytes)?,
            columns: bytes,
        })
    }

    pub(super) fn write(layout: u64, public_key: &[u8], row: &[Value]) -> Vec<u8> {
        let mut bytes = Vec::new();
        write_varint(layout, &mut bytes);
        write_field(public_key, &mut bytes);
        incremental::encode_row(row, &mut bytes);
        bytes
    }
}

/// Returns the key of a row. The first columns of the view's key give a prefix of it.
pub fn row_key(key: &[Value]) -> Vec<u8> {
    let mut bytes = vec![ROW];
    incremental::encode_key(key, &mut bytes);
    bytes
}

/// A record for the log and one for the view's topic, on their way to the publisher.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ResultChange<'a> {
    pub key: &'a [u8],
    /// Empty for a deletion.
    pub value: &'a [u8],
    /// Empty for a failure.
    pub public_key: &'a [u8],
    pub public_value: &'a [u8],
}

impl<'a> ResultChange<'a> {
    pub(super) fn read(mut bytes: &'a [u8]) -> Option<Self> {
        Some(Self {
            key: split_field(&mut bytes)?,
            value: split_field(&mut bytes)?,
            public_key: split_field(&mut bytes)?,
            public_value: split_field(&mut bytes)?,
        })
    }

    pub(super) fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for field in [self.key, self.value, self.public_key, self.public_value] {
            write_field(field, &mut bytes);
        }
        bytes
    }
}

/// Returns the bytes of a [`ResultChange`] that sets a failure, or deletes it.
pub(super) fn failure_change(key: &[u8], failure: Option<&Failure>) -> Vec<u8> {
    let value = failure.map(|it| serde_json::to_vec(it).expect("it has only texts and numbers"));
    ResultChange {
        key,
        value: value.as_deref().unwrap_or_default(),
        ..ResultChange::default()
    }
    .to_bytes()
}
