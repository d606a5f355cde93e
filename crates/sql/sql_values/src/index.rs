//! The contract between a query and a relation that keeps its rows in several orders.
//!
//! The relation stores each row under [`Index::write_key`], and returns ranges of those keys. The
//! query chooses the index and computes the ranges, so the relation needs to know no types.
//!
//! An index has whole rows. Reading it never costs more than a scan, however many rows match, and so
//! the planner needs no statistics.
use crate::{Direction, Result, Scan, Table, Type, Value, data::ordered_key::write_key};
use serde::{Deserialize, Serialize};

/// An order in which a relation keeps its rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Index {
    /// Where it comes from.
    pub kind: IndexKind,
    /// What its rows are sorted by.
    pub columns: Vec<IndexColumn>,
}

/// Where an index comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexKind {
    /// The whole key of the relation, which is unique.
    Key,
    /// The first columns of that key.
    KeyPrefix,
    /// `CREATE INDEX` with this name.
    Secondary(String),
}

/// One column of an index.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct IndexColumn {
    /// Its position in the table.
    pub position: usize,
    /// How it is sorted.
    pub direction: Direction,
    /// Whether it has the type `character`, whose trailing spaces do not count.
    is_padded: bool,
}

impl IndexColumn {
    /// Returns the column at this position of a table.
    pub fn new(table: &Table, position: usize, direction: Direction) -> Self {
        Self {
            position,
            direction,
            is_padded: table.columns[position].kind == Type::Bpchar,
        }
    }
}

impl Index {
    /// Returns the order of a table whose rows are stored under the
    /// [`encode_key`](crate::encode_key) of its key.
    pub fn of_key(table: &Table) -> Option<Self> {
        // That encoding keeps the padding, so it is not the order of such a column.
        let columns: Vec<_> = (table.key.iter())
            .map(|position| IndexColumn::new(table, *position, Direction::default()))
            .take_while(|column| !column.is_padded)
            .collect();

        let kind = match columns.len() {
            0 => return None,
            count if count == table.key.len() => IndexKind::Key,
            _ => IndexKind::KeyPrefix,
        };
        Some(Self { kind, columns })
    }

    /// Whether its rows are stored besides those in the order of the key.
    pub fn is_secondary(&self) -> bool {
        matches!(self.kind, IndexKind::Secondary(_))
    }

    /// Appends the key of a row in an index with these columns. A column that the row lacks counts
    /// as NULL. The caller may append more, to keep equal keys apart.
    pub fn write_key(columns: &[IndexColumn], row: &[Value], key: &mut Vec<u8>) {
        for column in columns {
            match row.get(column.position).unwrap_or(&Value::Null) {
                Value::Text(text) if column.is_padded => {
                    let trimmed = Value::text(text.as_str().trim_end_matches(' '));
                    write_key(&trimmed, column.direction, key);
                }
                value => write_key(value, column.direction, key),
            }
        }
    }
}

/// The rows of one index, as they are for the whole of a statement.
pub trait IndexReader: Send + Sync {
    /// Returns exactly the rows of a range, in the order of their keys or in the reverse one.
    fn scan(&self, range: &KeyRange, direction: ScanDirection) -> Result<Box<dyn Scan>>;

    /// Like [`Self::scan`], but only the columns at these positions need to be filled.
    fn scan_columns(
        &self,
        range: &KeyRange,
        direction: ScanDirection,
        _columns: &[usize],
    ) -> Result<Box<dyn Scan>> {
        self.scan(range, direction)
    }

    /// Returns the number of all rows. It decides when further lookups no longer pay.
    fn row_count(&self) -> Result<u64>;
}

/// Some keys of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRange {
    /// One whole key of an [`IndexKind::Key`].
    Single(Vec<u8>),
    /// The keys from the start, and before the end.
    Between(std::ops::Range<Vec<u8>>),
}

impl KeyRange {
    /// Returns the range of all keys.
    pub fn all() -> Self {
        Self::Between(Vec::new()..after_prefix(&[]))
    }
}

/// Whether an index is read from its first key or from its last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScanDirection {
    /// From the first key.
    #[default]
    Forward,
    /// From the last key.
    Backward,
}

/// Returns the first key after all with this prefix. No key begins with `0xff`.
pub fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat(),
        None => vec![u8::MAX],
    }
}
