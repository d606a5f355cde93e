//! Carries a migration out on the table itself, so that it keeps what others have added.
//!
//! Readers queue behind a request for a table's lock. So each request is withdrawn soon, and the
//! sink tries again later. After an error the connection is dropped, which rolls everything back.

mod mysql;
mod postgres;
mod sqlite;

use super::{Connection, Result, columns, definitions::plain, migration::Migration, state::State};
use crate::database::{
    address::Dialect,
    driver::{Error, ErrorClass},
};
use connect_api::table_sink::{TableLayout, TargetColumn};
use std::collections::BTreeMap;

impl Connection {
    /// Returns the types of a table's columns, as far as they can be compared with wanted ones.
    pub(super) async fn present_types(
        &mut self,
        layout: &TableLayout,
    ) -> Result<BTreeMap<String, String>> {
        match self.sql.quoting.dialect {
            Dialect::Postgres => self.postgres_types(layout).await,
            Dialect::Sqlite => self.sqlite_types(layout).await,
            Dialect::Mysql => Ok(BTreeMap::new()),
        }
    }

    /// Takes the table from the state `earlier` to `next`, which is stored.
    pub(super) async fn alter(
        &mut self,
        migration: &Migration,
        earlier: &State,
        next: &State,
    ) -> Result<()> {
        if migration.is_empty() {
            return self.database.write(&[], &[next.write(&self.sql)]).await;
        }

        let outcome = match self.sql.quoting.dialect {
            Dialect::Postgres => self.alter_postgres(migration, next).await,
            Dialect::Mysql => self.alter_mysql(migration, earlier, next).await,
            Dialect::Sqlite => self.alter_sqlite(migration, next).await,
        };
        outcome.map_err(|error| with_remedy(error, &next.layout))
    }

    /// Alters the table within an open transaction, and gives it the staged rows.
    pub(super) async fn alter_in_transaction(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<()> {
        let outcome = match self.sql.quoting.dialect {
            Dialect::Postgres => self.change_postgres(migration, layout).await,
            Dialect::Sqlite => self.change_sqlite(migration, layout).await,
            Dialect::Mysql => unreachable!("its table is altered before the transaction"),
        };
        outcome.map_err(|error| with_remedy(error, layout))
    }

    /// Finds the obstacles to a migration before all rows are staged for it, where that is cheap.
    pub(super) async fn check_migration(
        &mut self,
        migration: &Migration,
        layout: &TableLayout,
    ) -> Result<()> {
        if self.sql.quoting.dialect != Dialect::Postgres {
            return Ok(());
        }
        let outcome = self.try_postgres(migration, layout).await;
        outcome.map_err(|error| with_remedy(error, layout))
    }

    async fn run(&mut self, sql: &str) -> Result<()> {
        self.query(plain(sql.to_owned())).await.map(drop)
    }

    async fn alter_table(&mut self, layout: &TableLayout, action: &str) -> Result<()> {
        let [table, _] = self.sql.both_names(layout);
        self.run(&format!("ALTER TABLE {table} {action}")).await
    }

    async fn rename_column(&mut self, layout: &TableLayout, old: &str, new: &str) -> Result<()> {
        let action = self.sql.rename_column(old, new);
        self.alter_table(layout, &action).await
    }

    /// Gives the older rows their value in a new column, unless its default has done that.
    async fn fill_column(&mut self, layout: &TableLayout, column: &TargetColumn) -> Result<()> {
        if column.missing_value.is_none() || self.sql.default_of(column).is_some() {
            return Ok(());
        }
        let dialect = self.sql.quoting.dialect;
        let value = columns::missing_cell(dialect, column)?;
        let update = self.sql.set_column(layout, column, value);
        self.query(update).await.map(drop)
    }
}

fn with_remedy(mut error: Error, layout: &TableLayout) -> Error {
    let name = &layout.name;
    if error.class == ErrorClass::Busy {
        error.message = format!(
            "the table `{name}` must be altered, and another transaction uses it ({error})"
        );
    } else if !error.is_retriable() {
        error.message = format!(
            "the table `{name}` cannot follow a migration: {error}; when that is mended in the \
             target, the sink goes on by itself"
        );
    }
    error
}

/// `title` names a view, an index or the like, which somebody else has created.
fn in_the_way(title: &str, column: &str) -> Error {
    Error::permanent(format!(
        "{title} depends on the column {column}, which is dropped or gets another type; drop it, \
         and create it again afterwards"
    ))
}

fn does_not_fit(title: &str, error: Error) -> Error {
    if error.is_retriable() {
        return error;
    }
    Error::permanent(format!(
        "{title} does not fit the new columns or rows ({error}); change or drop it"
    ))
}
