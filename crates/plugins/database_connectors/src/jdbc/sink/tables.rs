//! Fits rows to their tables, and creates or alters those where the settings allow it.

use super::{Failure, Result, Task};
use crate::{
    database::{
        address::Dialect,
        cell::Cell,
        driver::{Database, Statement},
        names::{Quoting, TableName},
        table::Table,
    },
    jdbc::{
        evolution::Evolution,
        plan::{Coordinates, KeyMode, Reason, Row},
        write::{KEY_COLLATION, NewColumn, NoType, Shape, add_column, create_table, key_collation},
    },
};
use connect_api::record::SinkRecord;
use std::sync::Arc;

impl Task {
    /// Like [`Task::fit`], but first lets the table evolve if it would refuse or round the row.
    pub(super) async fn fit_exactly(
        &mut self,
        database: &mut dyn Database,
        record: &SinkRecord,
        row: &Row<'_>,
        last: Option<&Shape>,
    ) -> Result<Result<(Option<Shape>, Vec<Cell>), Reason>, Failure> {
        let fitted = self.fit(database, row, last).await;
        let (shape, parameters) = match &fitted {
            Ok(Ok((shape, parameters))) => (shape.as_ref().or(last), parameters),
            Err(Failure::Database(_)) => return fitted,
            _ if Box::pin(self.evolve(database, record)).await? => {
                self.has_changed = true;
                return self.fit(database, row, None).await;
            }
            _ => return fitted,
        };

        let table = self
            .tables
            .get(row.table)
            .filter(|_| self.settings.rules.dialect != Dialect::Sqlite);
        let Some(column) = shape
            .zip(table)
            .and_then(|(shape, table)| shape.rounded_column(table, parameters))
        else {
            return fitted;
        };
        let warning = format!(
            "the column `{column}` of `{}` has fewer places than its values, which are \
             rounded; widen it, or let CREATE SINK keep the table",
            row.table
        );
        if !self.progress.warnings.contains(&warning)
            && Box::pin(self.evolve(database, record)).await?
        {
            self.has_changed = true;
        } else {
            self.warn(warning);
        }
        fitted
    }

    /// Returns whether the table of a change event was altered for it.
    pub(super) async fn evolve(
        &mut self,
        database: &mut dyn Database,
        record: &SinkRecord,
    ) -> Result<bool, Failure> {
        let rules = Arc::clone(&self.settings.rules);
        let name = rules
            .format_for(record)
            .and_then(|format| rules.table_by(&format, &record.record.topic));
        let Some((name, table)) = name
            .ok()
            .filter(|_| self.settings.auto_evolve)
            .and_then(|it| self.tables.get_key_value(&it))
        else {
            return Ok(false);
        };
        let coordinates = Coordinates::new(record, rules.key_mode);
        let row = rules.row(name, record, rules.event(record, Some(table)), &coordinates);
        let Some(fields) = row
            .ok()
            .filter(Row::is_captured_upsert)
            .and_then(|it| it.columns())
        else {
            return Ok(false);
        };

        let evolution = Evolution {
            quoting: Quoting {
                dialect: rules.dialect,
                always: true,
            },
            name,
            table,
            fields: &fields,
            follows_key: self.settings.auto_create
                && rules.key_mode == KeyMode::RecordKey
                && rules.key_fields.is_empty(),
        };
        let Some(sql) = evolution.statement(database).await? else {
            return Ok(false);
        };

        tracing::info!("{sql}");
        let name = name.clone();
        match database.define(&sql).await {
            Ok(()) => {}
            Err(error) if error.is_retriable() => return Err(error.into()),
            Err(error) => self.warn(format!(
                "`{name}` cannot follow a migration, as it would with \
                 CREATE SOURCE and CREATE SINK: {error}"
            )),
        }

        let before = self.tables.remove(&name);
        let after = database.describe(&name).await?;
        let has_changed = before != after;
        self.tables.extend(after.map(|table| (name, table)));
        Ok(has_changed)
    }

    /// Fits a row to its table. The inner error is about this record alone.
    async fn fit(
        &mut self,
        database: &mut dyn Database,
        row: &Row<'_>,
        last: Option<&Shape>,
    ) -> Result<Result<(Option<Shape>, Vec<Cell>), Reason>, Failure> {
        let zone = &self.settings.rules.zone;
        let fitted = row.fit(self.tables.get(row.table), zone, last);
        if !matches!(
            fitted,
            Err(Reason::NoTable(_) | Reason::NoColumns { .. } | Reason::Table(_))
        ) {
            return Ok(fitted);
        }

        // What is known of the table may be old.
        let mut table = database.describe(row.table).await?;
        self.has_changed |= self
            .tables
            .get(row.table)
            .is_some_and(|known| Some(known) != table.as_ref());

        let fitted = row.fit(table.as_ref(), zone, last);
        if matches!(fitted, Err(Reason::NoTable(_) | Reason::NoColumns { .. })) {
            table = self.define(database, row, table).await?;
        }

        self.tables.remove(row.table);
        self.tables
            .extend(table.map(|table| (row.table.clone(), table)));
        match row.fit(self.tables.get(row.table), zone, last) {
            Err(Reason::NoTable(table)) => Err(Failure::Settings(no_table(&table))),
            Err(reason @ Reason::NoColumns { .. }) => {
                let advice =
                    "add them, or set auto.evolve=true, or choose fields with fields.whitelist";
                Ok(Err(Reason::Record(format!("{reason}; {advice}"))))
            }
            Err(reason @ Reason::Table(_)) => Err(Failure::Settings(reason.to_string())),
            fitted => Ok(fitted),
        }
    }

    /// Creates the table of a row, or adds the columns that it lacks, if the settings allow that.
    async fn define(
        &self,
        database: &mut dyn Database,
        row: &Row<'_>,
        table: Option<Table>,
    ) -> Result<Option<Table>, Failure> {
        let allowed = if table.is_none() {
            self.settings.auto_create
        } else {
            self.settings.auto_evolve
        };
        if !allowed {
            return Ok(table);
        }

        let Some(columns) = row.columns() else {
            return Err(Failure::Settings(format!(
                "table `{}` cannot be {}, as the records have no schema that tells the types; do \
                 it by hand, or use a converter with schemas",
                row.table,
                if table.is_none() {
                    "created"
                } else {
                    "extended"
                },
            )));
        };

        let quoting = self.settings.access.quoting;
        let mut collations = Vec::new();
        if quoting.dialect == Dialect::Mysql {
            let query = Statement {
                sql: KEY_COLLATION.to_owned(),
                parameters: Vec::new(),
            };
            collations = database.query(&query).await?;
        }
        let collation = key_collation(&collations);

        let refused = |error: NoType| Failure::Settings(error.to_string());
        let statements = match &table {
            None => vec![create_table(quoting, row.table, &columns, &collation).map_err(refused)?],
            Some(table) => {
                let missing = |column: &&NewColumn<'_>| table.column(column.name).is_none();
                let add =
                    |column| add_column(quoting, row.table, column, &collation).map_err(refused);
                columns
                    .iter()
                    .filter(missing)
                    .map(add)
                    .collect::<Result<_, _>>()?
            }
        };

        let mut failure = None;
        for sql in statements {
            tracing::info!("{sql}");
            failure = database.define(&sql).await.err().or(failure);
        }

        // Another task may have done it at the same time.
        let changed = database.describe(row.table).await?;
        match failure {
            Some(mut error) if changed == table => {
                if table.is_none() {
                    error.message.push_str(advice_on_dots(row.table));
                }
                Err(error.into())
            }
            _ => Ok(changed),
        }
    }
}

pub(super) fn no_table(table: &TableName) -> String {
    format!(
        "there is no table `{table}`; create it, or set auto.create=true{}",
        advice_on_dots(table)
    )
}

/// Topics often have dots in their names, which divide names of tables.
fn advice_on_dots(table: &TableName) -> &'static str {
    if table.catalog.is_none() && table.schema.is_none() {
        return "";
    }
    "; if the dots belong to its name, put `${topic}` into quotes in table.name.format"
}
