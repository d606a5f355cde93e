//! Finds the columns of a key in which the target takes different texts for equal. An upsert would
//! merge their rows, and a deletion would remove the wrong one.
//!
//! A collation such as `utf8mb4_general_ci` can merge any text, so only an original that compares in
//! the same way is safe. A column that only ignores trailing spaces is safe for every text without
//! them, so there each value is checked.

use super::{Connection, Result, definitions::Definitions};
use crate::database::{address::Dialect, column::Kind, driver::Error, table::Table};
use connect_api::table_sink::{ColumnType, TableLayout, TargetColumn, Type, Value};
use std::collections::BTreeMap;

/// Each query returns the name of a column, its collation if that can merge any text, and whether it
/// ignores trailing spaces.
///
/// A domain has the output function of its base type. An index can have another collation than its
/// column. Versions before 12 have no `collisdeterministic`.
const POSTGRES_QUERY: &str = "SELECT attname::text, CASE WHEN proname = 'citextout' THEN 'citext' \
    WHEN pg_catalog.to_jsonb(c) ->> 'collisdeterministic' = 'false' THEN collname::text \
    ELSE '' END, CASE WHEN proname = 'bpcharout' THEN 'pads' ELSE '' END \
    FROM pg_catalog.pg_index, unnest(indkey::int2[], indcollation::oid[]) k (number, collation_id), \
    pg_catalog.pg_attribute, pg_catalog.pg_type t, pg_catalog.pg_proc p, pg_catalog.pg_collation c \
    WHERE indrelid = $1::regclass AND indisunique AND attrelid = indrelid AND attnum = number \
    AND t.oid = atttypid AND p.oid = typoutput AND c.oid IN (collation_id, attcollation)";

/// Of the binary collations, only `*_nopad_bin` and `*_0900_bin` count trailing spaces. A `CHAR` drops
/// them under every collation.
const MYSQL_QUERY: &str = "SELECT column_name, CASE WHEN RIGHT(collation_name, 4) = '_bin' THEN '' \
    WHEN data_type IN ('enum', 'set') THEN data_type ELSE collation_name END, \
    CASE WHEN data_type = 'char' OR (RIGHT(collation_name, 4) = '_bin' \
    AND RIGHT(collation_name, 9) NOT IN ('nopad_bin', '_0900_bin')) THEN 'pads' ELSE '' END \
    FROM information_schema.columns WHERE table_schema = COALESCE(?, DATABASE()) \
    AND table_name = ? AND collation_name <> 'binary'";

const SQLITE_QUERY: &str = "SELECT c.name, \
    CASE WHEN upper(c.coll) IN ('BINARY', 'RTRIM') THEN '' ELSE c.coll END, \
    CASE WHEN upper(c.coll) = 'RTRIM' THEN 'pads' ELSE '' END \
    FROM pragma_index_list(?) i, pragma_index_xinfo(i.name) c \
    WHERE i.\"unique\" AND c.key AND c.name IS NOT NULL";

/// The columns of a layout's key that its table does not compare by their bytes.
#[derive(Default)]
pub(super) struct KeyEquality {
    /// The collation or the type of each one in which any text can equal another.
    pub collations: BTreeMap<String, String>,
    /// Those that ignore trailing spaces.
    pub padded: Vec<String>,
}

impl Connection {
    pub(super) async fn key_equality(
        &mut self,
        layout: &TableLayout,
        table: &Table,
    ) -> Result<KeyEquality> {
        let mut equality = KeyEquality::default();
        let texts = Vec::from_iter(layout.key_columns().filter(|it| it.kind().is_string()));
        if texts.is_empty() {
            return Ok(equality);
        }

        let query = match self.sql.quoting.dialect {
            Dialect::Postgres => POSTGRES_QUERY,
            Dialect::Mysql => MYSQL_QUERY,
            Dialect::Sqlite => SQLITE_QUERY,
        };
        let rows = self.facts(query, layout).await?;

        for column in texts {
            let Some(found) = table.column(&column.name) else {
                continue;
            };
            // There, `007` is `7`. SQLite also reads numbers for a type that it does not know.
            if is_number(&found.kind) && matches!(column.column_type, ColumnType::Sql(_)) {
                let kind = found.kind.to_string();
                equality.collations.insert(column.name.clone(), kind);
            }

            for row in rows.iter().filter(|row| row[0].to_string() == found.name) {
                let collation = row[1].to_string();
                if !collation.is_empty() {
                    equality.collations.insert(column.name.clone(), collation);
                }
                // Trailing spaces mean nothing in an original of the type `char` either.
                if row[2].to_string() == "pads" && column.kind() != Type::Bpchar {
                    equality.padded.push(column.name.clone());
                }
            }
        }
        Ok(equality)
    }
}

impl Definitions {
    /// Returns a type for a key that keeps all texts apart.
    pub(super) fn exact_key_type(&self) -> String {
        match self.quoting.dialect {
            Dialect::Postgres => "text with the default collation".to_owned(),
            Dialect::Sqlite => "TEXT with COLLATE BINARY".to_owned(),
            Dialect::Mysql => format!(
                "VARCHAR with CHARACTER SET utf8mb4 COLLATE {}",
                self.key_collation
            ),
        }
    }

    /// Fails for a text that a column of [`KeyEquality::padded`] would take for a shorter one.
    pub(super) fn check_padded_key(&self, column: &TargetColumn, value: &Value) -> Result<()> {
        match value {
            Value::Text(text) if text.as_str().ends_with(' ') => Err(Error::permanent(format!(
                "the target ignores the trailing space of '{:.100}' in {}, so two rows could \
                 become one; give that column the type {}",
                text.as_str(),
                column.name,
                self.exact_key_type()
            ))),
            _ => Ok(()),
        }
    }
}

fn is_number(kind: &Kind) -> bool {
    matches!(
        kind,
        Kind::Int8
            | Kind::Int16
            | Kind::Int32
            | Kind::Int64
            | Kind::UnsignedInt64
            | Kind::Float32
            | Kind::Float64
            | Kind::Numeric { .. }
    )
}
