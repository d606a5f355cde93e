//! Pure: the form that a table's row has in a local copy.
//!
//! It is the row's version, and then cells: the row's number, and each column of that version. A
//! cell is twice a length and the JSON of the value, which is empty for NULL. One is added to that
//! number for a string whose quotes are left out. So no names take space, and a scan jumps over the
//! columns that it does not use. Values stay text, because a later version can give them another type.
use super::{Members, ROW_NUMBER, RowCodec, RowRecord};
use crate::{Error, Result, copy::RowFormat, journal::to_json};
use base::varint::{split_varint, write_varint};
use bytes::Bytes;
use sql_values::{Type, Value};
use xxhash_rust::xxh3::xxh3_64;

const NULL: &str = "null";

impl RowRecord {
    /// Returns `None` for a deletion.
    pub(crate) fn packed(&self) -> Result<Option<Bytes>> {
        let Some(json) = &self.value else {
            return Ok(None);
        };
        let number = Members::read(&self.key)?
            .get(ROW_NUMBER, 0)
            .map_or(NULL, |it| it.get());

        let mut packed = Vec::with_capacity(json.len());
        write_varint(self.version.into(), &mut packed);
        for cell in [number].into_iter().chain(Members::read(json)?.values()) {
            let inner = cell.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
            let bare = inner.filter(|it| !matches!(*it, "" | NULL) && !it.contains('\\'));
            let text = bare.unwrap_or(if cell == NULL { "" } else { cell });
            let header = 2 * text.len() + usize::from(bare.is_some());
            write_varint(header as u64, &mut packed);
            packed.extend_from_slice(text.as_bytes());
        }
        Ok(Some(packed.into_boxed_slice().into()))
    }
}

impl RowCodec {
    /// Returns some columns of a row in a copy.
    pub fn unpack(&self, packed: &[u8], columns: &[usize]) -> Result<Vec<Value>> {
        let mut cells = Cells::new(packed, self)?;
        columns.iter().map(|it| cells.value(*it, self)).collect()
    }

    /// Returns the key that a row in a copy has in the topic.
    pub fn unpack_key(&self, packed: &[u8]) -> Result<Bytes> {
        Ok(self.tombstone(&self.unpack(packed, &self.key)?)?.key)
    }

    /// Returns the JSON that a row has in the topic, if it is of the latest version.
    pub(crate) fn unpack_latest(&self, packed: &[u8]) -> Result<Option<Bytes>> {
        let mut cells = Cells::new(packed, self)?;
        if cells.version_index + 1 != self.versions.number() {
            return Ok(None);
        }

        let mut json = Vec::with_capacity(2 * packed.len());
        let labels = &self.labels[..self.versions.current().columns.len()];
        for (column, label) in labels.iter().enumerate() {
            json.push(if column == 0 { b'{' } else { b',' });
            json.extend_from_slice(label);
            let (text, quote) = cells.get(1 + column)?;
            for part in [quote, text, quote] {
                json.extend_from_slice(part.as_bytes());
            }
        }
        json.push(b'}');
        Ok(Some(json.into()))
    }
}

impl RowFormat for RowCodec {
    fn read(&self, stored: &[u8], columns: &[usize], row: &mut [Value]) -> Result<()> {
        let mut cells = Cells::new(stored, self)?;
        for &column in columns {
            row[column] = cells.value(column, self)?;
        }
        Ok(())
    }

    /// A source can be a migration ahead of the catalog. An index of the catalog's version cannot
    /// place the rows after that, so it must not serve a statement that can read them.
    fn fingerprint(&self) -> u64 {
        xxh3_64(&to_json(&(&self.versions, self.names.len())))
    }

    fn lookup_column(&self) -> Option<usize> {
        // Equal values of this type can have other bytes.
        Some(self.key[0]).filter(|it| self.fields[*it].1 != Type::Bpchar)
    }
}

/// Finds the cells of a row. It is fastest in ascending order.
struct Cells<'a> {
    version_index: u32,
    all: &'a [u8],
    /// The cells from the one at `position`.
    rest: &'a [u8],
    position: usize,
}

impl<'a> Cells<'a> {
    fn new(mut packed: &'a [u8], codec: &RowCodec) -> Result<Self> {
        let Some(version) = split_varint(&mut packed) else {
            return Err(Error::DamagedCopy);
        };
        Ok(Self {
            version_index: codec.version_index(version as u32)?,
            all: packed,
            rest: packed,
            position: 0,
        })
    }

    fn value(&mut self, column: usize, codec: &RowCodec) -> Result<Value> {
        if column >= codec.versions.current().columns.len() {
            return codec.parse(self.get(0)?.0, column);
        }
        codec.value(self.version_index, column, |member| {
            Ok(self.get(1 + member.position)?.0)
        })
    }

    /// Returns the text of a cell, and the quote that it lacks on both sides, if any.
    fn get(&mut self, position: usize) -> Result<(&'a str, &'static str)> {
        if position < self.position {
            self.rest = self.all;
            self.position = 0;
        }

        loop {
            // With `ok_or`, a scan would build and drop an error for every cell.
            let Some((header, cell)) = split_cell(&mut self.rest) else {
                return Err(Error::DamagedCopy);
            };
            self.position += 1;

            if self.position > position {
                let text = str::from_utf8(cell).map_err(|_| Error::DamagedCopy)?;
                let quote = if header % 2 == 1 { "\"" } else { "" };
                return Ok((if text.is_empty() { NULL } else { text }, quote));
            }
        }
    }
}

/// Takes the header and the text of a cell from the start of `bytes`.
#[inline]
fn split_cell<'a>(bytes: &mut &'a [u8]) -> Option<(usize, &'a [u8])> {
    let header = match bytes.first()? {
        // Most cells are so short that their header is one byte.
        0..0x80 => usize::from(*bytes.split_off_first()?),
        _ => split_varint(bytes)? as usize,
    };
    Some((header, bytes.split_off(..header / 2)?))
}
