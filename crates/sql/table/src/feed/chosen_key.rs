//! Follows the rows of a log by other columns than its key, for a sink with `primary_key`.
//!
//! A row that gets another key in the log but keeps these values is updated in the target, and one
//! that gets other values is deleted there first. Two rows may have the same values between two
//! moments, but not at one.
//!
//! The target does not say which of its rows are the sink's. A new feed learns that from the records
//! before its bookmark, and [`DeliveredRows`] shows whether some of those are gone.
use super::format::{Entry, RowFormat};
use crate::{Loss, Result, results::LoggedRow, source::Scratch};
use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};
use sql_values::{Type, Value, Zone, canonical_number, decode_row};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_128;

/// Stands for all keys that have a NULL.
const NULL_KEY: u128 = 0;
const MAX_EXAMPLES: usize = 100;

/// The columns by which a target knows its rows.
#[derive(Clone, Debug)]
pub struct ChosenKey {
    /// Their positions and types.
    pub columns: Vec<(usize, Type)>,
    /// It changes with their names and types.
    pub key_hash: u64,
    /// It changes with the target's columns, which then needs all rows again.
    pub layout_hash: u64,
    /// For a view, the generation since which it has its columns.
    pub generation: u64,
}

/// What a bookmark says about the sink's rows in a shared table. This is a stored format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DeliveredRows {
    /// The [`ChosenKey::layout_hash`] with which the target has got all of them.
    pub complete_for: Option<u64>,
    count: u64,
    digest: u64,
    key_hash: u64,
    key_positions: Vec<usize>,
    generation: u64,
}

#[derive(Debug)]
pub(super) struct KeyedRows {
    pub key: ChosenKey,
    /// Those of the bookmark at which the feed began, until the target has got a later one.
    pub delivered: Option<DeliveredRows>,
    /// How many rows it knew when it had read up to that bookmark.
    count_at_bookmark: Option<u64>,
    count: u64,
    /// The exclusive or of the hashes of their chosen keys.
    digest: u64,
    /// By the hash of its key in the log, each row has the hash of its chosen key, and its entry.
    rows: Scratch,
    /// The [`Holders`] of each chosen key, by its hash.
    holders: Scratch,
    null_rows: u64,
    shared_keys: u64,
    /// The texts of some of those.
    examples: BTreeMap<u128, String>,
}

/// The rows that have one chosen key.
#[derive(Default)]
struct Holders {
    count: u64,
    /// The exclusive or of their hashes. So it is that of the last one when the others have left.
    rows: u128,
}

/// What a target must do with one key.
pub(super) struct KeyChange {
    pub key: [u8; 16],
    pub is_deletion: bool,
    pub entry: Bytes,
}

impl KeyedRows {
    pub(super) fn new(key: ChosenKey) -> Self {
        Self {
            key,
            delivered: None,
            count_at_bookmark: None,
            count: 0,
            digest: 0,
            rows: Scratch::default(),
            holders: Scratch::default(),
            null_rows: 0,
            shared_keys: 0,
            examples: BTreeMap::new(),
        }
    }

    /// Takes a record of the log. `is_news` says that the target has what came before it.
    pub(super) fn apply(
        &mut self,
        format: &RowFormat,
        entry: Entry<'_>,
        is_news: bool,
    ) -> Result<Vec<KeyChange>> {
        if is_news {
            self.count_at_bookmark.get_or_insert(self.count);
        }

        // A view writes or deletes each row when it gets other columns. So only the key counts.
        let Some(outdated) = format.outdated_row(&entry) else {
            return self.replace(format, entry);
        };
        match self.key_of_outdated(outdated) {
            Some(row) => self.replace(format, Entry { row: &row, ..entry }),
            None => Ok(Vec::new()),
        }
    }

    /// Describes a target that has the present rows.
    pub(super) fn present_rows(&self) -> DeliveredRows {
        DeliveredRows {
            complete_for: Some(self.key.layout_hash),
            count: self.count,
            digest: self.digest,
            key_hash: self.key.key_hash,
            key_positions: Vec::from_iter(self.key.columns.iter().map(|(at, _)| *at)),
            generation: self.key.generation,
        }
    }

    /// Whether the target may have a row that has left, and whose key is no longer known.
    /// `is_resumed` says that the feed has read the log of the bookmark.
    pub(super) fn has_unknown_deletions(&self, is_resumed: bool) -> bool {
        let known = if is_resumed {
            self.count_at_bookmark.unwrap_or(self.count)
        } else {
            0
        };
        let delivered = self.delivered.as_ref();
        delivered.is_some_and(|it| known < it.count && self.digest != it.digest)
    }

    /// Says why the chosen columns are no key of the present rows.
    pub(super) fn problem(&self) -> Option<String> {
        if self.null_rows > 0 {
            return Some("a row has NULL in a column of primary_key; filter it out".to_owned());
        }

        let example = self.examples.values().next();
        let example = example.map_or_else(String::new, |it| format!(" ({it:.100})"));
        (self.shared_keys > 0).then(|| {
            format!(
                "several rows have the same primary_key{example}; correct them, or name more columns"
            )
        })
    }

    /// Returns a record's value with the present columns, of which only the key has values. Only
    /// the generation of the bookmark matters, because the target has no rows of others.
    fn key_of_outdated(&self, outdated: LoggedRow<'_>) -> Option<Vec<u8>> {
        let delivered = self.delivered.as_ref()?;
        if delivered.generation != outdated.layout || delivered.key_hash != self.key.key_hash {
            return None;
        }

        let values = decode_row(outdated.columns)?;
        let mut row = Vec::new();
        for ((position, _), earlier) in self.key.columns.iter().zip(&delivered.key_positions) {
            row.resize(row.len().max(position + 1), Value::Null);
            row[*position].clone_from(values.get(*earlier)?);
        }
        Some(LoggedRow::write(self.key.generation, &[], &row))
    }

    fn replace(&mut self, format: &RowFormat, entry: Entry<'_>) -> Result<Vec<KeyChange>> {
        let row = xxh3_128(entry.key);
        let mut changes = Vec::new();
        if let Some(earlier) = self.rows.get(&row.to_be_bytes())? {
            changes.extend(self.remove(row, earlier)?);
        }
        if !entry.is_deletion {
            changes.extend(self.insert(row, format, entry)?);
        }
        Ok(changes)
    }

    fn remove(&mut self, row: u128, mut stored: Bytes) -> Result<Option<KeyChange>> {
        self.rows.set(&row.to_be_bytes(), None)?;
        self.count -= 1;
        let key = stored.get_u128();
        if key == NULL_KEY {
            self.null_rows -= 1;
            return Ok(None);
        }

        let mut holders = self.holders_of(key)?;
        self.digest ^= key as u64;
        holders.count -= 1;
        holders.rows ^= row;
        self.store_holders(key, &holders)?;

        let entry = match holders.count {
            0 => {
                let earlier = Entry::read(&stored).ok_or(Loss::Unreadable)?;
                let deletion = Entry {
                    is_deletion: true,
                    ..earlier
                };
                deletion.to_bytes()
            }
            1 => {
                self.shared_keys -= 1;
                self.examples.remove(&key);
                let last = self.rows.get(&holders.rows.to_be_bytes())?;
                last.ok_or(Loss::Unreadable)?.slice(size_of::<u128>()..)
            }
            _ => return Ok(None),
        };
        Ok(Some(KeyChange {
            key: key.to_be_bytes(),
            is_deletion: holders.count == 0,
            entry,
        }))
    }

    fn insert(
        &mut self,
        row: u128,
        format: &RowFormat,
        entry: Entry<'_>,
    ) -> Result<Option<KeyChange>> {
        let bytes = entry.to_bytes();
        let copy = Entry::read(&bytes).ok_or(Loss::Unreadable)?;
        let text = self.key_text(&format.values(&copy, &bytes)?);
        let key = text.as_ref().map_or(NULL_KEY, |it| xxh3_128(it.as_bytes()));

        let stored = [&key.to_be_bytes()[..], &bytes[..]].concat();
        self.rows.set(&row.to_be_bytes(), Some(stored.into()))?;
        self.count += 1;
        let Some(text) = text else {
            self.null_rows += 1;
            return Ok(None);
        };

        let mut holders = self.holders_of(key)?;
        self.digest ^= key as u64;
        holders.count += 1;
        holders.rows ^= row;
        self.store_holders(key, &holders)?;
        if holders.count == 2 {
            self.shared_keys += 1;
            if self.examples.len() < MAX_EXAMPLES {
                self.examples.insert(key, text);
            }
        }

        Ok(Some(KeyChange {
            key: key.to_be_bytes(),
            is_deletion: false,
            entry: bytes,
        }))
    }

    /// Returns the values of the key as literals, or `None` if one of them is NULL.
    fn key_text(&self, row: &[Value]) -> Option<String> {
        let mut literals = Vec::new();
        for (position, kind) in &self.key.columns {
            let value = row.get(*position).filter(|it| !it.is_null())?;
            let text = canonical_number(value).to_text(*kind, &Zone::utc());
            literals.push(format!("'{}'", text.replace('\'', "''")));
        }
        Some(literals.join(", "))
    }

    fn holders_of(&self, key: u128) -> Result<Holders> {
        let stored = self.holders.get(&key.to_be_bytes())?;
        Ok(stored.map_or_else(Holders::default, |mut bytes| Holders {
            count: bytes.get_u64(),
            rows: bytes.get_u128(),
        }))
    }

    fn store_holders(&mut self, key: u128, holders: &Holders) -> Result<()> {
        let bytes = [
            &holders.count.to_be_bytes()[..],
            &holders.rows.to_be_bytes()[..],
        ];
        let stored = (holders.count > 0).then(|| Bytes::from(bytes.concat()));
        self.holders.set(&key.to_be_bytes(), stored)
    }
}
