//! Replaces the rows of a table, or of one part of it, by writing only the difference.
//!
//! A corrected file and a new snapshot of a database are both this operation. Readers need no
//! special case for it, because its result is one commit of rows and tombstones.
//!
//! With a primary key, rows are matched by their keys, and a new row also takes over its key from
//! another part. Without one, they are matched by their content, so the order does not matter, and
//! a changed row is a deletion and an insertion. So they are if the table generates the key.
//!
//! Memory does not grow with the table. All calls block on the disk.
mod multiset;

use crate::{
    CopySpace, EncodedRow, Error, Result, RowCodec, RowRecord, Snapshot, Spool, TableState,
    draft::{ROW_COUNTER, Totals},
    rows::{MAX_RECORD_BYTES, check_size, row_number_key, sort_key},
};
use bytes::{Buf, Bytes};
use multiset::Multiset;
use serde::Serialize;
use sql_values::{TargetRows, Value};

/// A scan of the old rows asks after so many whether it must end.
const ROWS_PER_CHECK: usize = 256;

/// The rows that are replaced.
#[derive(Clone, Debug)]
pub enum Part {
    /// The whole table.
    All,
    /// Those with this value in the column at this position.
    Equal(usize, Value),
}

/// What a replacement needs of its caller.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct Workspace<'a> {
    /// Takes the hashes by which rows are matched.
    pub hashes: CopySpace,
    /// Takes the records to write.
    pub records: Spool,
    /// Fails if the work must end.
    pub check_interrupt: &'a dyn Fn() -> sql_values::Result<()>,
}

/// How many rows a replacement affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RowCounts {
    /// The new rows that match no old one.
    pub inserted: u64,
    /// The new rows whose key had other values, or was in another part.
    pub updated: u64,
    /// The new rows that the table has already.
    pub unchanged: u64,
    /// The old rows of the part that match no new one.
    pub deleted: u64,
    /// All rows that the part had before.
    pub previous: u64,
    /// All rows that the table has afterwards.
    pub total: u64,
}

/// The outcome of a [`Replacement`], for a [`Commit`](crate::Commit).
#[derive(Debug)]
pub struct Difference {
    /// What it will do.
    pub counts: RowCounts,
    pub(crate) base: TableState,
    pub(crate) totals: Totals,
    /// Each entry has the length of the key, the key, and the row unless it is deleted.
    pub(crate) spool: Spool,
    version: u32,
}

impl Difference {
    /// Whether the table has the new rows already.
    pub fn is_empty(&self) -> bool {
        self.spool.count() == 0
    }

    /// Returns the rows and tombstones to write. No two have the same key.
    pub fn records(&self) -> impl Iterator<Item = Result<RowRecord>> {
        self.spool.entries().map(|entry| {
            let mut entry = entry?;
            let length = entry.get_u32() as usize;
            Ok(RowRecord {
                version: self.version,
                key: entry.split_to(length),
                value: Some(entry).filter(|row| !row.is_empty()),
            })
        })
    }

    fn push(&mut self, key: &[u8], row: &[u8]) -> Result<()> {
        check_size("row", key.len() + row.len(), MAX_RECORD_BYTES)?;
        self.spool
            .push(&[&(key.len() as u32).to_be_bytes(), key, row])
    }
}

/// Takes the new rows of a part, in any order.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct Replacement<'a> {
    old: OldRows<'a>,
    /// The primary keys of the new rows. When matching by content, also the unmatched old rows.
    matching: Multiset,
    difference: Difference,
}

impl<'a> Replacement<'a> {
    /// Begins to replace a part of a snapshot. The codec may have later versions than that.
    ///
    /// `generated` has the columns that get a default or an identity, and so are no part of a row's
    /// content. If there are any, the rows must come through [`TargetRows`].
    pub fn new(
        snapshot: &'a Snapshot,
        codec: &'a RowCodec,
        part: Part,
        generated: &'a [usize],
        workspace: Workspace<'a>,
    ) -> Result<Self> {
        let old = OldRows {
            snapshot,
            codec,
            part,
            generated,
            is_matched_by_key: has_given_key(codec, generated),
            check_interrupt: workspace.check_interrupt,
        };
        let mut matching = Multiset::new(workspace.hashes);
        let mut counts = RowCounts::default();
        if !old.is_matched_by_key {
            counts.previous =
                old.for_each(|stored| matching.insert(&old.content(stored)?).map(drop))?;
        }

        let difference = Difference {
            counts,
            base: snapshot.state.clone(),
            totals: Totals::of(&snapshot.state),
            spool: workspace.records,
            version: codec.versions().number(),
        };
        Ok(Self {
            old,
            matching,
            difference,
        })
    }

    /// Takes a new row. It fails if an earlier one has the same primary key.
    pub fn put(&mut self, row: &EncodedRow) -> Result<()> {
        if self.old.is_matched_by_key {
            self.put_by_key(row)
        } else {
            self.put_by_content(row, &row.json)
        }
    }

    /// Returns the generated columns of the old row with this primary key.
    pub fn generated_values(&self, key: &[Value]) -> Result<Option<Vec<Value>>> {
        if !self.old.is_matched_by_key || self.old.generated.is_empty() {
            return Ok(None);
        }
        match self.old.snapshot.rows.get(&sort_key(key))? {
            Some(stored) => self.old.codec.unpack(&stored, self.old.generated).map(Some),
            None => Ok(None),
        }
    }

    /// Deletes the old rows that no new one has matched.
    pub fn finish(self) -> Result<Difference> {
        let Self {
            old,
            mut matching,
            mut difference,
        } = self;

        if old.is_matched_by_key || !matching.is_empty() {
            difference.counts.previous = old.for_each(|stored| {
                let is_gone = if old.is_matched_by_key {
                    !matching.contains(&old.codec.unpack_key(stored)?)?
                } else {
                    matching.remove(&old.content(stored)?)?
                };
                if is_gone {
                    difference.counts.deleted += 1;
                    difference.push(&old.codec.unpack_key(stored)?, &[])?;
                }
                Ok(())
            })?;
        }

        difference.totals.rows += difference.counts.inserted;
        difference.totals.rows -= difference.counts.deleted;
        difference.counts.total = difference.totals.rows;
        Ok(difference)
    }

    fn put_by_content(&mut self, row: &EncodedRow, content: &[u8]) -> Result<()> {
        if self.matching.remove(content)? {
            self.difference.counts.unchanged += 1;
            return Ok(());
        }

        self.difference.counts.inserted += 1;
        if row.key.is_empty() {
            let key = row_number_key(self.difference.totals.next_number(ROW_COUNTER));
            return self.difference.push(key.as_bytes(), &row.json);
        }

        // A generated key says nothing about the row, so it must not take the place of another.
        let key = self.old.codec.tombstone(&row.key)?.key;
        if self.old.snapshot.rows.get(&sort_key(&row.key))?.is_some()
            || !self.matching.insert(&key)?
        {
            return Err(duplicate(&key));
        }
        self.difference.push(&key, &row.json)
    }

    fn put_by_key(&mut self, row: &EncodedRow) -> Result<()> {
        let key = self.old.codec.tombstone(&row.key)?.key;
        if !self.matching.insert(&key)? {
            return Err(duplicate(&key));
        }

        let counts = &mut self.difference.counts;
        match self.old.snapshot.rows.get(&sort_key(&row.key))? {
            Some(stored) if self.old.content(&stored)? == row.json => {
                counts.unchanged += 1;
                return Ok(());
            }
            Some(_) => counts.updated += 1,
            None => counts.inserted += 1,
        }
        self.difference.push(&key, &row.json)
    }
}

/// Lets a plain `INSERT` give the new rows, after defaults and constraints. It sees no old row.
impl TargetRows for Replacement<'_> {
    fn get(&self, _: &[Value]) -> sql_values::Result<Option<Vec<Value>>> {
        Ok(None)
    }

    fn insert(&mut self, row: &[Value]) -> sql_values::Result<()> {
        let encoded = self.old.codec.encode_values(row);
        if self.old.ignored().is_empty() {
            return Ok(self.put(&encoded)?);
        }
        Ok(self.put_by_content(&encoded, &self.old.content_of(row.to_vec()))?)
    }

    fn delete(&mut self, _: &[Value]) -> sql_values::Result<()> {
        unreachable!("only a row that exists is deleted")
    }

    fn next_number(&mut self, column: usize) -> i64 {
        // The number of a row is given later, and only if the row is new.
        let column = self.old.codec.versions().current().columns.get(column);
        column.map_or(0, |it| self.difference.totals.next_number(it.id))
    }

    fn restart_numbers(&mut self) {
        unreachable!("INSERT restarts no identity column")
    }
}

struct OldRows<'a> {
    snapshot: &'a Snapshot,
    codec: &'a RowCodec,
    part: Part,
    generated: &'a [usize],
    is_matched_by_key: bool,
    check_interrupt: &'a dyn Fn() -> sql_values::Result<()>,
}

impl OldRows<'_> {
    /// Returns the columns in which equal rows may differ.
    fn ignored(&self) -> &[usize] {
        if self.is_matched_by_key {
            &[]
        } else {
            self.generated
        }
    }

    /// Visits the rows of the part, and returns their number.
    fn for_each(&self, mut visit: impl FnMut(&[u8]) -> Result<()>) -> Result<u64> {
        let mut count = 0;
        for (index, entry) in self.snapshot.rows.rows().enumerate() {
            if index % ROWS_PER_CHECK == 0 {
                (self.check_interrupt)().map_err(Error::Host)?;
            }

            let (_, stored) = entry?;
            if self.is_in_part(&stored)? {
                visit(&stored)?;
                count += 1;
            }
        }
        Ok(count)
    }

    fn is_in_part(&self, stored: &[u8]) -> Result<bool> {
        let Part::Equal(column, value) = &self.part else {
            return Ok(true);
        };
        Ok(self.codec.unpack(stored, &[*column])?[0] == *value)
    }

    /// Returns the JSON that the latest version gives a row, so that equal rows have equal bytes.
    fn content(&self, stored: &[u8]) -> Result<Bytes> {
        Ok(self.content_of(self.codec.unpack(stored, &self.codec.all_columns())?))
    }

    fn content_of(&self, mut row: Vec<Value>) -> Bytes {
        for column in self.ignored() {
            row[*column] = Value::Null;
        }
        self.codec.encode_values(&row).json.into()
    }
}

/// Whether the new rows bring their primary key. A part of it may be a default, but no counter.
fn has_given_key(codec: &RowCodec, generated: &[usize]) -> bool {
    let table = codec.versions().current();
    let key = table.key_positions();
    let is_counted =
        |it: &usize| generated.contains(it) && table.columns[*it].rules.identity.is_some();
    key.iter().any(|it| !generated.contains(it)) && !key.iter().any(is_counted)
}

fn duplicate(key: &[u8]) -> Error {
    Error::DuplicateKey(String::from_utf8_lossy(key).into_owned())
}

#[cfg(test)]
mod tests;
