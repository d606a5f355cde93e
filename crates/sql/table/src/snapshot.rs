//! The rows of a table at one moment, in a local copy.
//!
//! The key of an entry sorts as the row's key does. Its value is the record: the version, the
//! length of the key, the key, and the row, all compressed. No copy outlives its process.
use crate::{
    Error, Loss, Result, RowCodec, RowRecord, TableState, Versions, indexes::Indexes,
    rows::sort_key,
};
use bytes::{Buf, BufMut, Bytes};
use lz4_flex::block::{compress_prepend_size_with_dict, decompress_size_prepended_with_dict};
use std::{fmt, sync::Arc};
use streams::backend::{self, Order};

/// It is read again for each entry.
const MAX_DICTIONARY_BYTES: usize = 4096;

/// Sorts after the key of every row.
pub(crate) const AFTER_ALL_KEYS: Bytes = Bytes::from_static(&[u8::MAX]);

/// The rows of a table at one moment. The default is a table that does not exist yet.
#[derive(Clone, Default)]
pub struct Snapshot {
    pub(crate) entries: Option<Arc<dyn backend::Snapshot>>,
    pub(crate) entry_codec: EntryCodec,
    pub(crate) indexes: Indexes,
    pub(crate) state: TableState,
    pub(crate) moment_offset: i64,
    pub(crate) versions: Option<Arc<Versions>>,
    pub(crate) source_warning: Option<String>,
}

impl Snapshot {
    /// Returns what the moment says about the table.
    pub fn state(&self) -> &TableState {
        &self.state
    }

    /// Returns the descriptions that the journal has for the table at this moment.
    pub fn versions(&self) -> Option<&Versions> {
        self.versions.as_deref()
    }

    /// Returns what its source has to say about the rows.
    pub fn warnings(&self) -> Vec<String> {
        self.state
            .warning
            .iter()
            .chain(&self.source_warning)
            .cloned()
            .collect()
    }

    /// Returns its rows in the order of their keys.
    pub fn records(&self) -> impl Iterator<Item = Result<RowRecord>> {
        self.range(Bytes::new(), AFTER_ALL_KEYS)
            .map(|entry| Ok(entry?.1))
    }

    /// Returns the record that a key of the topic has at this moment, unless it is deleted.
    pub fn record(&self, codec: &RowCodec, key: &[u8]) -> Result<Option<RowRecord>> {
        self.get(&sort_key(&codec.decode_key(key)?))
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<RowRecord>> {
        let Some(entries) = &self.entries else {
            return Ok(None);
        };
        entries
            .get(key)
            .map_err(Error::Disk)?
            .map(|entry| self.entry_codec.decode(&entry))
            .transpose()
    }

    pub(crate) fn range(
        &self,
        from: Bytes,
        to: Bytes,
    ) -> impl Iterator<Item = Result<(Bytes, RowRecord)>> {
        let found = self
            .entries
            .as_ref()
            .map(|it| it.scan(from, to, Order::Ascending));
        found.into_iter().flatten().map(|entry| {
            let (key, value) = entry.map_err(Error::Disk)?;
            Ok((key, self.entry_codec.decode(&value)?))
        })
    }

    pub(crate) fn count_rows(&self) -> Result<u64> {
        self.range(Bytes::new(), AFTER_ALL_KEYS)
            .map(|entry| entry.map(|_| 1))
            .sum()
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Snapshot").field(&self.state).finish()
    }
}

/// Compresses the entries of one copy, with the first of them as the dictionary. That has the
/// names of the columns, which are most of a row's JSON.
#[derive(Clone, Default)]
pub(crate) struct EntryCodec {
    dictionary: Bytes,
}

impl EntryCodec {
    pub(crate) fn encode(&mut self, version: u32, key: &[u8], row: &[u8]) -> Bytes {
        let mut entry = Vec::with_capacity(2 * size_of::<u32>() + key.len() + row.len());
        entry.put_u32(version);
        entry.put_u32(key.len() as u32);
        entry.put_slice(key);
        entry.put_slice(row);

        if self.dictionary.is_empty() {
            self.dictionary =
                Bytes::copy_from_slice(&entry[..entry.len().min(MAX_DICTIONARY_BYTES)]);
        }
        compress_prepend_size_with_dict(&entry, &self.dictionary).into()
    }

    pub(crate) fn decode(&self, compressed: &[u8]) -> Result<RowRecord> {
        let mut entry: Bytes = decompress_size_prepended_with_dict(compressed, &self.dictionary)
            .map_err(|error| Error::Disk(error.into()))?
            .into();
        match (entry.try_get_u32(), entry.try_get_u32()) {
            (Ok(version), Ok(length)) if length as usize <= entry.len() => Ok(RowRecord {
                version,
                key: entry.split_to(length as usize),
                value: Some(entry),
            }),
            _ => Err(Loss::Unreadable.into()),
        }
    }
}
