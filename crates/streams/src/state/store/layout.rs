//! Keys of stores: Kafka's own bytes, and what stands before them in a backend.
//!
//! In a backend a key is `[store u32][segment u64][Kafka's key]`; only windowed stores have
//! segments. The number of a store is found by its name and partition in a table under number 0, so
//! that a topology that changed elsewhere finds its state again.

use crate::state::backend::{WriteBatch, sort_entries};
use bytes::{BufMut, Bytes, BytesMut};

/// The number under which a backend keeps what it knows about stores and tasks.
pub(crate) const META: u32 = 0;

/// Rows under [`META`].
pub(crate) enum MetaRow<'a> {
    /// The number of a store's partition.
    Store { name: &'a str, partition: i32 },
    /// The number that the next new store gets.
    NextStore,
    /// The next offset of an input partition, and its largest timestamp.
    Input { topic: &'a str, partition: i32 },
    /// Up to where a store has what is in its changelog, and when that was written.
    Changelog { name: &'a str, partition: i32 },
    /// Which topic the offset in [`Changelog`](Self::Changelog) belongs to, and how long the
    /// store's segments are.
    Identity { name: &'a str, partition: i32 },
    /// The largest time of a windowed store, and which process has written it.
    Observed { name: &'a str, partition: i32 },
    /// What an operator keeps beside a store.
    OperatorState { name: &'a str, partition: i32 },
    /// The number of a namespace.
    Namespace { name: &'a str },
    /// The number that the next new namespace gets.
    NextNamespace,
}

impl MetaRow<'_> {
    pub(crate) fn key(&self) -> Bytes {
        let text = match self {
            Self::NextStore => "next".to_owned(),
            Self::NextNamespace => "next namespace".to_owned(),
            Self::Namespace { name } => format!("namespace\0{name}"),
            Self::Store { name, partition } => format!("store\0{name}\0{partition}"),
            Self::Changelog { name, partition } => format!("changelog\0{name}\0{partition}"),
            Self::Identity { name, partition } => format!("identity\0{name}\0{partition}"),
            Self::Observed { name, partition } => format!("observed\0{name}\0{partition}"),
            Self::OperatorState { name, partition } => format!("mark\0{name}\0{partition}"),
            Self::Input { topic, partition } => format!("input\0{topic}\0{partition}"),
        };
        [&META.to_be_bytes(), text.as_bytes(), &[0]].concat().into()
    }
}

/// The key in the backend of what the store with this number has at `place`.
pub(super) fn backend_key(number: u32, place: &[u8]) -> Bytes {
    let mut key = BytesMut::with_capacity(4 + place.len());
    key.put_u32(number);
    key.put_slice(place);
    key.freeze()
}

/// Adds rows under [`META`] to a sorted batch. They come before the entries of all stores.
pub(crate) fn add_rows(batch: &mut WriteBatch, mut rows: Vec<(Bytes, Option<Bytes>)>) {
    let is_row = |(key, _): &(Bytes, _)| key.starts_with(&META.to_be_bytes());
    let known = batch.entries.partition_point(is_row);
    rows.extend(batch.entries.drain(..known));
    sort_entries(&mut rows);
    batch.entries.splice(..0, rows);
}

/// Numbers as the rows of [`META`] keep them.
pub(crate) fn row<const N: usize>(numbers: [i64; N]) -> Bytes {
    numbers
        .iter()
        .flat_map(|number| number.to_be_bytes())
        .collect()
}

/// The numbers of a [`row`]. `None` if it has another length.
pub(crate) fn numbers<const N: usize>(row: &[u8]) -> Option<[i64; N]> {
    let (chunks, rest) = row.as_chunks::<8>();
    let numbers: Vec<i64> = chunks
        .iter()
        .map(|chunk| i64::from_be_bytes(*chunk))
        .collect();
    rest.is_empty().then_some(numbers)?.try_into().ok()
}

/// Key and start of a window, from `key | start i64 | sequence number i32`.
pub(crate) fn split_window_key(bytes: &Bytes) -> Option<(Bytes, i64)> {
    let end = bytes.len().checked_sub(12)?;
    let start = i64::from_be_bytes(bytes[end..end + 8].try_into().ok()?);
    Some((bytes.slice(..end), start))
}

/// A value with its timestamp before it, as timestamped stores keep it.
pub(crate) fn stamped(timestamp: i64, value: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(8 + value.len());
    bytes.put_i64(timestamp);
    bytes.put_slice(value);
    bytes.freeze()
}

/// Timestamp and value of [`stamped`] bytes.
pub(crate) fn split_stamped(bytes: &Bytes) -> Option<(i64, Bytes)> {
    let timestamp = bytes.get(..8)?.try_into().ok()?;
    Some((i64::from_be_bytes(timestamp), bytes.slice(8..)))
}
