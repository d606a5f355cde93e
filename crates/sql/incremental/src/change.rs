//! Weighted rows.
use crate::host::{Error, Result};
use query::{
    SqlState, Value,
    algebra::{self, encode_row},
};

pub(crate) type Row = Vec<Value>;
pub(crate) type ByteMap<T> = std::collections::HashMap<Vec<u8>, T, foldhash::fast::RandomState>;

/// The size at which an operator passes on or stores what it has collected. In tests it is tiny, so
/// that they reach every pause with a few rows.
pub(crate) const BUFFER_BYTES: usize = if cfg!(test) { 500 } else { 1 << 20 };
/// The estimated cost of a buffered entry, besides its content.
pub(crate) const ENTRY_BYTES: usize = 64;

/// A row on its way to an operator.
#[derive(Clone, Default)]
pub(crate) struct Change {
    pub row: Row,
    /// How many copies are inserted, or retracted if it is negative.
    pub weight: i64,
    /// Which input of the operator it belongs to.
    pub port: usize,
    /// How far the operator had come when it paused.
    pub cursor: Cursor,
}

/// A position within the work that one change causes.
#[derive(Clone, Default)]
pub(crate) struct Cursor {
    /// The next key to read. It is empty at the start.
    pub key: Vec<u8>,
    /// The number of rows that were matched or generated so far.
    pub count: i64,
}

impl Change {
    pub(crate) fn new(row: Row, weight: i64) -> Self {
        Self {
            row,
            weight,
            ..Self::default()
        }
    }
}

/// Reads what [`encode_row`] has written.
pub fn decode_row(bytes: &[u8]) -> Result<Vec<Value>> {
    algebra::decode_row(bytes).ok_or(Error::Corrupt("a row cannot be read"))
}

/// Reads a row that has a known number of values.
pub(crate) fn decode_fields<const N: usize>(bytes: &[u8]) -> Result<[Value; N]> {
    decode_row(bytes)?
        .try_into()
        .map_err(|_| Error::Corrupt("an entry has the wrong number of fields"))
}

pub(crate) fn encoded(row: &[Value]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(ENTRY_BYTES);
    encode_row(row, &mut bytes);
    bytes
}

/// Returns the content of a `bytea`.
pub(crate) fn bytes_of(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::Bytes(bytes) => Some(bytes.to_vec()),
        _ => None,
    }
}

/// Multiplies two weights. Joins of rows without distinct columns reach large ones cheaply.
pub(crate) fn multiply(left: i64, right: i64) -> Result<i64> {
    /// This leaves room to add many weights.
    const MAX_WEIGHT: u64 = 1 << 52;
    let product = left
        .checked_mul(right)
        .filter(|product| product.unsigned_abs() <= MAX_WEIGHT);
    product.ok_or_else(|| {
        let message = format!("a join makes more than {MAX_WEIGHT} copies of one row");
        Error::Limit(query::Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
    })
}

/// Sums the weights of identical rows, so that an update of unused columns costs nothing further.
pub(crate) fn consolidate(changes: &mut Vec<Change>) {
    if changes.iter().all(|change| change.weight > 0) {
        return;
    }

    let mut positions = ByteMap::default();
    for change in std::mem::take(changes) {
        let position = *positions
            .entry(encoded(&change.row))
            .or_insert(changes.len());
        match changes.get_mut(position) {
            Some(first) => first.weight += change.weight,
            None => changes.push(change),
        }
    }
    changes.retain(|change| change.weight != 0);
}
