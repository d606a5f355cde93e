//! Looks up a row that the sink writes. That shows a table that was restored, and offsets that
//! belong to another topic.

use super::{
    group::Group,
    select::placeholder,
    write::{Change, Shape},
};
use crate::database::{
    cell::Cell,
    driver::{Database, Error, ErrorClass, Statement},
    names::{Quoting, TableName},
};
use crc_fast::{CrcAlgorithm::Crc64Nvme, checksum};
use serde_json::{Value as Json, json};

pub(crate) struct StoredRow {
    pub(crate) table: TableName,
    keys: Vec<String>,
    select: Statement,
    values: Vec<Cell>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    Different,
    Missing,
    /// The user may not read the table.
    Unknown,
}

impl StoredRow {
    /// Returns `None` unless the row is sure to be there after its write, and can be found by its
    /// key.
    pub(crate) fn new(quoting: Quoting, shape: &Shape, parameters: &[Cell]) -> Option<Self> {
        let (key, values) = parameters.split_at_checked(shape.keys.len())?;
        let is_exact = key
            .iter()
            .all(|cell| matches!(cell, Cell::Integer(_) | Cell::Text(_) | Cell::Bytes(_)));
        if key.is_empty() || !is_exact || matches!(shape.change, Change::Delete | Change::Update) {
            return None;
        }

        let condition = |(name, number): (&String, usize)| {
            format!(
                "{} = {}",
                quoting.identifier(name),
                placeholder(quoting.dialect, number)
            )
        };

        let conditions: Vec<_> = shape.keys.iter().zip(1..).map(condition).collect();
        let columns = quoting.list(shape.others.iter().chain(&shape.keys).map(String::as_str));
        let sql = format!(
            "SELECT {columns} FROM {} WHERE {} LIMIT 1",
            quoting.table(&shape.table),
            conditions.join(" AND ")
        );
        Some(Self {
            table: shape.table.clone(),
            keys: shape.keys.clone(),
            select: Statement {
                sql,
                parameters: key.to_vec(),
            },
            values: values.to_vec(),
        })
    }

    /// Returns the table and the key for the commit of an offset. Others can read that, so a key
    /// with a text other than the topic has none.
    pub(crate) fn bookmark(&self, topic: &str) -> Option<String> {
        let value = |cell: &Cell| match cell {
            Cell::Integer(number) => Some(json!(number)),
            Cell::Text(text) if text.as_str() == topic => Some(json!(topic)),
            _ => None,
        };
        let TableName {
            catalog,
            schema,
            name,
        } = &self.table;
        Some(
            json!([
                catalog,
                schema,
                name,
                self.keys,
                self.select
                    .parameters
                    .iter()
                    .map(value)
                    .collect::<Option<Vec<_>>>()?
            ])
            .to_string(),
        )
    }

    pub(crate) fn of_bookmark(quoting: Quoting, bookmark: &str) -> Option<Self> {
        let parts = serde_json::from_str::<Json>(bookmark).ok()?;
        let text = |json: &Json| json.as_str().map(str::to_owned);
        let table = TableName {
            catalog: text(&parts[0]),
            schema: text(&parts[1]),
            name: text(&parts[2])?,
        };
        let keys = parts[3].as_array()?.iter().filter_map(text).collect();
        let cell = |json: &Json| {
            json.as_i64()
                .map(Cell::Integer)
                .or_else(|| Some(Cell::Text(json.as_str()?.into())))
        };
        let key: Vec<_> = parts[4].as_array()?.iter().filter_map(cell).collect();
        Self::new(
            quoting,
            &Shape {
                table,
                change: Change::Insert,
                keys,
                others: Vec::new(),
                has_other_key: false,
                spares_heirs: false,
            },
            &key,
        )
    }

    pub(crate) fn is_deleted_by(&self, group: &Group) -> bool {
        let Group { shape, rows } = group;
        // A deletion without a key is a truncation.
        let has_row = || shape.keys.is_empty() || rows.contains(&self.select.parameters);
        shape.change == Change::Delete && shape.table == self.table && has_row()
    }

    /// Tells rows apart without showing their keys.
    pub(crate) fn hash(&self) -> u64 {
        let key = Vec::from_iter(self.select.parameters.iter().map(Cell::to_string));
        let text = format!("{} {key:?}", self.table);
        checksum(Crc64Nvme, text.as_bytes())
    }

    /// `has_text` says whether the column of a value stores plain text.
    pub(crate) async fn compare(
        &self,
        database: &mut dyn Database,
        has_text: &[bool],
    ) -> Result<Comparison, Error> {
        let rows = match database.query(&self.select).await {
            Err(error) if error.class == ErrorClass::NoTable => return Ok(Comparison::Missing),
            Err(error) if !error.is_retriable() => return Ok(Comparison::Unknown),
            rows => rows?,
        };
        let Some(row) = rows.first() else {
            return Ok(Comparison::Missing);
        };

        // Columns round other values, and some pad a text or change its case.
        let letters = |text: &str| {
            text.replace(|it: char| !it.is_alphanumeric(), "")
                .to_lowercase()
        };
        let differs = |(pair, has_text): ((&Cell, &Cell), &bool)| match pair {
            (Cell::Text(ours), Cell::Text(stored)) => *has_text && letters(ours) != letters(stored),
            (Cell::Integer(_), Cell::Integer(_)) | (Cell::Boolean(_), Cell::Boolean(_)) => {
                pair.0 != pair.1
            }
            _ => false,
        };
        Ok(if self.values.iter().zip(row).zip(has_text).any(differs) {
            Comparison::Different
        } else {
            Comparison::Equal
        })
    }
}
