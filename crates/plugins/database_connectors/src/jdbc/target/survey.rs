//! What a transaction must know of a table. Finding that out takes many round trips, so it is kept
//! with a fingerprint, which a transaction reads for all its tables in one.

use super::{
    Connection, Result, columns,
    definitions::{Definitions, MARK},
    fit,
    limits::Limits,
    quirks::Quirks,
    state::Custody,
};
use crate::database::{
    address::Dialect,
    driver::{Row, Write},
    names::TableName,
    table::Table,
};
use connect_api::table_sink::TableLayout;
use std::sync::Arc;

/// Begins a query in which `tree` has a table and its partitions. It takes no lock on them.
pub(super) const POSTGRES_TREE: &str = "WITH RECURSIVE tree(id) AS (SELECT pg_catalog.to_regclass($1)::oid \
    UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN tree ON inhparent = id)";

pub(super) struct Survey {
    /// What the table was found to hold.
    pub layout: TableLayout,
    pub fingerprint: Fingerprint,
    pub table: Table,
    /// As in [`super::Round`].
    pub limits: Limits,
}

impl Survey {
    /// Whether a row that is deleted and written again keeps all its values.
    pub(super) fn has_only_sink_columns(&self) -> bool {
        let written = self.layout.columns.len() - self.table.computed.len();
        self.table.columns.len() <= written + self.quirks().generated_columns
    }

    pub(super) fn quirks(&self) -> Quirks {
        self.fingerprint.quirks
    }
}

/// It changes with all that a survey has.
#[derive(PartialEq)]
pub(super) struct Fingerprint {
    definition: Vec<String>,
    quirks: Quirks,
    /// As [`triggers_query`] returns them.
    pub triggers: Vec<String>,
}

impl Fingerprint {
    pub(super) fn queries(sql: &Definitions, name: &TableName) -> [Write; 2] {
        let parameters = sql.quoting.parameters(name);
        let definition = match sql.quoting.dialect {
            Dialect::Postgres => Write::new(
                format!(
                    "SELECT concat_ws(' ', attrelid, attname, atttypid, atttypmod, attidentity, \
                     attcollation) FROM pg_catalog.pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 \
                     UNION ALL SELECT concat_ws(' ', indkey, indcollation, indisvalid) \
                     FROM pg_catalog.pg_index WHERE indrelid = $1::regclass AND indisunique \
                     UNION ALL SELECT conname::text FROM pg_catalog.pg_constraint \
                     WHERE conrelid = $1::regclass AND conname = '{MARK}' UNION ALL {} ORDER BY 1",
                    Quirks::query(sql)
                ),
                parameters,
            ),
            Dialect::Mysql => Write::new(
                format!("SHOW CREATE TABLE {}", sql.quoting.table(name)),
                Vec::new(),
            ),
            Dialect::Sqlite => Write::new(
                "SELECT sql FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE ORDER BY name"
                    .to_owned(),
                parameters,
            ),
        };
        [definition, triggers_query(sql, name)]
    }

    /// Takes the results of those queries.
    pub(super) fn read(definition: &[Row], triggers: &[Row]) -> Self {
        Self {
            definition: last_cells(definition)
                .map(|it| without_counter(&it))
                .collect(),
            quirks: Quirks::read(definition),
            triggers: last_cells(triggers).collect(),
        }
    }
}

/// Returns a query for the triggers and rules that fire on the sink's rows, as in `trigger NAME`.
pub(super) fn triggers_query(sql: &Definitions, name: &TableName) -> Write {
    let modes = sql.options.firing_modes();
    let query = match sql.quoting.dialect {
        Dialect::Postgres => format!(
            "{POSTGRES_TREE} SELECT 'trigger ' || tgname FROM pg_catalog.pg_trigger \
             JOIN tree ON tgrelid = id WHERE NOT tgisinternal AND tgenabled IN ({modes}) \
             UNION SELECT 'rule ' || rulename FROM pg_catalog.pg_rewrite \
             WHERE ev_class = pg_catalog.to_regclass($1) AND ev_type <> '1' \
             AND ev_enabled IN ({modes}) ORDER BY 1"
        ),
        Dialect::Mysql => "SELECT CONCAT('trigger ', trigger_name) \
             FROM information_schema.triggers WHERE \
             event_object_schema = COALESCE(?, DATABASE()) AND event_object_table = ? ORDER BY 1"
            .to_owned(),
        Dialect::Sqlite => "SELECT 'trigger ' || name FROM sqlite_master WHERE type = 'trigger' \
             AND tbl_name = ? COLLATE NOCASE ORDER BY 1"
            .to_owned(),
    };
    Write::new(query, sql.quoting.parameters(name))
}

fn last_cells(rows: &[Row]) -> impl Iterator<Item = String> {
    rows.iter().filter_map(|row| Some(row.last()?.to_string()))
}

/// MySQL's definition has the next number of a row, which changes with the rows.
fn without_counter(definition: &str) -> String {
    match definition.split_once(" AUTO_INCREMENT=") {
        Some((start, rest)) => {
            start.to_owned() + rest.trim_start_matches(|it: char| it.is_ascii_digit())
        }
        None => definition.to_owned(),
    }
}

impl Connection {
    /// Surveys the table of this round, unless that is still as `known`. Returns `None` if somebody
    /// has changed it meanwhile, so that it no longer fits.
    pub(super) async fn survey(
        &mut self,
        layout: &TableLayout,
        known: Option<Arc<Survey>>,
    ) -> Result<Option<Arc<Survey>>> {
        // It comes first, so that a change during the survey outdates that.
        let name = self.sql.name(&layout.name);
        let results = self
            .database
            .batch(&Fingerprint::queries(&self.sql, &name))
            .await?;
        let fingerprint = Fingerprint::read(&results[0], &results[1]);
        if known
            .as_ref()
            .is_some_and(|it| it.fingerprint == fingerprint && it.layout == *layout)
        {
            return Ok(known);
        }

        let Some(mut table) = self.database.describe(&name).await? else {
            return Ok(None);
        };
        let is_adopted = self.round.state.custody == Custody::Adopted;
        let is_shared = self.sql.options.is_shared();
        let misfit = if is_shared {
            fit::misfit(layout, &table, self.sql.quoting.dialect)
        } else {
            columns::misfit(layout, &table, self.sql.quoting.dialect)
        };
        if misfit.is_some() || !(is_adopted || self.has_mark(&name).await?) {
            return Ok(None);
        }

        if is_adopted && self.obstacle_in_conflict_clauses(&name).await?.is_some() {
            return Ok(None);
        }

        if is_adopted && !is_shared {
            table.computed = self.computed_columns(layout).await?;
        }
        table.padded_keys = self.key_equality(layout, &table).await?.padded;
        let limits = if is_shared || is_adopted {
            self.limits(layout).await?
        } else {
            Limits::new()
        };
        Ok(Some(Arc::new(Survey {
            layout: layout.clone(),
            fingerprint,
            table,
            limits,
        })))
    }
}
