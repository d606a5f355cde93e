//! Lets a table follow the migration that a change event shows, with `auto.evolve`: a wider number,
//! a column that is no longer required, or another key. It runs only for a row that does not fit.

use super::write::{NewColumn, type_name};
use crate::database::{
    address::Dialect,
    column::Kind,
    driver::{Database, Error, Row, Statement},
    names::{Quoting, TableName},
    table::Table,
};

/// Both list the columns without a default, each with the type that MySQL's `MODIFY` must repeat.
const POSTGRES_COLUMNS: &str = "SELECT attname, '' FROM pg_catalog.pg_attribute WHERE attrelid = \
    $1::regclass AND attnum > 0 AND NOT atthasdef AND attidentity = ''";
const MYSQL_COLUMNS: &str = "SELECT column_name, CAST(CONCAT_WS(' COLLATE ', column_type, \
    collation_name) AS CHAR) FROM information_schema.columns WHERE table_schema = COALESCE(?, \
    DATABASE()) AND table_name = ? AND COALESCE(column_default, 'NULL') = 'NULL' AND extra = ''";
const POSTGRES_KEY: &str =
    "SELECT conname FROM pg_catalog.pg_constraint WHERE conrelid = $1::regclass AND contype = 'p'";

/// A table, and the fields of a row that it does not take as it is.
pub(super) struct Evolution<'a> {
    pub quoting: Quoting,
    pub name: &'a TableName,
    pub table: &'a Table,
    pub fields: &'a [NewColumn<'a>],
    /// Whether the key of these fields is that of the captured table.
    pub follows_key: bool,
}

impl Evolution<'_> {
    /// Returns the `ALTER TABLE`, if one can help.
    pub(super) async fn statement(
        &self,
        database: &mut dyn Database,
    ) -> Result<Option<String>, Error> {
        let query = match self.quoting.dialect {
            Dialect::Postgres => POSTGRES_COLUMNS,
            Dialect::Mysql => MYSQL_COLUMNS,
            Dialect::Sqlite => return Ok(None),
        };
        let plain_columns = self.ask(database, query).await?;

        let mut actions = self.key_actions(database).await?;
        actions.extend(
            plain_columns
                .iter()
                .flat_map(|row| self.column_actions(&row[0].to_string(), &row[1].to_string())),
        );
        Ok((!actions.is_empty()).then(|| {
            format!(
                "ALTER TABLE {} {}",
                self.quoting.table(self.name),
                actions.join(", ")
            )
        }))
    }

    async fn key_actions(&self, database: &mut dyn Database) -> Result<Vec<String>, Error> {
        let fields = self.fields.iter().filter(|it| it.key);
        let key: Option<Vec<_>> = fields
            .map(|it| Some(self.table.column(it.name)?.name.clone()))
            .collect();
        let Some(key) = key.filter(|key| {
            self.follows_key
                && self.has_captured_key()
                && !key.is_empty()
                && !self.table.is_unique(key)
        }) else {
            return Ok(Vec::new());
        };

        let mut actions = if self.quoting.dialect == Dialect::Mysql {
            vec!["DROP PRIMARY KEY".to_owned()]
        } else {
            let names = self.ask(database, POSTGRES_KEY).await?;
            names
                .iter()
                .map(|row| {
                    format!(
                        "DROP CONSTRAINT {}",
                        self.quoting.identifier(&row[0].to_string())
                    )
                })
                .collect()
        };
        actions.push(format!(
            "ADD PRIMARY KEY ({})",
            self.quoting.list(key.iter().map(String::as_str))
        ));
        Ok(actions)
    }

    /// Whether the table's only key can be an earlier one of the source. One that the target fills
    /// itself is somebody's choice, and stays.
    fn has_captured_key(&self) -> bool {
        let is_captured = |name: &String| {
            self.table.generated.as_ref() != Some(name)
                && self
                    .fields
                    .iter()
                    .any(|it| it.name.eq_ignore_ascii_case(name))
        };
        matches!(&self.table.unique[..], [key] if key.iter().all(is_captured))
    }

    fn column_actions(&self, name: &str, declared_type: &str) -> Vec<String> {
        let Some(column) = self.table.column(name) else {
            return Vec::new();
        };
        let field = self
            .fields
            .iter()
            .find(|it| self.table.column(it.name) == Some(column));
        let is_in_key = self.table.unique.iter().flatten().any(|it| it == name);
        let is_relaxed = !column.optional
            && !is_in_key
            && field.is_none_or(|it| !it.key && it.schema.is_optional());
        let wider = field
            .and_then(|it| type_name(self.quoting.dialect, it, 1).ok())
            .filter(|it| is_wider(it, &column.kind));

        let name = self.quoting.identifier(name);
        if self.quoting.dialect == Dialect::Postgres {
            let widen = wider.map(|kind| format!("ALTER {name} TYPE {kind}"));
            let relax = is_relaxed.then(|| format!("ALTER {name} DROP NOT NULL"));
            return widen.into_iter().chain(relax).collect();
        }

        let null = if column.optional || is_relaxed {
            "NULL"
        } else {
            "NOT NULL"
        };
        let kind = wider.as_deref().or(is_relaxed.then_some(declared_type));
        Vec::from_iter(kind.map(|kind| format!("MODIFY {name} {kind} {null}")))
    }

    async fn ask(&self, database: &mut dyn Database, query: &str) -> Result<Vec<Row>, Error> {
        database
            .query(&Statement {
                sql: query.to_owned(),
                parameters: self.quoting.parameters(self.name),
            })
            .await
    }
}

/// Whether a type from [`type_name`] holds all numbers of a column, and more.
fn is_wider(wanted: &str, present: &Kind) -> bool {
    let digits = wanted
        .strip_prefix("DECIMAL")
        .or(wanted.strip_prefix("NUMERIC"));
    let wanted_scale = digits.map(|digits| {
        let scale = digits.trim_end_matches(')').split_once(',');
        scale
            .and_then(|(_, scale)| scale.parse().ok())
            .unwrap_or(i32::MAX)
    });
    match (present, wanted) {
        (Kind::Int8, "SMALLINT")
        | (Kind::Int8 | Kind::Int16, "INT")
        | (Kind::Int8 | Kind::Int16 | Kind::Int32, "BIGINT") => true,
        (Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64, _) => wanted_scale.is_some(),
        (
            Kind::Numeric {
                precision: 1..,
                scale,
            },
            _,
        ) => wanted_scale > Some(*scale),
        _ => false,
    }
}
