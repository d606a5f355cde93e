//! Alters a table of MySQL or MariaDB in one statement, because no transaction covers that.
//!
//! An empty table with the same definition shows beforehand whether the statement works.

use super::{Connection, Migration, Result, State, does_not_fit, in_the_way};
use crate::database::driver::ErrorClass;
use connect_api::table_sink::TableLayout;

const INDEXES: &str = "SELECT index_name, column_name FROM information_schema.statistics WHERE \
    table_schema = COALESCE(?, DATABASE()) AND table_name = ? ORDER BY index_name, seq_in_index";
const PRIMARY: &str = "PRIMARY";

impl Connection {
    pub(super) async fn alter_mysql(
        &mut self,
        migration: &Migration,
        earlier: &State,
        next: &State,
    ) -> Result<()> {
        let layout = &next.layout;
        let actions = self.mysql_actions(migration, layout).await?;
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
                if self.round.keeps_added_values {
                    self.clear_retyped(migration, layout).await?;
                    self.database.define(&statement).await?;
                } else {
                    self.alter_without_rows(layout, &statement).await?;
                }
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

    /// For old rows that do not fit the new types, and must stay for their other values.
    async fn clear_retyped(&mut self, migration: &Migration, layout: &TableLayout) -> Result<()> {
        for column in migration.retyped() {
            if layout.key_columns().all(|it| *it != column.new) {
                let [table, _] = self.sql.both_names(layout);
                let name = self.sql.quoting.identifier(&column.old_name);
                let update = format!("UPDATE {table} SET {name} = NULL");
                self.database.define(&update).await?;
            }
        }
        Ok(())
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

        // A locked table can be used only under the name that LOCK TABLES has for it.
        let columns = self.sql.column_list(layout);
        let delete = format!("DELETE FROM {table}");
        let insert = format!("INSERT INTO {table} ({columns}) SELECT {columns} FROM {staging}");
        for sql in [&*delete, statement, &insert, "UNLOCK TABLES"] {
            self.database.define(sql).await?;
        }
        Ok(())
    }

    /// Returns the parts of the statement. Fails if an index cannot stay as it is.
    async fn mysql_actions(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<Vec<String>> {
        let mut has_key = false;
        for row in self.facts(INDEXES, layout).await? {
            let [index, column] = [0, 1].map(|at| row[at].to_string());
            has_key |= index == PRIMARY;

            // MySQL would keep the rest of such an index, and a unique one would then refuse rows.
            if index != PRIMARY && migration.dropped.contains(&column) {
                return Err(in_the_way(&format!("the index {index}"), &column));
            }
        }

        let mut actions = self.column_actions(migration, layout);
        if migration.changes_key {
            actions.extend(has_key.then(|| "DROP PRIMARY KEY".to_owned()));
            actions.push(format!("ADD {}", self.sql.primary_key(layout)));
        }
        if migration.needs_staged_rows() {
            self.try_actions(layout, &actions).await?;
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
        outcome.map_err(|error| does_not_fit("an index or a constraint", error))
    }
}
