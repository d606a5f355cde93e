//! Alters a table of SQLite in one transaction.
//!
//! SQLite has no statement for another type or key. There, the table is built again with the
//! columns, indexes and triggers that others have added. Views know it only by its name.

use super::{Connection, Migration, Result, State, does_not_fit, in_the_way, plain};
use connect_api::table_sink::TableLayout;
use std::collections::BTreeMap;

const COLUMNS: &str = "SELECT name, type, hidden FROM pragma_table_xinfo(?) ORDER BY cid";
/// The table comes first.
const DEFINITIONS: &str = "SELECT sql, type, name FROM sqlite_master \
    WHERE tbl_name = ? COLLATE NOCASE AND sql IS NOT NULL ORDER BY type <> 'table'";

impl Connection {
    pub(super) async fn sqlite_types(
        &mut self,
        layout: &TableLayout,
    ) -> Result<BTreeMap<String, String>> {
        let rows = self.facts(COLUMNS, layout).await?;
        Ok(rows
            .iter()
            .map(|it| (it[0].to_string(), it[1].to_string()))
            .collect())
    }

    pub(super) async fn alter_sqlite(&mut self, migration: &Migration, next: &State) -> Result<()> {
        self.run("BEGIN IMMEDIATE").await?;
        self.change_sqlite(migration, &next.layout).await?;
        self.query(next.write(&self.sql)).await?;
        self.run("COMMIT").await
    }

    pub(super) async fn change_sqlite(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<()> {
        // SQLite renames a column wherever it is used, so a rare name shows what depends on it.
        let mut dropped = Vec::new();
        for (number, name) in migration.dropped.iter().enumerate() {
            let marker = format!("_mainstem_dropped_{number}_");
            self.rename_column(layout, name, &marker).await?;
            self.check_unused(name, &marker).await?;
            dropped.push(marker);
        }
        for (old, new) in migration.renames() {
            self.rename_column(layout, &old, &new).await?;
        }
        for column in &migration.added {
            let action = self.sql.add_column(layout, column);
            self.alter_table(layout, &action).await?;
            self.fill_column(layout, column).await?;
        }

        if migration.needs_staged_rows() {
            self.rebuild(&dropped, layout).await?;
        } else {
            for marker in dropped {
                self.alter_table(layout, &format!("DROP COLUMN {marker}"))
                    .await?;
            }
        }
        Ok(())
    }

    async fn check_unused(&mut self, column: &str, marker: &str) -> Result<()> {
        let query = format!(
            "SELECT type, name FROM sqlite_master WHERE type <> 'table' AND instr(sql, '{marker}')"
        );
        match self.query(plain(query)).await?.first() {
            Some(row) => Err(in_the_way(&format!("the {} {}", row[0], row[1]), column)),
            None => Ok(()),
        }
    }

    async fn rebuild(&mut self, dropped: &[String], layout: &TableLayout) -> Result<()> {
        let mut definitions = self.facts(DEFINITIONS, layout).await?.into_iter();
        let creation = definitions
            .next()
            .map(|it| it[0].to_string())
            .unwrap_or_default();

        let mut columns = Vec::new();
        let mut saved = Vec::from_iter(layout.key_columns().map(|it| it.name.clone()));
        let present = self.facts(COLUMNS, layout).await?;
        for (row, written) in present.iter().zip(list_items(&creation)) {
            let name = row[0].to_string();
            match layout.columns.iter().find(|it| it.name == name) {
                Some(own) => columns.push(self.sql.column(layout, own)),
                None if dropped.contains(&name) => {}
                None => {
                    columns.push(written.to_owned());
                    let is_generated = row[2].to_string() != "0";
                    saved.extend((!is_generated).then_some(name));
                }
            }
        }

        let name = self.sql.name(&layout.name);
        let [table, _] = self.sql.both_names(layout);
        let side = self.sql.quoting.table(&self.sql.own_name("old", layout));
        let saved = self.sql.quoting.list(saved.iter().map(String::as_str));

        let mut statements = vec![
            format!("DROP TABLE {table}"),
            self.sql.create_with_columns(&name, layout, &columns),
        ];
        if self.round.keeps_added_values {
            statements.insert(
                0,
                format!("CREATE TABLE {side} AS SELECT {saved} FROM {table}"),
            );
            statements.push(format!(
                "INSERT INTO {table} ({saved}) SELECT {saved} FROM {side}"
            ));
            statements.push(format!("DROP TABLE {side}"));
        }
        for sql in &statements {
            self.run(sql).await?;
        }
        self.replace_rows(layout).await?;

        for row in definitions {
            let title = format!("the {} {}", row[1], row[2]);
            let outcome = self.run(&row[0].to_string()).await;
            outcome.map_err(|error| does_not_fit(&title, error))?;
        }
        Ok(())
    }
}

/// Returns the columns and then the constraints in a `CREATE TABLE`, as they are written.
fn list_items(sql: &str) -> Vec<&str> {
    const ENCLOSURES: [(&str, &str); 6] = [
        ("'", "'"),
        ("\"", "\""),
        ("`", "`"),
        ("[", "]"),
        ("/*", "*/"),
        ("--", "\n"),
    ];

    let mut items = Vec::new();
    let mut depth = 0;
    let mut start = 0;
    let mut skipped_until = 0;
    for (at, character) in sql.char_indices() {
        if at < skipped_until {
            continue;
        }
        if let Some((open, close)) = ENCLOSURES.iter().find(|it| sql[at..].starts_with(it.0)) {
            let inside = at + open.len();
            let length = sql[inside..].find(close).unwrap_or(sql.len());
            skipped_until = inside + length + close.len();
            continue;
        }

        match (character, depth) {
            ('(', 0) => start = at + 1,
            (',' | ')', 1) => {
                items.push(&sql[start..at]);
                start = at + 1;
            }
            _ => {}
        }
        depth += i32::from(character == '(') - i32::from(character == ')');
    }
    items
}
