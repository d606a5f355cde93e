//! Alters a table of PostgreSQL in one transaction.
//!
//! PostgreSQL refuses another type for a column that a policy or a trigger names, and an index may
//! not fit that type. So these are dropped first, and created again from their definitions.
//! If that fails, nothing changes, and the table stops.

use super::{Connection, Migration, Result, State, columns, does_not_fit, in_the_way};
use crate::database::{
    cell::Cell,
    driver::{Error, Write},
};
use connect_api::table_sink::{TableLayout, TargetColumn};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The locks with their timeouts in milliseconds. The first holds up no reader or writer, and
/// autovacuum gives way to it after a second.
const LOCKS: [(&str, u32); 2] = [("SHARE UPDATE EXCLUSIVE", 1500), ("ACCESS EXCLUSIVE", 300)];

const COLUMNS: &str = "SELECT attname, typname, atttypmod, pg_catalog.format_type(atttypid, -1) \
    FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid = atttypid \
    WHERE attrelid = $1::regclass AND attnum > 0";
const REQUIRED_COLUMNS: &str =
    "SELECT attname FROM pg_catalog.pg_attribute WHERE attrelid = $1::regclass AND attnotnull";
const PRIMARY_KEY: &str =
    "SELECT conname FROM pg_catalog.pg_constraint WHERE conrelid = $1::regclass AND contype = 'p'";

/// Something that somebody has built on a column.
#[derive(Deserialize)]
struct Dependent {
    kind: Kind,
    /// Names it in a sentence.
    title: String,
    removal: String,
    creation: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    View,
    Policy,
    Trigger,
    Constraint,
    Index,
}

impl Dependent {
    /// A policy protects rows, so nobody is told to drop it.
    fn refusal(&self, error: Error) -> Error {
        if self.kind != Kind::Policy || error.is_retriable() {
            return does_not_fit(&self.title, error);
        }
        Error::permanent(format!(
            "{} does not fit the new columns ({error}), and rows could be exposed without it; \
             change it with ALTER POLICY",
            self.title
        ))
    }
}

impl Connection {
    pub(super) async fn postgres_types(
        &mut self,
        layout: &TableLayout,
    ) -> Result<BTreeMap<String, String>> {
        let mut types = BTreeMap::new();
        for row in self.facts(COLUMNS, layout).await? {
            let column = TargetColumn {
                column_type: row[1].to_string().into(),
                modifier: row[2].to_string().parse().unwrap_or(-1),
                ..TargetColumn::default()
            };
            types.insert(row[0].to_string(), columns::declared_type(&column));
        }
        Ok(types)
    }

    pub(super) async fn alter_postgres(
        &mut self,
        migration: &Migration,
        next: &State,
    ) -> Result<()> {
        self.begin_migration().await?;
        self.change_postgres(migration, &next.layout).await?;
        self.query(next.write(&self.sql)).await?;
        self.run("COMMIT").await
    }

    pub(super) async fn change_postgres(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<()> {
        let is_staged = migration.needs_staged_rows();
        self.lock_table(layout).await?;
        if is_staged && !self.round.keeps_added_values {
            self.truncate(layout).await?;
        }

        let detached = self.change_columns(migration, layout).await?;
        if is_staged {
            self.insert_staged(layout).await?;
        }
        self.attach(&detached).await
    }

    /// Makes the changes without any rows, and takes them back.
    pub(super) async fn try_postgres(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<()> {
        self.begin_migration().await?;
        self.lock_table(layout).await?;
        self.truncate(layout).await?;

        let detached = self.change_columns(migration, layout).await?;
        self.attach(&detached).await?;
        self.run("ROLLBACK").await
    }

    async fn truncate(&mut self, layout: &TableLayout) -> Result<()> {
        let [table, _] = self.sql.both_names(layout);
        self.run(&format!("TRUNCATE {table}")).await
    }

    async fn begin_migration(&mut self) -> Result<()> {
        self.run("BEGIN").await?;
        if let Some(statement) = self.sql.replica_role() {
            self.run(statement).await?;
        }
        Ok(())
    }

    async fn lock_table(&mut self, layout: &TableLayout) -> Result<()> {
        let [table, _] = self.sql.both_names(layout);
        for (mode, timeout_ms) in LOCKS {
            self.run(&format!("SET LOCAL lock_timeout = {timeout_ms}"))
                .await?;
            self.run(&format!("LOCK {table} IN {mode} MODE")).await?;
        }
        Ok(())
    }

    /// Returns the indexes and constraints that must be created again when the rows are there.
    async fn change_columns(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<Vec<Dependent>> {
        let quoting = self.sql.quoting;
        if migration.changes_key {
            for row in self.facts(PRIMARY_KEY, layout).await? {
                let action = format!(
                    "DROP CONSTRAINT {}",
                    quoting.identifier(&row[0].to_string())
                );
                self.alter_table(layout, &action).await?;
            }
        }

        for name in &migration.dropped {
            if let Some(dependent) = self.dependents(layout, name).await?.first() {
                return Err(dependent.refusal(Error::permanent(format!("{name} is dropped"))));
            }
            let action = format!("DROP COLUMN {}", quoting.identifier(name));
            self.alter_table(layout, &action).await?;
        }
        for (old, new) in migration.renames() {
            self.rename_column(layout, &old, &new).await?;
        }
        for column in &migration.added {
            let action = self.sql.add_column(layout, column);
            self.alter_table(layout, &action).await?;
            // The older rows keep the value.
            self.alter_column(layout, column, "DROP DEFAULT").await?;
        }

        let detached = self.change_types(migration, layout).await?;
        if migration.changes_key {
            for column in migration.kept.iter().filter(|it| it.leaves_key) {
                self.alter_column(layout, &column.new, "DROP NOT NULL")
                    .await?;
            }
            let action = format!("ADD {}", self.sql.primary_key(layout));
            self.alter_table(layout, &action).await?;
        }
        Ok(detached)
    }

    /// Returns the same as [`Self::change_columns`].
    async fn change_types(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<Vec<Dependent>> {
        let mut before_rows = Vec::new();
        let mut after_rows = Vec::new();
        for column in migration.retyped() {
            for dependent in self.dependents(layout, &column.new.name).await? {
                let list = match dependent.kind {
                    // PostgreSQL carries these over to a wider type, often without a rebuild.
                    Kind::Index | Kind::Constraint if migration.keeps_rows => continue,
                    Kind::Index | Kind::Constraint => &mut after_rows,
                    Kind::Policy | Kind::Trigger | Kind::View => &mut before_rows,
                };
                self.run(&dependent.removal).await?;
                list.push(dependent);
            }
        }

        if !migration.keeps_rows {
            after_rows.extend(self.allow_nulls(migration, layout).await?);
        }
        for column in migration.retyped() {
            let mut action = format!("TYPE {}", columns::postgres_type(&column.new));
            if !migration.keeps_rows {
                // The values follow, and there may be no cast between the types.
                self.alter_column(layout, &column.new, "DROP DEFAULT")
                    .await?;
                action += " USING NULL";
            }
            self.alter_column(layout, &column.new, &action).await?;
        }

        self.attach(&before_rows).await?;
        Ok(after_rows)
    }

    /// Lets the retyped columns outside the key be NULL until they get their values. Returns the
    /// constraints that it has dropped for that.
    async fn allow_nulls(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<Vec<Dependent>> {
        let [table, _] = self.sql.both_names(layout);
        let required = self.facts(REQUIRED_COLUMNS, layout).await?;

        let mut detached = Vec::new();
        for column in migration.retyped() {
            let name = &column.new.name;
            let is_in_key = column.leaves_key || layout.key_columns().any(|it| it.name == *name);
            if is_in_key || required.iter().all(|row| row[0].to_string() != *name) {
                continue;
            }

            let start = format!(
                "ALTER TABLE {table} ALTER COLUMN {}",
                self.sql.quoting.identifier(name)
            );
            let constraint = Dependent {
                kind: Kind::Constraint,
                title: format!("the NOT NULL of {name}"),
                removal: format!("{start} DROP NOT NULL"),
                creation: vec![format!("{start} SET NOT NULL")],
            };
            self.run(&constraint.removal).await?;
            detached.push(constraint);
        }
        Ok(detached)
    }

    /// Fails if a view is among them. Only its owner could create it again with the same rights.
    async fn dependents(&mut self, layout: &TableLayout, column: &str) -> Result<Vec<Dependent>> {
        let mut parameters = self.sql.quoting.parameters(&self.sql.name(&layout.name));
        parameters.push(Cell::Text(column.into()));
        let query = Write::new(include_str!("dependents.sql").to_owned(), parameters);

        let mut dependents = Vec::new();
        for row in self.query(query).await? {
            let dependent: Dependent =
                serde_json::from_str(&row[0].to_string()).map_err(|error| {
                    Error::permanent(format!("the catalog cannot be read: {error}"))
                })?;
            if dependent.kind == Kind::View {
                return Err(in_the_way(&dependent.title, column));
            }
            dependents.push(dependent);
        }
        Ok(dependents)
    }

    async fn attach(&mut self, dependents: &[Dependent]) -> Result<()> {
        for dependent in dependents {
            for sql in &dependent.creation {
                let outcome = self.run(sql).await;
                outcome.map_err(|error| dependent.refusal(error))?;
            }
        }
        Ok(())
    }

    async fn insert_staged(&mut self, layout: &TableLayout) -> Result<()> {
        // Somebody may have given a column a type of their own, such as an enum.
        let mut casts = BTreeMap::new();
        for row in self.facts(COLUMNS, layout).await? {
            casts.insert(row[0].to_string(), format!("::{}", row[3]));
        }

        let cast = |column: &TargetColumn| casts.get(&column.name).cloned().unwrap_or_default();
        for write in self.round.replacement(&self.sql, layout, cast) {
            self.query(write).await?;
        }
        Ok(())
    }

    async fn alter_column(
        &mut self,
        layout: &TableLayout,
        column: &TargetColumn,
        action: &str,
    ) -> Result<()> {
        let name = self.sql.quoting.identifier(&column.name);
        self.alter_table(layout, &format!("ALTER COLUMN {name} {action}"))
            .await
    }
}
