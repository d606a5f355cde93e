//! Reads the rows of a table in the order of its key, from any key on. Both kinds of snapshots do
//! that, and so do sources.

use super::{
    database::Database,
    flavor::Flavor,
    table::{Description, Raw, Row, Table},
};
use base::hex::{from_hex, to_hex};
use connect_api::Result;
use serde_json::Value as Json;

/// The texts of a row's key.
pub(super) type Key = Vec<Vec<u8>>;

/// Returns a list as a text, because Kafka Connect refuses an offset with a list.
pub(super) fn list_to_json<'a>(items: impl IntoIterator<Item = &'a str>) -> Json {
    items.into_iter().collect::<Json>().to_string().into()
}

/// Also reads a real list, which earlier versions have stored.
pub(super) fn list_from_json(json: Option<&Json>) -> Option<Vec<String>> {
    match json? {
        Json::String(text) => serde_json::from_str(text).ok(),
        list => serde_json::from_value(list.clone()).ok(),
    }
}

pub(super) fn key_to_json(key: &Key) -> Json {
    list_to_json(
        key.iter()
            .map(|raw| to_hex(raw))
            .collect::<Vec<_>>()
            .iter()
            .map(String::as_str),
    )
}

pub(super) fn key_from_json(json: Option<&Json>) -> Option<Key> {
    list_from_json(json)?
        .iter()
        .map(|text| from_hex(text))
        .collect()
}

/// Returns the query for some columns of the rows after a key, in the order of that key's columns.
pub(super) fn select(
    flavor: Flavor,
    table: &Description,
    columns: &[usize],
    order: &[usize],
    after: Option<&Key>,
    condition: Option<&str>,
) -> String {
    let columns = Vec::from_iter(
        columns
            .iter()
            .map(|it| flavor.selected(&table.columns[*it])),
    );
    let after = after.filter(|key| !key.is_empty() && key.len() == order.len());
    let after = after.map(|key| flavor.after(table, order, key));
    let mut sql = format!("SELECT {} FROM {}", columns.join(", "), table.from);
    let conditions = [after.as_deref(), condition, table.condition.as_deref()]
        .into_iter()
        .flatten();

    for (index, condition) in conditions.enumerate() {
        sql += &format!(
            " {} ({condition})",
            if index == 0 { "WHERE" } else { "AND" }
        );
    }

    for (index, column) in order.iter().enumerate() {
        sql += if index == 0 { " ORDER BY " } else { ", " };
        // The name alone could mean an expression of the result, which has no index.
        sql += &format!(
            "{}.{}",
            flavor.quote(&table.id.name),
            flavor.quote(&table.columns[*column].name)
        );
    }
    sql
}

pub(super) struct Scan {
    pub(super) table: Table,
    /// The columns that order the rows. Without any, the scan cannot be resumed.
    pub(super) order: Vec<usize>,
    /// For each column of the result, that of the table.
    layout: Vec<Option<usize>>,
}

impl Scan {
    pub(super) fn new(table: Table, flavor: Flavor) -> Self {
        let mut order = table.description.primary_key.clone();
        if !order
            .iter()
            .all(|index| flavor.can_order(&table.description.columns[*index]))
        {
            order.clear();
        }
        Self {
            table,
            order,
            layout: Vec::new(),
        }
    }

    /// Returns the query for the rows behind a key. A key of other columns than today's is left
    /// out.
    pub(super) fn select(
        &self,
        flavor: Flavor,
        after: Option<&Key>,
        condition: Option<&str>,
    ) -> String {
        let table = &self.table.description;
        let used = (0..table.columns.len())
            .filter(|index| self.table.uses(*index) || self.order.contains(index));
        select(
            flavor,
            table,
            &Vec::from_iter(used),
            &self.order,
            after,
            condition,
        )
    }

    pub(super) async fn begin(&mut self, database: &mut dyn Database, sql: &str) -> Result<()> {
        let names = database.query(sql).await?;
        self.layout = names
            .iter()
            .map(|name| self.table.description.position(name))
            .collect();
        Ok(())
    }

    pub(super) async fn next(&self, database: &mut dyn Database) -> Result<Option<Row>> {
        let Some(values) = database.next_row().await? else {
            return Ok(None);
        };
        let mut row = vec![Raw::Null; self.table.description.columns.len()];
        for (column, value) in self.layout.iter().zip(values) {
            if let (Some(column), Some(value)) = (column, value) {
                row[*column] = Raw::Text(value);
            }
        }
        Ok(Some(row))
    }

    /// Returns a key that is equal for a row of the query and the same row of the log.
    pub(super) fn canonical_key(&self, flavor: Flavor, row: &Row) -> Key {
        let columns = self
            .order
            .iter()
            .map(|index| &self.table.description.columns[*index]);
        columns
            .zip(self.key(row))
            .map(|(column, raw)| flavor.canonical(column, raw))
            .collect()
    }

    pub(super) fn key(&self, row: &Row) -> Key {
        let text = |index: &usize| match &row[*index] {
            Raw::Text(text) => text.to_vec(),
            _ => Vec::new(),
        };
        self.order.iter().map(text).collect()
    }
}
