//! Alters a table of SQLite in one transaction.
//!
//! SQLite has no statement for another type or key. There, the table is built again with the
//! columns, indexes and triggers that others have added. Views know it only by its name.

use super::{Connection, Migration, Result, State, plain, view_in_the_way};
use connect_api::table_sink::TableLayout;
use std::collections::BTreeMap;

const COLUMNS: &str = "SELECT name, type FROM pragma_table_xinfo(?) ORDER BY cid";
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

    pub(super) async fn alter_sqlite(
        &mut self,
        migration: &Migration,
        next: &mut State,
    ) -> Result<()> {
        self.run("BEGIN IMMEDIATE").await?;
        self.change_sqlite(migration, next).await?;
        self.query(next.write(&self.sql)).await?;
        self.run("COMMIT").await
    }

    pub(super) async fn change_sqlite(
        &mut self,
        migration: &Migration,
        next: &mut State,
    ) -> Result<()> {
        let layout = &next.layout.clone();

        // SQLite renames a column wherever it is used, so a rare name shows what depends on it.
        let mut dropped = Vec::new();
        for (number, name) in migration.dropped.iter().enumerate() {
            let marker = format!("_mainstem_dropped_{number}_");
            self.rename_column(layout, name, &marker).await?;
            self.drop_dependents(name, &marker, next).await?;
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
            self.rebuild(&dropped, next).await?;
        } else {
            for marker in dropped {
                self.alter_table(layout, &format!("DROP COLUMN {marker}"))
                    .await?;
            }
        }
        Ok(())
    }

    async fn drop_dependents(
        &mut self,
        column: &str,
        marker: &str,
        next: &mut State,
    ) -> Result<()> {
        let query = format!(
            "SELECT sql, type, name FROM sqlite_master \
             WHERE type <> 'table' AND instr(sql, '{marker}')"
        );
        for row in self.query(plain(query)).await? {
            let [sql, kind, name] = [0, 1, 2].map(|at| row[at].to_string());
            let title = format!("the {kind} {name}");
            if kind == "view" {
                return Err(view_in_the_way(&title, column));
            }

            let removal = format!("DROP {kind} {}", self.sql.quoting.identifier(&name));
            self.run(&removal).await?;
            next.note_dropped(&title, &sql.replace(marker, column));
        }
        Ok(())
    }

    async fn rebuild(&mut self, dropped: &[String], next: &mut State) -> Result<()> {
        let layout = &next.layout.clone();
        let mut definitions = self.facts(DEFINITIONS, layout).await?.into_iter();
        let creation = definitions
            .next()
            .map(|it| it[0].to_string())
            .unwrap_or_default();

        let mut columns = Vec::new();
        let present = self.facts(COLUMNS, layout).await?;
        for (row, written) in present.iter().zip(list_items(&creation)) {
            let name = row[0].to_string();
            match layout.columns.iter().find(|it| it.name == name) {
                Some(own) => columns.push(self.sql.column(layout, own)),
                None if dropped.contains(&name) => {}
                None => columns.push(written.to_owned()),
            }
        }

        let name = self.sql.name(&layout.name);
        self.query(self.sql.drop_table(&name)).await?;
        self.query(plain(self.sql.create_with_columns(&name, layout, &columns)))
            .await?;
        for write in self.sql.replace_rows(layout, self.round.quirks) {
            self.query(write).await?;
        }

        for row in definitions {
            let sql = row[0].to_string();
            match self.run(&sql).await {
                Ok(()) => {}
                Err(error) if error.is_retriable() => return Err(error),
                Err(_) => next.note_dropped(&format!("the {} {}", row[1], row[2]), &sql),
            }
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
