//! Alters a table of MySQL or MariaDB in one statement, because no transaction covers that.
//!
//! An empty table with the same definition shows beforehand whether the statement works, and which
//! indexes cannot stay.

use super::{Connection, Migration, Result, State};
use crate::database::{cell::Cell, driver::ErrorClass};
use connect_api::table_sink::TableLayout;
use std::collections::BTreeMap;

const INDEXES: &str = "SELECT index_name, column_name FROM information_schema.statistics WHERE \
    table_schema = COALESCE(?, DATABASE()) AND table_name = ? ORDER BY index_name, seq_in_index";
const PRIMARY: &str = "PRIMARY";
/// Stands for a part of an index that is no column.
const EXPRESSION: &str = "an expression";

impl Connection {
    pub(super) async fn alter_mysql(
        &mut self,
        migration: &Migration,
        earlier: &State,
        next: &mut State,
    ) -> Result<()> {
        let layout = &next.layout.clone();
        let actions = self.mysql_actions(migration, next).await?;
        let [table, _] = self.sql.both_names(layout);
        let statement = format!("ALTER TABLE {table} {}", actions.join(", "));

        // A crash then leaves a table that is known to need a copy.
        self.query(next.in_doubt(earlier).write(&self.sql)).await?;
        // MySQL has no shorter timeout.
        self.database.define("SET lock_wait_timeout = 1").await?;
        let is_staged = migration.needs_staged_rows();
        match self.database.define(&statement).await {
            // The next transaction replaces the rows.
            Ok(()) if is_staged => {}
            Ok(()) => {
                for column in &migration.added {
                    self.fill_column(layout, column).await?;
                }
            }
            Err(error) if is_staged && !error.is_retriable() => {
                self.alter_without_rows(layout, &statement).await?;
            }
            Err(error) if error.class == ErrorClass::Unavailable => return Err(error),
            Err(error) => {
                self.query(earlier.write(&self.sql)).await?;
                return Err(error);
            }
        }

        self.database
            .define("SET lock_wait_timeout = DEFAULT")
            .await?;
        self.query(next.write(&self.sql)).await.map(drop)
    }

    /// For old rows that do not fit the new types or the new key.
    async fn alter_without_rows(&mut self, layout: &TableLayout, statement: &str) -> Result<()> {
        let [table, staging] = self.sql.both_names(layout);
        let lock = format!("LOCK TABLES {table} WRITE, {staging} WRITE");
        match self.database.define(&lock).await {
            Ok(()) => {}
            Err(error) if error.is_retriable() => return Err(error),
            Err(error) => tracing::warn!(
                "readers see {table} empty during its migration; grant LOCK TABLES: {error}"
            ),
        }

        let [delete, insert] = self
            .sql
            .replace_rows(layout, self.round.quirks)
            .map(|it| it.sql);
        for sql in [&*delete, statement, &insert, "UNLOCK TABLES"] {
            self.database.define(sql).await?;
        }
        Ok(())
    }

    /// Returns the parts of the statement. `next` gets a warning for each index that they drop.
    async fn mysql_actions(
        &mut self,
        migration: &Migration,
        next: &mut State,
    ) -> Result<Vec<String>> {
        let layout = &next.layout.clone();
        let mut indexes = BTreeMap::<String, Vec<String>>::new();
        for row in self.facts(INDEXES, layout).await? {
            let part = match &row[1] {
                Cell::Null => EXPRESSION.to_owned(),
                column => column.to_string(),
            };
            indexes.entry(row[0].to_string()).or_default().push(part);
        }

        let mut actions = self.column_actions(migration, layout);
        let has_key = indexes.remove(PRIMARY).is_some();
        if migration.changes_key {
            actions.extend(has_key.then(|| "DROP PRIMARY KEY".to_owned()));
            actions.push(format!("ADD {}", self.sql.primary_key(layout)));
        }

        let is_affected = |part: &String| {
            part == EXPRESSION
                || migration.dropped.contains(part)
                || migration.retyped().any(|it| it.old_name == *part)
        };
        indexes.retain(|_, parts| parts.iter().any(is_affected));
        let quoting = self.sql.quoting;
        let removal = |name: &String| format!("DROP INDEX {}", quoting.identifier(name));
        actions.extend(indexes.keys().map(removal));
        if migration.needs_staged_rows() {
            self.try_actions(layout, &actions).await?;
        }

        for (name, parts) in &indexes {
            // MySQL would keep the rest of such an index, and a unique one would then refuse rows.
            if !parts.iter().any(|it| migration.dropped.contains(it)) {
                let mut keeping = actions.clone();
                keeping.retain(|it| *it != removal(name));
                match self.try_actions(layout, &keeping).await {
                    Ok(()) => {
                        actions = keeping;
                        continue;
                    }
                    Err(error) if error.is_retriable() => return Err(error),
                    Err(_) => {}
                }
            }
            next.note_dropped(
                &format!("the index {name}"),
                &format!("on {}", parts.join(", ")),
            );
        }
        Ok(actions)
    }

    fn column_actions(&self, migration: &Migration, layout: &TableLayout) -> Vec<String> {
        let sql = &self.sql;
        let mut actions = Vec::new();
        for name in &migration.dropped {
            actions.push(format!("DROP COLUMN {}", sql.quoting.identifier(name)));
        }
        for column in &migration.kept {
            if column.changes_type || column.leaves_key {
                actions.push(format!(
                    "CHANGE COLUMN {} {}",
                    sql.quoting.identifier(&column.old_name),
                    sql.column(layout, &column.new)
                ));
            } else if column.is_renamed() {
                actions.push(sql.rename_column(&column.old_name, &column.new.name));
            }
        }
        actions.extend(migration.added.iter().map(|it| sql.add_column(layout, it)));
        actions
    }

    async fn try_actions(&mut self, layout: &TableLayout, actions: &[String]) -> Result<()> {
        let [table, _] = self.sql.both_names(layout);
        let probe = self.sql.quoting.table(&self.sql.own_name("probe", layout));
        let removal = format!("DROP TABLE IF EXISTS {probe}");
        self.database.define(&removal).await?;
        self.database
            .define(&format!("CREATE TABLE {probe} LIKE {table}"))
            .await?;

        let statement = format!("ALTER TABLE {probe} {}", actions.join(", "));
        let outcome = self.database.define(&statement).await;
        self.database.define(&removal).await?;
        outcome
    }
}
