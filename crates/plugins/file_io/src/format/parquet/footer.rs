//! Reads the footer of a Parquet file, also one with private fields.
//!
//! Dremio has put a field of its own into the metadata of columns, whose number the format later
//! gave to another type. Thrift's own readers skip it, and the library does not.

use crate::format::{Input, MAX_MEMORY_KEY, from_zigzag, split_varint};
use bytes::Bytes;
use parquet::{
    errors::{ParquetError, Result},
    file::metadata::{ParquetMetaData, ParquetMetaDataReader},
};

/// The numbers of the fields that lead to the metadata of a column: row groups, columns, metadata.
const COLUMN_PATH: [u16; 3] = [4, 1, 3];
/// The fields from this one on are statistics and filters, which reading does not need.
const FIRST_OPTIONAL_FIELD: u16 = 12;
/// The fields that lead to an element of the schema, and to its number of children.
const ELEMENT_PATH: [u16; 1] = [2];
const CHILDREN_PATH: [u16; 2] = [2, 5];
/// The library builds the schema by recursion, and a stack overflow ends the process.
const MAX_SCHEMA_DEPTH: usize = 300;
const MAX_DEPTH: usize = 64;
const STRUCT: u8 = 12;

pub(super) fn read(input: &Input) -> Result<ParquetMetaData> {
    let invalid =
        |reason: &str| ParquetError::General(format!("the footer is damaged, or {reason}"));
    let footer =
        fetch(input).ok_or_else(|| invalid(&format!("needs more than {MAX_MEMORY_KEY}")))?;
    let mut trimmer = Trimmer {
        rest: &footer,
        out: Vec::new(),
        path: Vec::new(),
        children: 0,
        groups: Vec::new(),
    };

    let is_whole = trimmer.value(STRUCT, 0).is_some();
    if trimmer.groups.len() > MAX_SCHEMA_DEPTH {
        return Err(invalid(&format!(
            "its schema has more than {MAX_SCHEMA_DEPTH} levels"
        )));
    }

    if !is_whole {
        return Err(invalid("has a field of a wrong type"));
    }
    let decode = ParquetMetaDataReader::decode_metadata;
    decode(&footer).or_else(|error| decode(&trimmer.out).map_err(|_| error))
}

fn fetch(input: &Input) -> Option<Bytes> {
    let end = input.size.checked_sub(8)?;
    let length = u32::from_le_bytes(*input.read(end..input.size).ok()?.first_chunk()?);
    // The footer is held twice.
    let start = end
        .checked_sub(length.into())
        .filter(|_| length as usize <= input.max_memory / 2)?;
    input.read(start..end).ok()
}

/// The library reads a known field as the type that it should have. With another type in or before
/// the schema, it would see other elements than were counted.
fn has_its_type(path: &[u16], kind: u8) -> bool {
    match path {
        [2, 10, 10 | 16, 1] => kind == 3,
        [1 | 3] | [2, 1..=3 | 5..=9] | [2, 10, 5, 1 | 2] | [2, 10, 18, 2] => matches!(kind, 4..=6),
        [6] | [2, 4] | [5, 1 | 2] | [2, 10, 17 | 18, 1] => kind == 8,
        [2 | 4 | 5 | 7] => matches!(kind, 9 | 10),
        [2, 10] | [2, 10, _] | [2, 10, 7 | 8, 2] | [2, 10, 7 | 8, 2, _] | [7, _] => kind == STRUCT,
        _ => true,
    }
}

/// Copies Thrift's compact encoding without the optional fields of columns. Stops at a schema that
/// is too deep.
struct Trimmer<'a> {
    rest: &'a [u8],
    out: Vec<u8>,
    path: Vec<u16>,
    /// Of the current element of the schema.
    children: u64,
    /// How many children each group above that element still lacks.
    groups: Vec<u64>,
}

impl<'a> Trimmer<'a> {
    fn value(&mut self, kind: u8, depth: usize) -> Option<()> {
        match kind {
            _ if depth > MAX_DEPTH => None,
            // Booleans and bytes, integers, doubles, strings, lists or sets, maps, and UUIDs.
            1..=3 => self.copy(1).map(drop),
            4..=6 if self.path == CHILDREN_PATH => {
                self.varint().map(|zigzag| self.children = zigzag >> 1)
            }
            4..=6 => self.varint().map(drop),
            7 => self.copy(8).map(drop),
            8 => self
                .varint()
                .and_then(|length| self.copy(length as usize))
                .map(drop),
            9 | 10 => {
                let header = self.copy(1)?[0];
                let count = if header >> 4 == 15 {
                    self.varint()?
                } else {
                    u64::from(header >> 4)
                };
                (0..count).try_for_each(|_| self.value(header & 15, depth + 1))
            }
            11 => {
                let count = self.varint()?;
                let kinds = if count == 0 { 0 } else { self.copy(1)?[0] };
                (0..count).try_for_each(|_| {
                    self.value(kinds >> 4, depth + 1)?;
                    self.value(kinds & 15, depth + 1)
                })
            }
            13 => self.copy(16).map(drop),
            STRUCT if self.path == ELEMENT_PATH => {
                self.fields(depth).and_then(|()| self.end_element())
            }
            STRUCT => self.fields(depth),
            _ => None,
        }
    }

    fn end_element(&mut self) -> Option<()> {
        if let Some(missing) = self.groups.last_mut() {
            *missing -= 1;
        }
        self.groups.push(std::mem::take(&mut self.children));
        while self.groups.last() == Some(&0) {
            self.groups.pop();
        }
        (self.groups.len() <= MAX_SCHEMA_DEPTH).then_some(())
    }

    fn fields(&mut self, depth: usize) -> Option<()> {
        let mut number = 0_u16;
        loop {
            let start = self.out.len();
            let header = self.copy(1)?[0];
            number = match header {
                _ if header & 15 == 0 => return Some(()),
                1..16 => from_zigzag(self.varint()?) as u16,
                _ => number.wrapping_add((header >> 4).into()),
            };
            self.path.push(number);

            match header & 15 {
                kind if !has_its_type(&self.path, kind) => return None,
                // A boolean is part of its header.
                1 | 2 => {}
                kind => self.value(kind, depth + 1)?,
            }

            self.path.pop();
            if self.path == COLUMN_PATH && number >= FIRST_OPTIONAL_FIELD {
                self.out.truncate(start);
            }
        }
    }

    fn varint(&mut self) -> Option<u64> {
        let mut behind = self.rest;
        let number = split_varint(&mut behind)?;
        self.copy(self.rest.len() - behind.len()).map(|_| number)
    }

    fn copy(&mut self, length: usize) -> Option<&'a [u8]> {
        let bytes = self.rest.split_off(..length)?;
        self.out.extend_from_slice(bytes);
        Some(bytes)
    }
}
