//! Replaces the rows of a table with those of its staging table.
//!
//! That happens in the transaction of all tables, so no reader sees the new rows beside older ones
//! of other tables. If others have added columns, the rows are updated in place, which keeps their
//! values. Only `REFRESH SINK` resets those.

use super::{
    Connection, Result, Round,
    definitions::{Definitions, plain},
    state::{self, State},
};
use crate::database::{
    address::Dialect,
    driver::{Error, Write},
};
use connect_api::table_sink::{TableLayout, TargetColumn};

/// The alias of the staging table. No table of a sink can have this name.
const STAGED: &str = "_mainstem_staged";

impl Round {
    /// Returns the columns of the layout that the target fills by itself.
    pub(super) fn computed_columns(&self) -> &[String] {
        self.table.as_ref().map_or(&[], |it| it.computed.as_slice())
    }

    /// Whether the table has values that are not the sink's. Fails if a copy could not keep them.
    pub(super) fn has_added_columns(&self, layout: &TableLayout) -> Result<bool> {
        let is_own = |name: &&str| {
            let mut own = self.state.layout.columns.iter().chain(&layout.columns);
            own.any(|it| it.name == *name)
        };
        let present = self.table.iter().flat_map(|it| &it.columns);
        let added = Vec::from_iter(present.map(|it| it.name.as_str()).filter(|it| !is_own(it)));
        if added.is_empty()
            || added.len() + self.computed_columns().len() <= self.quirks.generated_columns
        {
            return Ok(false);
        }

        if self.migration.as_ref().is_some_and(|it| it.loses_identity) {
            return Err(Error::permanent(format!(
                "the table `{}` gets another key, so the columns that others have added ({}) \
                 cannot keep their values; save those, and reset them with REFRESH SINK",
                layout.name,
                added.join(", ")
            )));
        }
        Ok(true)
    }

    /// Returns the statements that give the table the staged rows. `cast` returns what follows
    /// the staged value of a column.
    pub(super) fn replacement(
        &self,
        sql: &Definitions,
        layout: &TableLayout,
        cast: impl Fn(&TargetColumn) -> String,
    ) -> Vec<Write> {
        let [table, staging] = sql.both_names(layout);
        let only = self.quirks.only();
        let name = |column: &TargetColumn| sql.quoting.identifier(&column.name);
        let value = |column: &TargetColumn| format!("{STAGED}.{}{}", name(column), cast(column));

        let is_written = |column: &&TargetColumn| !self.computed_columns().contains(&column.name);
        let written = layout.columns.iter().filter(is_written);
        let names = Vec::from_iter(written.clone().map(name)).join(", ");
        let values = Vec::from_iter(written.clone().map(value)).join(", ");
        let insert = format!(
            "INSERT INTO {table} ({names}) {}SELECT {values} FROM {staging} {STAGED}",
            sql.overriding()
        );
        if !self.keeps_added_values {
            return vec![plain(format!("DELETE FROM {only}{table}")), plain(insert)];
        }

        // MariaDB's DELETE takes no alias.
        let equation =
            |column: &TargetColumn| format!("{table}.{} = {}", name(column), value(column));
        let is_same_row = Vec::from_iter(layout.key_columns().map(equation)).join(" AND ");
        let is_gone = match sql.quoting.dialect {
            // Its staging table can lack an index, and this form reads that only once.
            Dialect::Sqlite => {
                let key = Vec::from_iter(layout.key_columns().map(name)).join(", ");
                format!("({key}) NOT IN (SELECT {key} FROM {staging})")
            }
            Dialect::Postgres | Dialect::Mysql => {
                format!("NOT EXISTS (SELECT 1 FROM {staging} {STAGED} WHERE {is_same_row})")
            }
        };

        let others = written.filter(|column| layout.key_columns().all(|it| it != *column));
        let assignments = Vec::from_iter(others.map(|column| match sql.quoting.dialect {
            Dialect::Mysql => equation(column),
            Dialect::Postgres | Dialect::Sqlite => format!("{} = {}", name(column), value(column)),
        }))
        .join(", ");
        let update = match sql.quoting.dialect {
            Dialect::Mysql => {
                format!("UPDATE {table} JOIN {staging} {STAGED} ON {is_same_row} SET {assignments}")
            }
            Dialect::Postgres | Dialect::Sqlite => format!(
                "UPDATE {only}{table} SET {assignments} FROM {staging} {STAGED} WHERE {is_same_row}"
            ),
        };

        let mut statements = vec![format!("DELETE FROM {only}{table} WHERE {is_gone}")];
        statements.extend((!assignments.is_empty()).then_some(update));
        statements.push(format!(
            "{insert} WHERE NOT EXISTS (SELECT 1 FROM {only}{table} WHERE {is_same_row})"
        ));
        statements.into_iter().map(plain).collect()
    }
}

impl Connection {
    /// Does what no transaction can: MySQL commits each change of a table's definition.
    pub(super) async fn prepare_swap(mut self, layout: &TableLayout) -> Result<Self> {
        if self.sql.quoting.dialect == Dialect::Mysql
            && let Some(migration) = self.round.migration.take()
        {
            let earlier = std::mem::take(&mut self.round.state);
            let next = earlier.with_layout(layout);
            Box::pin(self.alter(&migration, &earlier, &next)).await?;
            self.round.state = next;
        }
        Ok(self)
    }

    /// Swaps the rows within an open transaction, and returns the table's state afterwards.
    /// Returns `None` if another task has written the table since this round.
    pub(super) async fn swap(
        &mut self,
        layout: &TableLayout,
        round: &Round,
    ) -> Result<Option<State>> {
        let mut select = state::select(&self.sql, &layout.name);
        if self.sql.quoting.dialect != Dialect::Sqlite {
            select.sql += " FOR UPDATE";
        }
        let rows = self.query(select).await?;
        let stored = rows
            .first()
            .and_then(|row| State::read(&layout.name, &row[0]).ok());
        if !stored.is_some_and(|it| it.bookmark.is_none() && it.layout == round.state.layout) {
            return Ok(None);
        }

        self.round = round.clone();
        if let Some(migration) = &round.migration {
            Box::pin(self.alter_in_transaction(migration, layout)).await?;
            self.round.state = round.state.with_layout(layout);
        } else {
            self.replace_rows(layout).await?;
        }

        if self.sql.quoting.dialect != Dialect::Mysql {
            let removal = self.staging_removal(layout);
            self.query(removal).await?;
        }
        Ok(Some(self.round.state.clone()))
    }

    /// Gives the table the staged rows, whose values need no cast.
    pub(super) async fn replace_rows(&mut self, layout: &TableLayout) -> Result<()> {
        for write in self.round.replacement(&self.sql, layout, |_| String::new()) {
            self.query(write).await?;
        }
        Ok(())
    }

    /// Returns the statement that drops the staging table. In MySQL, it must follow the commit.
    pub(super) fn staging_removal(&self, layout: &TableLayout) -> Write {
        self.sql.drop_table(&self.sql.staging_name(layout))
    }
}
