//! Alters a table of PostgreSQL in one transaction.
//!
//! PostgreSQL refuses another type for a column that a policy or a trigger names, and an index may
//! not fit that type. So these are dropped first, and created again from their definitions.

use super::{Connection, Migration, Result, State, columns, view_in_the_way};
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
    /// Goes on without it, unless it protects rows.
    fn give_up(&self, reason: &str, state: &mut State) -> Result<()> {
        if self.kind == Kind::Policy {
            return Err(Error::permanent(format!(
                "{} does not fit the new columns ({reason}), and rows could be exposed without \
                 it; change it with ALTER POLICY",
                self.title
            )));
        }
        state.note_dropped(&self.title, &self.creation[0]);
        Ok(())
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
                type_name: row[1].to_string(),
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
        next: &mut State,
    ) -> Result<()> {
        self.begin_migration().await?;
        self.change_postgres(migration, next).await?;
        self.query(next.write(&self.sql)).await?;
        self.run("COMMIT").await
    }

    pub(super) async fn change_postgres(
        &mut self,
        migration: &Migration,
        next: &mut State,
    ) -> Result<()> {
        self.lock_table(&next.layout).await?;
        let detached = self.change_columns(migration, next).await?;
        if migration.needs_staged_rows() {
            self.insert_staged(&next.layout).await?;
        }
        for dependent in &detached {
            self.attach(dependent, next).await?;
        }
        Ok(())
    }

    /// Makes the changes without any rows, and takes them back.
    pub(super) async fn try_postgres(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<()> {
        let mut scratch = State::default().with_layout(layout);
        self.begin_migration().await?;
        self.lock_table(layout).await?;
        self.change_columns(migration, &mut scratch).await?;
        self.run("ROLLBACK").await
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
        next: &mut State,
    ) -> Result<Vec<Dependent>> {
        let layout = &next.layout.clone();
        let quoting = self.sql.quoting;
        if migration.needs_staged_rows() {
            let [table, _] = self.sql.both_names(layout);
            self.run(&format!("TRUNCATE {table}")).await?;
        }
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
            for dependent in self.dependents(layout, name).await? {
                dependent.give_up(&format!("{name} is dropped"), next)?;
                self.run(&dependent.removal).await?;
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

        let detached = self.change_types(migration, next).await?;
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
        next: &mut State,
    ) -> Result<Vec<Dependent>> {
        let layout = &next.layout.clone();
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

        for column in migration.retyped() {
            let mut action = format!("TYPE {}", columns::postgres_type(&column.new));
            if !migration.keeps_rows {
                // The table is empty, and there may be no cast between the types.
                self.alter_column(layout, &column.new, "DROP DEFAULT")
                    .await?;
                action += " USING NULL";
            }
            self.alter_column(layout, &column.new, &action).await?;
        }

        for dependent in &before_rows {
            self.attach(dependent, next).await?;
        }
        Ok(after_rows)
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
                return Err(view_in_the_way(&dependent.title, column));
            }
            dependents.push(dependent);
        }
        Ok(dependents)
    }

    async fn attach(&mut self, dependent: &Dependent, state: &mut State) -> Result<()> {
        self.run("SAVEPOINT attach").await?;
        for sql in &dependent.creation {
            match self.run(sql).await {
                Ok(()) => {}
                Err(error) if error.is_retriable() => return Err(error),
                Err(error) => {
                    dependent.give_up(&error.message, state)?;
                    self.run("ROLLBACK TO attach").await?;
                    break;
                }
            }
        }
        self.run("RELEASE attach").await
    }

    async fn insert_staged(&mut self, layout: &TableLayout) -> Result<()> {
        // Somebody may have given a column a type of their own, such as an enum.
        let mut names = Vec::new();
        let mut values = Vec::new();
        for row in self.facts(COLUMNS, layout).await? {
            let name = row[0].to_string();
            if layout.columns.iter().any(|it| it.name == name) {
                let quoted = self.sql.quoting.identifier(&name);
                values.push(format!("{quoted}::{}", row[3]));
                names.push(quoted);
            }
        }

        let [table, staging] = self.sql.both_names(layout);
        let insert = format!(
            "INSERT INTO {table} ({}) OVERRIDING SYSTEM VALUE SELECT {} FROM {staging}",
            names.join(", "),
            values.join(", ")
        );
        self.run(&insert).await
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
