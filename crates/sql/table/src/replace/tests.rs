//! Histories of replacements, beside a plain list of rows.
use super::*;
use crate::{Description, TableColumn, Versions};
use serde_json::value::RawValue;
use sql_values::{SpillFile, Type, Zone};
use std::sync::Arc;
use streams::State;
use xxhash_rust::xxh3::xxh3_64;

/// An id, an amount and a part.
type Row = [i64; 3];

struct MemoryFile(Vec<u8>);

impl SpillFile for MemoryFile {
    fn append(&mut self, bytes: &[u8]) -> sql_values::Result<u64> {
        self.0.extend_from_slice(bytes);
        Ok((self.0.len() - bytes.len()) as u64)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> sql_values::Result<()> {
        buffer.copy_from_slice(&self.0[offset as usize..][..buffer.len()]);
        Ok(())
    }
}

fn codec(kinds: &[Type], key: &[u32]) -> RowCodec {
    let columns = (1..)
        .zip(kinds)
        .map(|(id, kind)| TableColumn::new(id, &format!("c{id}"), *kind));
    RowCodec::new(&Versions::new(Description {
        columns: columns.collect(),
        key: key.to_vec(),
        checks: Vec::new(),
    }))
}

struct Table {
    codec: RowCodec,
    snapshot: Snapshot,
}

impl Table {
    fn new(key: &[u32]) -> Self {
        Self {
            codec: codec(&[Type::Int8; 3], key),
            snapshot: Snapshot::default(),
        }
    }

    fn replace(&mut self, part: Part, rows: &[Row]) -> Result<RowCounts> {
        let workspace = Workspace {
            hashes: CopySpace {
                state: State::default(),
                guard: Arc::new(()),
            },
            records: Spool::new(Box::new(MemoryFile(Vec::new()))),
            check_interrupt: &|| Ok(()),
        };
        let mut replacement = Replacement::new(&self.snapshot, &self.codec, part, &[], workspace)?;
        for row in rows {
            replacement.put(&self.codec.encode_values(&row.map(Value::Int)))?;
        }
        let difference = replacement.finish()?;

        for record in difference.records() {
            let record = record?;
            let rows = Arc::make_mut(&mut self.snapshot.rows.changes);
            rows.insert(self.codec.copy_key(&record.key)?, record);
        }
        self.snapshot.state.partitions[0].rows = difference.totals.rows;
        self.snapshot.state.counters = difference.totals.counters;
        Ok(difference.counts)
    }

    fn rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for entry in self.snapshot.rows.rows() {
            let values = self.codec.unpack(&entry.unwrap().1, &[0, 1, 2]).unwrap();
            rows.push([0, 1, 2].map(|column: usize| values[column].as_int()));
        }
        rows.sort_unstable();
        rows
    }
}

fn check_history(key: &[u32]) {
    let mut draws = 0_u64..;
    let mut below = |limit: u64| (xxh3_64(&draws.next().unwrap().to_be_bytes()) % limit) as i64;
    let mut table = Table::new(key);
    let mut expected = Vec::<Row>::new();

    for _ in 0..200 {
        let part = below(3);
        let mut rows = Vec::from_iter((0..below(40)).map(|_| [below(20), below(2), part]));
        expected.retain(|old| old[2] != part);
        if !key.is_empty() {
            rows.sort_unstable();
            rows.dedup_by_key(|row| row[0]);
            expected.retain(|old| rows.iter().all(|new| new[0] != old[0]));
        }
        expected.extend(&rows);
        expected.sort_unstable();

        let part = Part::Equal(2, Value::Int(part));
        let counts = table.replace(part.clone(), &rows).unwrap();
        assert_eq!(table.rows(), expected);
        assert_eq!(counts.total, expected.len() as u64);

        rows.reverse();
        let again = table.replace(part, &rows).unwrap();
        assert_eq!((again.inserted, again.updated, again.deleted), (0, 0, 0));
    }

    table.replace(Part::All, &[[1, 1, 1]]).unwrap();
    assert_eq!(table.rows(), [[1, 1, 1]]);
}

#[test]
fn rows_without_a_key_are_matched_by_content() {
    check_history(&[]);
}

#[test]
fn the_latest_part_owns_a_key() {
    check_history(&[1]);
}

#[test]
fn a_repeated_key_is_an_error() {
    let rows = Vec::from_iter((0..=50).map(|id| [id % 50, id, 0]));
    let outcome = Table::new(&[1]).replace(Part::All, &rows);
    assert!(matches!(outcome, Err(Error::DuplicateKey(key)) if key == r#"{"c1":0}"#));
}

#[test]
fn a_packed_text_stays_the_same() {
    let codec = codec(&[Type::Text; 6], &[1]);
    let row = ["a", "", "null", "\"a\"", "1", "ä\n"].map(Value::text);
    let record = codec.encode(&row).unwrap();
    let packed = record.packed().unwrap().unwrap();

    assert_eq!(codec.unpack(&packed, &codec.all_columns()).unwrap(), row);
    assert_eq!(codec.unpack_key(&packed).unwrap(), record.key);
}

#[test]
fn cells_get_the_bytes_of_their_values() {
    let cells = r#"[0, -0, -0.00, -0.5, 1.50, 1e3, 1E-2, 9223372036854775808, "7", "ä", "\u00e4\/\n", true]"#;
    for kind in [Type::Int8, Type::Numeric, Type::Text, Type::Bool] {
        let codec = codec(&[kind], &[]);
        for cell in serde_json::from_str::<Vec<&RawValue>>(cells).unwrap() {
            let text = serde_json::from_str(cell.get()).unwrap_or_else(|_| cell.get().to_owned());
            let value = Value::parse(&text, kind, &Zone::utc()).ok();

            let mut row = EncodedRow::default();
            let found = codec
                .encode_cells(|_| cell, &mut row)
                .ok()
                .map(|()| row.json);
            assert_eq!(
                found,
                value.map(|it| codec.encode_values(&[it]).json),
                "{cell} as {kind}"
            );
        }
    }
}
